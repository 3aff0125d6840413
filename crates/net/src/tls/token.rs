//! The form of a token, which clients and members both check.

/// The user of a token: a name, a dot and 64 hex digits. None for any other text.
pub fn token_user(token: &str) -> Option<&str> {
    let (user, secret) = token.rsplit_once('.')?;
    // A name from etcd can have any character, and is percent-encoded.
    let most = if user.contains('%') { 3 * 64 } else { 64 };
    let fits = (1..=most).contains(&user.len())
        && user.bytes().all(|byte| byte.is_ascii_graphic())
        && secret.len() == 64
        && secret.bytes().all(|byte| byte.is_ascii_hexdigit());
    fits.then_some(user)
}

/// Whether what was given as the name of a file is a token or a key, which no message may repeat.
pub fn is_secret(text: &str) -> bool {
    text.contains("PRIVATE KEY") || (!text.contains('/') && token_user(text.trim()).is_some())
}
