//! Data channels whose owners die soon after they get them. A writer runs all its channels at once,
//! so the group narrows the cause down by trials of ever smaller batches. The first such death is
//! excused, the second makes suspects, and one during a trial begins a pause.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::channel::Channel;
use crate::epoch::Timestamp;
use crate::ids::{ChannelName, CollectionId, NodeName};
use crate::items::suspects::{Death, Suspect, SuspectStatus};
use crate::level;
use crate::loads::settle::emit;
use crate::node::{DownCause, Node};
use crate::serving::Writer;
use crate::serving::event::QueryEvent;
use crate::state::State;
use crate::tx::Tx;

/// A channel that kills its owner is expected to do so within this time.
const DEADLY_WITHIN_MS: u64 = 3_000;
/// The suspects of one death are tried in so many batches.
const BATCHES: u32 = 8;

impl Suspect {
    /// How many data channels are tried together with this one, itself included.
    #[must_use]
    pub fn batch(&self) -> u32 {
        self.deaths.last().map_or(1, |it| it.loads.div_ceil(BATCHES))
    }
}

impl State {
    /// What is held against a data channel; none: it is placed like any other.
    #[must_use]
    pub fn channel_suspect(&self, name: &ChannelName) -> Option<&Arc<Suspect>> {
        self.query().suspect_channels.get(name).filter(|it| self.holds_against(it))
    }

    /// The deaths that are held against a data channel, or are excused so far.
    #[must_use]
    pub fn channel_deaths(&self, name: &ChannelName) -> &[Death] {
        self.query().suspect_channels.get(name).map_or(&[], |it| &it.deaths)
    }

    /// The workers of all such deaths.
    pub fn workers_died_with_channels(&self) -> impl Iterator<Item = &NodeName> {
        self.query().suspect_channels.values().flat_map(|it| &it.deaths).map(|it| &it.worker)
    }

    /// The data channels that wait for a trial, or are in one.
    pub fn suspect_channels(
        &self,
        now: Timestamp,
    ) -> impl Iterator<Item = (&Arc<Channel>, &Arc<Suspect>)> {
        let held = self.query().suspect_channels.iter().filter(|(_, it)| self.holds_against(it));
        let all = held.filter_map(|(name, suspect)| Some((self.channel(name)?, suspect)));
        all.filter(move |(channel, _)| !self.is_survived(channel, now))
    }

    /// When its owner will have survived a channel. A silence is in the log only after a third of
    /// the ttl. A channel that is tried alone gets longer, so that no late death is laid on the
    /// next.
    #[must_use]
    pub fn survived_at(&self, channel: &Channel) -> Option<Timestamp> {
        let owner = self.node(channel.phase.owner()?.node)?;
        let is_alone = self.channel_suspect(&channel.spec.name).is_some_and(|it| it.batch() == 1);
        let unnoticed_ms = if is_alone { owner.ttl_ms } else { owner.ttl_ms / 2 };
        let from = channel.placed_at.plus_ms(owner.silent_ms);
        Some(from.plus_ms(DEADLY_WITHIN_MS).plus_ms(unnoticed_ms))
    }

    pub(crate) fn is_survived(&self, channel: &Channel, now: Timestamp) -> bool {
        self.survived_at(channel).is_some_and(|at| at <= now)
    }
}

/// Holds a death against the channels that the node got shortly before.
pub(crate) fn accuse(tx: &mut Tx<'_>, node: &Node, cause: DownCause) {
    let (state, now) = (tx.state(), tx.now());
    if state.level() < level::SUSPECT_CHANNELS {
        return;
    }
    // When a rack is lost, channels go to nodes that are dead, and whose sessions have yet to end.
    let was_alive =
        |it: &Channel| node.silent_ms < now.since(it.placed_at).saturating_add(node.ttl_ms / 2);
    let owned = state.channels_of(node.node).filter_map(|name| state.channel(name));
    let recent = owned.filter(|it| !it.dropping() && !state.is_survived(it, now) && was_alive(it));
    let (mut new, mut excused, mut tried) = (Vec::new(), Vec::new(), Vec::new());
    for name in recent.map(|it| it.spec.name.clone()) {
        match state.query().suspect_channels.get(&name).map(|it| it.status) {
            None => new.push(name),
            Some(SuspectStatus::Excused) => excused.push(name),
            Some(_) => tried.push(name),
        }
    }
    let verdicts = if tried.is_empty() {
        Vec::from([(new, SuspectStatus::Excused), (excused, SuspectStatus::Suspected)])
    } else {
        let failed = tried.iter().filter_map(|it| state.channel_suspect(it));
        let failed_trials = failed.map(|it| it.failed_trials).max().unwrap_or(0);
        // The pause begins once the node's other channels can have been consumed again.
        let pause_ms = state.quarantine_pause_ms(failed_trials.saturating_add(1));
        let until = now.plus_ms(node.ttl_ms / 2).plus_ms(pause_ms);
        Vec::from([(tried, SuspectStatus::Quarantined { until })])
    };
    for (channels, status) in verdicts.into_iter().filter(|(it, _)| !it.is_empty()) {
        let death = Arc::new(Death::of(tx, node, cause, channels.len()));
        emit(tx, QueryEvent::ChannelsSuspected { death, channels, status });
    }
}

/// Ends the pauses of a collection's data channels; false: it has none.
pub(crate) fn retry(tx: &mut Tx<'_>, collection: CollectionId) -> bool {
    let now = tx.now();
    let all = tx.state().suspect_channels(now);
    let paused =
        all.filter(|(channel, it)| channel.spec.collection == collection && it.is_paused(now));
    let channels = Vec::from_iter(paused.map(|(channel, _)| channel.spec.name.clone()));
    let has_any = !channels.is_empty();
    if has_any {
        emit(tx, QueryEvent::ChannelsRetried { channels });
    }
    has_any
}

impl Writer<'_> {
    pub(crate) fn channels_suspected(
        &mut self,
        death: &Death,
        channels: &[ChannelName],
        status: SuspectStatus,
    ) {
        let is_guilty = channels.len() == 1 && matches!(status, SuspectStatus::Quarantined { .. });
        for name in channels {
            let old = self.query.suspect_channels.get(name);
            let old = old.map_or_else(|| Suspect::new(self.revision), |it| Suspect::clone(it));
            let failed_trials = old.failed_trials.saturating_add(is_guilty.into());
            let suspect = Suspect { status, since: self.revision, failed_trials, ..old };
            self.query.put_suspect_channel(self.sum, name, Arc::new(suspect.after(death)));
        }
    }

    pub(crate) fn channels_retried(&mut self, channels: &[ChannelName]) {
        for name in channels {
            let Some(old) = self.query.suspect_channels.get(name) else { continue };
            let status = SuspectStatus::Quarantined { until: self.now };
            let suspect = Arc::new(Suspect { status, ..Suspect::clone(old) });
            self.query.put_suspect_channel(self.sum, name, suspect);
        }
    }
}
