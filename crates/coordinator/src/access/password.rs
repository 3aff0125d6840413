//! Passwords. A password is stretched into a token, and the log has the hash of
//! that token: so a login at one member is good at all, and nothing is kept off the log. The
//! users of etcd have a bcrypt hash instead, and their token enters the log with the first login.

use std::num::NonZeroU32;
use std::sync::Arc;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use proto::members::asked::Call;
use ring::pbkdf2::{PBKDF2_HMAC_SHA256, derive};
use state::access::{Credential, FirstLogin, TokenHash};
use state::auth::PasswordHash;
use state::ids::UserName;

use super::Gate;
use super::caller::{Caller, Proof};
use super::refusal::Refusal;
use crate::{Core, forward};

/// When a member fails, all its clients log in elsewhere at once, and are checked one by one within
/// the few seconds that they wait. So a check may take tens of milliseconds and no more.
const ROUNDS: u32 = 100_000;
pub const BYTES_MAX: usize = 1_024;
/// etcd's default. Each step doubles the time of a check, for which all other logins wait.
const BCRYPT_COST: u32 = 10;
const BCRYPT_COST_MAX: u32 = 16;
/// bcrypt reads no further.
const BCRYPT_BYTES_MAX: usize = 72;
/// Of the name in a token, which travels in a header.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'_').remove(b'@').remove(b'-');
/// An unknown name is not recorded: it may be a password in the wrong place.
const UNKNOWN: &str = "(unknown)";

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

/// A hash that somebody else has made.
///
/// # Errors
/// Unless it is empty, or one that can be checked in a few seconds.
pub fn checked_hash(hash: &[u8]) -> Result<PasswordHash, String> {
    let parts = str::from_utf8(hash).ok().and_then(|it| it.parse::<bcrypt::HashParts>().ok());
    match parts.map(|parts| parts.get_cost()) {
        None if !hash.is_empty() => Err(String::from("the password's hash is not one of bcrypt")),
        Some(cost) if cost > BCRYPT_COST_MAX => {
            Err(format!("the password's bcrypt cost is {cost}, and {BCRYPT_COST_MAX} is the most"))
        }
        Some(_) | None => Ok(PasswordHash(hash.into())),
    }
}

impl Gate {
    /// Hashes a password as etcd does.
    pub async fn bcrypt(&self, password: String) -> Result<PasswordHash, String> {
        if password.len() > BCRYPT_BYTES_MAX {
            return Err(format!("bcrypt: password length exceeds {BCRYPT_BYTES_MAX} bytes"));
        }
        let turn = Arc::clone(&self.logins.processor).lock_owned().await;
        let made = net::host::spawn_blocking(move || {
            let _turn = turn;
            bcrypt::hash_with_result(password, BCRYPT_COST).map_err(|error| error.to_string())
        });
        let parts = made.await.map_err(|error| error.to_string())??;
        Ok(PasswordHash(parts.format_for_version(bcrypt::Version::TwoA).as_bytes().into()))
    }
}

/// The token for this password; a user's token counts as its password. `port` names the caller's
/// connection.
pub async fn log_in(
    core: &Core,
    name: &str,
    password: String,
    port: u16,
) -> Result<String, Refusal> {
    check(core, core.gate.catch_up().await, name, password, port).await
}

/// The same, or none if an etcd client is to go on without a token.
pub async fn log_in_if_needed(
    core: &Core,
    name: &str,
    password: String,
    port: u16,
) -> Result<Option<String>, Refusal> {
    let is_fresh = core.gate.catch_up().await;
    if core.gate.ignores_credentials(UserName::new(name).ok().as_ref()) {
        return Ok(None);
    }
    check(core, is_fresh, name, password, port).await.map(Some)
}

async fn check(
    core: &Core,
    is_fresh: bool,
    name: &str,
    password: String,
    port: u16,
) -> Result<String, Refusal> {
    let wrong = |user: &str| {
        if !is_fresh {
            return Refusal::Undecided;
        }
        core.gate.refuse_current(Refusal::Wrong { what: "password", user: user.to_owned() })
    };
    let (name, state) = (UserName::new(name).map_err(|_| wrong(UNKNOWN))?, core.views.now().state);
    let credential = state.user(&name).map(|user| user.credential);
    let hash = state.auth().account(&name).map(|it| it.password.clone()).unwrap_or_default();
    // A login may wait for long, and must not keep an old state in memory meanwhile.
    drop(state);
    let holds = |token: &str| {
        Proof::Token(name.clone(), TokenHash::of(token)).role(&core.views.now().state).is_some()
    };
    // A token cannot be guessed, so it waits for nobody.
    if matches!(credential, Some(Credential::Token(_))) && holds(trimmed(&password)) {
        return Ok(trimmed(&password).to_owned());
    }
    let from = Caller::current().map_or(net::Remote::UNKNOWN.address, |caller| caller.address);
    let failed = || wrong(credential.map_or(UNKNOWN, |_| name.as_str()));
    let (from, stored) =
        ((from, port).into(), credential.map(|credential| Stored { credential, hash }));
    let token = core.gate.logins.check(from, name.clone(), stored, password, failed).await?;
    if let Some(Credential::Bcrypt { salt, .. }) = credential
        && !holds(&token)
    {
        let login = FirstLogin { name: name.clone(), salt, token: TokenHash::of(&token) };
        let call = Call::FirstLogin(forward::packed(&login));
        let is_recorded = forward::ask(core, name.to_string(), call, forward::USUAL).await.is_ok();
        if !(holds(&token) || (is_recorded && core.gate.catch_up().await)) {
            return Err(Refusal::Undecided);
        }
    }
    // The password may have been changed meanwhile.
    if holds(&token) { Ok(token) } else { Err(failed()) }
}

/// What a password is checked against.
pub(super) struct Stored {
    pub(super) credential: Credential,
    pub(super) hash: PasswordHash,
}

impl Stored {
    pub(super) const fn salt(&self) -> Option<[u8; 16]> {
        match self.credential {
            Credential::Password { salt, .. } | Credential::Bcrypt { salt, .. } => Some(salt),
            Credential::Token(_) | Credential::Certificate => None,
        }
    }

    /// The token, if this is the password.
    pub(super) fn token(&self, name: &UserName, sent: &str) -> Option<String> {
        let Credential::Bcrypt { salt, token } = self.credential else {
            return token_as_sent(name, self.credential, sent);
        };
        let sent = sent.as_bytes().get(..BCRYPT_BYTES_MAX).unwrap_or(sent.as_bytes());
        // In hex, since PBKDF2 ignores zero bytes at the end.
        let made = || stretch(name, &hex::encode(sent), salt, ROUNDS);
        match token {
            Some(token) => Some(made()).filter(|made| token.matches(&TokenHash::of(made))),
            None => bcrypt::verify(sent, str::from_utf8(&self.hash.0).ok()?).ok()?.then(made),
        }
    }
}

/// A password is trimmed when it is set from a file, and clients may send that file as it is. One
/// that was set through the API keeps its whitespace.
fn token_as_sent(name: &UserName, credential: Credential, sent: &str) -> Option<String> {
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
    format!("{}.{}", utf8_percent_encode(name.as_str(), ESCAPED), hex::encode(secret))
}
