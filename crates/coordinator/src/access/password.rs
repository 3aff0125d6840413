//! Passwords. A password is stretched into a token, and the log has the hash of
//! that token: so a login at one member is good at all, and nothing is kept off the log.

use std::num::NonZeroU32;

use ring::pbkdf2::{PBKDF2_HMAC_SHA256, derive};
use state::access::{Credential, TokenHash};
use state::ids::UserName;

use super::Gate;
use super::caller::{Caller, Proof};
use super::refusal::Refusal;

/// When a member fails, all its clients log in elsewhere at once, and are checked one by one within
/// the few seconds that they wait. So a check may take tens of milliseconds and no more.
const ROUNDS: u32 = 100_000;
pub const BYTES_MAX: usize = 1_024;

/// What is kept of a password: the present credential if it fits, since a new salt would revoke the
/// token that clients hold. Takes tens of milliseconds.
///
/// # Errors
/// When the system has no randomness.
pub fn credential(
    name: &UserName,
    password: &str,
    present: Option<Credential>,
) -> Result<Credential, getrandom::Error> {
    if let Some(same) = present.filter(|present| token(name, *present, password).is_some()) {
        return Ok(same);
    }
    let mut salt = [0; 16];
    getrandom::fill(&mut salt)?;
    let token = TokenHash::of(&stretch(name, password, salt, ROUNDS));
    Ok(Credential::Password { token, salt, rounds: ROUNDS })
}

impl Gate {
    /// The token for this password; a user's token counts as its password. None: this group lets
    /// everybody in and has no users, so the client is to go on without one.
    /// `port` names the caller's connection.
    pub async fn log_in(
        &self,
        name: &str,
        password: String,
        port: u16,
    ) -> Result<Option<String>, Refusal> {
        let is_fresh = self.catch_up().await;
        let state = self.views.now().state;
        if !self.is_strict && state.users().len() == 0 {
            return Ok(None);
        }
        let wrong = |user: &str| {
            if !is_fresh {
                return Refusal::Undecided;
            }
            self.refuse_current(Refusal::Wrong { what: "password", user: user.to_owned() })
        };
        // An unknown name is not recorded: it may be a password in the wrong place.
        const UNKNOWN: &str = "(unknown)";
        let name = UserName::new(name).map_err(|_| wrong(UNKNOWN))?;
        let credential = state.user(&name).map(|user| user.credential);
        // A login may wait for long, and must not keep an old state in memory meanwhile.
        drop(state);
        let holds = |token: &str| {
            Proof::Token(name.clone(), TokenHash::of(token)).role(&self.views.now().state).is_some()
        };
        // A token cannot be guessed, so it waits for nobody.
        if matches!(credential, Some(Credential::Token(_))) && holds(trimmed(&password)) {
            return Ok(Some(trimmed(&password).to_owned()));
        }
        let from = Caller::current().map_or(net::Remote::UNKNOWN.address, |caller| caller.address);
        let failed = || wrong(credential.map_or(UNKNOWN, |_| name.as_str()));
        let token = self
            .logins
            .check((from, port).into(), name.clone(), credential, password, failed)
            .await?;
        // The password may have been changed meanwhile.
        if holds(&token) { Ok(Some(token)) } else { Err(failed()) }
    }
}

/// A password is trimmed when it is set from a file, and clients may send that file as it is. One
/// that was set through the API keeps its whitespace.
pub(super) fn token_as_sent(name: &UserName, credential: Credential, sent: &str) -> Option<String> {
    let untrimmed = Some(sent).filter(|sent| *sent != trimmed(sent));
    token(name, credential, trimmed(sent)).or_else(|| token(name, credential, untrimmed?))
}

fn trimmed(password: &str) -> &str {
    password.trim_start_matches('\u{feff}').trim()
}

fn token(name: &UserName, credential: Credential, password: &str) -> Option<String> {
    let Credential::Password { token, salt, rounds } = credential else { return None };
    Some(stretch(name, password, salt, rounds)).filter(|made| token.matches(&TokenHash::of(made)))
}

pub(super) fn stretch(name: &UserName, password: &str, salt: [u8; 16], rounds: u32) -> String {
    let (rounds, mut secret) = (NonZeroU32::new(rounds).unwrap_or(NonZeroU32::MIN), [0; 32]);
    derive(PBKDF2_HMAC_SHA256, rounds, &salt, password.as_bytes(), &mut secret);
    format!("{name}.{}", secret.map(|byte| format!("{byte:02x}")).concat())
}
