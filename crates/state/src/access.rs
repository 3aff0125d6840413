//! Users with their roles, and the record of calls that were refused. The server decides who a
//! caller is; no secret ever gets here, only its hash.

use core::cmp::Ordering;
use core::fmt;

use serde::{Deserialize, Serialize};

use crate::epoch::Timestamp;
use crate::event::Event;
use crate::ids::{Text, UserName};
use crate::outcome::{Rejection, limit_len};
use crate::tx::{ALREADY, Handled, Tx, Verdict};
use crate::{level, limits};

/// What a user may do; a greater role includes the lesser ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum UserRole {
    Read,
    Worker,
    Operate,
    Administer,
    /// The least of all. It comes last because positions are stored.
    Metrics,
}

impl Ord for UserRole {
    fn cmp(&self, other: &Self) -> Ordering {
        let rank = |role: &Self| match role {
            Self::Metrics => 0_u8,
            Self::Read => 1,
            Self::Worker => 2,
            Self::Operate => 3,
            Self::Administer => 4,
        };
        rank(self).cmp(&rank(other))
    }
}

impl PartialOrd for UserRole {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The hash of a token. Tokens are long and random, so a fast hash is enough.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenHash([u8; 32]);

impl TokenHash {
    /// The hash of this token.
    #[must_use]
    pub fn of(token: &str) -> Self {
        Self(*blake3::hash(token.as_bytes()).as_bytes())
    }

    /// Takes the same time wherever the hashes differ.
    #[must_use]
    pub fn matches(&self, other: &Self) -> bool {
        blake3::Hash::from_bytes(self.0) == other.0
    }
}

/// How a user proves who it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Credential {
    Token(TokenHash),
    /// The token that is derived from a password with this salt, in so many rounds.
    Password {
        token: TokenHash,
        salt: [u8; 16],
        rounds: u32,
    },
    /// A certificate that has the user's name.
    Certificate,
}

/// Somebody who may call the group; kept under its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    pub role: UserRole,
    pub credential: Credential,
    pub changed_at: Timestamp,
}

/// Calls that leave no event of their own. Who made them is the actor of the request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempts {
    pub call: Text,
    /// The address of the caller.
    pub from: Text,
    /// Why they were refused; none: they were let in.
    pub refusal: Option<Text>,
    pub count: u64,
}

/// A change of the users, or an entry for the audit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessCommand {
    AddUser {
        name: UserName,
        role: UserRole,
        credential: Credential,
    },
    /// What is not given stays.
    UpdateUser {
        name: UserName,
        role: Option<UserRole>,
        credential: Option<Credential>,
    },
    RemoveUser {
        name: UserName,
    },
    RecordAttempts(Attempts),
}

impl AccessCommand {
    pub(crate) const fn needs_level(&self) -> (&'static str, u32) {
        match self {
            Self::AddUser { role: UserRole::Metrics, .. }
            | Self::UpdateUser { role: Some(UserRole::Metrics), .. } => {
                ("the role metrics", level::METRICS_ROLE)
            }
            Self::AddUser { .. }
            | Self::UpdateUser { .. }
            | Self::RemoveUser { .. }
            | Self::RecordAttempts(_) => ("users", level::USERS),
        }
    }
}

/// What such a command did.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessEvent {
    UserPut {
        name: UserName,
        user: User,
    },
    UserRemoved {
        name: UserName,
    },
    /// Changes nothing: it is for the audit.
    Attempted(Attempts),
}

pub(crate) fn handle(tx: &mut Tx<'_>, command: &AccessCommand) -> Handled {
    let (state, changed_at) = (tx.state(), tx.now());
    let (what, needed) = command.needs_level();
    level::need(state, what, needed)?;
    let known = |name: &UserName| {
        state.user(name).ok_or_else(|| Rejection::UnknownUser { name: name.clone() })
    };
    let event = match command.clone() {
        AccessCommand::AddUser { name, role, credential } => {
            if state.user(&name).is_some() {
                return Err(Rejection::UserExists { name });
            }
            limit_len("users", state.users().len().saturating_add(1), limits::USERS_MAX)?;
            AccessEvent::UserPut { name, user: User { role, credential, changed_at } }
        }
        AccessCommand::UpdateUser { name, role, credential } => {
            let old = known(&name)?;
            let (role, credential) =
                (role.unwrap_or(old.role), credential.unwrap_or(old.credential));
            if (role, credential) == (old.role, old.credential) {
                return ALREADY;
            }
            AccessEvent::UserPut { name, user: User { role, credential, changed_at } }
        }
        AccessCommand::RemoveUser { name } => {
            known(&name)?;
            AccessEvent::UserRemoved { name }
        }
        AccessCommand::RecordAttempts(attempts) => AccessEvent::Attempted(attempts),
    };
    tx.emit(Event::Access(event));
    Ok(Verdict::Done)
}

impl fmt::Debug for TokenHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TokenHash")
    }
}
