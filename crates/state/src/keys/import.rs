//! An import: the key space takes keys and leases of an etcd with their numbers, and serves no
//! client until it is opened. Whoever copies is outside the group; all that it needs to resume is
//! here.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::command::KeysCommand;
use super::events::{KeysEvent, LeaseEnd};
use super::milvus::{is_pinned_setting, queue_type_path};
use super::record::{ChangeId, Entry, KeyRevision, LeaseId, LeaseRef, Owner};
use super::reject::{ImportRejection, KeysRejection};
use super::tables::{Counter, Keys, size};
use super::transact::{delete, write};
use crate::auth::{self, Accounts};
use crate::event::Event;
use crate::legacy;
use crate::level;
use crate::limits;
use crate::octets::Octets;
use crate::outcome::{Rejection, limit_len};
use crate::tx::{ALREADY, Handled, Tx, Verdict};

/// Revisions that are left out after a source that may be old: clients may have seen later ones.
pub const STALE_GAP: i64 = 1_000_000_000;
/// Leaves room for every later write and restore.
const REVISION_MAX: KeyRevision = KeyRevision(1 << 62);
/// In one step.
pub const CHANGES_MAX: usize = 20_000;

/// How far an import is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Phase {
    /// The keys up to the last one here are those of the source; there is no history.
    Listing,
    /// All keys are here, and changes go into the history.
    Following,
    /// The source has stopped changing and was found equal.
    Sealed,
    /// Clients are served. There is no way back.
    Open,
}

/// The present import, or the one that was opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Import {
    pub phase: Phase,
    /// Its cluster id, or the fingerprint of a file.
    pub source: u64,
    /// Who may take the next step: the copier that began last.
    pub run: u64,
    /// Number of its last step.
    pub step: u64,
    /// All changes up to this revision of the source are here.
    pub through: KeyRevision,
    /// Where the listing ended. The keys of that revision are here, but not its changes.
    pub listed_at: KeyRevision,
}

/// One step, which counts once however often it is sent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportCommand {
    /// Drawn by the copier.
    pub run: u64,
    /// One more than that of its step before.
    pub number: u64,
    pub step: Step,
}

/// What an import does next.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// Begins, or takes over from another copier; unless it `resumes`, with an empty key space.
    Begin { source: u64, resumes: bool },
    /// Listed keys, or changes in their order. It takes a seal back.
    Copy { changes: Vec<Copied>, through: KeyRevision },
    /// The listing is complete.
    Listed,
    /// All leases of the source, with their granted seconds.
    Seal { leases: Vec<(LeaseId, i64)> },
    /// `is_stale`: the source may have gone on, so this is like a restore.
    Open { is_stale: bool },
    /// Empties the key space, whoever has been copying.
    Abort,
    /// `Open`, with the users and roles of the source.
    OpenWithAccounts { is_stale: bool, accounts: Box<Accounts> },
}

/// A key as a write of the source left it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Copied {
    /// Its order does not matter in the listing.
    pub at: ChangeId,
    pub key: Octets,
    /// None: it was deleted.
    pub entry: Option<Arc<Entry>>,
}

impl Copied {
    /// `numbers`, as etcd has them: create and mod revision, version and lease.
    #[must_use]
    pub fn new(key: &[u8], value: Option<&[u8]>, numbers: [i64; 4], order: u32) -> Self {
        let [created, modified, version, lease] = numbers;
        let (created, modified) = (KeyRevision(created), KeyRevision(modified));
        let lease = (lease != 0).then_some(LeaseId(lease));
        let entry =
            |value| Entry { value, created, modified, version, owner: Owner::new(lease, false) };
        let entry = value.map(|value| Arc::new(entry(value.into())));
        Self { at: ChangeId { revision: modified, order }, key: key.into(), entry }
    }

    /// In the log or in memory.
    #[must_use]
    pub fn bytes_about(&self) -> usize {
        let value = self.entry.as_ref().map_or(0, |entry| entry.value.len());
        self.key.len().saturating_add(value).saturating_add(64)
    }
}

impl Import {
    pub(super) const NEW: Self = Self {
        phase: Phase::Listing,
        source: 0,
        run: 0,
        step: 0,
        through: KeyRevision(0),
        listed_at: KeyRevision(0),
    };
}

impl Keys {
    /// See [`Import`].
    #[must_use]
    pub fn import(&self) -> Option<Import> {
        let (counter, _) = self.counters.range(Counter::Import(Import::NEW)..).next()?;
        if let Counter::Import(import) = counter { Some(*import) } else { None }
    }

    /// Whether the keys are not to be shown to clients yet.
    #[must_use]
    pub fn is_importing(&self) -> bool {
        self.import().is_some_and(|import| import.phase != Phase::Open)
    }

    /// Whether clients have nothing here, so that an import can begin.
    #[must_use]
    pub fn is_vacant(&self, level: u32) -> bool {
        let has_keys = if level >= level::PINNED_SETTINGS {
            self.has_data()
        } else {
            let is_replaced = |key: &[u8]| {
                legacy::imports_replace_a_left_setting(level) && queue_type_path(key).is_some()
            };
            self.entries().any(|(key, entry)| !entry.is_held() && !is_replaced(key))
        };
        self.lease_count() == 0 && !has_keys
    }

    /// Whether clients have any key but the settings of a Milvus that got no further.
    #[must_use]
    pub fn has_data(&self) -> bool {
        self.entries().any(|(key, entry)| !entry.is_held() && !is_pinned_setting(key))
    }

    /// The first revision from which a watch misses nothing.
    #[must_use]
    pub fn watchable_from(&self) -> KeyRevision {
        let listed_at = self.import().map(|it| it.listed_at).filter(|it| *it > KeyRevision::FIRST);
        self.kept_from().max(listed_at.map_or(KeyRevision(0), KeyRevision::next))
    }

    /// The greatest key.
    #[must_use]
    pub fn last_key(&self) -> Option<&Octets> {
        self.entries.last_before(|_| true).map(|last| &last.0)
    }
}

/// Refuses all other writes meanwhile.
pub(super) fn check(keys: &Keys, command: &KeysCommand) -> Result<(), KeysRejection> {
    let writes = match command {
        KeysCommand::Transact(_)
        | KeysCommand::Grant { .. }
        | KeysCommand::Revoke { .. }
        | KeysCommand::Compact { .. }
        | KeysCommand::ExpireLeases { .. }
        | KeysCommand::Hold { .. }
        | KeysCommand::GiveUp { .. }
        | KeysCommand::MilvusObserved { .. }
        | KeysCommand::AllowNewMilvusAt { .. }
        | KeysCommand::AllowNewMilvus { .. }
        | KeysCommand::Undo { .. }
        | KeysCommand::AcceptLoss { .. } => true,
        KeysCommand::LeasesObserved { .. }
        | KeysCommand::SetAlarm { .. }
        | KeysCommand::Import(_) => false,
    };
    if writes && keys.is_importing() { Err(KeysRejection::Importing) } else { Ok(()) }
}

pub(super) fn handle(tx: &mut Tx<'_>, command: &ImportCommand) -> Handled {
    let (keys, &ImportCommand { run, number, .. }) = (tx.state().keys(), command);
    let own = keys.import().filter(|import| import.run == run);
    if own.is_some_and(|import| number <= import.step) {
        return ALREADY;
    }
    let in_phase = |phases: &[Phase]| {
        let import = own.ok_or(ImportRejection::Superseded)?;
        let is_next = import.step.checked_add(1) == Some(number) && phases.contains(&import.phase);
        if is_next { Ok(import) } else { Err(ImportRejection::OutOfOrder) }
    };
    let whole = |import: Import| {
        let is_whole = import.through == keys.revision();
        if is_whole { Ok(import) } else { Err(ImportRejection::OutOfOrder) }
    };
    let import = match &command.step {
        Step::Begin { source, resumes } => begin(tx, *source, *resumes)?,
        Step::Copy { changes, through } => {
            let import = in_phase(&[Phase::Listing, Phase::Following, Phase::Sealed])?;
            copy(tx, import, changes, *through)?
        }
        Step::Listed => {
            let import = whole(in_phase(&[Phase::Listing])?)?;
            Import { phase: Phase::Following, listed_at: import.through, ..import }
        }
        Step::Seal { leases } => {
            let import = whole(in_phase(&[Phase::Following, Phase::Sealed])?)?;
            seal(tx, leases)?;
            Import { phase: Phase::Sealed, ..import }
        }
        Step::Open { is_stale } | Step::OpenWithAccounts { is_stale, .. } => {
            let import = in_phase(&[Phase::Sealed])?;
            if let Step::OpenWithAccounts { accounts, .. } = &command.step {
                auth::add_accounts(tx, accounts)?;
            }
            emit(tx, KeysEvent::ImportOpened { is_stale: *is_stale, granted: tx.revision() });
            Import { phase: Phase::Open, ..import }
        }
        Step::Abort => return abort(tx),
    };
    emit(tx, KeysEvent::ImportAdvanced(Import { run, step: number, ..import }));
    Ok(Verdict::Done)
}

fn emit(tx: &mut Tx<'_>, event: KeysEvent) {
    tx.emit(Event::Keys(event));
}

fn begin(tx: &mut Tx<'_>, source: u64, resumes: bool) -> Result<Import, ImportRejection> {
    let keys = tx.state().keys();
    match keys.import().filter(|_| keys.is_importing()) {
        Some(import) if import.source != source => {
            return Err(ImportRejection::OtherSource { present: import.source });
        }
        Some(import) if resumes => return Ok(import),
        None if !keys.is_vacant(tx.state().level()) => {
            return Err(ImportRejection::NotEmpty { keys: keys.len(), leases: keys.lease_count() });
        }
        Some(_) | None => {}
    }
    emit(tx, KeysEvent::KeySpaceEmptied);
    Ok(Import { source, ..Import::NEW })
}

fn abort(tx: &mut Tx<'_>) -> Handled {
    match tx.state().keys().import().map(|import| import.phase) {
        None => return ALREADY,
        Some(Phase::Open) => return Err(ImportRejection::Opened.into()),
        Some(Phase::Listing | Phase::Following | Phase::Sealed) => {}
    }
    emit(tx, KeysEvent::KeySpaceEmptied);
    Ok(Verdict::Done)
}

fn copy(
    tx: &mut Tx<'_>,
    import: Import,
    changes: &[Copied],
    through: KeyRevision,
) -> Result<Import, Rejection> {
    check_copy(tx, changes, through)?;
    let keys = tx.state().keys();
    let named: BTreeSet<_> = changes.iter().filter_map(|it| it.entry.as_ref()?.lease()).collect();
    let new: Vec<_> = named.iter().copied().filter(|it| keys.lease(*it).is_none()).collect();
    limit_len("leases", keys.lease_count().saturating_add(new.len()), limits::LEASES_MAX)?;
    let touched = changes.iter().filter_map(|it| keys.get(&it.key)?.lease()).chain(named).collect();
    // A watch tells of no lease; the seal brings their times.
    new.into_iter().for_each(|lease| grant(tx, lease, 0));
    if import.phase == Phase::Listing {
        let count = changes.len().try_into().unwrap_or(u64::MAX);
        let revision = changes.iter().map(|it| it.at.revision).fold(through, KeyRevision::max);
        emit(tx, KeysEvent::KeysCopied { changes: changes.into(), count, revision });
    } else {
        let later = changes.iter().filter(|it| it.at.revision > import.through);
        later.for_each(|change| follow(tx, change));
    }
    end_unused(tx, touched);
    let phase = import.phase.min(Phase::Following);
    Ok(Import { phase, through: through.max(import.through), ..import })
}

fn check_copy(tx: &Tx<'_>, changes: &[Copied], through: KeyRevision) -> Result<(), Rejection> {
    limit_len("changes", changes.len(), CHANGES_MAX)?;
    let keys = tx.state().keys();
    let mut last = BTreeMap::new();
    for Copied { at, key, entry } in changes {
        let is_sound = |entry: &Arc<Entry>| {
            (KeyRevision::FIRST..=at.revision).contains(&entry.created)
                && entry.modified == at.revision
                && entry.version > 0
                && entry.lease() != Some(LeaseId(0))
                && !entry.is_held()
        };
        if key.is_empty() || at.revision > REVISION_MAX || !entry.as_ref().is_none_or(is_sound) {
            return Err(ImportRejection::Unsound { key: key.clone() }.into());
        }
        last.insert(key, entry.as_ref());
    }
    if through > REVISION_MAX {
        return Err(ImportRejection::OutOfOrder.into());
    }
    let bytes = last.into_iter().fold(keys.bytes(), |bytes, (key, entry)| {
        let [old, new] =
            [keys.get(key), entry].map(|it| it.map_or(0, |it| size(&[key, &it.value])));
        bytes.saturating_add(new).saturating_sub(old)
    });
    let max = tx.state().key_quota();
    if bytes > max.max(keys.bytes()) {
        return Err(KeysRejection::NoSpace { bytes, max }.into());
    }
    Ok(())
}

/// A large revision takes several steps, and a copier that resumes sends all of it again.
fn follow(tx: &mut Tx<'_>, Copied { at, key, entry }: &Copied) {
    let (keys, mut at) = (tx.state().keys(), *at);
    if keys.changes().iter().next_back().is_some_and(|(last, _)| at <= *last) {
        return;
    }
    match entry {
        Some(entry) => write(tx, &mut at, key, entry.value.to_octets(), (entry.lease(), false)),
        None if keys.get(key).is_some() => delete(tx, &mut at, alloc::vec![key.clone()]),
        None => {}
    }
}

/// A lease that a key names and the source does not list keeps the shortest time.
fn seal(tx: &mut Tx<'_>, leases: &[(LeaseId, i64)]) -> Result<(), Rejection> {
    let keys = tx.state().keys();
    let listed: BTreeMap<_, _> = leases.iter().copied().filter(|it| it.0 != LeaseId(0)).collect();
    let others = keys.leases().map(|(lease, _)| *lease).filter(|it| !listed.contains_key(it));
    let others: BTreeSet<_> = others.collect();
    limit_len("leases", listed.len().saturating_add(others.len()), limits::LEASES_MAX)?;
    end_unused(tx, others);
    listed.into_iter().for_each(|(lease, ttl_s)| grant(tx, lease, ttl_s));
    Ok(())
}

/// The seconds that an imported lease has, if the source granted it so many.
#[must_use]
pub fn ttl_s(granted_s: i64) -> u64 {
    u64::try_from(granted_s).unwrap_or(0).clamp(limits::LEASE_TTL_S_MIN, limits::LEASE_TTL_S_MAX)
}

fn grant(tx: &mut Tx<'_>, lease: LeaseId, granted_s: i64) {
    let lease = LeaseRef { lease, granted: tx.revision() };
    emit(tx, KeysEvent::LeaseGranted { lease, ttl_s: ttl_s(granted_s) });
}

fn end_unused(tx: &mut Tx<'_>, leases: BTreeSet<LeaseId>) {
    for lease in leases {
        let keys = tx.state().keys();
        if let Some(found) = keys.lease(lease).filter(|_| keys.keys_of(lease).next().is_none()) {
            let lease = LeaseRef { lease, granted: found.granted };
            emit(tx, KeysEvent::LeaseEnded { lease, cause: LeaseEnd::Revoked });
        }
    }
}
