//! Whether etcd let a logged request through: it checks alarms and permissions only when it applies
//! an entry. Its files do not say which patch release wrote them, and some of those disagree.

use crate::accounts::{Permission, ROOT, User};
use crate::log::requests::{Action, Admin, Caller, Logged, Permit, Put, Step, Txn};
use crate::ranges::Ranges;
use crate::store::Store;

/// Kinds of permissions.
const READ: i32 = 0;
const WRITE: i32 = 1;
const BOTH: i32 = 2;

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Ruling {
    Allowed,
    Refused,
    Disputed(Dispute),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Dispute {
    /// Refused under NOSPACE since 3.5.33, 3.6.14 and 3.7.1.
    NestedPut,
    /// Older releases do not check the permissions of nested transactions.
    NestedDenial,
    /// Nor those for the lease and the previous value of a put within a transaction.
    PutDenial,
    /// Nor any from the raising of an alarm until their next start.
    DenialUnderAlarm,
    /// See `Tables::has_doubtful_alarms`.
    DoubtfulAlarm,
    /// Older releases refuse to revoke a lease with it even for `root`.
    OldToken,
    /// Older releases grant a permission for it, and whether one covers it differs too.
    EmptyRange,
}

/// Of a user without the role `root`.
struct Rights<'a> {
    store: &'a Store,
    readable: Ranges,
    writable: Ranges,
}

impl Dispute {
    pub(super) fn subject(self) -> &'static str {
        match self {
            Self::NestedPut => "a put in a nested transaction under the alarm NOSPACE",
            Self::NestedDenial | Self::PutDenial => "a transaction beyond its user's permissions",
            Self::DenialUnderAlarm => "a request without permission during an alarm",
            Self::DoubtfulAlarm => "a request while alarms were changing",
            Self::OldToken => "a request with an outdated token",
            Self::EmptyRange => "a request with an empty range of keys",
        }
    }

    /// Without evidence: what its caller was entitled to may have been acknowledged.
    pub(super) fn is_applied_in_doubt(self) -> bool {
        matches!(self, Self::NestedPut | Self::DoubtfulAlarm | Self::OldToken)
    }

    /// Whether one process of etcd always decides it the same way.
    pub(super) fn sets_precedent(self) -> bool {
        matches!(self, Self::NestedPut | Self::NestedDenial | Self::PutDenial)
    }
}

impl Store {
    pub(super) fn rule(&self, request: &Logged) -> Ruling {
        match (self.rule_by_alarms(request), self.rule_by_permissions(request)) {
            (Ruling::Refused, _) => Ruling::Refused,
            (by_alarms, Ruling::Allowed) => by_alarms,
            (_, by_permissions) if self.tables.alarms.is_empty() => by_permissions,
            _ => Ruling::Disputed(Dispute::DenialUnderAlarm),
        }
    }

    pub(crate) fn rule_by_permissions(&self, request: &Logged) -> Ruling {
        let (access, caller) = (&self.tables.access, &request.caller);
        let is_admin = access.is_admin(&caller.user) || caller.user == ROOT;
        if let Some(admin) = &request.admin {
            return match admin {
                _ if access.enabled && !is_admin => Ruling::Refused,
                Admin::Permit(Permit { permission: Some(it), .. }) if is_empty(it) => {
                    Ruling::Disputed(Dispute::EmptyRange)
                }
                _ => Ruling::Allowed,
            };
        }
        let is_current = caller.revision >= access.revision.max(1) || access.is_incomplete;
        if !access.enabled || (is_admin && is_current) || self.has_lost_rights_of(caller) {
            return Ruling::Allowed;
        }
        let rights = Rights::of(self, if is_current { &caller.user } else { &[] });
        match &request.action {
            Some(Action::Txn(txn)) => match rights.rule(txn) {
                Ruling::Allowed | Ruling::Disputed(_) if has_empty_range(txn) => {
                    Ruling::Disputed(Dispute::EmptyRange)
                }
                Ruling::Disputed(_) if !request.was_txn => Ruling::Refused,
                ruling => ruling,
            },
            Some(Action::Revoke(lease)) if !rights.covers_lease(lease.number) => match is_admin {
                true => Ruling::Disputed(Dispute::OldToken),
                false => Ruling::Refused,
            },
            _ => Ruling::Allowed,
        }
    }

    fn rule_by_alarms(&self, request: &Logged) -> Ruling {
        if self.tables.alarms.is_empty() {
            return Ruling::Allowed;
        }
        let needs_space = match &request.action {
            Some(Action::Txn(txn)) => txn.steps().any(|step| step.put.is_some()),
            Some(Action::Grant(_)) => true,
            Some(Action::Revoke(_) | Action::Compact(_)) => false,
            _ => return Ruling::Allowed,
        };
        let has_both = self.is_full() && self.is_frozen();
        match () {
            () if has_both && needs_space => Ruling::Refused,
            () if !self.is_frozen() && !request.may_need_space() => Ruling::Allowed,
            () if has_both || self.tables.has_doubtful_alarms => {
                Ruling::Disputed(Dispute::DoubtfulAlarm)
            }
            () if self.is_frozen() || needs_space => Ruling::Refused,
            () => Ruling::Disputed(Dispute::NestedPut),
        }
    }

    /// In a salvage, a lost grant must not cost all later writes of that user.
    pub(super) fn has_lost_rights_of(&self, Caller { user, .. }: &Caller) -> bool {
        let access = &self.tables.access;
        let is_left = |role: &String| {
            access.roles.get(role.as_bytes()).is_some_and(|it| !it.permissions.is_empty())
        };
        let is_known = |user: &User| !user.roles.is_empty() && user.roles.iter().all(is_left);
        access.is_incomplete
            && access.enabled
            && !(user.is_empty() || user == ROOT || access.is_admin(user))
            && !access.users.get(user).is_some_and(is_known)
    }
}

impl<'a> Rights<'a> {
    fn of(store: &'a Store, user: &[u8]) -> Self {
        let access = &store.tables.access;
        let mut rights = Self { store, readable: Ranges::default(), writable: Ranges::default() };
        let names = access.users.get(user).into_iter().flat_map(|user| &user.roles);
        let roles = names.filter_map(|name| access.roles.get(name.as_bytes()));
        for it in roles.flat_map(|role| &role.permissions).filter(|it| !is_empty(it)) {
            if matches!(it.kind, READ | BOTH) {
                rights.readable.insert(&it.key, &it.end);
            }
            if matches!(it.kind, WRITE | BOTH) {
                rights.writable.insert(&it.key, &it.end);
            }
        }
        rights
    }

    fn rule(&self, txn: &Txn) -> Ruling {
        let reads = |key: &[u8], end: &[u8]| self.readable.covers(key, end);
        let covers = |step: &Step| {
            step.get.iter().all(|it| reads(&it.key, &it.end))
                && step.put.iter().all(|it| self.writable.covers(&it.key, &[]))
                && step.delete.iter().all(|it| self.writable.covers(&it.key, &it.end))
                && step.delete.iter().all(|it| !it.reads || reads(&it.key, &it.end))
        };
        let covers_put =
            |it: &Put| (!it.reads || reads(&it.key, &[])) && self.covers_lease(it.lease);
        if !txn.compares.iter().all(|it| reads(&it.key, &it.end)) || !txn.steps().all(covers) {
            return Ruling::Refused;
        }
        let nested: Vec<_> = txn.steps().flat_map(|it| &it.txn).map(|it| self.rule(it)).collect();
        let disputed = [Dispute::NestedDenial, Dispute::PutDenial].map(Ruling::Disputed);
        if nested.contains(&Ruling::Refused) || nested.contains(&disputed[0]) {
            disputed[0]
        } else if nested.contains(&disputed[1])
            || !txn.steps().flat_map(|it| &it.put).all(covers_put)
        {
            disputed[1]
        } else {
            Ruling::Allowed
        }
    }

    /// Many keys may share a lease, and usually lie in one range.
    fn covers_lease(&self, lease: i64) -> bool {
        let keys = || self.store.attached_to(lease);
        let Some((first, last)) = keys().next().zip(keys().next_back()) else { return true };
        self.writable.covers(first, &[last, &[0]].concat())
            || keys().all(|key| self.writable.covers(key, &[]))
    }
}

fn is_empty(Permission { key, end, .. }: &Permission) -> bool {
    key.is_empty() || is_inverted(key, end)
}

fn is_inverted(key: &[u8], end: &[u8]) -> bool {
    !matches!(end, [] | [0]) && end <= key
}

fn has_empty_range(txn: &Txn) -> bool {
    let has = |step: &Step| {
        step.get.iter().any(|it| is_inverted(&it.key, &it.end))
            || step.delete.iter().any(|it| is_inverted(&it.key, &it.end))
            || step.txn.iter().any(has_empty_range)
    };
    txn.compares.iter().any(|it| is_inverted(&it.key, &it.end)) || txn.steps().any(has)
}
