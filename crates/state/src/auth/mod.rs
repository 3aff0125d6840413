//! etcd's access control, on top of the users in `access`: roles with permissions on ranges of
//! keys, who has which, and the switch of `auth enable`.

mod change;
mod import;
mod rights;
mod role;
mod tables;

use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};

pub use change::AuthChange;
pub(crate) use change::{handle, may_remove};
pub(crate) use import::add_accounts;
pub use import::{Accounts, EtcdUser};
pub(crate) use rights::checked;
pub use rights::{Checked, Login, Principal, Rights, Shown};
pub use role::{Access, Permission, Role};
pub use tables::{Account, Auth, Records};

use crate::ids::{RoleName, UserName};
use crate::keys::command::KeyRange;
use crate::octets::Octets;

/// The role that has all rights on the etcd port, and the user that `auth enable` needs.
pub const ROOT: &str = "root";

/// A bcrypt hash as etcd stores it. No password matches an empty one.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PasswordHash(pub Octets);

impl fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordHash")
    }
}

/// What `etcdctl auth status` shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuthStatus {
    pub is_enabled: bool,
    /// Counts the changes of users and roles.
    pub revision: u64,
}

/// What a change did. Variants are only ever appended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuthEvent {
    StatusChanged(AuthStatus),
    PasswordSet { user: UserName, hash: PasswordHash },
    RolesGranted { user: UserName, roles: Vec<RoleName> },
    RoleRevoked { user: UserName, role: RoleName },
    RoleAdded { role: RoleName, permissions: Vec<Permission> },
    RoleDeleted { role: RoleName },
    PermissionGranted { role: RoleName, permission: Permission },
    PermissionRevoked { role: RoleName, keys: KeyRange },
}

/// Why a caller or a change is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AuthRejection {
    #[error("authentication is enabled, and the caller has not logged in")]
    Anonymous,
    #[error("the caller's credential was changed or revoked")]
    Revoked,
    #[error("the caller has no permission for this")]
    Denied,
    #[error("there is no user root")]
    NoRootUser,
    #[error("user root does not have the etcd role root")]
    NoRootRole,
    #[error("root is needed while authentication is enabled: run `etcdctl auth disable` first")]
    RootIsNeeded,
    #[error("auth.require_login holds only while there is a user, and this is the last one")]
    LastUser,
    #[error("role {0} exists already")]
    RoleExists(RoleName),
    #[error("role {0} is unknown")]
    UnknownRole(RoleName),
    #[error("the user does not have that role")]
    RoleNotGranted,
    #[error("the role has no permission on that range")]
    PermissionNotGranted,
    #[error("that range has no keys")]
    EmptyRange,
    #[error(
        "the group has a role {0} with other permissions: make the two equal, or remove one with \
         `etcdctl role delete`"
    )]
    RoleDiffers(RoleName),
}
