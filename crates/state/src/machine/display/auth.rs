//! etcd's roles and their changes in words, which have no hash.

use core::fmt;

use crate::auth::{Access, AuthChange, AuthEvent, AuthStatus, Permission};

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let access = match self.access {
            Access::Read => "read",
            Access::Write => "write",
            Access::ReadWrite => "readwrite",
        };
        write!(f, "{access} {}", self.keys)
    }
}

impl fmt::Display for AuthChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Enable => f.write_str("EnableAuth"),
            Self::Disable => f.write_str("DisableAuth"),
            Self::AddUser { user, .. } => write!(f, "AddUser {user} role keys"),
            Self::DeleteUser { user } => write!(f, "RemoveUser {user}"),
            Self::SetPassword { user, .. } => write!(f, "SetPassword {user}"),
            Self::GrantRole { user, role } => write!(f, "GrantRole {role} to {user}"),
            Self::RevokeRole { user, role } => write!(f, "RevokeRole {role} from {user}"),
            Self::AddRole { role } => write!(f, "AddRole {role}"),
            Self::DeleteRole { role } => write!(f, "DeleteRole {role}"),
            Self::GrantPermission { role, permission } => {
                write!(f, "GrantPermission {role} {permission}")
            }
            Self::RevokePermission { role, keys } => write!(f, "RevokePermission {role} {keys}"),
        }
    }
}

impl AuthEvent {
    /// All begin alike, so that a reader can pick them out.
    pub(crate) const fn kind(&self) -> &'static str {
        match self {
            Self::StatusChanged(_) => "AuthStatusChanged",
            Self::PasswordSet { .. } => "AuthPasswordSet",
            Self::RolesGranted { .. } => "AuthRolesGranted",
            Self::RoleRevoked { .. } => "AuthRoleRevoked",
            Self::RoleAdded { .. } => "AuthRoleAdded",
            Self::RoleDeleted { .. } => "AuthRoleDeleted",
            Self::PermissionGranted { .. } => "AuthPermissionGranted",
            Self::PermissionRevoked { .. } => "AuthPermissionRevoked",
        }
    }
}

impl fmt::Display for AuthEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ", self.kind())?;
        match self {
            Self::StatusChanged(AuthStatus { is_enabled, revision }) => {
                write!(
                    f,
                    "{}, revision {revision}",
                    if *is_enabled { "enabled" } else { "disabled" }
                )
            }
            Self::PasswordSet { user, .. } => write!(f, "{user}"),
            Self::RolesGranted { user, roles } => {
                roles.iter().try_for_each(|role| write!(f, "{role} "))?;
                write!(f, "to {user}")
            }
            Self::RoleRevoked { user, role } => write!(f, "{role} from {user}"),
            Self::RoleAdded { role, permissions } => {
                write!(f, "{role} with {} permissions", permissions.len())
            }
            Self::RoleDeleted { role } => write!(f, "{role}"),
            Self::PermissionGranted { role, permission } => write!(f, "{role} {permission}"),
            Self::PermissionRevoked { role, keys } => write!(f, "{role} {keys}"),
        }
    }
}
