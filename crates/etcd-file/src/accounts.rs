//! etcd's users and roles, encoded as in its database. How requests change them is in `replay`.

use std::collections::BTreeMap;
use std::path::Path;

use bytes::Bytes;
use prost::Message;

use crate::error::{Error, damaged};
use crate::recognise;
use crate::report::Scope;

/// The name of a user and of a role.
pub(crate) const ROOT: &str = "root";
const HASH_BYTES: usize = 60;

/// Users and roles are in the order of their names.
#[derive(Clone, PartialEq, Message)]
pub struct Accounts {
    /// Whether `etcdctl auth enable` is in force.
    #[prost(bool, tag = "1")]
    pub enabled: bool,
    #[prost(uint64, tag = "2")]
    pub revision: u64,
    #[prost(message, repeated, tag = "3")]
    pub users: Vec<User>,
    #[prost(message, repeated, tag = "4")]
    pub roles: Vec<Role>,
}

#[derive(Clone, PartialEq, Message)]
pub struct User {
    #[prost(bytes = "bytes", tag = "1")]
    pub name: Bytes,
    /// A bcrypt hash, or empty.
    #[prost(bytes = "bytes", tag = "2")]
    pub password: Bytes,
    #[prost(string, repeated, tag = "3")]
    pub roles: Vec<String>,
    #[prost(message, optional, tag = "4")]
    pub options: Option<UserOptions>,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub struct UserOptions {
    #[prost(bool, tag = "1")]
    pub no_password: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct Role {
    #[prost(bytes = "bytes", tag = "1")]
    pub name: Bytes,
    #[prost(message, repeated, tag = "2")]
    pub permissions: Vec<Permission>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Permission {
    /// 0 to read, 1 to write, 2 for both.
    #[prost(int32, tag = "1")]
    pub kind: i32,
    #[prost(bytes = "bytes", tag = "2")]
    pub key: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    pub end: Bytes,
}

/// [`Accounts`] while they are read and replayed.
#[derive(Clone, Default)]
pub(crate) struct Access {
    pub(crate) enabled: bool,
    pub(crate) revision: u64,
    pub(crate) users: BTreeMap<Bytes, User>,
    pub(crate) roles: BTreeMap<Bytes, Role>,
    /// By user. etcd 3.4 logs passwords in plain text; only the last of each is worth hashing.
    pub(crate) unhashed: BTreeMap<Bytes, Bytes>,
    /// Changes may be missing.
    pub(crate) is_incomplete: bool,
}

impl Accounts {
    /// Those in a file of `etcdctl snapshot save`, without reading its keys.
    ///
    /// # Errors
    /// When it is something else, or its hash or its accounts are damaged.
    pub fn of_snapshot(path: &Path) -> Result<Self, Error> {
        let (image, _) = recognise::whole_snapshot(path, true)?;
        match image.losses.iter().find(|loss| loss.scope == Scope::Accounts) {
            Some(loss) => Err(damaged(&loss.text).at(path)),
            None => Ok(image.tables.access.accounts()),
        }
    }

    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Self::decode(bytes).ok()
    }
}

impl Access {
    pub(crate) fn accounts(&self) -> Accounts {
        Accounts {
            enabled: self.enabled,
            revision: self.revision,
            users: self.users.values().cloned().collect(),
            roles: self.roles.values().cloned().collect(),
        }
    }

    pub(crate) fn is_admin(&self, user: &[u8]) -> bool {
        self.users.get(user).is_some_and(|user| user.roles.iter().any(|role| role == ROOT))
    }

    pub(crate) fn has_root(&self) -> bool {
        self.is_admin(ROOT.as_bytes())
    }

    /// `root` can be granted without having been added.
    pub(crate) fn has_role(&self, role: &str) -> bool {
        role == ROOT || self.roles.contains_key(role.as_bytes())
    }

    /// Whether etcd could have left them like this.
    pub(crate) fn is_consistent(&self) -> bool {
        let is_sound =
            |user: &User| !user.has_broken_hash() && user.roles.iter().all(|it| self.has_role(it));
        self.users.values().all(is_sound) && (self.has_root() || !self.enabled)
    }

    /// Takes rights away, and never adds any.
    pub(crate) fn drop_damaged(&mut self) {
        let mut users = std::mem::take(&mut self.users);
        for user in users.values_mut() {
            user.roles.retain(|role| self.has_role(role));
            if user.has_broken_hash() {
                user.password.clear();
            }
        }
        self.users = users;
    }
}

impl User {
    /// A client may store any text as a hash, so that alone is no damage.
    fn has_broken_hash(&self) -> bool {
        let is_bcrypt = || String::from_utf8_lossy(&self.password).parse::<bcrypt::HashParts>();
        self.password.iter().any(u8::is_ascii_control)
            || (self.password.len() == HASH_BYTES && is_bcrypt().is_err())
    }
}
