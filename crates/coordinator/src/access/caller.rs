//! Who makes the call that is being served, and the name under which the history has it.

use std::net::IpAddr;

use state::State;
use state::access::{Credential, TokenHash, UserRole};
use state::ids::{Text, UserName};

tokio::task_local! {
    static CALLER: Caller;
}

/// How a member's certificate is named in the history.
pub(super) const MEMBER: &str = "member-certificate";
/// Between an actor and its address.
const FROM: &str = " from ";
const ANONYMOUS: &str = "anonymous";
/// Actors that the group or its commands name themselves: no user may be called so.
pub const RESERVED: [&str; 4] = [MEMBER, ANONYMOUS, net::tls::MEMBER_NAME, "cli"];

/// What a caller has shown.
#[derive(Debug, Clone)]
pub(super) enum Proof {
    None,
    Member,
    Token(UserName, TokenHash),
    Certificate(UserName),
}

impl Proof {
    /// None if it has not the form of a token.
    pub(super) fn of_token(token: &str) -> Option<Self> {
        let name = UserName::new(net::tls::token_user(token)?).ok()?;
        Some(Self::Token(name, TokenHash::of(token)))
    }

    pub(super) fn user(&self) -> Option<&UserName> {
        match self {
            Self::None | Self::Member => None,
            Self::Token(name, _) | Self::Certificate(name) => Some(name),
        }
    }

    /// The role that it proves in this state.
    pub(super) fn role(&self, state: &State) -> Option<UserRole> {
        if matches!(self, Self::Member) {
            // Whoever has that key can rewrite the log anyway.
            return Some(UserRole::Administer);
        }
        let user = state.user(self.user()?)?;
        let holds = match user.credential {
            Credential::Token(token) | Credential::Password { token, .. } => {
                matches!(self, Self::Token(_, shown) if token.matches(shown))
            }
            Credential::Certificate => matches!(self, Self::Certificate(_)),
        };
        holds.then_some(user.role)
    }
}

/// A caller whose proof was checked.
#[derive(Debug, Clone)]
pub struct Caller {
    pub(super) proof: Proof,
    pub role: UserRole,
    pub(super) address: IpAddr,
    pub(super) call: &'static str,
}

impl Caller {
    /// The caller whom this task serves; none in the group's own tasks.
    pub fn current() -> Option<Self> {
        CALLER.try_with(Clone::clone).ok()
    }

    /// Runs a call as this caller's.
    pub fn serve<F: Future>(self, call: F) -> impl Future<Output = F::Output> {
        CALLER.scope(self, call)
    }

    /// None for a caller who has shown nothing.
    pub fn name(&self) -> Option<&str> {
        let member = matches!(self.proof, Proof::Member).then_some(MEMBER);
        self.proof.user().map(UserName::as_str).or(member)
    }

    pub(super) fn shown(&self) -> &str {
        self.name().unwrap_or(ANONYMOUS)
    }
}

/// The name of the current caller, if it has one.
pub fn name() -> Option<String> {
    CALLER.try_with(|caller| caller.name().map(str::to_owned)).ok().flatten()
}

/// Where the current caller connects from.
pub fn address() -> Option<IpAddr> {
    CALLER.try_with(|caller| caller.address.to_canonical()).ok()
}

/// An actor with the current caller's address, for which log entries have no field of their own.
pub fn with_address(actor: &str) -> String {
    address().map_or_else(|| actor.into(), |address| format!("{actor}{FROM}{address}"))
}

/// The reverse of [`with_address`].
pub fn split_address(actor: &Text) -> (&str, Option<IpAddr>) {
    let parts = actor.as_str().rsplit_once(FROM);
    let parts = parts.and_then(|(name, address)| Some((name, Some(address.parse().ok()?))));
    parts.unwrap_or((actor.as_str(), None))
}

/// Lets work that is handed to another task stay that of the current caller.
pub fn carry<F: Future>(work: F) -> impl Future<Output = F::Output> {
    let caller = Caller::current();
    async move {
        match caller {
            Some(caller) => caller.serve(work).await,
            None => work.await,
        }
    }
}

/// A worker or a cleaner, followed by its user. A long name is cut, so that the user is not.
pub fn program(claimed: &str) -> Text {
    let Some(user) = name() else { return Text::cut(claimed) };
    let room = state::limits::TEXT_BYTES_MAX.saturating_sub(user.len() + " ()".len());
    let claimed = claimed.get(..claimed.floor_char_boundary(room)).unwrap_or_default();
    Text::cut(&format!("{claimed} ({user})"))
}
