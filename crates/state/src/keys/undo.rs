//! An undo may be larger than a log entry, so its changes are staged in steps, unseen by clients,
//! and then written under one revision. They are planned in the crate `milvus-guard`.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::events::KeysEvent;
use super::evolve::Writer;
use super::milvus::catalogue::Path;
use super::milvus::{meta_root, pause_cleanup, root_path};
use super::record::{ChangeId, Entry, KeyRevision};
use super::reject::{KeysRejection, UndoRejection};
use super::tables::{Counter, Keys, size};
use super::transact::next_change;
use crate::digest::Table;
use crate::event::Event;
use crate::ids::Text;
use crate::legacy;
use crate::octets::Octets;
use crate::outcome::{limit, limit_len};
use crate::tx::{ALREADY, Handled, Tx, Verdict};

/// Of one undo. Other writes wait while it is applied.
pub const KEYS_MAX: usize = 500_000;
/// Of one undo, as the quota counts them.
pub const BYTES_MAX: u64 = 512 * 1024 * 1024;
/// Of one step.
pub const STEP_KEYS_MAX: usize = 10_000;
/// The first write so long after the last step discards what is staged.
const STAGED_FOR_MS: u64 = 10 * 60_000;
/// How the keys end from which Milvus hands out ids and timestamps.
const ALLOCATORS: [&str; 4] = ["/session/id", "/idTimestamp", "/gid/timestamp", "/tso/timestamp"];

/// What becomes of one key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reversal {
    /// None: it is deleted. From level 9 on, one that is absent already then no longer counts as
    /// lost.
    pub value: Option<Octets>,
    /// Its last write when the undo was planned; none: it was absent.
    pub replaces: Option<KeyRevision>,
}

/// A step of an undo.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum UndoStep {
    /// Adds changes, and discards those of any other undo. It may be repeated.
    Stage(Vec<(Octets, Reversal)>),
    /// Writes them all.
    Commit(Commit),
    /// Discards them.
    Abort,
}

/// The last step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commit {
    /// How many keys must be staged.
    pub count: u64,
    /// True: all keys must be as they were planned. False: only absent ones are written.
    pub overwrites: bool,
    /// What is undone, for the history.
    pub subject: Text,
    pub reason: Text,
}

impl Reversal {
    /// As the quota counts it.
    #[must_use]
    pub fn bytes(&self, key: &[u8]) -> u64 {
        size(&[key, self.value.as_deref().unwrap_or_default()])
    }

    fn fits(&self, present: Option<&Entry>) -> bool {
        present.map(|entry| entry.modified) == self.replaces
    }

    /// The one change of an allocator that hands out nothing twice.
    fn raises_server_ids(&self, key: &[u8], present: Option<&Entry>) -> bool {
        meta_root(key).is_some()
            && present.is_none_or(|entry| entry.lease().is_none() && !entry.is_held())
            && self.value.as_deref().and_then(next_server_id)
                > present.and_then(|entry| next_server_id(&entry.value))
    }
}

/// Whether no undo may touch this key: a lease or the coordinators own it, or Milvus would hand out
/// an id or a timestamp twice.
#[must_use]
pub fn is_protected(key: &[u8], entry: Option<&Entry>) -> bool {
    entry.is_some_and(|entry| entry.lease().is_some() || entry.is_held())
        || ALLOCATORS.iter().any(|end| key.ends_with(end.as_bytes()))
}

/// The id that the next process of a Milvus gets, from the value of its `session/id`.
#[must_use]
pub fn next_server_id(value: &[u8]) -> Option<i64> {
    str::from_utf8(value).ok()?.parse().ok()
}

impl Keys {
    /// The undo that has staged changes.
    #[must_use]
    pub fn staged_undo(&self) -> Option<u64> {
        self.counters.get(&Counter::UndoRun).copied()
    }

    fn staged_bytes(&self) -> u64 {
        self.counters.get(&Counter::UndoBytes).map_or(0, |bytes| *bytes)
    }
}

pub(super) fn handle(tx: &mut Tx<'_>, run: u64, step: &UndoStep) -> Handled {
    let keys = tx.state().keys();
    let is_own = keys.staged_undo() == Some(run);
    match step {
        UndoStep::Stage(changes) => stage(tx, run, changes),
        UndoStep::Commit(asked)
            if is_own && u64::try_from(keys.staged.len()) == Ok(asked.count) =>
        {
            commit(tx, asked)
        }
        UndoStep::Commit(_) => Err(UndoRejection::Superseded.into()),
        UndoStep::Abort if is_own => {
            tx.emit(Event::Keys(KeysEvent::UndoDiscarded));
            Ok(Verdict::Done)
        }
        UndoStep::Abort => ALREADY,
    }
}

fn stage(tx: &mut Tx<'_>, run: u64, changes: &[(Octets, Reversal)]) -> Handled {
    limit_len("keys in a step of an undo", changes.len(), STEP_KEYS_MAX)?;
    if changes.iter().any(|(key, _)| key.is_empty()) {
        return Err(KeysRejection::EmptyKey.into());
    }
    let own = Some(tx.state().keys()).filter(|keys| keys.staged_undo() == Some(run));
    let is_new = |it: &&(Octets, Reversal)| own.is_none_or(|keys| !keys.staged.contains_key(&it.0));
    let changes = Vec::from_iter(changes.iter().filter(is_new).cloned());
    if changes.is_empty() {
        return ALREADY;
    }
    let (count, bytes) = own.map_or((0, 0), |keys| (keys.staged.len(), keys.staged_bytes()));
    let bytes = changes.iter().map(|(key, it)| it.bytes(key)).fold(bytes, u64::saturating_add);
    limit_len("keys of an undo", count.saturating_add(changes.len()), KEYS_MAX)?;
    limit("bytes of an undo", bytes, BYTES_MAX)?;
    tx.emit(Event::Keys(KeysEvent::UndoStaged { run, changes, bytes }));
    Ok(Verdict::Done)
}

fn commit(tx: &mut Tx<'_>, asked: &Commit) -> Handled {
    let (keys, max) = (tx.state().keys(), tx.state().key_quota());
    let is_whole = legacy::undoes_a_whole_milvus(tx.state().level());
    let (staged, mut changes, mut bytes) = (keys.staged.clone(), 0_usize, keys.bytes());
    for (key, reversal) in keys.reversals() {
        let present = keys.get(key).map(|entry| &**entry);
        let is_meant = reversal.replaces.map_or(reversal.value.is_some(), |_| asked.overwrites);
        if !reversal.fits(present) {
            if asked.overwrites {
                return Err(UndoRejection::Changed { key: key.clone() }.into());
            }
        } else if is_whole && asked.overwrites && present.is_none() && reversal.value.is_none() {
            // It only gives up a lost key.
        } else if (!is_meant || is_protected(key, present))
            && !(is_whole && reversal.raises_server_ids(key, present))
        {
            return Err(UndoRejection::Protected { key: key.clone() }.into());
        } else {
            changes = changes.saturating_add(1);
            bytes = bytes.saturating_sub(present.map_or(0, |entry| size(&[key, &entry.value])));
            bytes = bytes.saturating_add(reversal.value.as_ref().map_or(0, |it| size(&[key, it])));
        }
    }
    if bytes > max.max(keys.bytes()) {
        return Err(KeysRejection::NoSpace { bytes, max }.into());
    }
    let touched = |keys: &Keys| {
        let is_touched = |root: &&[u8]| {
            let first = staged.range(Octets::from(root_path(root))..).next();
            first.is_some_and(|(key, _)| key.starts_with(root_path(root)))
        };
        BTreeSet::from_iter(keys.milvus_roots().filter(is_touched).map(Octets::from))
    };
    let (mut roots, mut unregistered) = (touched(keys), BTreeSet::new());
    if is_whole {
        // A root that was deleted whole is known only by the keys that come back.
        let back =
            staged.keys().filter_map(|key| meta_root(key).or(Path::of(key).map(|it| it.root)));
        roots.extend(BTreeSet::from_iter(back).into_iter().map(Octets::from));
        let running = keys.unregistered().filter(|it| keys.is_renewed(it.lease.lease));
        unregistered.extend(running.map(|it| it.root));
    }
    let runs = |root: &&Octets| keys.has_sessions(root) || unregistered.contains(&***root);
    if let Some(root) = roots.iter().filter(|_| asked.overwrites).find(runs) {
        return Err(UndoRejection::MilvusRunning { root: root.clone() }.into());
    }
    // Files that Milvus wrote during the loss may have no key.
    roots.retain(|root| is_whole && keys.has_lost_keys(root));
    let done = Commit { count: u64::try_from(changes).unwrap_or(u64::MAX), ..asked.clone() };
    tx.emit(Event::Keys(KeysEvent::KeysReverted { at: next_change(keys), done }));
    tx.note_key_changes(changes);
    for root in touched(tx.state().keys()) {
        if asked.overwrites || roots.contains(&root) {
            pause_cleanup(tx, &root);
        }
    }
    Ok(Verdict::Done)
}

/// For `evolve`.
impl Writer<'_> {
    pub(super) fn stage(&mut self, run: u64, changes: &[(Octets, Reversal)], bytes: u64) {
        if self.keys.staged_undo() != Some(run) {
            self.discard_staged();
        }
        for (key, reversal) in changes {
            self.sum.add(Table::StagedKeys, &(key, reversal));
            let (shared, staged) = self.keys.to_stage(key, reversal);
            if let Some(old) = self.keys.staged.insert(shared, staged) {
                self.sum.take(Table::StagedKeys, &(key, old.reversal()));
            }
        }
        let until_ms = self.retention.now_ms.saturating_add(STAGED_FOR_MS);
        self.keys.put_counter(self.sum, Counter::UndoRun, run);
        self.keys.put_counter(self.sum, Counter::UndoBytes, bytes);
        self.keys.put_counter(self.sum, Counter::UndoUntil, until_ms);
    }

    pub(super) fn discard_staged(&mut self) {
        for (key, staged) in &core::mem::take(&mut self.keys.staged) {
            self.sum.take(Table::StagedKeys, &(key, staged.reversal()));
        }
        for counter in [Counter::UndoRun, Counter::UndoBytes, Counter::UndoUntil] {
            self.keys.take_counter(self.sum, counter);
        }
    }

    pub(super) fn discard_abandoned(&mut self) {
        if !self.keys.staged.is_empty()
            && self.keys.counters.get(&Counter::UndoUntil) < Some(&self.retention.now_ms)
        {
            self.discard_staged();
        }
    }

    pub(super) fn revert(&mut self, mut at: ChangeId) {
        let staged = self.keys.staged.clone();
        self.discard_staged();
        for (key, staged) in &staged {
            let reversal = staged.reversal();
            if !reversal.fits(self.keys.get(key).map(|entry| &**entry)) {
                continue;
            }
            let (key, value_bytes, lease, held) = (key.clone(), 0, None, false);
            let event = match reversal.value {
                Some(value) => KeysEvent::KeyPut { at, key, value, value_bytes, lease, held },
                None if reversal.replaces.is_none() => {
                    self.keys.take_lost(self.sum, &key);
                    continue;
                }
                None => KeysEvent::KeysDeleted { at, keys: [key].into(), count: 1 },
            };
            self.evolve(&event);
            at.order = at.order.saturating_add(1);
        }
    }
}
