//! The net between coordinators, workers and clients: delays, drops, duplicates, reorders, cuts
//! links. What is said is in `message`.

use std::collections::{BTreeMap, BTreeSet};

use super::coverage::{Coverage, Kind};
use super::rng::Rng;

/// Who sends or receives; numbers are positions in the world's lists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Endpoint {
    Member(usize),
    Worker(usize),
    Client(usize),
}

#[derive(Debug, Clone)]
pub(crate) struct Envelope<M> {
    pub(crate) from: Endpoint,
    pub(crate) to: Endpoint,
    pub(crate) message: M,
}

/// Messages under way.
#[derive(Debug)]
pub(crate) struct Net<M> {
    under_way: BTreeMap<(u64, u64), Envelope<M>>,
    sent: u64,
    last_delivered: BTreeMap<(Endpoint, Endpoint), u64>,
    /// Chances in a thousand.
    pub(crate) drop: u64,
    pub(crate) duplicate: u64,
    pub(crate) straggle: u64,
    /// Ways that lead nowhere: from, to. A link may be cut in one direction only.
    pub(crate) cut: BTreeSet<(Endpoint, Endpoint)>,
}

impl<M> Default for Net<M> {
    fn default() -> Self {
        Self {
            under_way: BTreeMap::new(),
            sent: 0,
            last_delivered: BTreeMap::new(),
            drop: 0,
            duplicate: 0,
            straggle: 0,
            cut: BTreeSet::new(),
        }
    }
}

impl<M: Clone> Net<M> {
    pub(crate) fn send(
        &mut self,
        now: u64,
        envelope: Envelope<M>,
        rng: &mut Rng,
        seen: &mut Coverage,
    ) {
        if self.cut.contains(&(envelope.from, envelope.to)) {
            seen.hit(Kind::Fault, "link_cut");
            return;
        }
        if rng.permille(self.drop) {
            seen.hit(Kind::Fault, "message_dropped");
            return;
        }
        if rng.permille(self.duplicate) {
            seen.hit(Kind::Fault, "message_duplicated");
            self.post(now + rng.between(1, 400), envelope.clone());
        }
        let delay = if rng.permille(self.straggle) {
            seen.hit(Kind::Fault, "message_delayed");
            rng.between(100, 3_000)
        } else {
            rng.between(1, 30)
        };
        self.post(now + delay, envelope);
    }

    fn post(&mut self, at: u64, envelope: Envelope<M>) {
        self.sent += 1;
        self.under_way.insert((at, self.sent), envelope);
    }

    /// Gives back what cannot be received now: its receiver stands still.
    pub(crate) fn defer(&mut self, until: u64, envelope: Envelope<M>) {
        self.post(until, envelope);
    }

    /// The next message that has arrived.
    pub(crate) fn next(&mut self, now: u64, seen: &mut Coverage) -> Option<Envelope<M>> {
        let first = self.under_way.first_entry()?;
        if first.key().0 > now {
            return None;
        }
        let ((_, number), envelope) = first.remove_entry();
        let last = self.last_delivered.entry((envelope.from, envelope.to)).or_default();
        if number < *last {
            seen.hit(Kind::Fault, "message_reordered");
        }
        *last = number.max(*last);
        Some(envelope)
    }
}
