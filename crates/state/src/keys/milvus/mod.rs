//! Milvus deletes every file that its keys do not reference. Two guards keep it from doing so over
//! keys that are missing or old: a new Milvus begins by consent, and after a restore its garbage
//! collection is off.

pub mod catalogue;
pub mod consent;
pub mod diary;
pub(crate) mod diary_writer;
mod drops;
pub mod loss;
pub mod lost_logs;
pub mod parts;
mod protobuf;
pub mod unregistered;
pub mod woodpecker;

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::keys::command::{
    Compare, KeyRange, Operand, Operation, Part, Put, Relation, Transaction,
};
use crate::keys::record::{ChangeId, KeyRevision};
use crate::keys::tables::Keys;
use crate::keys::transact::write;
use crate::legacy;
use crate::level;
use crate::octets::Octets;
use crate::tx::Tx;

/// Milvus reads settings below its root path and this; they take precedence over milvus.yaml.
pub const CONFIG: &[u8] = b"config/";
/// The one that turns garbage collection off, with the value [`OFF`].
pub const SETTING: &[u8] = b"dataCoord.enableGarbageCollection";
const COLLECTORS: [&[u8]; 2] = [b"/session/datacoord", b"/session/mixcoord"];
/// As Milvus reads it.
pub const OFF: &[u8] = b"false";
/// In place of [`CONFIG`], for what a setting was before: `=` and its value, or empty if it was not
/// set. An ordinary key works at every level, and moves along to an etcd and back.
pub const FORMER: &[u8] = b"quorate-former-config/";

/// Below the root path. From 2.6.14 on, Milvus pins its message queue here before anything else.
pub const QUEUE_TYPE: &[u8] = b"config/mqtype";

/// `by-dev/`, if this is the [`QUEUE_TYPE`] under that root path.
#[must_use]
pub fn queue_type_path(key: &[u8]) -> Option<&[u8]> {
    key.strip_suffix(QUEUE_TYPE).filter(|path| path.ends_with(b"/"))
}

/// The sections of milvus.yaml, as Milvus spells them in a setting that it pins.
const SECTIONS: &str = "common datacoord datanode etcd indexcoord indexnode kafka localstorage \
    metastore minio mq msgchannel proxy pulsar querycoord querynode rocksmq rootcoord streaming \
    woodpecker";

/// Whether Milvus may have pinned this key at a start that went no further. It writes such names in
/// small letters without separators, unlike a person whose setting must not be replaced.
#[must_use]
pub fn is_pinned_setting(key: &[u8]) -> bool {
    let name = key.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
    let folder = key.strip_suffix(name).and_then(|it| it.strip_suffix(CONFIG));
    let is_in = |section: &str| name.len() > section.len() && name.starts_with(section.as_bytes());
    folder.is_some_and(|path| path.ends_with(b"/"))
        && name.iter().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit())
        && SECTIONS.split(' ').any(is_in)
}

/// `by-dev/meta`, if this is the first key that a Milvus writes under that meta root.
#[must_use]
pub fn meta_root(key: &[u8]) -> Option<&[u8]> {
    key.strip_suffix(b"/session/id")
}

/// Whether this key is in the folder in which the processes of a Milvus register.
pub(super) fn is_session(key: &[u8]) -> bool {
    const FOLDER: &[u8] = b"/session/";
    key.windows(FOLDER.len()).any(|part| part == FOLDER)
}

/// `by-dev/` for `by-dev/meta`.
#[must_use]
pub fn root_path(meta_root: &[u8]) -> &[u8] {
    let last = meta_root.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
    meta_root.strip_suffix(last).unwrap_or_default()
}

/// The meta root, if this is the session of the active coordinator that collects garbage.
#[must_use]
pub fn collector_root(key: &[u8]) -> Option<&[u8]> {
    COLLECTORS.iter().find_map(|session| key.strip_suffix(*session))
}

/// Whether a pause of this Milvus' garbage collection writes this key.
#[must_use]
pub fn is_cleanup_switch(meta_root: &[u8], key: &[u8]) -> bool {
    let name = |folder| key.strip_prefix(root_path(meta_root))?.strip_prefix(folder);
    name(CONFIG).or_else(|| name(FORMER)).is_some_and(|name| spelling(name).eq(spelling(SETTING)))
}

/// A setting that a restore, a loss or an undo has switched off.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PausedCleanup {
    /// The key that Milvus reads.
    pub key: Octets,
    /// The user's own value.
    pub former: Option<Octets>,
    marker: Octets,
}

impl PausedCleanup {
    /// Puts back what was there, unless the user has set something else since.
    #[must_use]
    pub fn resumption(&self) -> Transaction {
        let [keys, marker] = [&self.key, &self.marker].map(|key| KeyRange::one(key));
        let undo = match self.former.clone() {
            None => Operation::Delete { keys: keys.clone() },
            value => Operation::Put(Put { key: self.key.clone(), value, ..Put::default() }),
        };
        let is_off = Compare { keys, relation: Relation::Equal, with: Operand::Value(OFF.into()) };
        let unmark = Operation::Delete { keys: marker };
        let (success, failure) = ([undo, unmark.clone()].into(), [unmark].into());
        Transaction { parts: [Part { compares: [is_off].into(), success, failure }].into() }
    }
}

impl Keys {
    /// The meta root of every Milvus that has keys here.
    pub fn milvus_roots(&self) -> impl Iterator<Item = &[u8]> {
        self.roots_at(level::KNOWN)
    }

    /// Below level 8, apply knows a Milvus by its `session/id` alone.
    pub(crate) fn roots_at(&self, level: u32) -> impl Iterator<Item = &[u8]> {
        let others = self.derived.catalogues.keys().map(|root| &**root);
        let others = others
            .filter(move |root| legacy::knows_milvus_by_its_catalogue(level) && !self.has_id(root));
        self.derived.milvus_ids.iter().filter_map(|key| meta_root(key)).chain(others)
    }

    /// Whether this is one of [`Self::milvus_roots`].
    #[must_use]
    pub fn is_milvus(&self, root: &[u8]) -> bool {
        self.has_catalogue(root) || self.has_id(root)
    }

    /// Whether a meta root has databases or collections.
    #[must_use]
    pub fn has_catalogue(&self, root: &[u8]) -> bool {
        self.derived.catalogues.contains_key(root)
    }

    fn has_id(&self, root: &[u8]) -> bool {
        self.derived.milvus_ids.contains(&*[root, b"/session/id"].concat())
    }

    /// Whether a process of this Milvus may be running.
    #[must_use]
    pub fn has_sessions(&self, root: &[u8]) -> bool {
        self.with_prefix(&[root, b"/session/"].concat()).any(|(_, entry)| entry.lease().is_some())
    }

    /// When the coordinator that collects its garbage became active; none: it has no session.
    #[must_use]
    pub fn collector_since(&self, root: &[u8]) -> Option<KeyRevision> {
        COLLECTORS.iter().find_map(|session| Some(self.get(&[root, session].concat())?.created))
    }

    /// When garbage collection was switched off under a root path, if it still is.
    #[must_use]
    pub fn cleanup_paused_at(&self, root_path: &[u8]) -> Option<KeyRevision> {
        self.get(&[root_path, FORMER, SETTING].concat())?;
        let switch = self.get(&[root_path, CONFIG, SETTING].concat())?;
        (*switch.value == *OFF).then_some(switch.modified)
    }

    /// Where garbage collection stays off until the operator allows it.
    #[must_use]
    pub fn paused_cleanups(&self) -> Vec<PausedCleanup> {
        let mut paused = Vec::new();
        for root in self.root_paths() {
            let prefix = [root, FORMER].concat();
            paused.extend(self.with_prefix(&prefix).filter_map(|(marker, entry)| {
                let key = [root, CONFIG, marker.get(prefix.len()..)?].concat().into();
                let former = entry.value.strip_prefix(b"=").map(Octets::from);
                Some(PausedCleanup { key, former, marker: marker.clone() })
            }));
        }
        paused
    }

    fn root_paths(&self) -> BTreeSet<&[u8]> {
        self.milvus_roots().map(root_path).collect()
    }

    /// The keys that switch garbage collection under a root path: its usual name, and every other
    /// spelling that the user has set. Beside each is the key in which a pause keeps its value.
    #[must_use]
    pub fn cleanup_switches(&self, root_path: &[u8]) -> Vec<[Vec<u8>; 2]> {
        let prefix = [root_path, CONFIG].concat();
        let set = self.with_prefix(&prefix).filter_map(|(key, _)| key.get(prefix.len()..));
        let names = set.filter(|name| spelling(name).eq(spelling(SETTING))).chain([SETTING]);
        let keys = |name| [CONFIG, FORMER].map(|folder| [root_path, folder, name].concat());
        names.collect::<BTreeSet<_>>().into_iter().map(keys).collect()
    }

    /// The puts that switch garbage collection off until the operator allows it.
    pub fn cleanup_pause<'a>(
        &self,
        meta_roots: impl IntoIterator<Item = &'a [u8]>,
    ) -> Vec<(Octets, Octets)> {
        let mut puts = Vec::new();
        for root in BTreeSet::from_iter(meta_roots.into_iter().map(root_path)) {
            for [key, marker] in self.cleanup_switches(root) {
                let present = self.get(&key).map(|entry| &*entry.value);
                // After a second restore the value is ours, not the user's.
                if present != Some(OFF) || self.get(&marker).is_none() {
                    puts.extend([(marker.into(), former(present)), (key.into(), OFF.into())]);
                }
            }
        }
        puts
    }
}

/// How a pause keeps the value of a switch, or that it had none.
#[must_use]
pub fn former(value: Option<&[u8]>) -> Octets {
    value.map(|value| [b"=", value].concat()).unwrap_or_default().into()
}

/// Milvus ignores case and separators in the names of settings.
fn spelling(name: &[u8]) -> impl Iterator<Item = u8> {
    name.iter().filter(|byte| !b"/._".contains(byte)).map(u8::to_ascii_lowercase)
}

/// Switches garbage collection off within the write that this command has made.
pub(crate) fn pause_cleanup(tx: &mut Tx<'_>, root: &[u8]) {
    let Some(&(last, _)) = tx.key_changes.last() else { return };
    let mut at = ChangeId { order: last.order.saturating_add(1), ..last };
    for (key, value) in tx.state().keys().cleanup_pause([root]) {
        write(tx, &mut at, &key, value, (None, false));
    }
}
