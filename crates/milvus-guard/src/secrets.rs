//! Which stored values are shown to people. Each release of Milvus puts credentials into further
//! keys, so its values are masked unless they are known to be harmless; `decode` has the fields
//! that are. The etcd port, imports and backups do not ask here.

use state::keys::Keys;
use state::keys::milvus::{CONFIG, root_path};

use crate::names;
use crate::woodpecker::FOLDER as WOODPECKER;

const DEFAULT_ROOT_PATH: &[u8] = b"by-dev/";
/// Bounds the work for one key. A deeper root path is still known by its meta root and its folders.
const DEPTH_MAX: usize = 8;
/// Only Milvus has these, so they need no root: its other keys may be deleted, or not yet imported.
const FOLDERS: [&str; 9] = [
    names::ROOT_COORDINATOR,
    names::DATA_COORDINATOR,
    names::WATCHES,
    names::INDEXES,
    names::SEGMENT_INDEXES,
    names::RESOURCE_GROUPS,
    "querycoord-",
    "streamingcoord-meta/",
    "streamingnode-meta/",
];
/// Any key that begins so shows that the folder above is a root path.
const SIGNS: [&str; 5] =
    ["config/mqtype", "kv/gid/", "meta/channelwatch/", "meta/datacoord-meta/", "meta/root-coord/"];
/// The same for keys that were deleted, as long as the history has any value from before that.
const PAST_SIGNS: [&str; 2] = ["meta/session/id", "kv/gid/timestamp"];
/// The sections of milvus.yaml that have credentials. An import brings settings before any sign.
const SECTIONS: &str =
    "common credential etcd function kafka minio pulsar streaming trace woodpecker";
/// As in `minio.secretAccessKey` and `kafka.saslPassword`.
const SECRET_WORDS: &str = "password secret token credential apikey authparams jaas headers";
/// Values that say nothing but a choice of Milvus'.
const WORDS: &str = "true false removed non-removed woodpecker rocksmq pulsar kafka natsmq default";
/// The ends of the keys that hold a counter or a version.
const NUMBERS: [&str; 4] = [names::SESSION_ID, names::VERSION, "/logidgen", "/quorumidgen"];

/// Tells for the keys of one state whose they are.
#[derive(Debug)]
pub struct Secrets<'a> {
    keys: &'a Keys,
    /// Of the Milvus that it has or has lost.
    folders: Vec<Vec<u8>>,
}

impl<'a> Secrets<'a> {
    #[must_use]
    pub fn of(keys: &'a Keys) -> Self {
        let mut folders = vec![DEFAULT_ROOT_PATH.to_vec(), WOODPECKER.to_vec()];
        for root in keys.milvus_roots().chain(keys.lost_roots()) {
            match root_path(root) {
                // Its root path has the keys of all other programs too.
                b"" | b"/" => folders.extend([names::key(root, ""), names::settings(root)]),
                path => folders.push(path.to_vec()),
            }
        }
        Self { keys, folders }
    }

    /// Whether this value must not be shown as it is stored.
    #[must_use]
    pub fn masks(&self, key: &[u8], value: &[u8]) -> bool {
        !is_harmless(key, value) && self.is_of_milvus(key)
    }

    fn is_of_milvus(&self, key: &[u8]) -> bool {
        let starts = || (0..key.len()).filter(|at| *at == 0 || key[at - 1] == b'/');
        let is_own_folder = |path: &[u8]| FOLDERS.iter().any(|it| path.starts_with(it.as_bytes()));
        self.folders.iter().any(|folder| key.starts_with(folder))
            || starts().any(|at| is_own_folder(&key[at..]) || is_secret_setting(&key[at..]))
            || starts().skip(1).take(DEPTH_MAX).any(|at| self.is_root_path(&key[..at]))
    }

    fn is_root_path(&self, folder: &[u8]) -> bool {
        let below = |path: &str| [folder, path.as_bytes()].concat();
        SIGNS.iter().any(|sign| self.keys.with_prefix(&below(sign)).next().is_some())
            || PAST_SIGNS.iter().any(|sign| self.keys.history_of(&below(sign)).next().is_some())
    }
}

fn is_harmless(key: &[u8], value: &[u8]) -> bool {
    let is_number = value.iter().all(|byte| byte.is_ascii_digit() || *byte == b'.');
    let is_named = |end: &&str| key.ends_with(end.as_bytes());
    let is_word = WORDS.split(' ').any(|word| word.as_bytes().eq_ignore_ascii_case(value));
    // A password can be any word.
    let may_be_password = || SECRET_WORDS.split(' ').any(|word| letters(key).contains(word));
    value.is_empty()
        || (is_word && !may_be_password())
        || (is_number && NUMBERS.iter().any(is_named))
}

/// `path` begins where a root path may end.
fn is_secret_setting(path: &[u8]) -> bool {
    let Some(name) = path.strip_prefix(CONFIG).map(letters) else { return false };
    SECTIONS.split(' ').any(|section| name.starts_with(section))
        && SECRET_WORDS.split(' ').any(|word| name.contains(word))
}

/// Milvus ignores case and separators in the name of a setting.
fn letters(name: &[u8]) -> String {
    let letters = name.iter().filter(|byte| byte.is_ascii_alphabetic());
    letters.map(|byte| char::from(byte.to_ascii_lowercase())).collect()
}
