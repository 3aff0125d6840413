//! What a query node holds against what is wanted of it: what to load, to release, to acknowledge.
//! Pure: no IO, no clock, no tasks; duties.rs has the actions carried out.
//! Called by duties.rs after every change of the wanted set and every call that ended.

use std::collections::BTreeMap;

use crate::agent::acks::Acks;
use crate::proto::{ItemResult, Verdict};
use crate::query::item::{Content, Item, ItemId, Wanted};
use crate::query::kept::{CopyId, Fingerprint};
use crate::query::wanted::WantedSet;
use crate::survey::generation_of;

/// What must be done now. `serial` comes back with the result.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Action {
    /// Load it. `reload`: it is served meanwhile as it was loaded before.
    Load { serial: u64, item: ItemId, wanted: Wanted, reload: bool },
    /// End whatever there is of it, also a load that is under way.
    Release { serial: u64, item: ItemId },
    /// End a reload that is under way; what was served before stays.
    Abandon { item: ItemId },
}

/// How an action ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Outcome {
    Loaded {
        /// Of a channel that was loaded for the first time: the revision of its view.
        view: Option<u64>,
    },
    /// Nothing new of it is left.
    LoadFailed {
        result: ItemResult,
        reason: String,
    },
    /// The same, but something may be left.
    LoadBroke {
        reason: String,
    },
    Released,
    ReleaseFailed {
        reason: String,
    },
}

/// What happened to an item, for the observer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Change {
    Loaded {
        epoch: u64,
    },
    LoadFailed {
        epoch: u64,
        reason: String,
    },
    /// As asked.
    Released,
    /// Because it is not wanted any more; nobody waits for word of it.
    Dropped,
    ReleaseFailed {
        reason: String,
    },
}

/// A directive that was refused because of a higher epoch (fence F9).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LowerEpoch {
    pub(crate) epoch: u64,
    pub(crate) highest: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Phase {
    /// Served.
    Held,
    Loading {
        epoch: u64,
        content: Content,
    },
    /// What a broken load left is removed before the failure is told.
    Undoing {
        epoch: u64,
        reason: String,
    },
    /// `answer`: the release that waits for word of it.
    Releasing {
        answer: Option<u64>,
    },
}

#[derive(Debug)]
struct Local {
    /// Epoch under which it is served; none: it is not.
    held: Option<u64>,
    /// Epoch under which it was served before it was loaded again. If the coordinator gives that
    /// reload up because word of it came too late, it names this one.
    before: Option<u64>,
    phase: Phase,
    /// Of the last load that was begun.
    begun: Option<Fingerprint>,
    /// Of what is served.
    loaded: Option<Fingerprint>,
    /// Of the action under way; results of earlier ones are ignored.
    serial: u64,
    /// The last release failed: it is tried again with the next report.
    stuck: bool,
}

/// Everything this node holds, and what it has to say about it.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    locals: BTreeMap<ItemId, Local>,
    pub(crate) acks: Acks<ItemId, u64, ItemResult>,
    serial: u64,
}

type Reaction = Result<Option<Action>, LowerEpoch>;

impl Ledger {
    /// Nothing is held and nothing waits for a verdict.
    pub(crate) fn is_idle(&self) -> bool {
        self.locals.is_empty() && !self.acks.has_pending()
    }

    /// Items of which there is or may be something.
    pub(crate) fn len(&self) -> usize {
        self.locals.len()
    }

    pub(crate) fn is_held(&self, item: &ItemId) -> bool {
        let served = |local: &Local| local.held.is_some() && local.is_active();
        self.locals.get(item).is_some_and(served)
    }

    /// Whether it is served or on the way to that.
    pub(crate) fn is_active(&self, item: &ItemId) -> bool {
        self.locals.get(item).is_some_and(Local::is_active)
    }

    /// A new session begins with nothing.
    pub(crate) fn clear(&mut self) {
        self.locals.clear();
        self.acks.clear();
    }

    /// The segments that are served.
    pub(crate) fn segments(&self) -> impl Iterator<Item = (CopyId, Fingerprint)> {
        self.locals.iter().filter_map(|(item, local)| local.as_segment(item))
    }

    /// A new session begins: forgets [`Self::segments`], and releases everything else.
    pub(crate) fn release_all_but_segments(&mut self) -> Vec<Action> {
        self.acks.clear();
        let locals = std::mem::take(&mut self.locals).into_iter();
        let others = locals.filter(|(item, local)| local.as_segment(item).is_none());
        others.filter_map(|(item, _)| self.discard(&item)).collect()
    }

    /// Whether there is or may be something of it.
    pub(crate) fn has(&self, item: &ItemId) -> bool {
        self.locals.contains_key(item)
    }

    /// Releases what an earlier session left.
    pub(crate) fn discard(&mut self, item: &ItemId) -> Option<Action> {
        self.locals.insert(item.clone(), Local::new(Phase::Releasing { answer: None }));
        self.release(item)
    }

    /// What an earlier session left is served as it is wanted.
    pub(crate) fn resume(&mut self, item: &ItemId, want: &Wanted) {
        let (held, loaded) = (Some(want.epoch), Some(Fingerprint::of(want)));
        self.locals.insert(item.clone(), Local { held, loaded, ..Local::new(Phase::Held) });
        self.acks.give(item.clone(), want.epoch, ItemResult::Loaded, "");
    }

    /// Compares one item with what is wanted of it.
    pub(crate) fn reconcile(&mut self, item: &ItemId, set: &WantedSet) -> Reaction {
        if !set.is_known() {
            return Ok(None);
        }
        let want = set.get(item);
        let Some(local) = self.locals.get(item) else {
            let Some(want) = want else {
                self.acks.forget(item);
                return Ok(None);
            };
            return Ok(self.begin(item, want));
        };
        let Some(want) = want else { return Ok(self.end(item, None)) };
        // A group from a backup does not know the epochs that came after it.
        let is_known = |highest: &u64| generation_of(*highest) >= generation_of(want.revision);
        if let Some(highest) = local.refuses(want.epoch).filter(is_known) {
            return Err(LowerEpoch { epoch: want.epoch, highest });
        }
        if want.release {
            return Ok(self.end(item, Some(want.epoch)));
        }
        Ok(self.serve(item, want))
    }

    /// What is served has broken: it is released, and then reported as failed under its epoch.
    pub(crate) fn broke(&mut self, item: &ItemId, reason: String) -> Option<Action> {
        let local = self.locals.get_mut(item).filter(|local| local.phase == Phase::Held)?;
        local.phase = Phase::Undoing { epoch: local.held?, reason };
        self.release(item)
    }

    /// Tries again to release what could not be released.
    pub(crate) fn retry_stuck(&mut self) -> Vec<Action> {
        let stuck = self.locals.iter().filter(|(_, local)| local.stuck);
        let items: Vec<ItemId> = stuck.map(|(item, _)| item.clone()).collect();
        items.iter().filter_map(|item| self.release(item)).collect()
    }

    /// An action ended. The next one for the item, if any, comes back with what happened.
    pub(crate) fn finished(
        &mut self,
        item: &ItemId,
        serial: u64,
        outcome: Outcome,
        set: &WantedSet,
    ) -> (Option<Change>, Option<Action>) {
        let Some(local) = self.locals.get_mut(item).filter(|local| local.serial == serial) else {
            return (None, None);
        };
        match (local.phase.clone(), outcome) {
            (Phase::Loading { epoch, .. }, Outcome::Loaded { .. }) => {
                local.before = local.held.replace(epoch);
                local.loaded = local.begun;
                local.phase = Phase::Held;
                self.acks.give(item.clone(), epoch, ItemResult::Loaded, "");
                (Some(Change::Loaded { epoch }), None)
            }
            (Phase::Loading { epoch, .. }, Outcome::LoadFailed { result, reason }) => {
                self.load_failed(item, epoch, result, reason, set)
            }
            (Phase::Loading { epoch, .. }, Outcome::LoadBroke { reason }) => {
                if local.held.is_some() {
                    return self.load_failed(item, epoch, ItemResult::Failed, reason, set);
                }
                local.phase = Phase::Undoing { epoch, reason };
                (None, self.release(item))
            }
            (Phase::Undoing { epoch, reason }, Outcome::Released) => {
                self.load_failed(item, epoch, ItemResult::Failed, reason, set)
            }
            (Phase::Releasing { answer }, Outcome::Released) => {
                self.locals.remove(item);
                let change = match answer {
                    Some(epoch) => {
                        self.acks.give(item.clone(), epoch, ItemResult::Released, "");
                        Change::Released
                    }
                    None => Change::Dropped,
                };
                (Some(change), self.again(item, set))
            }
            (
                Phase::Undoing { .. } | Phase::Releasing { .. },
                Outcome::ReleaseFailed { reason },
            ) => {
                local.stuck = true;
                (Some(Change::ReleaseFailed { reason }), None)
            }
            _ => (None, None),
        }
    }

    /// A verdict of the coordinator on an acknowledgement. True if it settled one.
    pub(crate) fn verdict(
        &mut self,
        seq: u64,
        (item, epoch): (&ItemId, u64),
        verdict: Verdict,
        set: &WantedSet,
    ) -> bool {
        let settled = self.acks.verdict(seq, item, epoch, verdict);
        if settled && set.get(item).is_none() && !self.locals.contains_key(item) {
            self.acks.forget(item);
        }
        settled
    }

    /// Nothing new of the item is left. What it was loaded as before, if anything, is served on.
    fn load_failed(
        &mut self,
        item: &ItemId,
        epoch: u64,
        result: ItemResult,
        reason: String,
        set: &WantedSet,
    ) -> (Option<Change>, Option<Action>) {
        match self.locals.get_mut(item).filter(|local| local.held.is_some()) {
            Some(local) => local.phase = Phase::Held,
            None => drop(self.locals.remove(item)),
        }
        self.acks.give(item.clone(), epoch, result, &reason);
        (Some(Change::LoadFailed { epoch, reason }), self.again(item, set))
    }

    /// What is wanted may have changed while an action was under way.
    fn again(&mut self, item: &ItemId, set: &WantedSet) -> Option<Action> {
        // Refused again: that was told when the directive came.
        self.reconcile(item, set).unwrap_or_default()
    }

    fn begin(&mut self, item: &ItemId, want: &Wanted) -> Option<Action> {
        if want.release {
            // Nothing is left: already released.
            self.acks.give(item.clone(), want.epoch, ItemResult::Released, "");
            return None;
        }
        if self.has_failed(item, want.epoch) {
            return None;
        }
        let phase = Phase::Loading { epoch: want.epoch, content: want.content.clone() };
        self.locals.insert(item.clone(), Local::new(phase));
        self.load(item, want)
    }

    /// Whether this very directive was answered with a failure: it is not tried again before the
    /// coordinator says so.
    fn has_failed(&self, item: &ItemId, epoch: u64) -> bool {
        let failed = [ItemResult::Failed, ItemResult::Exhausted, ItemResult::Missing];
        let answer = self.acks.answer(item);
        answer.is_some_and(|(answered, result)| answered == epoch && failed.contains(&result))
    }

    /// It is wanted under an epoch that is not refused.
    fn serve(&mut self, item: &ItemId, want: &Wanted) -> Option<Action> {
        let failed = self.has_failed(item, want.epoch);
        let local = self.locals.get_mut(item)?;
        let epoch = want.epoch;
        match &mut local.phase {
            Phase::Held if local.held == Some(epoch) || failed => None,
            Phase::Held if local.before == Some(epoch) => {
                local.held = local.before.take();
                None
            }
            Phase::Held => {
                local.phase = Phase::Loading { epoch, content: want.content.clone() };
                self.load(item, want)
            }
            Phase::Loading { epoch: loading, .. } if *loading == epoch => None,
            Phase::Loading { .. } if local.held.is_some_and(|held| epoch <= held) => {
                if local.before == Some(epoch) {
                    local.held = local.before.take();
                }
                local.phase = Phase::Held;
                // The result of the reload, should it be on its way already, is of another serial.
                self.renew_serial(item);
                Some(Action::Abandon { item: item.clone() })
            }
            // The same once more: what was loaded so far is worth something.
            Phase::Loading { epoch: loading, content } if *content == want.content => {
                *loading = epoch;
                None
            }
            Phase::Loading { epoch: loading, content } => {
                (*loading, *content) = (epoch, want.content.clone());
                self.load(item, want)
            }
            Phase::Undoing { .. } => None,
            Phase::Releasing { answer } => {
                *answer = None;
                None
            }
        }
    }

    fn end(&mut self, item: &ItemId, answer: Option<u64>) -> Option<Action> {
        let local = self.locals.get_mut(item)?;
        let under_way = matches!(local.phase, Phase::Undoing { .. } | Phase::Releasing { .. });
        local.phase = Phase::Releasing { answer };
        if under_way {
            return None;
        }
        self.release(item)
    }

    fn load(&mut self, item: &ItemId, want: &Wanted) -> Option<Action> {
        let serial = self.renew_serial(item);
        let local = self.locals.get_mut(item)?;
        local.begun = Some(Fingerprint::of(want));
        let reload = local.held.is_some();
        Some(Action::Load { serial, item: item.clone(), wanted: want.clone(), reload })
    }

    fn release(&mut self, item: &ItemId) -> Option<Action> {
        let serial = self.renew_serial(item);
        let local = self.locals.get_mut(item)?;
        (local.held, local.before, local.stuck) = (None, None, false);
        Some(Action::Release { serial, item: item.clone() })
    }

    fn renew_serial(&mut self, item: &ItemId) -> u64 {
        self.serial += 1;
        if let Some(local) = self.locals.get_mut(item) {
            local.serial = self.serial;
        }
        self.serial
    }
}

impl Local {
    fn new(phase: Phase) -> Self {
        Self { held: None, before: None, phase, begun: None, loaded: None, serial: 0, stuck: false }
    }

    fn as_segment(&self, item: &ItemId) -> Option<(CopyId, Fingerprint)> {
        let Item::Segment(segment_id) = item.item else { return None };
        self.held.and(self.loaded).map(|loaded| ((segment_id, item.replica_id), loaded))
    }

    fn is_active(&self) -> bool {
        matches!(self.phase, Phase::Held | Phase::Loading { .. })
    }

    /// The higher epoch because of which this one is refused (fence F9).
    ///
    /// 1. A node serves a segment under epoch 5, is told to load it again under 9, and has.
    /// 2. The coordinator did not hear of that in time and gave the reload up: 5 is in force.
    /// 3. If 5 were refused, the release of 5 that may follow would be, too, and the copy stay.
    fn refuses(&self, epoch: u64) -> Option<u64> {
        let loading = match self.phase {
            Phase::Loading { epoch, .. } => Some(epoch),
            _ => None,
        };
        let highest = self.held.max(loading)?;
        let known = [self.held, self.before].contains(&Some(epoch));
        (epoch < highest && !known).then_some(highest)
    }
}

#[cfg(test)]
#[path = "ledger_tests.rs"]
mod tests;
