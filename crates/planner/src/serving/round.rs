//! One pass over all that needs a node. Each class of need is served once, from one ledger of
//! memory and load slots, and one eviction makes room for all of them.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use state::State;
use state::decision::Cause;
use state::epoch::Timestamp;
use state::ids::{CollectionId, GroupName, NodeId};
use state::items::ItemKey;
use state::items::decision::{ItemAction, ItemMove};
use state::loads::replica::Replica;
use state::settings::Setting;

use super::evict::Eviction;
use super::ledger::Ledger;
use super::needs::{drain, hand_over, index, on_demand, pin, returning, scale, trial, unplaced};
use super::report::{QueryReport, QueryStage, QueryWaiting, QueryWhy};
use super::unit::mix;
use super::unsettled::Unsettled;
use super::{balance, leaders};
use crate::demand::{Demand, Obstacle};
use crate::view::View;

/// The needs that share the load slots, in the order of their priority.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Class {
    /// The first load of a marked collection, for which a search waits.
    OnDemand,
    /// Deletions that follow their channel to another node.
    HandOver,
    /// Whatever else has no node, and somebody waits for.
    New,
    /// The same with a low priority.
    Background,
    Index,
    Pin,
    Drain,
}

/// A plan while it grows.
#[derive(Debug)]
pub(super) struct Round<'a> {
    pub(super) view: &'a View<'a>,
    pub(super) state: &'a State,
    pub(super) ledger: Ledger<'a>,
    pub(super) eviction: Eviction<'a>,
    pub(super) report: &'a mut QueryReport,
    pub(super) moves: Vec<ItemMove>,
    /// Of a collection's items that have failed a trial: their number, the end of their last pause,
    /// and whether readers need one.
    pub(super) guilty: BTreeMap<CollectionId, (usize, Timestamp, bool)>,
    /// Resource groups in which an older load gets the next room that comes free.
    pub(super) reserved: BTreeSet<GroupName>,
    moves_max: usize,
    /// How many more items may be on their way because of drains, pins and balance.
    transfers_left: usize,
}

impl<'a> Round<'a> {
    pub(super) fn new(
        view: &'a View<'a>,
        demand: &'a Demand,
        moves_max: usize,
        report: &'a mut QueryReport,
    ) -> Self {
        let state = view.state;
        let left = state.number(Setting::ItemMovesMax).saturating_sub(state.items_moving().into());
        Self {
            view,
            state,
            ledger: Ledger::new(view),
            eviction: Eviction::new(view, &demand.uses),
            report,
            moves: Vec::new(),
            guilty: BTreeMap::new(),
            reserved: BTreeSet::new(),
            moves_max,
            transfers_left: usize::try_from(left).unwrap_or(usize::MAX),
        }
    }

    /// Returns what became of the first wants; the others did not fit into the decision.
    pub(super) fn run(&mut self, unsettled: &Unsettled, demand: &Demand) -> Vec<Option<Obstacle>> {
        // These two keep the items that have to wait from all other classes.
        returning::serve(self);
        trial::serve(self);
        let lacking = unplaced::Lacking::of(self);
        unplaced::serve(self, &lacking.down);
        for class in order(self.state) {
            match class {
                Class::OnDemand => unplaced::wake(self, &lacking.on_demand),
                Class::HandOver => hand_over::serve(self),
                Class::New => unplaced::serve(self, &lacking.new),
                Class::Background => unplaced::serve(self, &lacking.background),
                Class::Index => index::serve(self),
                Class::Pin => pin::serve(self),
                Class::Drain => drain::serve(self, unsettled),
            }
        }
        // All that was admitted before has its memory by now.
        let answers = on_demand::admit(self, &demand.wants);
        if let Some(traffic) = &demand.traffic {
            scale::serve(self, traffic);
            on_demand::sweep(self);
        }
        leaders::report(self.view, unsettled, self.report);
        self.ledger.report_exhausted(self.report);
        if self.moves.is_empty() && self.eviction.commands.is_empty() {
            let room = self.transfers_left();
            self.moves =
                balance::balance(self.view, unsettled, &mut self.ledger, room, self.report);
        }
        self.moves.retain(|it| !self.eviction.has_taken(it.key.replica));
        self.eviction.wake_at().into_iter().for_each(|at| self.report.wake(at));
        answers
    }

    /// How many more moves fit into the decision.
    pub(super) const fn moves_left(&self) -> usize {
        self.moves_max.saturating_sub(self.moves.len())
    }

    /// The same of those that drains, pins and balance may make.
    pub(super) fn transfers_left(&self) -> usize {
        self.moves_left().min(self.transfers_left)
    }

    /// The most that [`Self::transfers_left`] can ever be.
    pub(super) fn transfers_max(&self) -> usize {
        let allowed = usize::try_from(self.state.number(Setting::ItemMovesMax));
        allowed.unwrap_or(usize::MAX).min(self.moves_max)
    }

    pub(super) fn choose(&mut self, key: ItemKey, action: ItemAction, cause: Cause) {
        self.ledger.set_aside(key);
        self.moves.push(ItemMove { key, guard: self.state.item_epoch(key), action, cause });
        if matches!(cause, Cause::Drain | Cause::Manual) {
            self.transfers_left = self.transfers_left.saturating_sub(1);
        }
    }

    /// Reports why an item stays as it is. `node`: the one that it is to leave, or to go to.
    pub(super) fn waits(
        &mut self,
        stage: QueryStage,
        (replica, key): (&Replica, ItemKey),
        node: Option<NodeId>,
        why: QueryWhy,
    ) {
        self.report.waits(QueryWaiting { node, ..QueryWaiting::of(stage, replica, key, why) });
    }
}

/// Slots mostly come free one at a time, and go to the first class that can use them. So every
/// other round draws its order, which gives each of `n` classes that wait at least `1 / 2n` of the
/// slots. A fixed rotation could fall into step with the acknowledgements, and skip a class
/// forever.
fn order(state: &State) -> [Class; 7] {
    use Class::{Background, Drain, HandOver, Index, New, OnDemand, Pin};
    let mut classes = [OnDemand, HandOver, New, Background, Index, Pin, Drain];
    if let Some(mut lot) = lot(state) {
        classes.sort_by_cached_key(|_| {
            lot = mix(lot);
            lot
        });
    }
    classes
}

/// A number to draw by, in every other round.
pub(super) fn lot(state: &State) -> Option<u64> {
    Some(mix(state.revision().0)).filter(|it| it.is_multiple_of(2))
}
