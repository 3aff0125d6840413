//! Putting records into the tables and taking them out: keeps indexes and digest in step with each.
//! No rule and no event lives here. Called by `evolve`, and by `snapshot` for a whole state.

use alloc::sync::Arc;
use alloc::vec::Vec;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::{Leader, Mark, Remembered, State};
use crate::access::{AccessEvent, Credential, User};
use crate::auth::{self, Account, PasswordHash};
use crate::calendar::ClockChange;
use crate::channel::{Channel, Dropped};
use crate::digest::{Sum, Table, Witness};
use crate::epoch::{Revision, Term, Timestamp};
use crate::ids::{ChannelName, MemberId, NodeId, NodeName, RequestId, Text, UserName};
use crate::index::Index;
use crate::keys::{self, Keys};
use crate::level;
use crate::maps::Change;
use crate::node::Node;
use crate::serving::{Records, Serving};
use crate::settings::Policy;

/// What is not in a table. Encoded in snapshots and hashed into the digest as it stands.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scalars {
    pub revision: Revision,
    pub now: Timestamp,
    pub level: u32,
    pub leader: Leader,
    pub policy: Policy,
    /// Id of the next session.
    pub next_node: u64,
    pub last_activity: Timestamp,
    pub first_registered: Option<Timestamp>,
    pub first_placed: Option<Revision>,
}

/// Records of a whole state, each table ascending by key.
#[derive(Debug, Default)]
pub struct Tables {
    pub nodes: Vec<(NodeId, Node)>,
    pub frozen: Vec<(NodeName, Revision)>,
    pub channels: Vec<(ChannelName, Channel)>,
    pub drops: Vec<(ChannelName, Dropped)>,
    pub requests: Vec<(RequestId, Remembered)>,
    pub choices: Vec<(Text, Text)>,
    pub cleaners: Vec<(NodeName, Revision)>,
    pub marks: Vec<(Mark, Timestamp)>,
    pub query: Records,
    pub keys: keys::Records,
    pub users: Vec<(UserName, User)>,
    pub auth: auth::Records,
}

impl State {
    /// An empty state of this generation.
    #[must_use]
    pub fn new(generation: u16) -> Self {
        let scalars = Scalars {
            revision: Revision::first(generation),
            now: Timestamp::default(),
            level: level::FIRST,
            leader: Leader {
                term: Term::default(),
                member: MemberId(0),
                started_at: Timestamp::default(),
                observed_seq: 0,
            },
            policy: Policy::of_level_1(),
            next_node: 1,
            last_activity: Timestamp::default(),
            first_registered: None,
            first_placed: None,
        };
        Self::from_tables(scalars, Witness::default(), Tables::default())
    }

    /// A state of these records, indexes and digest computed from them.
    pub(crate) fn from_tables(scalars: Scalars, witness: Witness, tables: Tables) -> Self {
        let mut state = Self::from_summed(scalars, witness, tables, Sum::default());
        state.sum = state.sum_of_records();
        state
    }

    /// The same, when the sum of these records is known.
    pub(crate) fn from_summed(
        scalars: Scalars,
        witness: Witness,
        tables: Tables,
        sum: Sum,
    ) -> Self {
        let mut state = Self {
            keys: Keys::from_records(tables.keys, scalars.level),
            scalars,
            witness,
            nodes: shared(tables.nodes),
            frozen: tables.frozen.into_iter().collect::<OrdMap<_, _>>(),
            channels: shared(tables.channels),
            drops: shared(tables.drops),
            requests: tables.requests.into_iter().collect::<OrdMap<_, _>>(),
            choices: tables.choices.into_iter().collect::<OrdMap<_, _>>(),
            cleaners: tables.cleaners.into_iter().collect::<OrdMap<_, _>>(),
            marks: tables.marks.into_iter().collect::<OrdMap<_, _>>(),
            query: Arc::new(Serving::from_records(tables.query)),
            users: tables.users.into_iter().collect::<OrdMap<_, _>>(),
            auth: Arc::new(tables.auth.into()),
            index: Index::default(),
            sum,
            #[cfg(feature = "internals")]
            poison: crate::internals::Poison::None,
        };
        state.index = state.index_of_records();
        if state.collects_garbage() {
            Arc::make_mut(&mut state.query).index_files(true);
        }
        state
    }

    /// The indexes as they must be.
    pub(crate) fn index_of_records(&self) -> Index {
        let mut index = Index::default();
        self.nodes.values().for_each(|node| index.node(node, Change::Add));
        self.channels.values().for_each(|channel| index.channel(channel, Change::Add));
        self.drops.iter().for_each(|(name, dropped)| index.dropped(name, dropped, Change::Add));
        for (request_id, remembered) in &self.requests {
            index.request(*request_id, remembered.issued_at, Change::Add);
        }
        index
    }

    /// The sum of all records as it must be.
    pub(crate) fn sum_of_records(&self) -> Sum {
        let mut sum = Sum::at_level(self.level());
        self.nodes.iter().for_each(|record| sum.add(Table::Nodes, &record));
        self.frozen.iter().for_each(|record| sum.add(Table::Frozen, &record));
        self.channels.iter().for_each(|record| sum.add(Table::Channels, &record));
        self.drops.iter().for_each(|record| sum.add(Table::Drops, &record));
        self.requests.iter().for_each(|record| sum.add(Table::Requests, &record));
        self.choices.iter().for_each(|record| sum.add(Table::Choices, &record));
        self.cleaners.iter().for_each(|record| sum.add(Table::Cleaners, &record));
        self.marks.iter().for_each(|record| sum.add(Table::Marks, &record));
        self.query.sum(&mut sum);
        self.keys.sum(&mut sum);
        self.users.iter().for_each(|record| sum.add(Table::Users, &record));
        self.auth.sum(&mut sum);
        sum
    }

    /// Moves the clock; never backwards. The one change that needs no event.
    pub(crate) fn advance(&mut self, now: Timestamp) {
        self.scalars.now = self.scalars.now.max(now);
    }

    /// Takes the revision of the command whose first event follows.
    pub(crate) fn begin(&mut self, revision: Revision) {
        self.scalars.revision = revision;
    }

    pub(crate) fn witnessed(&mut self, witness: Witness) {
        self.witness = witness;
    }

    pub(super) fn scalars_mut(&mut self) -> &mut Scalars {
        &mut self.scalars
    }

    pub(super) fn put_node(&mut self, node: Node) {
        self.take_node(node.node);
        let record = (node.node, Arc::new(node));
        self.sum.add(Table::Nodes, &record);
        self.index.node(&record.1, Change::Add);
        self.nodes.insert(record.0, record.1);
    }

    pub(super) fn take_node(&mut self, node: NodeId) {
        if let Some(old) = self.nodes.remove(&node) {
            self.sum.take(Table::Nodes, &(node, &old));
            self.index.node(&old, Change::Remove);
        }
    }

    pub(super) fn put_frozen(&mut self, name: &NodeName) {
        self.take_frozen(name);
        let revision = self.revision();
        self.sum.add(Table::Frozen, &(name, revision));
        self.frozen.insert(name.clone(), revision);
    }

    pub(super) fn take_frozen(&mut self, name: &NodeName) {
        if let Some(revision) = self.frozen.remove(name) {
            self.sum.take(Table::Frozen, &(name, revision));
        }
    }

    pub(super) fn put_choice(&mut self, setting: &Text, value: &Text) {
        if let Some(old) = self.choices.insert(setting.clone(), value.clone()) {
            self.sum.take(Table::Choices, &(setting, old));
        }
        self.sum.add(Table::Choices, &(setting, value));
    }

    pub(super) fn put_cleaner(&mut self, name: &NodeName) {
        self.take_cleaner(name);
        let revision = self.revision();
        self.sum.add(Table::Cleaners, &(name, revision));
        self.cleaners.insert(name.clone(), revision);
    }

    pub(super) fn take_cleaner(&mut self, name: &NodeName) {
        if let Some(revision) = self.cleaners.remove(name) {
            self.sum.take(Table::Cleaners, &(name, revision));
        }
    }

    pub(super) fn change_access(&mut self, event: &AccessEvent) {
        match event {
            AccessEvent::UserPut { name, user } => {
                self.put_user(name, *user);
                if !matches!(user.credential, Credential::Bcrypt { .. }) {
                    self.change_account(name, |it| it.password = PasswordHash::default());
                }
            }
            AccessEvent::UserRemoved { name } => {
                self.take_user(name);
                self.change_account(name, |it| *it = Account::default());
            }
            AccessEvent::Auth(event) => Arc::make_mut(&mut self.auth).evolve(&mut self.sum, event),
            AccessEvent::Attempted(_) => {}
        }
    }

    fn change_account(&mut self, name: &UserName, change: fn(&mut Account)) {
        Arc::make_mut(&mut self.auth).change_account(&mut self.sum, name, change);
    }

    fn put_user(&mut self, name: &UserName, user: User) {
        self.take_user(name);
        self.sum.add(Table::Users, &(name, user));
        self.users.insert(name.clone(), user);
    }

    fn take_user(&mut self, name: &UserName) {
        if let Some(old) = self.users.remove(name) {
            self.sum.take(Table::Users, &(name, old));
        }
    }

    /// Remembers that it happened now.
    pub(super) fn put_mark(&mut self, mark: Mark) {
        let now = self.now();
        if let Some(old) = self.marks.insert(mark, now) {
            self.sum.take(Table::Marks, &(mark, old));
        }
        self.sum.add(Table::Marks, &(mark, now));
    }

    /// Of two changes in one millisecond the later counts.
    pub(super) fn set_clock(&mut self, time_ms: u64, cause: ClockChange) {
        let since = self.now();
        let is_now = |mark: &Mark| matches!(mark, Mark::Clock { since: at, .. } if *at == since);
        let replaced = self.marks.keys().next_back().copied().filter(is_now);
        if let Some(mark) = replaced.or_else(|| self.calendar().surplus())
            && let Some(old) = self.marks.remove(&mark)
        {
            self.sum.take(Table::Marks, &(mark, old));
        }
        let record = (Mark::Clock { since, cause }, Timestamp(time_ms));
        self.sum.add(Table::Marks, &record);
        self.marks.insert(record.0, record.1);
    }

    pub(super) fn put_channel(&mut self, channel: Channel) {
        let name = channel.spec.name.clone();
        self.sum.add(Table::Channels, &(&name, &channel));
        let channel = Arc::new(channel);
        match self.channels.insert(name.clone(), Arc::clone(&channel)) {
            Some(old) => {
                self.sum.take(Table::Channels, &(&name, &old));
                self.index.channel_changed(&old, &channel);
            }
            None => self.index.channel(&channel, Change::Add),
        }
    }

    pub(super) fn take_channel(&mut self, name: &ChannelName) {
        if let Some(old) = self.channels.remove(name) {
            self.sum.take(Table::Channels, &(name, &old));
            self.index.channel(&old, Change::Remove);
        }
    }

    pub(super) fn put_drop(&mut self, name: &ChannelName, dropped: Dropped) {
        self.take_drop(name);
        let dropped = Arc::new(dropped);
        self.sum.add(Table::Drops, &(name, &dropped));
        self.index.dropped(name, &dropped, Change::Add);
        self.drops.insert(name.clone(), dropped);
    }

    pub(super) fn take_drop(&mut self, name: &ChannelName) {
        if let Some(old) = self.drops.remove(name) {
            self.sum.take(Table::Drops, &(name, &old));
            self.index.dropped(name, &old, Change::Remove);
        }
    }

    pub(super) fn put_request(&mut self, request_id: RequestId, remembered: Remembered) {
        self.take_request(request_id);
        self.sum.add(Table::Requests, &(request_id, remembered));
        self.index.request(request_id, remembered.issued_at, Change::Add);
        self.requests.insert(request_id, remembered);
    }

    pub(super) fn take_request(&mut self, request_id: RequestId) {
        if let Some(old) = self.requests.remove(&request_id) {
            self.sum.take(Table::Requests, &(request_id, old));
            self.index.request(request_id, old.issued_at, Change::Remove);
        }
    }
}

/// For tests of the invariants: what commands cannot break.
#[cfg(feature = "internals")]
impl State {
    /// The indexes, to put them out of step with the records.
    pub const fn index_mut(&mut self) -> &mut Index {
        &mut self.index
    }

    /// The sum of the digest, likewise.
    pub const fn sum_mut(&mut self) -> &mut Sum {
        &mut self.sum
    }

    /// All records, to build another state from.
    pub fn to_tables(&self) -> Tables {
        let nodes = self.nodes.iter().map(|(key, node)| (*key, Node::clone(node)));
        let channels = self.channels.iter();
        let drops = self.drops.iter();
        Tables {
            nodes: nodes.collect(),
            frozen: self.frozen.iter().map(|(name, at)| (name.clone(), *at)).collect(),
            channels: channels.map(|(name, c)| (name.clone(), Channel::clone(c))).collect(),
            drops: drops.map(|(name, d)| (name.clone(), Dropped::clone(d))).collect(),
            requests: self.requests.iter().map(|(key, value)| (*key, *value)).collect(),
            choices: self.choices.iter().map(|(k, v)| (k.clone(), v.clone())).collect(),
            cleaners: self.cleaners.iter().map(|(name, at)| (name.clone(), *at)).collect(),
            marks: self.marks.iter().map(|(mark, at)| (*mark, *at)).collect(),
            query: self.query.to_records(),
            keys: self.keys.to_records(),
            users: self.users.iter().map(|(name, user)| (name.clone(), *user)).collect(),
            auth: self.auth().clone().into(),
        }
    }
}

fn shared<K: Ord + Clone, V>(records: Vec<(K, V)>) -> OrdMap<K, Arc<V>> {
    records.into_iter().map(|(key, record)| (key, Arc::new(record))).collect::<OrdMap<_, _>>()
}
