//! Who makes the call that is being served, and the name under which the history has it.

use std::net::IpAddr;

use percent_encoding::percent_decode_str;
use state::State;
use state::access::{TokenHash, UserRole};
use state::ids::{Text, UserName};

use super::rules::{Granted, Needs, Rule};

tokio::task_local! {
    static CALLER: Caller;
}

/// How a member's certificate is named in the history.
pub(super) const MEMBER: &str = "member-certificate";
/// Between an actor and its address.
const FROM: &str = " from ";
const ANONYMOUS: &str = "anonymous";
/// Actors that the group or its commands name themselves: no user may be called so.
const RESERVED: [&str; 4] = [MEMBER, ANONYMOUS, net::tls::MEMBER_NAME, "cli"];
/// How the duties of leaders, workers and cleaners name themselves.
pub const PROGRAMS: [&str; 7] =
    ["worker:", "cleaner:", "leader:", "planner:", "sessions:", "deadlines:", "effects:"];

/// A user's name must not look like another name in the audit.
///
/// # Errors
/// Says why it does.
pub fn check_name(name: &str) -> Result<(), &'static str> {
    if name.trim() != name {
        return Err("no whitespace is allowed around a name");
    }
    let is_program = PROGRAMS.iter().chain(&["cli:"]).any(|start| name.starts_with(start));
    if is_program || RESERVED.contains(&name) {
        Err("the group uses this name itself")
    } else {
        Ok(())
    }
}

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
        let name = percent_decode_str(net::tls::token_user(token)?).decode_utf8().ok()?;
        let name = UserName::new(&name).ok()?;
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
        let holds = match self {
            Self::Token(_, shown) => user.credential.token().is_some_and(|it| it.matches(shown)),
            Self::Certificate(_) => user.credential.takes_certificate(),
            Self::None | Self::Member => false,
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
    pub(super) needs: Needs,
    pub(super) granted: Granted,
    /// It sent something that is no token here, perhaps one of the etcd that it called before.
    pub(super) has_foreign_token: bool,
}

impl Caller {
    /// Where callers without a name are let in at all, they may do everything.
    pub(super) const fn anonymous(
        address: IpAddr,
        Rule { call, needs, granted, .. }: Rule,
    ) -> Self {
        let (proof, role) = (Proof::None, UserRole::Administer);
        Self { proof, role, address, call, needs, granted, has_foreign_token: false }
    }

    pub(super) fn with_current<T>(read: impl FnOnce(&Self) -> T) -> Option<T> {
        CALLER.try_with(read).ok()
    }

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

    pub fn reads_all(&self) -> bool {
        self.role >= UserRole::Read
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
