//! The audit of users and roles, and what they say about earlier requests.

use std::collections::BTreeSet;

use crate::accounts::{Access, ROOT};
use crate::log::requests::{Action, Admin, Logged};
use crate::replay::Ruling;
use crate::report::{Loss, Report};
use crate::store::Store;

/// What later entries may have changed.
#[derive(Default)]
pub(super) struct AccountAudit {
    changes: u64,
    users: BTreeSet<Vec<u8>>,
    roles: BTreeSet<Vec<u8>>,
    has_disabled: bool,
    /// The last login proves that one was required, unless it has raced with `auth disable`.
    has_login: bool,
    /// The highest revision that a token has named.
    revision: u64,
}

impl AccountAudit {
    /// Whether it certainly had the permissions for its keys.
    pub(super) fn has_allowed(&self, store: &Store, request: &Logged) -> bool {
        let (access, caller) = (&store.tables.access, &request.caller);
        if self.was_open(access) {
            return true;
        }
        if caller.user == ROOT {
            return caller.revision.saturating_add(self.changes) >= access.revision;
        }
        // The right to a lease depends on the keys that it had at the time.
        let Some(Action::Txn(txn)) = &request.action else { return false };
        self.changes == 0
            && txn.all_steps().iter().flat_map(|step| &step.put).all(|put| put.lease == 0)
            && !access.is_incomplete
            && store.rule_by_permissions(request) == Ruling::Allowed
    }

    /// The last change of a user or role must have no effect when it is made again.
    pub(super) fn check(&mut self, store: &mut Store, request: &Logged, report: &mut Report) {
        self.has_login |= matches!(request.action, Some(Action::LogIn(())));
        self.revision = self.revision.max(request.caller.revision);
        let Some(admin) = &request.admin else { return };
        let (user, role) = subjects(admin);
        let is_last = user.is_none_or(|it| !self.users.contains(it))
            && role.is_none_or(|it| !self.roles.contains(it));
        let was_allowed = self.was_open(&store.tables.access) || request.caller.user == ROOT;
        if !is_last || !was_allowed || store.rule_by_permissions(request) != Ruling::Allowed {
            return;
        }
        let access = &mut store.tables.access;
        let is_there = match admin {
            Admin::Permit(permit) => access.roles.get(&permit.role).is_none_or(|role| {
                permit.permission.iter().all(|permission| role.permissions.contains(permission))
            }),
            // A password in plain text is compared with the hash later.
            Admin::SetPassword(new) => {
                let before = access.users.get(&new.user).cloned();
                access.repeat(admin);
                new.hash.is_empty() || access.users.get(&new.user) == before.as_ref()
            }
            _ => !access.repeat(admin),
        };
        if !is_there {
            access.repeat(admin);
            contradict(access, report);
        }
    }

    pub(super) fn pass(&mut self, request: &Logged) {
        let Some(admin) = &request.admin else { return };
        let (user, role) = subjects(admin);
        self.changes += 1;
        self.users.extend(user.map(Vec::from));
        self.roles.extend(role.map(Vec::from));
        self.has_disabled |= matches!(admin, Admin::Disable(()));
    }

    pub(super) fn conclude(self, access: &mut Access, report: &mut Report) {
        let has_lost_login = self.has_login && self.was_open(access);
        access.enabled |= has_lost_login;
        if has_lost_login || self.revision > access.revision.max(1) {
            contradict(access, report);
        }
    }

    fn was_open(&self, access: &Access) -> bool {
        !access.enabled && !self.has_disabled
    }
}

impl Access {
    /// Whether it had an effect.
    fn repeat(&mut self, admin: &Admin) -> bool {
        let revision = self.revision;
        self.apply(admin).inspect(|()| self.revision = revision).is_some()
    }
}

fn contradict(access: &mut Access, report: &mut Report) {
    access.is_incomplete = true;
    let text = "users and roles may be missing or outdated: the database disagrees with the log";
    report.lose(Loss::accounts(text));
}

/// The user and the role that it changes or depends on.
fn subjects(admin: &Admin) -> (Option<&[u8]>, Option<&[u8]>) {
    match admin {
        Admin::Enable(()) | Admin::Disable(()) => (Some(ROOT.as_bytes()), Some(ROOT.as_bytes())),
        Admin::AddUser(it) => (Some(&it.user), None),
        Admin::DeleteUser(it) => (Some(&it.name), None),
        Admin::SetPassword(it) => (Some(&it.user), None),
        Admin::GrantRole(it) | Admin::RevokeRole(it) => (Some(&it.user), Some(it.role.as_bytes())),
        Admin::AddRole(it) | Admin::DeleteRole(it) => (None, Some(&it.name)),
        Admin::Permit(it) => (None, Some(&it.role)),
        Admin::Forbid(it) => (None, Some(&it.role)),
    }
}
