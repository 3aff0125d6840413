//! Makes a state out of an etcd, by the commands of an import but without a log. Writes no file, so
//! a dry run does the very same.

use coordinator::clock::wall_ms;
use etcd_file::{Key, Scope, Sizes, Store};
use raft::Seed;
use state::auth::Accounts;
use state::command::{Command, Request};
use state::epoch::{Term, Timestamp};
use state::ids::Text;
use state::keys::command::KeysCommand;
use state::keys::import::{self, ImportCommand, Step};
use state::keys::memory::Memory;
use state::keys::record::{KeyRevision, LeaseId};
use state::outcome::Outcome;
use state::settings::Setting;
use state::{Context, State, level};

use super::survey::Survey;
use super::variables::{self, SETTINGS};
use super::{Loss, Options, accounts};
use crate::Refusal;
use crate::guards::Reserve;

const KEYS_PER_STEP: usize = 1_000;
/// The events of a step are encoded whole, beside the state.
const BYTES_PER_STEP: usize = 1 << 20;
const TERM: Term = Term(1);
const NO_SPACE: &str = "etcd's alarm NOSPACE is not taken over: the keys fit into etcd_quota_bytes";

/// The log time of the state.
#[derive(Clone, Copy)]
pub(crate) enum Clock {
    /// It is served as it is.
    Now,
    /// It gets a new generation, whose reserve for Woodpecker grows with the age of the state. The
    /// same files then always give the same state, so a restore that is repeated knows its group.
    OfWoodpecker,
}

/// All keys of an etcd, in a state that does not serve them yet.
pub(crate) struct Copied {
    pub(crate) survey: Survey,
    draft: Draft,
    revision: KeyRevision,
    leases: Vec<(LeaseId, i64)>,
    accounts: Accounts,
}

impl Copied {
    /// Adds to `notes` whatever changes on the way.
    pub(crate) fn of(
        store: &Store,
        options: &Options,
        clock: Clock,
        notes: &mut Vec<String>,
    ) -> Result<Self, Refusal> {
        let survey = Survey::of(store, options.may_skip)?;
        survey.sizes.check().map_err(Refusal::Unstorable)?;
        options.check_memory(Memory::to_grow(survey.weight, level::KNOWN))?;
        let mut draft = Draft::new(match clock {
            Clock::Now => wall_ms(),
            Clock::OfWoodpecker => survey.logs.newest_ms().min(wall_ms()),
        })?;
        options.set_limits(&mut draft, &survey, notes)?;
        let accounts = accounts::take(store.accounts(), options.may_skip, notes)?;
        notes.extend(store.is_full().then(|| NO_SPACE.into()));
        notes.push(etcd_file::options::NOT_MOVED.into());
        let revision = KeyRevision(store.revision());
        draft.copy(store.keys(), revision)?;
        let leases = store.leases().into_iter().map(|(id, ttl_s)| (LeaseId(id), ttl_s)).collect();
        Ok(Self { survey, draft, revision, leases, accounts })
    }

    pub(crate) const fn state(&self) -> &State {
        &self.draft.state
    }

    /// The keys that are too large.
    pub(crate) fn left_out(&self) -> impl Iterator<Item = Loss> {
        self.survey.skipped.iter().map(|key| {
            let text = format!("the key {key} is too large, and is left out");
            Loss { scope: Scope::Keys.name(), text, ..Loss::default() }
        })
    }

    /// With a reserve it opens as keys that may be old: after a gap in the revisions, and with
    /// Milvus' garbage collection off. Otherwise its revisions go on.
    pub(crate) fn open(mut self, reserve: Option<Reserve>) -> Result<State, Refusal> {
        let is_stale = reserve.is_some();
        if let Some(reserve) = reserve {
            self.draft.copy(reserve.keys.into_iter().map(Ok), self.revision)?;
        }
        self.draft.open(self.leases, self.accounts, is_stale).map(|()| self.draft.state)
    }
}

impl Options {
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
    let mut draft = Draft::new(0)?;
    draft.copy(std::iter::empty(), KeyRevision::FIRST)?;
    draft.open(Vec::new(), accounts, false)
}

/// For a group that takes an etcd's place with its revisions, and so replaces no group of ours.
pub(crate) fn seed(state: State) -> Seed {
    Seed { job: coordinator::machine::job(state), term: TERM.0, lineage: None }
}

struct Draft {
    state: State,
    steps: u64,
    now: Timestamp,
}

impl Draft {
    fn new(now_ms: u64) -> Result<Self, Refusal> {
        let mut draft = Self { state: State::new(0), steps: 0, now: Timestamp(now_ms) };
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
        let (mut changes, mut bytes) = (Vec::new(), 0);
        for found in keys {
            let Key { key, value, created, modified, version, lease } =
                found.map_err(Refusal::of_etcd)?;
            if Sizes::fits(&key, value.len()) {
                let numbers = [created, modified, version, lease];
                changes.push(import::Copied::new(&key, Some(&value), numbers, 0));
                bytes += key.len() + value.len();
            }
            if changes.len() == KEYS_PER_STEP || bytes >= BYTES_PER_STEP {
                bytes = 0;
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
        match self.state.apply(&Context { term: TERM, now: self.now }, &request) {
            Outcome::Accepted(_) | Outcome::NoChange(_) => Ok(()),
            Outcome::Rejected(rejection) => Err(Refusal::Rejected(rejection.to_string())),
        }
    }
}
