//! The state with which a new group takes the place of a lost one. The lost group may have gone on
//! after this state, so every number that fences begins above all that it can have handed out.
//! This happens once, before the new group has a log: its members all get the result.

use alloc::sync::Arc;

use super::{State, keep_former};
use crate::auth::{Auth, AuthEvent, AuthStatus, ROOT};
use crate::calendar::ClockChange;
use crate::channel::{Channel, Phase};
use crate::digest::Sum;
use crate::epoch::{ChannelTerm, Op, Revision, Term, Timestamp};
use crate::items::ShardView;
use crate::keys::milvus::woodpecker::Lag;
use crate::level;
use crate::node::Node;
use crate::serving::tables::GARBAGE_RESTORED_AT;

/// Revisions of the key space, and terms of leaders, that are left out for each generation.
const GAP: u32 = 1_000_000_000;

impl Term {
    /// The generation of the group in which a leader had this term.
    #[must_use]
    pub fn generation(self) -> u16 {
        u16::try_from(self.0.checked_div(GAP.into()).unwrap_or(0)).unwrap_or(u16::MAX)
    }
}

impl State {
    /// This state in a later generation; none if that is not later, or beyond the last.
    /// `now` is the time of day. Owners have their usual time from then on.
    #[must_use]
    pub fn in_generation(mut self, generation: u16, now: Timestamp) -> Option<Self> {
        let steps = generation.checked_sub(self.revision().generation())?;
        if steps == 0 || generation > Revision::GENERATION_MAX {
            return None;
        }
        let revision = self.revision().in_generation(generation);
        let lag = Lag { age_ms: self.age_ms(now.0), generations: steps };
        self.begin(revision);
        if self.level() >= level::TIME_OF_DAY && self.now() > Timestamp(0) {
            self.advance(self.now().plus_ms(1));
            self.set_clock(now.0, ClockChange::Restart);
        } else {
            self.advance(now);
        }
        let least = Term(u64::from(generation).saturating_mul(GAP.into()));
        self.scalars.leader.term = self.leader().term.max(least);
        // They may have been renewed since.
        for node in self.nodes.clone().values() {
            self.put_node(Node { silent_ms: 0, ..Node::clone(node) });
        }
        for channel in self.channels.clone().values() {
            self.put_channel(self.with_new_term(Channel::clone(channel)));
        }
        // Items keep their epochs, so nothing is loaded again; but shard leaders may know routes
        // that this state does not have.
        for (shard, view) in &self.query.views.clone() {
            let view = ShardView { changed: revision, ..*view };
            Arc::make_mut(&mut self.query).put_view(&mut self.sum, shard, view);
        }
        if self.has_garbage() {
            let at = self.now().0;
            Arc::make_mut(&mut self.query).put_counter(&mut self.sum, &GARBAGE_RESTORED_AT, at);
        }
        // At every level: the lost group may have been raised since. Versions without keys cannot
        // read such a state, so none of them ever applies the log of a restored group.
        let revisions = i64::from(steps).saturating_mul(GAP.into());
        self.keys_writer().reserve_for_woodpecker(lag, generation, now.0);
        self.keys_writer().restore(revisions);
        Some(self)
    }

    /// How old this state is at a time of day. If it seems to be of the future, a clock was wrong
    /// by at least that much, and it must not pass for fresh.
    #[must_use]
    pub fn age_ms(&self, time_ms: u64) -> u64 {
        time_ms.abs_diff(self.time_of_day(self.now()))
    }

    /// This state with other values for some keys, or without them, for a restore. Of two for one
    /// key the last counts. The witness stays.
    #[must_use]
    pub fn with_rewritten_keys<'a>(
        mut self,
        changes: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    ) -> Self {
        self.keys_writer().rewrite(changes);
        self
    }

    /// This state with the users and roles of a `later` one, so that a restore opens nothing that
    /// was closed since. The login is on if either has it. The witness stays.
    #[must_use]
    pub fn with_users_of(mut self, later: &Self) -> Self {
        let (mut users, mut auth) = (later.users.clone(), Auth::clone(&later.auth));
        let (own, theirs) = (self.auth.status(), later.auth.status());
        // The sum is made anew below.
        let mut change = |event| auth.evolve(&mut Sum::default(), &event);
        if own.is_enabled && !theirs.is_enabled {
            let revision = own.revision.max(theirs.revision).saturating_add(1);
            change(AuthEvent::StatusChanged(AuthStatus { is_enabled: true, revision }));
            // A login needs a root, and without one nobody could end it.
            for (user, record) in self.users.iter().filter(|(name, _)| name.as_str() == ROOT) {
                if !users.contains_key(user) {
                    users.insert(user.clone(), *record);
                    let hash = self.auth.account(user).map(|it| it.password.clone());
                    let hash = hash.unwrap_or_default();
                    change(AuthEvent::PasswordSet { user: user.clone(), hash });
                }
                let roles = self.auth.roles_of(user).filter(|role| role.as_str() == ROOT);
                change(AuthEvent::RolesGranted {
                    user: user.clone(),
                    roles: roles.cloned().collect(),
                });
            }
        }
        if users != self.users || auth != *self.auth {
            (self.users, self.auth) = (users, Arc::new(auth));
            self.sum = self.sum_of_records();
        }
        self
    }

    /// The owner stays, and takes the channel up again.
    ///
    /// 1. A channel is with worker A under term 5 when the backup is made, then with B under 9.
    /// 2. Its store has seen 9. Under 5 it would refuse A for ever, and go on to trust B.
    fn with_new_term(&self, mut channel: Channel) -> Channel {
        let (op, started_at) = (Op::at(self.revision()), self.now());
        if let Some(owner) = channel.phase.owner() {
            keep_former(&mut channel.former_owners, owner, channel.term);
        }
        channel.term = ChannelTerm::at(self.revision());
        channel.phase = match channel.phase {
            Phase::Buffered { planned } => Phase::Buffered { planned },
            Phase::ToWatch { owner, .. } | Phase::Watched { owner, .. } => {
                Phase::ToWatch { owner, op, started_at, progress: 0 }
            }
            Phase::ToRelease { owner, cause, planned, dropping, .. } => {
                Phase::ToRelease { owner, op, started_at, cause, planned, dropping }
            }
        };
        channel
    }
}
