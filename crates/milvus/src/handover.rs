//! Loads pass between Milvus' own query coordinator and us through its records in the key space.
//! A record is deleted once its load is in the state, so those that remain are what is left to do.
//! The way in is `leader/adoption.rs`.

mod back;
pub(crate) mod stored;

use state::command::Command;
use state::ids::{CollectionId, GroupName};
use state::keys::command::{KeyRange, KeysCommand, Operation, Part, Put, Transaction};
use state::outcome::Outcome;

pub use self::back::hand_back;
pub(crate) use self::back::obstacle;
use self::stored::StoredLoad;
use crate::host::{Host, Unavailable};
use crate::place::{Unsupported, is_held};
use crate::records::Records;
use crate::session::{Session, sessions};

/// Exists while the records count. Without it they are leftovers from before a version that did
/// not read them took the place, and users have loaded and released since.
const MARK: &str = "quorate/handover";
/// The least that `etcd_txn_max_ops` can be.
const OPERATIONS_AT_ONCE: usize = 16;

/// Why a collection that Milvus had loaded is not loaded yet, as far as the state shows it.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Wait {
    #[error("no root coordinator of Milvus 2.3 is running")]
    Milvus,
    #[error("the record {0} cannot be decoded")]
    Damaged(String),
    #[error("resource group {0} has not been created yet")]
    Group(GroupName),
    #[error("resource group {group} has {present} of the {needed} query nodes that it needs")]
    Nodes { group: GroupName, needed: usize, present: usize },
}

impl Wait {
    pub(crate) const fn remedy(&self) -> &'static str {
        match self {
            Self::Milvus => "start Milvus without its query coordinator",
            Self::Damaged(_) => "load or release the collection in Milvus",
            Self::Group(_) => "the leader's log says why",
            Self::Nodes { .. } => {
                "start or transfer query nodes, or release the collection in Milvus"
            }
        }
    }
}

impl Records<'_> {
    /// Whether the records are ours to take over.
    pub(crate) fn is_adopting(self) -> bool {
        self.get(MARK).is_some() && is_held(self.state, self.root)
    }

    /// We also hold the place while a later Milvus is stopped, whose records must stay untouched.
    pub(crate) fn is_served(self) -> bool {
        sessions(self.state, self.root, "rootcoord").iter().any(Session::is_served)
            && Unsupported::find(self.state, self.root).is_none()
    }

    pub(crate) fn is_pending(self, collection: CollectionId) -> bool {
        self.is_loaded_by_milvus(collection) && self.is_adopting()
    }

    /// The load to ask for now. Replicas of a resource group that is gone go to the default one.
    pub(crate) fn adoptable(self, collection: CollectionId) -> Result<StoredLoad, Wait> {
        if !self.is_served() {
            return Err(Wait::Milvus);
        }
        let mut load = self.stored_load(collection).map_err(Wait::Damaged)?;
        for group in load.groups.iter_mut().filter(|it| self.state.group(it).is_none()) {
            if self.has_stored_group(group) {
                return Err(Wait::Group(group.clone()));
            }
            *group = GroupName::default_group();
        }
        for group in &load.groups {
            let needed = load.groups.iter().filter(|other| *other == group).count();
            let present = self.state.nodes_in(group).len();
            if present < needed {
                return Err(Wait::Nodes { group: group.clone(), needed, present });
            }
        }
        Ok(load)
    }

    pub(crate) fn mark(self) -> Operation {
        self.put(MARK, Vec::new())
    }

    pub(crate) fn unmark(self) -> Operation {
        self.delete(MARK)
    }

    pub(crate) fn put(self, path: &str, value: Vec<u8>) -> Operation {
        let key = format!("{}/{path}", self.root).into_bytes().into();
        Operation::Put(Put { key, value: Some(value.into()), ..Put::default() })
    }

    fn delete(self, path: &str) -> Operation {
        Operation::Delete { keys: KeyRange::one(format!("{}/{path}", self.root).as_bytes()) }
    }

    fn delete_below(self, path: &str) -> Operation {
        // '0' is the character after '/'.
        let bound = |last| format!("{}/{path}{last}", self.root).into_bytes().into();
        Operation::Delete { keys: KeyRange { key: bound('/'), end: bound('0') } }
    }
}

/// Changes keys in this order, and stops at the first failure.
pub(crate) async fn write(host: &impl Host, operations: &[Operation]) -> Result<(), Unavailable> {
    for some in operations.chunks(OPERATIONS_AT_ONCE) {
        let parts = vec![Part { success: some.to_vec(), ..Part::default() }];
        record(host, Command::Keys(KeysCommand::Transact(Transaction { parts }))).await?;
    }
    Ok(())
}

async fn record(host: &impl Host, command: Command) -> Result<(), Unavailable> {
    match host.submit(vec![command]).await?.first() {
        Some(Outcome::Accepted(_) | Outcome::NoChange(_)) => Ok(()),
        Some(Outcome::Rejected(rejection)) => Err(Unavailable(rejection.to_string())),
        None => Err(Unavailable("the command has no outcome".to_owned())),
    }
}
