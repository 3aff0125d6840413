//! Makes the first state of a group out of an etcd's keys and leases, by the commands of an import
//! but without a log. Nothing is lost, so revisions stay and Milvus goes on collecting garbage.

use std::sync::Arc;

use coordinator::clock::wall_ms;
use etcd_file::{Key, Store};
use raft::Seed;
use state::command::{Command, Request};
use state::epoch::{Term, Timestamp};
use state::ids::Text;
use state::keys::command::KeysCommand;
use state::keys::import::{Copied, ImportCommand, Step};
use state::keys::record::{ChangeId, Entry, KeyRevision, LeaseId};
use state::outcome::Outcome;
use state::settings::Setting;
use state::{Context, State, level};

use super::Refusal;

const KEYS_PER_STEP: usize = 1_000;
/// What a key counts against the quota beside its name and value.
const KEY_OVERHEAD_BYTES: usize = 128;
const TERM: Term = Term(1);

pub(super) fn seed(store: &Store, quota_bytes: Option<u64>) -> Result<Seed, Refusal> {
    let mut draft = Draft { state: State::new(0), steps: 0 };
    draft.apply(Command::SetLevel { level: level::KNOWN })?;
    if let Some(bytes) = quota_bytes {
        let quota = (Text::cut(Setting::EtcdQuotaBytes.name()), Text::cut(&bytes.to_string()));
        draft.apply(Command::SetPolicy { values: [quota].into() })?;
    }
    check_size(store, draft.state.key_quota())?;
    draft.step(Step::Begin { source: 0, resumes: false })?;
    let (mut keys, through) = (store.keys(), KeyRevision(store.revision()));
    for _ in 0..=store.key_count() / KEYS_PER_STEP {
        let changes = keys.by_ref().take(KEYS_PER_STEP).map(|key| key.map(copied));
        let changes = changes.collect::<Result<_, _>>().map_err(Refusal::Etcd)?;
        draft.step(Step::Copy { changes, through })?;
    }
    let leases = store.leases().into_iter().map(|(id, ttl_s)| (LeaseId(id), ttl_s)).collect();
    for step in [Step::Listed, Step::Seal { leases }, Step::Open { is_stale: false }] {
        draft.step(step)?;
    }
    Ok(Seed { job: coordinator::machine::job(draft.state), term: TERM.0, lineage: None })
}

/// Before the keys take any memory.
fn check_size(store: &Store, quota: u64) -> Result<(), Refusal> {
    let size = |key: Key| key.key.len() + key.value.len() + KEY_OVERHEAD_BYTES;
    let needed: Result<usize, _> = store.keys().map(|key| key.map(size)).sum();
    let needed = u64::try_from(needed.map_err(Refusal::Etcd)?).unwrap_or(u64::MAX);
    if needed > quota {
        return Err(Refusal::Quota {
            needed_mib: needed.div_ceil(1 << 20),
            quota_mib: quota >> 20,
        });
    }
    Ok(())
}

fn copied(Key { key, value, created, modified, version, lease }: Key) -> Copied {
    let (created, modified) = (KeyRevision(created), KeyRevision(modified));
    let lease = (lease != 0).then_some(LeaseId(lease));
    let entry = Entry { value: value[..].into(), created, modified, version, lease, held: false };
    let at = ChangeId { revision: modified, order: 0 };
    Copied { at, key: key[..].into(), entry: Some(Arc::new(entry)) }
}

struct Draft {
    state: State,
    steps: u64,
}

impl Draft {
    fn step(&mut self, step: Step) -> Result<(), Refusal> {
        self.steps += 1;
        let command = ImportCommand { run: 1, number: self.steps, step };
        self.apply(Command::Keys(KeysCommand::Import(command)))
    }

    fn apply(&mut self, command: Command) -> Result<(), Refusal> {
        let request = Request { actor: Text::cut("standalone"), retry: None, command };
        match self.state.apply(&Context { term: TERM, now: Timestamp(wall_ms()) }, &request) {
            Outcome::Accepted(_) | Outcome::NoChange(_) => Ok(()),
            Outcome::Rejected(rejection) => Err(Refusal::Rejected(rejection.to_string())),
        }
    }
}
