//! Makes the first state of a group out of an etcd's keys and leases, by the commands of an import
//! but without a log. Nothing is lost, so revisions stay and Milvus goes on collecting garbage.

use coordinator::clock::wall_ms;
use etcd_file::{Key, Store};
use raft::Seed;
use state::command::{Command, Request};
use state::epoch::{Term, Timestamp};
use state::ids::Text;
use state::keys::command::KeysCommand;
use state::keys::import::{Copied, ImportCommand, Step};
use state::keys::record::{KeyRevision, LeaseId};
use state::outcome::Outcome;
use state::settings::Setting;
use state::{Context, State, level};

use super::{Options, Refusal};
use crate::stopped_milvus::end_sessions;

const KEYS_PER_STEP: usize = 1_000;
const TERM: Term = Term(1);

pub(super) fn seed(store: &Store, options: &Options) -> Result<Seed, Refusal> {
    let mut draft = Draft { state: State::new(0), steps: 0 };
    draft.apply(Command::SetLevel { level: level::KNOWN })?;
    if let Some(bytes) = options.quota_bytes {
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
    if options.milvus_is_stopped {
        let sessions = end_sessions(&mut draft.state).map_err(Refusal::Rejected)?;
        tracing::info!(sessions, "ended the sessions of the stopped Milvus");
    }
    Ok(Seed { job: coordinator::machine::job(draft.state), term: TERM.0, lineage: None })
}

/// Before the keys take any memory.
fn check_size(store: &Store, quota: u64) -> Result<(), Refusal> {
    let sizes = store.keys().map(|key| key.map(|it| state::keys::size(&[&it.key, &it.value])));
    let needed = sizes.sum::<Result<u64, _>>().map_err(Refusal::Etcd)?;
    if needed > quota {
        return Err(Refusal::Quota {
            needed_mib: needed.div_ceil(1 << 20),
            quota_mib: quota >> 20,
        });
    }
    Ok(())
}

fn copied(Key { key, value, created, modified, version, lease }: Key) -> Copied {
    Copied::new(&key, Some(&value), [created, modified, version, lease], 0)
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
