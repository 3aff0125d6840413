//! Which nodes could have an item, and why none of them may get it now. Whether one node may is for
//! the state ([`State::is_item_candidate`]); this sums up what it says of all. Asked by the stages
//! while they place, and when somebody asks why a load waits.

use alloc::vec::Vec;

use state::State;
use state::epoch::Timestamp;
use state::ids::NodeId;
use state::items::candidate::{NotItemCandidate, TRIES_MAX};
use state::items::{Item, ItemKey};
use state::loads::replica::{Members, Replica};
use state::settings::Setting;

use super::needs::trial::held_until;
use super::report::QueryWhy;

/// Nodes that may get items of this kind of the replica.
pub(super) fn candidates(state: &State, replica: &Replica, item: Item) -> Vec<NodeId> {
    if matches!(item, Item::Channel(_)) && state.flag(Setting::Streaming) {
        return replica.streaming.clone();
    }
    match &replica.members {
        Members::Listed(nodes) => nodes.clone(),
        Members::Whole => state.accepted_in(&replica.group),
    }
}

/// Why nodes were refused, summed up.
#[derive(Debug, Default)]
pub(super) struct Refused {
    /// Some node loads as much as it may at a time.
    pub(super) busy: bool,
    leaving: bool,
    cooling: Option<Timestamp>,
    exhausted: Option<Timestamp>,
    silent: Option<Timestamp>,
    free: Option<u64>,
    /// The item is a suspect, and some node could have it but for that.
    suspect: bool,
    quarantined: Option<Timestamp>,
}

impl Refused {
    pub(super) fn add(&mut self, reason: NotItemCandidate) {
        let earliest = |a: Option<Timestamp>, b| a.into_iter().chain([b]).min();
        match reason {
            NotItemCandidate::NotUp | NotItemCandidate::NotMember => {}
            NotItemCandidate::Sibling | NotItemCandidate::Leaving => self.leaving = true,
            NotItemCandidate::Exhausted { until } => {
                self.exhausted = earliest(self.exhausted, until);
            }
            NotItemCandidate::Silent { until } => self.silent = earliest(self.silent, until),
            NotItemCandidate::CoolingDown { until } => self.cooling = earliest(self.cooling, until),
            NotItemCandidate::Busy { .. } | NotItemCandidate::OnTrial => self.busy = true,
            NotItemCandidate::AwaitsTurn | NotItemCandidate::NotIdle { .. } => self.suspect = true,
            NotItemCandidate::Quarantined { until } => self.quarantined = Some(until),
            NotItemCandidate::NoRoom { free } => self.free = self.free.max(Some(free)),
        }
    }

    /// The reason that would have to go for the item to get a node: the one nearest to its end.
    pub(super) fn why(
        &self,
        state: &State,
        key: ItemKey,
        replica: &Replica,
        bytes: u64,
    ) -> QueryWhy {
        if let Some((until, suspect)) = self.quarantined.zip(state.suspect(key)) {
            return held_until(suspect, until);
        }
        if self.suspect || (self.busy && state.suspect(key).is_some()) {
            return QueryWhy::Suspect { until: None };
        }
        if self.busy {
            return QueryWhy::Busy;
        }
        let attempts = state.trouble(key).map_or(0, |trouble| trouble.attempts);
        if let Some(until) = self.cooling.or(self.exhausted).filter(|_| attempts >= TRIES_MAX) {
            return QueryWhy::Failing { attempts, until };
        }
        if let Some(until) = self.cooling {
            return QueryWhy::CoolingDown { until };
        }
        if let Some(until) = self.exhausted {
            return QueryWhy::Exhausted { until };
        }
        if self.leaving {
            return QueryWhy::Leaving;
        }
        if let Some(until) = self.silent {
            return QueryWhy::Silent { until };
        }
        if let Some(largest) = self.free {
            return QueryWhy::NoRoom { needed: bytes, largest };
        }
        QueryWhy::NoNode { group: replica.group.clone() }
    }
}
