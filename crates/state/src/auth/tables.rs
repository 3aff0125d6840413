//! The records of access control, and what events do to them. A group that has never used it has
//! none, so its digest is that of a program that does not know them.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::{AuthEvent, AuthStatus, PasswordHash, Permission, ROOT, Role};
use crate::digest::{Sum, Table};
use crate::ids::{RoleName, UserName};
use crate::snapshot::{ACCOUNTS, AUTH_STATUS, Out, ROLES, table};

/// What a user has beside its record in `access`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    pub roles: BTreeSet<RoleName>,
    /// Kept after the first login, since etcd needs it on the way back.
    pub password: PasswordHash,
}

/// The roles, and who has them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Auth {
    status: Option<AuthStatus>,
    accounts: OrdMap<UserName, Arc<Account>>,
    roles: OrdMap<RoleName, Arc<Role>>,
}

/// The same as a snapshot has it.
#[derive(Debug, Default)]
pub struct Records {
    pub status: Vec<((), AuthStatus)>,
    pub accounts: Vec<(UserName, Arc<Account>)>,
    pub roles: Vec<(RoleName, Arc<Role>)>,
}

impl Auth {
    /// As in a new etcd until the first change.
    #[must_use]
    pub fn status(&self) -> AuthStatus {
        self.status.unwrap_or(AuthStatus { is_enabled: false, revision: 1 })
    }

    /// Whether a user or role was ever changed on the etcd port, or imported.
    #[must_use]
    pub const fn is_used(&self) -> bool {
        self.status.is_some()
    }

    /// None for a user without etcd roles or a bcrypt hash.
    #[must_use]
    pub fn account(&self, user: &UserName) -> Option<&Account> {
        self.accounts.get(user).map(Arc::as_ref)
    }

    /// In name order.
    pub fn roles_of(&self, user: &UserName) -> impl Iterator<Item = &RoleName> + use<'_> {
        self.account(user).into_iter().flat_map(|account| &account.roles)
    }

    /// In name order.
    pub fn roles(&self) -> impl ExactSizeIterator<Item = (&RoleName, &Role)> {
        self.roles.iter().map(|(name, role)| (name, role.as_ref()))
    }

    /// `root` can be granted without being here.
    #[must_use]
    pub fn role(&self, name: &RoleName) -> Option<&Role> {
        self.roles.get(name).map(Arc::as_ref)
    }

    /// False for an unknown user.
    #[must_use]
    pub fn has_role(&self, user: &UserName, role: &str) -> bool {
        self.account(user).is_some_and(|account| account.roles.contains(role))
    }

    /// Whether it has the role [`ROOT`], whatever its name.
    #[must_use]
    pub fn is_root(&self, user: &UserName) -> bool {
        self.has_role(user, ROOT)
    }

    pub(crate) fn evolve(&mut self, sum: &mut Sum, event: &AuthEvent) {
        match event {
            AuthEvent::StatusChanged(status) => {
                sum.add(Table::AuthStatus, status);
                if let Some(old) = self.status.replace(*status) {
                    sum.take(Table::AuthStatus, &old);
                }
            }
            AuthEvent::PasswordSet { user, hash } => {
                self.change_account(sum, user, |it| it.password = hash.clone());
            }
            AuthEvent::RolesGranted { user, roles } => {
                self.change_account(sum, user, |it| it.roles.extend(roles.iter().cloned()));
            }
            AuthEvent::RoleRevoked { user, role } => {
                self.change_account(sum, user, |it| it.roles.retain(|other| other != role));
            }
            AuthEvent::RoleAdded { role, permissions } => {
                self.set_role(sum, role, Some(permissions.clone()));
            }
            AuthEvent::RoleDeleted { role } => self.set_role(sum, role, None),
            AuthEvent::PermissionGranted { role, permission } => {
                self.set_role(sum, role, self.role(role).map(|it| it.with(permission)));
            }
            AuthEvent::PermissionRevoked { role, keys } => {
                self.set_role(sum, role, self.role(role).map(|it| it.without(keys)));
            }
        }
    }

    /// An empty account has no record.
    pub(crate) fn change_account(
        &mut self,
        sum: &mut Sum,
        user: &UserName,
        change: impl FnOnce(&mut Account),
    ) {
        let old = self.accounts.remove(user).inspect(|it| sum.take(Table::Accounts, &(user, it)));
        let mut account = old.map(Arc::unwrap_or_clone).unwrap_or_default();
        change(&mut account);
        if account != Account::default() {
            sum.add(Table::Accounts, &(user, &account));
            self.accounts.insert(user.clone(), account.into());
        }
    }

    fn set_role(&mut self, sum: &mut Sum, name: &RoleName, permissions: Option<Vec<Permission>>) {
        if let Some(old) = self.roles.remove(name) {
            sum.take(Table::Roles, &(name, old));
        }
        if let Some(role) = permissions.map(Role::from) {
            sum.add(Table::Roles, &(name, &role));
            self.roles.insert(name.clone(), role.into());
        }
    }

    pub(crate) fn sum(&self, sum: &mut Sum) {
        sum.add_all(Table::AuthStatus, self.status.iter());
        sum.add_all(Table::Accounts, self.accounts.iter());
        sum.add_all(Table::Roles, self.roles.iter());
    }

    pub(crate) fn write<E>(&self, out: &mut Out<'_, E>, sum: &mut Sum) -> Result<(), E> {
        table(out, AUTH_STATUS, sum, Table::AuthStatus, self.status.iter())?;
        table(out, ACCOUNTS, sum, Table::Accounts, self.accounts.iter())?;
        table(out, ROLES, sum, Table::Roles, self.roles.iter()).map(drop)
    }
}

impl From<Records> for Auth {
    fn from(Records { mut status, accounts, roles }: Records) -> Self {
        Self {
            status: status.pop().map(|((), status)| status),
            accounts: accounts.into_iter().collect(),
            roles: roles.into_iter().collect(),
        }
    }
}

impl From<Auth> for Records {
    fn from(Auth { status, accounts, roles }: Auth) -> Self {
        Self {
            status: status.into_iter().map(|status| ((), status)).collect(),
            accounts: accounts.into_iter().collect(),
            roles: roles.into_iter().collect(),
        }
    }
}
