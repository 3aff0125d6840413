//! Makes the first state of a group out of an etcd, by the commands of an import but without a log.
//! If nothing is lost, revisions stay and Milvus goes on collecting garbage; otherwise it opens as
//! after a restore. Writes no file, so the dry run does the very same.

use std::path::PathBuf;

use coordinator::clock::wall_ms;
use etcd_file::{Key, Scope, Sizes, Store};
use raft::Seed;
use state::auth::Accounts;
use state::command::{Command, Request};
use state::epoch::{Term, Timestamp};
use state::ids::Text;
use state::keys::command::KeysCommand;
use state::keys::import::{Copied, ImportCommand, Step};
use state::keys::record::{KeyRevision, LeaseId};
use state::keys::woodpecker::{Lag, Logs};
use state::outcome::Outcome;
use state::settings::Setting;
use state::{Context, State, level};

use super::assessment::{Assessment, Loss};
use super::survey::Survey;
use super::variables::{self, SETTINGS, Variables};
use super::{Refusal, accounts};
use crate::stopped_milvus::end_sessions;

const KEYS_PER_STEP: usize = 1_000;
const TERM: Term = Term(1);
const NO_SPACE: &str = "etcd's alarm NOSPACE is not taken over: the keys fit into etcd_quota_bytes";
const NO_MILVUS: &str = "the keys that are left show no Milvus, so no garbage collection can be \
    held. If one used this etcd, set its dataCoord.enableGarbageCollection to false before it \
    starts, or it deletes its files";

/// How an etcd is taken over. None of it has an effect on a volume that has our data.
#[derive(Debug, Clone)]
pub struct TakeOver {
    /// Where etcd's log is, if not in `member`.
    pub wal_dir: Option<PathBuf>,
    /// Whether a loss is accepted.
    pub may_salvage: bool,
    /// Whether keys and users that cannot be stored are left out.
    pub may_skip: bool,
    /// The setting `etcd_quota_bytes`; none: etcd's, or our default if that is more.
    pub quota_bytes: Option<u64>,
    /// Whether the sessions of Milvus are ended.
    pub milvus_is_stopped: bool,
    pub variables: Variables,
}

impl TakeOver {
    pub(super) fn check_consent(&self, found: &Assessment) -> Result<(), Refusal> {
        if found.losses.is_empty() || self.may_salvage {
            return Ok(());
        }
        Err(Refusal::Salvageable(found.summary()))
    }

    /// Adds to `found` whatever changes on the way.
    pub(super) fn state(&self, store: &Store, found: &mut Assessment) -> Result<State, Refusal> {
        let survey = Survey::of(store, self.may_skip)?;
        survey.sizes.check().map_err(Refusal::Unstorable)?;
        for key in &survey.skipped {
            let text = format!("the key {key} is too large, and is left out");
            found.lose(Loss { scope: Scope::Keys.name(), text, ..Loss::default() });
        }
        let (is_stale, notes) = (!found.losses.is_empty(), &mut found.notes);
        let mut draft = Draft::new()?;
        self.set_limits(&mut draft, &survey, notes)?;
        let accounts = accounts::take(store.accounts(), self.may_skip, notes)?;
        notes.extend(store.is_full().then(|| NO_SPACE.into()));
        notes.push(etcd_file::options::NOT_MOVED.into());

        let through = KeyRevision(store.revision());
        draft.copy(store.keys(), through)?;
        if is_stale {
            draft.copy(reservations(&survey.logs, through, notes).into_iter().map(Ok), through)?;
        }
        let leases = store.leases().into_iter().map(|(id, ttl_s)| (LeaseId(id), ttl_s)).collect();
        draft.open(leases, accounts, is_stale)?;
        notes.extend(is_stale.then(|| cleanup_note(&draft.state)));
        if self.milvus_is_stopped {
            let sessions = end_sessions(&mut draft.state).map_err(Refusal::Rejected)?;
            tracing::info!(sessions, "ended the sessions of the stopped Milvus");
        }
        Ok(draft.state)
    }

    fn set_limits(
        &self,
        draft: &mut Draft,
        survey: &Survey,
        notes: &mut Vec<String>,
    ) -> Result<(), Refusal> {
        for setting in SETTINGS {
            if let (Setting::EtcdQuotaBytes, Some(bytes)) = (setting, self.quota_bytes) {
                draft.set(setting, bytes)?;
                continue;
            }
            let default = draft.state.number(setting);
            let asked = self.variables.asked(setting).filter(|(_, to)| *to > default);
            let shown = survey.exceeds(setting, asked.map_or(default, |(_, to)| to));
            // How far a flag had raised it is unknown.
            let shown = shown.map(|sign| (format!("because {sign}"), variables::highest(setting)));
            if let Some((why, to)) = shown.or(asked.map(|(name, to)| (format!("for {name}"), to))) {
                draft.set(setting, to)?;
                notes.push(format!("the setting {} is raised to {to} {why}", setting.name()));
            }
        }
        notes.extend(survey.sizes.warnings(draft.state.number(Setting::EtcdRequestMaxBytes)));
        let quota = draft.state.key_quota();
        if survey.bytes > quota {
            let needed_mib = survey.bytes.div_ceil(1 << 20);
            return Err(Refusal::Quota { needed_mib, quota_mib: quota >> 20 });
        }
        Ok(())
    }
}

/// Whether a group opens with these users and roles, whatever its keys.
pub(super) fn try_alone(accounts: Accounts) -> Result<(), Refusal> {
    let mut draft = Draft::new()?;
    draft.copy(std::iter::empty(), KeyRevision::FIRST)?;
    draft.open(Vec::new(), accounts, false)
}

pub(super) fn seed(state: State) -> Seed {
    Seed { job: coordinator::machine::job(state), term: TERM.0, lineage: None }
}

/// Over keys that lack its last segments, Woodpecker would overwrite their files.
fn reservations(logs: &Logs, at: KeyRevision, notes: &mut Vec<String>) -> Vec<Key> {
    let lag = Lag { age_ms: wall_ms().saturating_sub(logs.newest_ms()), generations: 1 };
    notes.extend(milvus_keys::woodpecker::advice_on(logs, lag));
    let new = Key { created: at.0, modified: at.0, version: 1, ..Key::default() };
    let puts = logs.reservations(lag).into_iter();
    puts.map(|(key, value)| Key { key: key.into(), value: value.into(), ..new }).collect()
}

fn cleanup_note(state: &State) -> String {
    let roots = Vec::from_iter(state.keys().milvus_roots().map(Sizes::name)).join(", ");
    if roots.is_empty() {
        return NO_MILVUS.into();
    }
    format!(
        "a salvage turns garbage collection off for the Milvus in {roots}, which reads that only \
         at its start: stop it first. Once you have checked its collections and rows, run `quorate \
         milvus allow-cleanup`; it then deletes the files of all that was lost"
    )
}

struct Draft {
    state: State,
    steps: u64,
}

impl Draft {
    fn new() -> Result<Self, Refusal> {
        let mut draft = Self { state: State::new(0), steps: 0 };
        draft.apply(Command::SetLevel { level: level::KNOWN })?;
        draft.step(Step::Begin { source: 0, resumes: false }).map(|()| draft)
    }

    fn set(&mut self, setting: Setting, to: u64) -> Result<(), Refusal> {
        let value = (Text::cut(setting.name()), Text::cut(&to.to_string()));
        self.apply(Command::SetPolicy { values: [value].into() })
    }

    fn copy(
        &mut self,
        keys: impl Iterator<Item = Result<Key, etcd_file::Error>>,
        through: KeyRevision,
    ) -> Result<(), Refusal> {
        let mut changes = Vec::new();
        for found in keys {
            let Key { key, value, created, modified, version, lease } =
                found.map_err(Refusal::of_etcd)?;
            if Sizes::fits(&key, value.len()) {
                let numbers = [created, modified, version, lease];
                changes.push(Copied::new(&key, Some(&value), numbers, 0));
            }
            if changes.len() == KEYS_PER_STEP {
                self.step(Step::Copy { changes: std::mem::take(&mut changes), through })?;
            }
        }
        self.step(Step::Copy { changes, through })
    }

    fn open(
        &mut self,
        leases: Vec<(LeaseId, i64)>,
        accounts: Accounts,
        is_stale: bool,
    ) -> Result<(), Refusal> {
        let open = Step::OpenWithAccounts { is_stale, accounts: Box::new(accounts) };
        [Step::Listed, Step::Seal { leases }, open].into_iter().try_for_each(|it| self.step(it))
    }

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
