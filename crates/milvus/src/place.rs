//! Whose place `session/querycoord` is. Milvus 2.3 finds its query coordinator by this key. A later
//! one needs its own coordinator, which cannot start as long as we hold the key.

use std::collections::BTreeSet;
use std::fmt;

use milvus_guard::names;
use milvus_guard::records::Records;
use milvus_guard::session::of_query_coordinator;
use remedy::{Remedy, remedy};
use state::State;
use state::keys::command::{Compare, KeyRange, Operand, Part, Relation, Transaction};

use crate::catalogue::is_ours;
use crate::cluster::{Cluster, OURS};
use crate::host::Host;
use crate::session::{Session, newest, nodes, sessions};

/// The key, below the root.
pub(crate) const PATH: &str = names::QUERY_COORDINATOR;
/// The version that we claim to have: what a coordinator of these clusters would say.
const VERSION: &str = "2.3.5";
/// Collections that are named in a message.
const NAMED_MAX: usize = 50;

/// What is to become of the key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Place {
    /// It is to become ours by this transaction, unless Milvus' own coordinator comes first.
    Claimed(Transaction),
    /// It is to have this value, and to be held.
    Held(Vec<u8>),
    /// It is to be deleted with its hold: a Milvus of 2.4 or later starts here.
    GivenUp,
    /// It belongs to somebody else, or is as it should be.
    Left,
}

/// Processes of Milvus 2.4 or later, and what follows from them. The same on every member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unsupported {
    /// Their versions.
    versions: BTreeSet<String>,
    /// Whether we are no longer the query coordinator.
    pub given_up: bool,
    /// Whether Milvus' own one has the key.
    taken: bool,
    /// Collections that were loaded through us, and are not yet through Milvus' own coordinator.
    unloaded: Vec<String>,
}

impl Unsupported {
    /// None: no such process has a session under this root.
    #[must_use]
    pub fn find(state: &State, root: &str) -> Option<Self> {
        let newer = sessions(state, root, "").into_iter().filter(Session::is_newer);
        let all = newer.chain(sessions(state, root, "mixcoord"));
        let versions: BTreeSet<String> = all.map(|session| session.version).collect();
        if versions.is_empty() {
            return None;
        }
        let holder = holder(state, root).map(|holder| holder.server.0);
        let loaded = state.loads().filter_map(|load| state.collection(load.collection));
        let names = loaded.filter(|it| is_ours(it)).map(|it| match it.database.as_str() {
            "" => it.name.to_string(),
            database => format!("{database}/{}", it.name),
        });
        let given_up = holder != Some(OURS);
        let taken = given_up && holder.is_some();
        Some(Self { versions, given_up, taken, unloaded: names.collect() })
    }

    /// What the operator has to do; none: Milvus' own coordinator has taken over everything.
    #[must_use]
    pub fn remedy(&self) -> Option<Remedy> {
        if !self.given_up {
            return Some(Remedy::from(
                "finish the upgrade: Quorate gives up the place once no query node of 2.3 is left",
            ));
        }
        let start = (!self.taken).then(|| Remedy::from("start Milvus' own query coordinator"));
        let load = (!self.unloaded.is_empty()).then(|| {
            let (named, more) = self.unloaded.split_at(self.unloaded.len().min(NAMED_MAX));
            let more = match more.len() {
                0 => Remedy::default(),
                more => remedy!(" and {more} more (`quorate collection list` has all)"),
            };
            let named = named.join(", ");
            remedy!("load these collections again: {named}{more}", more)
        });
        let steps = Vec::from_iter(start.into_iter().chain(load));
        (!steps.is_empty()).then(|| Remedy::join(steps, ", and "))
    }
}

impl fmt::Display for Unsupported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let versions = self.versions.iter().map(|it| it.escape_debug().to_string());
        let versions = versions.collect::<Vec<_>>().join(", ");
        write!(f, "Milvus {versions} is running, and Quorate coordinates only 2.3: ")?;
        f.write_str(if self.given_up {
            "it has given up the place of the query coordinator, and goes on as etcd"
        } else {
            "query nodes of a later version get nothing"
        })
    }
}

/// The key by which a cluster finds its query coordinator.
pub(crate) fn key(root: &str) -> Vec<u8> {
    format!("{root}/{PATH}").into_bytes()
}

fn holder(state: &State, root: &str) -> Option<Session> {
    let key = key(root);
    Session::read(&key, &state.keys().get(&key)?.value)
}

/// Whether the key names this group.
pub(crate) fn is_held(state: &State, root: &str) -> bool {
    holder(state, root).is_some_and(|holder| holder.server.0 == OURS)
}

/// Whether Milvus' own coordinator has the key. Without a lease it is only a copy of its session.
pub(crate) fn is_occupied(state: &State, root: &str) -> bool {
    state.keys().get(&key(root)).is_some_and(|entry| entry.lease().is_some())
}

/// A hold would overwrite a standby that has just become active. The mark is set in the same write,
/// so no leader finds the key ours and takes the records for leftovers.
fn claim(records: Records<'_>, value: Vec<u8>) -> Transaction {
    let keys = KeyRange::one(&key(records.root));
    let compares = vec![Compare { keys, relation: Relation::Equal, with: Operand::Lease(0) }];
    let success = vec![records.put(PATH, value), records.mark()];
    Transaction { parts: vec![Part { compares, success, failure: Vec::new() }] }
}

/// Whether query nodes may be called: never beside Milvus' own coordinator.
pub(crate) fn is_driven(state: &State, root: &str) -> bool {
    is_held(state, root) || !is_occupied(state, root) && Unsupported::find(state, root).is_none()
}

impl<H: Host> Cluster<H> {
    /// What is to become of the key, if proxies reach this member there.
    pub(crate) fn place(&self, advertised: &str) -> Place {
        let state = self.host.state();
        let holder = holder(&state, &self.root);
        let ours = holder.as_ref().is_some_and(|holder| holder.server.0 == OURS);
        if Unsupported::find(&state, &self.root).is_some() {
            // Once given up it is not taken back: a new leader cannot tell yet that a node whose
            // session is still there was killed.
            if !ours {
                return Place::Left;
            }
            if !self.has_served_node(&state) {
                return Place::GivenUp;
            }
            if !self.sessions("mixcoord").is_empty() {
                return Place::Left;
            }
        }
        let is_protected = state.keys().get(&key(&self.root)).is_some_and(|entry| entry.is_held());
        let is_right = is_protected && holder.is_some_and(|holder| holder.address == advertised);
        if ours && is_right || is_occupied(&state, &self.root) {
            return Place::Left;
        }
        let (records, value) =
            (self.records(&state), of_query_coordinator(OURS, advertised, VERSION));
        let has_run = records.get(names::SESSION_ID).is_some() || records.has_stored();
        if has_run && !ours { Place::Claimed(claim(records, value)) } else { Place::Held(value) }
    }

    /// The session of a node that was killed stays for the rest of its lease, and does not count.
    fn has_served_node(&self, state: &State) -> bool {
        let is_live = |session: &Session| nodes(state).any(|(_, server)| server == session.server);
        let mut served =
            newest(self.sessions("querynode")).into_values().filter(Session::is_served);
        served.any(|session| is_live(&session) || !self.host.is_left(&session.key))
    }
}
