//! Where suspect channels are tried: in batches, of which a node has one at a time.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use state::channel::Channel;
use state::epoch::{Revision, Timestamp};
use state::items::suspects::{Suspect, SuspectStatus};

use super::report::Why;
use super::targets::{Position, Targets};
use crate::view::View;

/// The candidates that have died with this channel, ascending; none if no other could take it. The
/// cause may be their machine, which only another worker can show.
pub(super) fn shunned(view: &View<'_>, targets: &Targets, channel: &Channel) -> Vec<Position> {
    let deaths = view.state.channel_deaths(&channel.spec.name).iter();
    let nodes = deaths.filter_map(|it| view.state.node_by_name(&it.worker));
    let mut barred = BTreeSet::from_iter(nodes.filter_map(|it| targets.position(it.node)));
    if !barred.is_empty() {
        barred.extend(targets.cooling(channel, view.time()));
    }
    if barred.len() < targets.len() { barred.into_iter().collect() } else { Vec::new() }
}

/// Whether some candidate has died with no channel. After a restart of all workers none stands out,
/// and shunning would only spoil the balance.
pub(super) fn has_survivor(view: &View<'_>, targets: &Targets) -> bool {
    let names = BTreeSet::from_iter(view.state.workers_died_with_channels());
    let nodes = names.into_iter().filter_map(|it| view.state.node_by_name(it));
    nodes.filter_map(|it| targets.position(it.node)).count() < targets.len()
}

pub(super) struct Trials<'a> {
    view: View<'a>,
    /// The candidates without a trial, the one with the fewest channels first.
    free: Vec<Position>,
    /// When the first of the running trials ends.
    ends_at: Option<Timestamp>,
    /// The batches of this plan, by the revision that made their suspects, and the room in each.
    open: BTreeMap<Revision, (Position, u32)>,
}

impl<'a> Trials<'a> {
    pub(super) fn new(view: &View<'a>, targets: &Targets) -> Self {
        let (state, now) = (view.state, view.time());
        let running = BTreeMap::from_iter(state.suspect_channels(now).filter_map(|(it, _)| {
            targets.position(it.phase.owner()?.node).zip(state.survived_at(it))
        }));
        let free = targets.by_count().map(|(_, at)| at).filter(|at| !running.contains_key(at));
        let ends_at = running.values().copied().min();
        Self { view: *view, free: free.collect(), ends_at, open: BTreeMap::new() }
    }

    /// The node that tries this channel now, or why none does.
    pub(super) fn admit(
        &mut self,
        channel: &Channel,
        suspect: &Suspect,
        targets: &Targets,
    ) -> Result<Position, Why> {
        let (now, state) = (self.view.time(), self.view.state);
        let is_of_one =
            suspect.deaths.windows(2).all(|it| matches!(it, [a, b] if a.worker == b.worker));
        let is_other = |at: Position| {
            let worker = targets.node(at).and_then(|it| state.live(it));
            worker.is_some_and(|it| {
                suspect.deaths.iter().all(|death| death.worker != it.registration.name)
            })
        };
        // What has only ever killed one worker need not wait to be tried by another.
        if let SuspectStatus::Quarantined { until } = suspect.status
            && now < until
            && !(is_of_one && (0..targets.len()).any(is_other))
        {
            return Err(Why::Quarantined { until });
        }
        let barred =
            [targets.cooling(channel, now), shunned(&self.view, targets, channel)].concat();
        let open = self.open.get(&suspect.since).copied();
        let (at, room) = match open.filter(|(at, room)| *room > 0 && !barred.contains(at)) {
            Some(batch) => batch,
            None => {
                let free = self.free.iter().position(|at| !barred.contains(at));
                let ends = self.ends_at.into_iter().chain(targets.cooled_at(channel, now));
                (self.free.remove(free.ok_or(Why::Trial { until: ends.min() })?), suspect.batch())
            }
        };
        self.open.insert(suspect.since, (at, room.saturating_sub(1)));
        Ok(at)
    }
}
