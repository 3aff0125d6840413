//! What a caller may do in a state. Reads ask the state that they read, and writes are judged as
//! they are applied, so nothing gets past a revocation through a member that lags.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::role::{End, Role, Spans};
use super::{Account, AuthRejection};
use crate::access::UserRole;
use crate::ids::UserName;
use crate::keys;
use crate::keys::command::{KeyRange, KeysCommand, Operation, PutLease, Transaction};
use crate::keys::record::LeaseId;
use crate::octets::Octets;
use crate::state::State;
use crate::tx::{Handled, Tx};

/// Whether the member that was called demands a login, by its configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Login {
    Always,
    /// After `auth enable`.
    IfEnabled,
    Never,
}

/// The credential which that member has verified.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Shown {
    /// Enough of its hash to tell that it was replaced since.
    Token([u8; 8]),
    Certificate,
}

/// A caller, as the log has it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Principal {
    pub user: Option<(UserName, Shown)>,
    pub login: Login,
}

/// A command that is carried out only if its caller has the rights by then.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checked {
    pub by: Principal,
    /// The keys whose former values the caller gets.
    pub returned: Vec<KeyRange>,
    pub command: KeysCommand,
}

/// See the head of the file.
#[derive(Debug, Clone, Copy)]
pub struct Rights<'a> {
    /// What it may do with all keys, and on the other ports.
    pub role: UserRole,
    /// Whether it may do everything on the etcd port.
    pub is_root: bool,
    account: Option<&'a Account>,
    state: &'a State,
}

#[derive(Clone, Copy)]
enum Use {
    Read,
    Write,
}

impl Use {
    /// Of those in the group that hold for all keys.
    const fn least_role(self) -> UserRole {
        match self {
            Self::Read => UserRole::Read,
            Self::Write => UserRole::Worker,
        }
    }
}

impl State {
    /// Whether a member that is configured so refuses anonymous callers, and enforces ranges.
    #[must_use]
    pub fn demands_login(&self, login: Login) -> bool {
        match login {
            Login::Always => true,
            Login::IfEnabled => self.auth().status().is_enabled,
            Login::Never => false,
        }
    }

    /// # Errors
    /// If a login is demanded, and the caller has none that holds.
    pub fn rights(&self, by: &Principal) -> Result<Rights<'_>, AuthRejection> {
        let is_open = !self.demands_login(by.login);
        let all = Rights { role: UserRole::Administer, is_root: true, account: None, state: self };
        let unknown = |rejection| if is_open { Ok(all) } else { Err(rejection) };
        let Some((name, shown)) = &by.user else { return unknown(AuthRejection::Anonymous) };
        let user = self.user(name).filter(|user| match *shown {
            Shown::Token(_) => user.credential.token().is_some_and(|it| it.shown() == *shown),
            Shown::Certificate => user.credential.takes_certificate(),
        });
        let Some(role) = user.map(|user| user.role) else { return unknown(AuthRejection::Revoked) };
        let is_root = role == UserRole::Administer || self.auth().is_root(name);
        // Where only `auth enable` demands the login, root could disable that and do everything.
        if (is_open && role == UserRole::Keys) || (is_root && by.login != Login::Always) {
            return Ok(all);
        }
        Ok(Rights { role, is_root, account: self.auth().account(name), state: self })
    }
}

impl Rights<'_> {
    /// Whether it is a user of the etcd port, even if its role in the group would not say so.
    #[must_use]
    pub fn is_etcd_user(&self) -> bool {
        self.role == UserRole::Keys || self.account.is_some_and(|it| !it.roles.is_empty())
    }

    /// Whether it has this role or a greater one, as far as the etcd port goes.
    #[must_use]
    pub fn includes(&self, role: UserRole) -> bool {
        self.is_root || self.role >= role
    }

    /// The whole range counts, whichever keys exist.
    #[must_use]
    pub fn may_read(&self, keys: &KeyRange) -> bool {
        self.covers(Use::Read, &keys.key, &keys.end)
    }

    /// Every branch counts, whichever is taken.
    #[must_use]
    pub fn may_transact(&self, transaction: &Transaction, returned: &[KeyRange]) -> bool {
        let compared = transaction.parts.iter().flat_map(|part| &part.compares).map(|it| &it.keys);
        compared.chain(returned).all(|keys| self.may_read(keys))
            && transaction.operations().all(|operation| match operation {
                Operation::Range(query) => self.may_read(&query.keys),
                Operation::Delete { keys } => self.covers(Use::Write, &keys.key, &keys.end),
                Operation::Put(put) => {
                    self.covers(Use::Write, &put.key, &[])
                        && match put.lease {
                            PutLease::With(lease) => self.may_use_lease(lease),
                            PutLease::None | PutLease::Keep => true,
                        }
                }
                Operation::Part(_) => true,
            })
    }

    /// A lease has no owner: whoever may write all its keys may renew it, revoke it or add to it.
    #[must_use]
    pub fn may_use_lease(&self, lease: LeaseId) -> bool {
        self.covers_lease(Use::Write, lease)
    }

    /// Whether it may read all keys of the lease.
    #[must_use]
    pub fn may_read_lease(&self, lease: LeaseId) -> bool {
        self.covers_lease(Use::Read, lease)
    }

    /// Whether a check takes no more than a few searches.
    pub(crate) fn are_simple(&self) -> bool {
        let mut sizes = self.roles().map(|role| role.permissions().len().max(1));
        sizes.try_fold(32, usize::checked_sub).is_some()
    }

    fn roles(&self) -> impl Iterator<Item = &Role> {
        let names = self.account.into_iter().flat_map(|account| &account.roles);
        names.filter_map(|name| self.state.auth().role(name))
    }

    /// How far one role reaches from this key on; none if no role has it.
    fn reach(&self, wanted: Use, key: &[u8]) -> Option<&End> {
        let spans: fn(&Role) -> &Spans = match wanted {
            Use::Read => |role| &role.readable,
            Use::Write => |role| &role.writable,
        };
        if self.includes(wanted.least_role()) {
            return Some(&End::Open);
        }
        self.roles().filter_map(|role| spans(role).end_after(key)).max()
    }

    /// The ranges of several roles may cover it together.
    fn covers(&self, wanted: Use, key: &[u8], end: &[u8]) -> bool {
        // Whether etcd permits a range that ends before it begins depends on the shape of a tree.
        if !matches!(end, [] | [0]) && end <= key {
            return self.includes(wanted.least_role());
        }
        let mut from = key;
        loop {
            match self.reach(wanted, from) {
                None => return false,
                Some(End::Before(next)) if end == [0] || **next < *end => from = next,
                Some(End::Before(_) | End::Open) => return true,
            }
        }
    }

    /// Skips from span to span, so a lease with many keys costs no more than one with few.
    fn covers_lease(&self, wanted: Use, lease: LeaseId) -> bool {
        let mut from = Octets::default();
        while let Some(key) = self.state.keys().first_key_of(lease, from) {
            match self.reach(wanted, key) {
                None => return false,
                Some(End::Before(next)) => from = next.clone(),
                Some(End::Open) => break,
            }
        }
        true
    }
}

pub(crate) fn checked(tx: &mut Tx<'_>, checked: &Checked) -> Handled {
    checked.authorize(tx.state())?;
    keys::handle(tx, &checked.command)
}

impl Checked {
    pub(crate) fn authorize(&self, state: &State) -> Result<(), AuthRejection> {
        let Self { by, returned, command } = self;
        let rights = state.rights(by)?;
        let is_allowed = match command {
            KeysCommand::Transact(transaction) => rights.may_transact(transaction, returned),
            KeysCommand::Revoke { lease } => rights.may_use_lease(*lease),
            KeysCommand::Grant { .. } => true,
            KeysCommand::Compact { .. } => rights.includes(UserRole::Worker),
            KeysCommand::SetAlarm { .. } => rights.is_root,
            KeysCommand::LeasesObserved { .. }
            | KeysCommand::ExpireLeases { .. }
            | KeysCommand::Hold { .. }
            | KeysCommand::GiveUp { .. }
            | KeysCommand::Import(_)
            | KeysCommand::AllowNewMilvusAt { .. }
            | KeysCommand::AllowNewMilvus { .. }
            | KeysCommand::MilvusObserved { .. }
            | KeysCommand::Undo { .. }
            | KeysCommand::AcceptLoss { .. } => false,
        };
        is_allowed.then_some(()).ok_or(AuthRejection::Denied)
    }
}
