//! The only writer: one arm for each event, and none for the rest, so that a new event can't be
//! forgotten. Total: an event that names what is not there changes nothing; nothing is refused.
//! Called by `apply::Tx` alone, which has set revision and clock of the command before.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Leader, Mark, Remembered, State};
use crate::channel::{
    Channel, ChannelSpec, Committed, Dropped, FormerOwner, LastDone, Phase, PlacedBy, ReleaseCause,
    UnassignCause,
};
use crate::epoch::{ChannelTerm, NodeEpoch, Op, Term, Timestamp};
use crate::event::Event;
use crate::ids::{ChannelName, MemberId, NodeId, RequestId, Text};
use crate::keys;
use crate::legacy;
use crate::level;
use crate::limits;
use crate::node::{Node, NodeRef, NodeStatus, Registration};
use crate::serving::Writer;
use crate::settings::Setting;

impl State {
    pub(crate) fn evolve(&mut self, event: &Event) {
        #[cfg(feature = "internals")]
        if self.poison.drops(event) {
            return;
        }
        match event {
            Event::LeaderStarted { term, member } => self.leader_started(*term, *member),
            Event::SilenceReported { seq } => self.scalars_mut().leader.observed_seq = *seq,
            Event::PolicyChanged { policy } => self.scalars_mut().policy = policy.clone(),
            Event::LevelRaised { level } => self.level_raised(*level),
            Event::ChoiceChanged { setting, value } => self.choice_changed(setting, value),
            Event::CleanerRegistered { name } => self.put_cleaner(name),
            Event::CleanerDeregistered { name } => self.take_cleaner(name),
            Event::NodeCameUp { node, registration } => self.came_up(*node, registration),
            Event::NodeBeganStopping { node } => self.set_status(*node, NodeStatus::Stopping),
            Event::NodeStoppedStopping { node } => self.set_status(*node, NodeStatus::Up),
            Event::NodeWentDown { node, .. } => self.set_status(*node, NodeStatus::Down),
            Event::NodeForgotten { node } => self.take_node(node.node),
            Event::SessionSilenceChanged { node, silent_ms } => {
                self.change_node(*node, |node| node.silent_ms = *silent_ms);
            }
            Event::NodeFroze { name } => self.put_frozen(name),
            Event::NodeThawed { name } => self.take_frozen(name),
            Event::RequestRemembered { request_id, issued_at } => {
                self.request_remembered(*request_id, *issued_at);
            }
            Event::ChannelAdded { spec, term, former_owners } => {
                self.added(spec, *term, former_owners);
            }
            Event::ChannelPlaced { channel, to, term, op, placed_by } => {
                self.placed(channel, *to, (*term, *op), placed_by);
            }
            Event::WatchCompleted { channel, done } => self.watch_completed(channel, *done),
            Event::WatchDeadlineExtended { channel, progress } => {
                self.deadline_extended(channel, *progress);
            }
            Event::WatchFailed { .. } => self.watch_failed(event),
            Event::ReleaseStarted { .. } => self.release_started(event),
            Event::ChannelUnassigned { .. } => self.unassigned(event),
            Event::ChannelMarkedDropped { channel } => self.marked_dropped(channel),
            Event::ChannelRemoved { channel, last_term, former_owners } => {
                self.removed(channel, *last_term, former_owners);
            }
            Event::FormerOwnerCleared { channel, former } => self.cleared(channel, *former),
            Event::MetaCommitted { channel, term, positions } => {
                self.meta_committed(channel, *term, positions);
            }
            Event::CooldownCleared { channel, node } => self.cooldown_cleared(channel, *node),
            Event::Query(event) => self.evolve_query(|writer| writer.evolve(event)),
            Event::Balance(event) => self.evolve_query(|writer| writer.balance(event)),
            Event::Access(event) => self.change_access(event),
            Event::Keys(event) => self.keys_writer().evolve(event),
            Event::OutageEnded { .. } => {}
            Event::ClockSet { time_ms, cause, .. } => self.set_clock(*time_ms, *cause),
        }
    }

    pub(super) fn keys_writer(&mut self) -> keys::Writer<'_> {
        let (retention, level) = (keys::Retention::of(self), self.level());
        keys::Writer { keys: &mut self.keys, sum: &mut self.sum, retention, level }
    }

    fn evolve_query(&mut self, change: impl FnOnce(&mut Writer<'_>)) {
        let (now, revision, level) = (self.now(), self.revision(), self.level());
        let collects_garbage = self.collects_garbage();
        let query = Arc::make_mut(&mut self.query);
        change(&mut Writer { query, sum: &mut self.sum, now, revision, level, collects_garbage });
    }

    fn choice_changed(&mut self, setting: &Text, value: &Text) {
        let collected_garbage = self.collects_garbage();
        self.put_choice(setting, value);
        if self.collects_garbage() != collected_garbage {
            self.evolve_query(|writer| writer.collection_of_garbage_changed());
        }
    }

    fn leader_started(&mut self, term: Term, member: MemberId) {
        let started_at = self.now();
        self.scalars_mut().leader = Leader { term, member, started_at, observed_seq: 0 };
    }

    fn level_raised(&mut self, level: u32) {
        let before = self.level();
        let begins = |rule: fn(u32) -> bool| rule(level) && !rule(before);
        if begins(legacy::history_is_lean) {
            self.keys_writer().make_history_lean();
        }
        // Its machines were sized for the quota that it has had.
        if begins(legacy::keys_have_settings) && !self.is_untouched() {
            let quota = Setting::EtcdQuotaBytes;
            self.put_choice(&Text::cut(quota.name()), &Text::cut(self.setting(quota)));
        }
        // Such a quota only mirrored the memory, which has room for more from now on.
        let quota = Setting::EtcdQuotaBytes;
        if begins(|level| level >= level::WHOLE_STATE)
            && self.member_memory().is_some_and(|memory| memory.explains(self.number(quota)))
        {
            self.put_choice(&Text::cut(quota.name()), &Text::cut(quota.default_text()));
        }
        let scalars = self.scalars_mut();
        if begins(legacy::cooldown_is_short) {
            scalars.policy.shorten_cooldown();
        }
        scalars.level = level;
        // These change which records there are, and how they are hashed.
        if begins(legacy::history_is_lean) || begins(legacy::hashes_with_xxh3) {
            self.sum = self.sum_of_records();
        }
        if begins(legacy::records_removed_segments) && self.leaving_count() > 0 {
            self.evolve_query(|writer| writer.record_forgotten_segments());
        }
        if begins(|level| level >= level::TRIALS_END) {
            for node in Vec::from_iter(self.trials_without_node()) {
                Arc::make_mut(&mut self.query).take_trial(&mut self.sum, &node);
            }
        }
    }

    fn request_remembered(&mut self, request_id: RequestId, issued_at: Timestamp) {
        self.forget_old_requests();
        let remembered = Remembered { issued_at, revision: self.scalars.revision };
        self.put_request(request_id, remembered);
    }

    fn came_up(&mut self, node: NodeRef, registration: &Registration) {
        let now = self.now();
        let scalars = self.scalars_mut();
        scalars.next_node = node.node.0.saturating_add(1).max(scalars.next_node);
        scalars.first_registered.get_or_insert(now);
        let ttl_ms = scalars.policy.ttl_ms;
        self.put_node(Node {
            node: node.node,
            epoch: NodeEpoch::at(self.revision()),
            registration: registration.clone(),
            status: NodeStatus::Up,
            registered_at: now,
            ttl_ms,
            silent_ms: 0,
        });
    }

    fn set_status(&mut self, node: NodeRef, status: NodeStatus) {
        self.change_node(node, |node| node.status = status);
    }

    fn change_node(&mut self, node: NodeRef, change: impl FnOnce(&mut Node)) {
        let Some(old) = self.nodes.get(&node.node) else { return };
        let mut new = Node::clone(old);
        change(&mut new);
        self.put_node(new);
    }

    fn forget_old_requests(&mut self) {
        let now = self.now();
        while let Some((issued_at, request_id)) = self.index.requests.get_min().copied() {
            if now.since(issued_at) <= limits::REQUEST_AGE_MS_MAX {
                return;
            }
            self.take_request(request_id);
        }
    }
}

/// Channels.
impl State {
    fn meta_committed(&mut self, name: &ChannelName, term: ChannelTerm, positions: &[u8]) {
        let (positions, revision) = (Vec::from(positions), self.revision());
        let committed = Arc::new(Committed { positions, revision, term });
        self.change(name, |channel| channel.committed = Some(committed));
    }

    fn cooldown_cleared(&mut self, name: &ChannelName, node: NodeId) {
        self.change(name, |channel| {
            channel.cooldowns.remove(&node);
        });
    }

    fn change(&mut self, name: &ChannelName, change: impl FnOnce(&mut Channel)) {
        let Some(old) = self.channels.get(name) else { return };
        let mut new = Channel::clone(old);
        change(&mut new);
        self.put_channel(new);
    }

    fn activity(&mut self) {
        let now = self.now();
        self.scalars_mut().last_activity = now;
    }

    /// Otherwise a steady supply of new tenants would keep the balance waiting for ever.
    fn activity_unless_new(&mut self, name: &ChannelName) {
        let is_new =
            self.channels.get(name).is_none_or(|it| it.last_done.is_none() && it.attempts == 0);
        if !is_new || !legacy::new_channels_leave_the_balance_alone(self.level()) {
            self.activity();
        }
    }

    fn added(&mut self, spec: &Arc<ChannelSpec>, term: ChannelTerm, former: &[FormerOwner]) {
        self.activity_unless_new(&spec.name);
        self.take_drop(&spec.name);
        self.put_channel(Channel {
            spec: Arc::clone(spec),
            added: self.revision(),
            phase: Phase::Buffered { planned: None },
            term,
            attempts: 0,
            last_failure: Text::default(),
            cooldowns: alloc::collections::BTreeMap::new(),
            avoid: None,
            former_owners: Vec::from(former),
            placed_at: Timestamp::default(),
            placed_by: None,
            last_done: None,
            committed: None,
        });
    }

    fn placed(
        &mut self,
        name: &ChannelName,
        owner: NodeRef,
        (term, op): (ChannelTerm, Op),
        placed_by: &PlacedBy,
    ) {
        self.activity_unless_new(name);
        let (now, revision) = (self.now(), self.revision());
        self.scalars_mut().first_placed.get_or_insert(revision);
        self.change(name, |channel| {
            channel.phase = Phase::ToWatch { owner, op, started_at: now, progress: 0 };
            channel.term = term;
            channel.placed_at = now;
            channel.placed_by = Some(placed_by.clone());
        });
    }

    fn watch_completed(&mut self, name: &ChannelName, done: LastDone) {
        self.activity_unless_new(name);
        self.change(name, |channel| {
            channel.phase = Phase::Watched { owner: done.node, op: done.op };
            channel.attempts = 0;
            channel.avoid = None;
            channel.cooldowns.remove(&done.node.node);
            channel.last_done = Some(done);
        });
    }

    fn deadline_extended(&mut self, name: &ChannelName, reported: u64) {
        let now = self.now();
        self.change(name, |channel| {
            if let Phase::ToWatch { started_at, progress, .. } = &mut channel.phase {
                *started_at = now;
                *progress = reported;
            }
        });
    }

    fn watch_failed(&mut self, event: &Event) {
        let Event::WatchFailed { channel, node, attempts, cooldown_until, reason, done } = event
        else {
            return;
        };
        let now = self.now();
        self.change(channel, |channel| {
            channel.attempts = *attempts;
            channel.last_failure = reason.clone();
            // Those that ended say nothing any more; dropping them here keeps the list short.
            channel.cooldowns.retain(|_, until| now < *until);
            channel.cooldowns.insert(node.node, *cooldown_until);
            channel.last_done = done.or(channel.last_done);
        });
    }

    fn release_started(&mut self, event: &Event) {
        let Event::ReleaseStarted { channel, op, cause, planned, done } = event else { return };
        self.activity();
        if *cause == ReleaseCause::Balance {
            self.put_mark(Mark::Balanced);
        }
        let now = self.now();
        self.change(channel, |channel| {
            let Some(owner) = channel.phase.owner() else { return };
            channel.phase = Phase::ToRelease {
                owner,
                op: *op,
                started_at: now,
                cause: *cause,
                planned: *planned,
                dropping: *cause == ReleaseCause::Drop,
            };
            channel.last_done = done.or(channel.last_done);
        });
    }

    fn unassigned(&mut self, event: &Event) {
        let Event::ChannelUnassigned {
            channel,
            from,
            term,
            cause,
            former,
            planned,
            cooldown_until,
            done,
        } = event
        else {
            return;
        };
        self.activity();
        let now = self.now();
        self.acquit_if(channel, |state, it| state.is_survived(it, now));
        self.change(channel, |channel| {
            if *former {
                keep_former(&mut channel.former_owners, *from, channel.term);
            }
            channel.phase = Phase::Buffered { planned: *planned };
            channel.term = *term;
            channel.last_done = done.or(channel.last_done);
            match cause {
                UnassignCause::Released
                | UnassignCause::ReleaseFailed
                | UnassignCause::ReleaseTimeout => channel.avoid = Some(from.node),
                UnassignCause::NodeDown => {
                    channel.cooldowns.remove(&from.node);
                }
                UnassignCause::Stopped => {}
            }
            if let Some(until) = cooldown_until {
                channel.cooldowns.retain(|_, until| now < *until);
                channel.cooldowns.insert(from.node, *until);
            }
        });
    }

    fn acquit_if(&mut self, name: &ChannelName, holds: impl FnOnce(&Self, &Channel) -> bool) {
        if self.query.suspect_channels.contains_key(name)
            && self.channel(name).is_some_and(|it| holds(self, it))
        {
            self.evolve_query(|writer| writer.query.take_suspect_channel(writer.sum, name));
        }
    }

    fn marked_dropped(&mut self, name: &ChannelName) {
        self.change(name, |channel| {
            // A channel not yet being released becomes so by the ReleaseStarted that follows.
            if let Phase::ToRelease { dropping, planned, .. } = &mut channel.phase {
                *dropping = true;
                *planned = None;
            }
        });
    }

    fn removed(&mut self, name: &ChannelName, last_term: ChannelTerm, former: &[FormerOwner]) {
        self.activity();
        self.acquit_if(name, |_, _| true);
        self.take_channel(name);
        let (removed, former_owners) = (self.revision(), Vec::from(former));
        self.put_drop(name, Dropped { removed, last_term, former_owners });
        self.forget_old_drops();
    }

    fn cleared(&mut self, name: &ChannelName, former: FormerOwner) {
        if let Some(dropped) = self.drops.get(name) {
            let mut dropped = Dropped::clone(dropped);
            dropped.former_owners.retain(|kept| *kept != former);
            self.put_drop(name, dropped);
            self.forget_old_drops();
        } else {
            self.change(name, |channel| channel.former_owners.retain(|kept| *kept != former));
        }
    }

    fn forget_old_drops(&mut self) {
        while self.index.drops_done.len() > limits::DROPS_MAX {
            let Some((_, name)) = self.index.drops_done.get_min().cloned() else { return };
            self.take_drop(&name);
        }
    }
}

/// Adds a former owner, keeping the list ascending and without repetition.
pub(crate) fn keep_former(list: &mut Vec<FormerOwner>, node: NodeRef, term: ChannelTerm) {
    let former = FormerOwner { node, term };
    if let Err(place) = list.binary_search(&former) {
        list.insert(place, former);
    }
}
