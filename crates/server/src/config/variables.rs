//! What the name of an environment variable means. The prefix is not ours alone: Kubernetes sets
//! `QUORATE_PORT` and more in every pod beside a Service called `quorate`. Asked by `layers`.

use super::keys::{KEYS, Key};

/// Ours, but read by the command line.
const OTHERS: [&str; 8] = [
    "QUORATE_CA_FILE",
    "QUORATE_CERT_FILE",
    "QUORATE_KEY_FILE",
    "QUORATE_TOKEN_FILE",
    "QUORATE_TOKEN_WITHOUT_TLS",
    "QUORATE_ACTOR",
    "QUORATE_CONFIG",
    "QUORATE_COORDINATORS",
];
const PREFIX: &str = "QUORATE_";
/// With one more, the `QUORATE_MILVUS_PORT` of a Service would be near `QUORATE_MILVUS__ROOT`.
const TYPOS_MAX: usize = 2;

/// The key that this variable sets.
pub(super) fn key(name: &str) -> Option<&'static Key> {
    Key::named(&name.strip_prefix(PREFIX)?.to_lowercase().replace("__", "."))
}

/// The variable that was probably meant by one that sets no key.
pub(super) fn meant(name: &str) -> Option<String> {
    if OTHERS.contains(&name) {
        return None;
    }
    let name = name.to_uppercase();
    let without_section = format!("__{}", name.strip_prefix(PREFIX)?);
    let known = KEYS.iter().map(Key::env).chain(OTHERS.map(str::to_owned));
    known
        .map(|known| (strsim::osa_distance(&name, &known), known))
        .filter(|(typos, known)| *typos <= TYPOS_MAX || known.ends_with(&without_section))
        .min()
        .map(|(_, known)| known)
}
