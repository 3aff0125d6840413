//! What is demanded of data channels at rest: each is watched once, by its owner, and load is even.

use std::collections::BTreeMap;

use state::State;
use state::channel::Phase;
use state::node::{NodeStatus, Registration, Role};
use state::settings::Setting;

use super::operator::Operator;
use super::{DATA_WORKERS, World};

impl World {
    /// What is not where it belongs, or still under way.
    pub(super) fn out_of_place(&self) -> Vec<String> {
        let state = &self.oracle.reference;
        let mut found = Vec::new();
        let mut running = BTreeMap::new();
        for worker in self.workers.iter().filter(|worker| worker.alive) {
            for (channel, job) in &worker.own.jobs {
                running.entry(channel).or_insert_with(Vec::new).push((worker.session, job.term));
            }
        }
        for channel in state.channels() {
            let owner = channel.phase.owner();
            let watched = matches!(channel.phase, Phase::Watched { .. });
            let runs = running.remove(&channel.spec.name).unwrap_or_default();
            if !watched || runs != [(owner, channel.term)] {
                let (name, phase) = (&channel.spec.name, channel.phase.kind());
                found.push(format!("{name} is {phase}, owner {owner:?}, run by {runs:?}"));
            }
        }
        found.extend(running.keys().map(|channel| format!("{channel} runs and is unknown")));
        found.extend(uneven(state));
        // One data worker is gone for good, and one worker serves queries.
        if state.nodes().count() != DATA_WORKERS {
            found.push(format!("{} sessions are known", state.nodes().count()));
        }
        found.extend(state.effects().map(|(channel, former)| format!("{channel} had {former}")));
        if !self.own.operators.iter().all(Operator::idle) {
            found.push("an operator waits".to_owned());
        }
        found
    }
}

/// Counts of candidates that differ by more than one although load is to be evened out.
pub(super) fn uneven(state: &State) -> Option<String> {
    let candidates = state.nodes().filter(|node| {
        let Registration { role, name, .. } = &node.registration;
        node.status == NodeStatus::Up && *role == Role::Data && !state.is_frozen(name)
    });
    let counts: Vec<u32> = candidates.map(|node| state.counts_of(node.node).total()).collect();
    // The other policies may leave counts uneven, or have other aims.
    let evens = ["spread", "average_v2", "pchannel_count_fair"];
    let evened = state.policy().auto_balance
        && evens.contains(&state.setting(Setting::ChannelBalancePolicy));
    let spread = counts.iter().max()?.abs_diff(*counts.iter().min()?);
    (evened && spread > 1).then(|| format!("counts are {counts:?}"))
}
