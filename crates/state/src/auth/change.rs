//! The calls of etcd's Auth service that change something.

use alloc::vec;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::role::check_size;
use super::{
    AuthEvent, AuthRejection, AuthStatus, Login, PasswordHash, Permission, Principal, ROOT, Role,
};
use crate::access::{AccessEvent, Credential, User, UserRole};
use crate::event::Event;
use crate::ids::{RoleName, UserName};
use crate::keys::command::KeyRange;
use crate::limits;
use crate::outcome::{Rejection, limit_len};
use crate::state::State;
use crate::tx::{ALREADY, Handled, Tx, Verdict};

/// Variants are only ever appended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuthChange {
    Enable,
    Disable,
    /// Without a password it needs a certificate.
    AddUser {
        user: UserName,
        password: Option<PasswordHash>,
    },
    DeleteUser {
        user: UserName,
    },
    SetPassword {
        user: UserName,
        password: PasswordHash,
    },
    GrantRole {
        user: UserName,
        role: RoleName,
    },
    RevokeRole {
        user: UserName,
        role: RoleName,
    },
    AddRole {
        role: RoleName,
    },
    DeleteRole {
        role: RoleName,
    },
    GrantPermission {
        role: RoleName,
        permission: Permission,
    },
    RevokePermission {
        role: RoleName,
        keys: KeyRange,
    },
}

/// `by` is none for a member's certificate.
pub(crate) fn handle(tx: &mut Tx<'_>, by: Option<&Principal>, change: &AuthChange) -> Handled {
    let (state, mut status) = (tx.state(), tx.state().auth().status());
    let rights = by.map(|by| state.rights(by)).transpose()?;
    require(rights.is_none_or(|it| it.is_root), AuthRejection::Denied)?;
    // Otherwise root could give an administrator a password, and log in with it.
    let changeable = |name: &UserName| -> Result<User, Rejection> {
        let user =
            *state.user(name).ok_or_else(|| Rejection::UnknownUser { name: name.clone() })?;
        let administers = rights.is_none_or(|it| it.role == UserRole::Administer);
        require(administers || user.role == UserRole::Keys, AuthRejection::Denied).map(|()| user)
    };
    match change.clone() {
        AuthChange::Enable if status.is_enabled => return ALREADY,
        AuthChange::Enable => return enable(tx),
        AuthChange::Disable if !status.is_enabled => return ALREADY,
        AuthChange::Disable => {
            status.is_enabled = false;
            if by.is_some_and(|by| by.login != Login::Always) {
                end_tokens(tx);
            }
        }
        AuthChange::AddUser { user, password } => {
            require(state.user(&user).is_none(), Rejection::UserExists { name: user.clone() })?;
            limit_len("users", state.users().len().saturating_add(1), limits::USERS_MAX)?;
            put_user(tx, user, UserRole::Keys, password);
        }
        AuthChange::DeleteUser { user } => {
            may_remove(state, &user)?;
            changeable(&user)?;
            let is_required = by.is_some_and(|by| by.login == Login::Always);
            require(!is_required || state.users().len() > 1, AuthRejection::LastUser)?;
            tx.emit(Event::Access(AccessEvent::UserRemoved { name: user }));
        }
        AuthChange::SetPassword { user, password } => {
            let User { role, credential, .. } = changeable(&user)?;
            // As in etcd, a user that was added without a password never gets one this way.
            if credential != Credential::Certificate {
                put_user(tx, user, role, Some(password));
            }
        }
        AuthChange::GrantRole { user, role } => {
            changeable(&user)?;
            if state.auth().has_role(&user, role.as_str()) {
                return ALREADY;
            }
            grant_role(tx, user, role)?;
        }
        AuthChange::RevokeRole { user, role } => {
            if role.as_str() == ROOT {
                may_remove(state, &user)?;
            }
            changeable(&user)?;
            require(state.auth().has_role(&user, role.as_str()), AuthRejection::RoleNotGranted)?;
            emit(tx, AuthEvent::RoleRevoked { user, role });
        }
        AuthChange::AddRole { role } => add_role(tx, role)?,
        AuthChange::DeleteRole { role } => delete_role(tx, role)?,
        AuthChange::GrantPermission { role, permission } => {
            require(permission.has_keys(), AuthRejection::EmptyRange)?;
            check_size(&known(state, &role)?.with(&permission))?;
            emit(tx, AuthEvent::PermissionGranted { role, permission });
        }
        AuthChange::RevokePermission { role, keys } => {
            let is_granted = known(state, &role)?.permissions().iter().any(|it| it.keys == keys);
            require(is_granted, AuthRejection::PermissionNotGranted)?;
            emit(tx, AuthEvent::PermissionRevoked { role, keys });
        }
    }
    status.revision = status.revision.saturating_add(1);
    emit(tx, AuthEvent::StatusChanged(status));
    Ok(Verdict::Done)
}

/// While authentication is enabled, root stays, so that somebody can disable it.
pub(crate) fn may_remove(state: &State, user: &UserName) -> Result<(), Rejection> {
    let auth = state.auth();
    let is_needed = auth.status().is_enabled && user.as_str() == ROOT && auth.is_root(user);
    require(!is_needed, AuthRejection::RootIsNeeded)
}

/// As in etcd, this alone keeps the revision.
fn enable(tx: &mut Tx<'_>) -> Handled {
    let state = tx.state();
    let root = UserName::new(ROOT).ok().filter(|root| state.user(root).is_some());
    let root = root.ok_or(AuthRejection::NoRootUser)?;
    require(state.auth().is_root(&root), AuthRejection::NoRootRole)?;
    emit(tx, AuthEvent::StatusChanged(AuthStatus { is_enabled: true, ..state.auth().status() }));
    Ok(Verdict::Done)
}

/// As in etcd, no token of before works once authentication is enabled again.
fn end_tokens(tx: &mut Tx<'_>) {
    let ended = tx.state().users().filter_map(|(name, user)| {
        let Credential::Bcrypt { salt, token: Some(_) } = user.credential else { return None };
        let user = User { credential: unused(tx, &salt), ..*user };
        Some(Event::Access(AccessEvent::UserPut { name: name.clone(), user }))
    });
    Vec::from_iter(ended).into_iter().for_each(|event| tx.emit(event));
}

/// A credential whose next login gives a token that none has given before.
fn unused(tx: &Tx<'_>, seed: &[u8]) -> Credential {
    let hash = blake3::hash(&[seed, &tx.revision().0.to_le_bytes()].concat());
    Credential::Bcrypt {
        salt: hash.as_bytes().first_chunk().copied().unwrap_or_default(),
        token: None,
    }
}

fn grant_role(tx: &mut Tx<'_>, user: UserName, role: RoleName) -> Result<(), Rejection> {
    if role.as_str() != ROOT {
        known(tx.state(), &role)?;
    }
    let count = tx.state().auth().roles_of(&user).count().saturating_add(1);
    limit_len("roles of a user", count, limits::USER_ROLES_MAX)?;
    emit(tx, AuthEvent::RolesGranted { user, roles: vec![role] });
    Ok(())
}

fn add_role(tx: &mut Tx<'_>, role: RoleName) -> Result<(), Rejection> {
    let auth = tx.state().auth();
    require(auth.role(&role).is_none(), AuthRejection::RoleExists(role.clone()))?;
    limit_len("roles", auth.roles().len().saturating_add(1), limits::ROLES_MAX)?;
    emit(tx, AuthEvent::RoleAdded { role, permissions: Vec::new() });
    Ok(())
}

fn delete_role(tx: &mut Tx<'_>, role: RoleName) -> Result<(), Rejection> {
    let (state, auth) = (tx.state(), tx.state().auth());
    require(!(auth.status().is_enabled && role.as_str() == ROOT), AuthRejection::RootIsNeeded)?;
    known(state, &role)?;
    let users = state.users().map(|(name, _)| name).filter(|it| auth.has_role(it, role.as_str()));
    for user in Vec::from_iter(users.cloned()) {
        emit(tx, AuthEvent::RoleRevoked { user, role: role.clone() });
    }
    emit(tx, AuthEvent::RoleDeleted { role });
    Ok(())
}

pub(super) fn put_user(
    tx: &mut Tx<'_>,
    name: UserName,
    role: UserRole,
    hash: Option<PasswordHash>,
) {
    let credential = hash.as_ref().map_or(Credential::Certificate, |hash| unused(tx, &hash.0));
    let user = User { role, credential, changed_at: tx.now() };
    tx.emit(Event::Access(AccessEvent::UserPut { name: name.clone(), user }));
    if let Some(hash) = hash {
        emit(tx, AuthEvent::PasswordSet { user: name, hash });
    }
}

pub(super) fn emit(tx: &mut Tx<'_>, event: AuthEvent) {
    tx.emit(Event::Access(AccessEvent::Auth(event)));
}

fn known<'a>(state: &'a State, role: &RoleName) -> Result<&'a Role, AuthRejection> {
    state.auth().role(role).ok_or_else(|| AuthRejection::UnknownRole(role.clone()))
}

fn require(holds: bool, otherwise: impl Into<Rejection>) -> Result<(), Rejection> {
    if holds { Ok(()) } else { Err(otherwise.into()) }
}
