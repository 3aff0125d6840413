//! What fills the store, by kind of key and by collection: one pass over the names of all keys.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use proto::v1::{GetMilvusSpaceResponse, MilvusShare, MilvusShares};
use state::State;
use state::keys::milvus::{QUEUE_TYPE, root_path};
use state::keys::size;

use self::Owner::{Channel, First, Nobody, Second, Shard};
use crate::collections::Catalogue;
use crate::values::{channel_parts, number};
use crate::words::shown;
use crate::{Milvus, names, woodpecker};

/// Of each list.
const ROWS_MAX: usize = 1_000;
/// For one root; further prefixes are counted together.
const KINDS_MAX: usize = 100;

/// Which part of a key, after its folder, names its collection.
#[derive(Clone, Copy)]
enum Owner {
    Nobody,
    First,
    Second,
    Channel,
    /// `PCHANNEL/vchannel/VCHANNEL`, and what is below it.
    Shard,
}

/// The most frequent come first.
const KINDS: &[(&str, &str, Owner)] = &[
    (names::INSERT_LOGS, "insert logs", First),
    (names::STATISTICS_LOGS, "statistics logs", First),
    (names::DELETE_LOGS, "delete logs", First),
    (names::SEGMENTS, "segments", First),
    (names::SEGMENT_INDEXES, "segment indexes", First),
    (names::FIELDS, "schemas", First),
    (names::PARTITIONS, "partitions", First),
    (names::COLLECTIONS, "collections", Second),
    (names::COLLECTIONS_WITHOUT_DATABASE, "collections", First),
    (names::BM25_LOGS, "BM25 logs", First),
    ("datacoord-meta/partition-stats/", "partition statistics", First),
    (names::CHECKPOINTS, "channel checkpoints", Channel),
    (names::REMOVALS, "channel removal marks", Channel),
    (names::WATCHES, "channel assignments", Channel),
    (names::PHYSICAL, "channel assignments", Nobody),
    (names::LOGS, "streaming state", Shard),
    (names::INDEXES, "indexes", First),
    ("root-coord/functions/", "schemas", First),
    ("root-coord/struct-array-fields/", "schemas", First),
    (names::DATABASES, "databases", Nobody),
    (names::CREDENTIALS, "users and roles", Nobody),
    (names::LOADS, "loads", First),
    (names::PARTITION_LOADS, "loads", First),
    (names::REPLICAS, "replicas", First),
    ("queryCoord-Collection-Target/", "targets", First),
    (names::RESOURCE_GROUPS, "resource groups", Nobody),
    (names::SESSIONS, "sessions", Nobody),
];

/// The result of a scan. It keeps no key alive.
#[derive(Debug)]
pub struct Space(GetMilvusSpaceResponse);

#[derive(Clone, Copy, Default)]
struct Used {
    keys: u64,
    bytes: u64,
}

#[derive(Default)]
struct Tally<'a> {
    kinds: BTreeMap<&'a [u8], Used>,
    collections: BTreeMap<i64, Used>,
}

impl Space {
    /// `root`: as for [`Milvus::find`]. With one, only Woodpecker's keys are counted outside it.
    #[must_use]
    pub fn scan(state: &State, root: &str) -> Self {
        let (keys, mut all) = (state.keys(), Milvus::find(state, state.now(), root));
        all.sort_by(|one, other| one.prefix.cmp(&other.prefix));
        let mut tallies = Vec::from_iter(all.iter().map(|_| Tally::default()));
        let logs = Vec::from_iter(all.iter().flat_map(woodpecker_folders));
        let is_wanted = |key: &[u8]| root.is_empty() || logs.iter().any(|it| key.starts_with(it));
        // `within` is a stack, since one root may lie inside another.
        let (mut outside, mut within, mut next) = (Tally::default(), Vec::new(), 0);
        for (key, entry) in keys.with_prefix(b"") {
            while all.get(next).is_some_and(|it| *it.prefix <= **key) {
                within.push(next);
                next += 1;
            }
            while within.pop_if(|at| !key.starts_with(&all[*at].prefix)).is_some() {}
            let bytes = size(&[key, &entry.value]);
            match within.last() {
                Some(&at) => tallies[at].add(&key[all[at].prefix.len()..], bytes),
                None if is_wanted(key) => outside.add_unknown(key, bytes),
                None => {}
            }
        }
        let [mut kinds, mut living, mut dropped] = <[MilvusShares; 3]>::default();
        outside.list_kinds("", &mut kinds);
        for (milvus, tally) in all.iter().zip(tallies) {
            tally.list_kinds(&milvus.root, &mut kinds);
            let catalogue = Catalogue::of(milvus);
            let (gone, there): (Vec<_>, _) =
                tally.collections.into_iter().partition(|it| catalogue.is_dropped(it.0));
            list(&mut living, there, |id| named(&catalogue, id));
            if !gone.is_empty() {
                let former = catalogue.former();
                list(&mut dropped, gone, |id| named(&former, id));
            }
        }
        Self(GetMilvusSpaceResponse {
            header: None,
            keys: u64::try_from(keys.len()).unwrap_or(u64::MAX),
            bytes: keys.bytes(),
            quota_bytes: state.key_quota(),
            kinds: Some(kinds),
            collections: Some(living),
            dropped: Some(dropped),
            remarks: crate::remarks(state),
        })
    }

    /// With so many collections, and as many dropped ones.
    #[must_use]
    pub fn answer(&self, largest: usize) -> GetMilvusSpaceResponse {
        let mut answer = self.0.clone();
        for shares in answer.collections.iter_mut().chain(&mut answer.dropped) {
            shares.largest.truncate(largest);
        }
        answer
    }
}

impl Used {
    const fn add(&mut self, bytes: u64) {
        self.keys += 1;
        self.bytes += bytes;
    }
}

impl<'a> Tally<'a> {
    fn add(&mut self, path: &'a [u8], bytes: u64) {
        let copied = path.strip_prefix(b"snapshots/");
        let known = KINDS.iter().find_map(|(folder, kind, owner)| {
            Some((
                *kind,
                collection(copied.unwrap_or(path).strip_prefix(folder.as_bytes())?, *owner),
            ))
        });
        if let Some((_, Some(id))) = known {
            self.collections.entry(id).or_default().add(bytes);
        }
        match copied.map(|_| "metadata snapshots").or(known.map(|it| it.0)) {
            Some(kind) => self.kinds.entry(kind.as_bytes()).or_default().add(bytes),
            None => self.add_unknown(path, bytes),
        }
    }

    /// By its first two folders, as far as they are no ids.
    fn add_unknown(&mut self, path: &'a [u8], bytes: u64) {
        let is_named = |it: &&[u8]| it.strip_suffix(b"/").is_some_and(|it| number(it).is_none());
        let folders = path.split_inclusive(|byte| *byte == b'/').take(2).take_while(is_named);
        let prefix = &path[..folders.map(<[u8]>::len).sum()];
        let has_room = self.kinds.len() < KINDS_MAX || self.kinds.contains_key(prefix);
        let kind = if has_room && !prefix.is_empty() { prefix } else { b"other" };
        self.kinds.entry(kind).or_default().add(bytes);
    }

    fn list_kinds(&self, root: &str, shares: &mut MilvusShares) {
        let row = |kind| MilvusShare { root: root.into(), name: shown(kind), ..Default::default() };
        list(shares, self.kinds.clone().into_iter().collect(), row);
    }
}

fn woodpecker_folders(milvus: &Milvus<'_>) -> Vec<Vec<u8>> {
    let path = root_path(milvus.prefix.strip_suffix(b"/").unwrap_or_default());
    let queue_type = milvus.keys.get(&[path, QUEUE_TYPE].concat());
    let mut folders = vec![[path, woodpecker::FOLDER].concat()];
    if queue_type.and_then(|it| woodpecker::is_chosen(&it.value)) != Some(false) {
        folders.push(woodpecker::FOLDER.into());
    }
    folders
}

fn collection(rest: &[u8], owner: Owner) -> Option<i64> {
    // The key of a snapshot ends in `_ts` and a number.
    let mut parts = rest.split(|byte| matches!(byte, b'/' | b'_'));
    match owner {
        Nobody => None,
        First => number(parts.next()?),
        Second => number(parts.nth(1)?),
        Channel => Some(channel_parts(rest)?.1),
        Shard => {
            let mut folders = rest.split(|byte| *byte == b'/');
            folders.nth(1).filter(|it| *it == b"vchannel")?;
            collection(folders.next()?, Channel)
        }
    }
}

fn named(catalogue: &Catalogue<'_>, id: i64) -> MilvusShare {
    let row = catalogue.row(id);
    let (root, name, database) = (row.root, row.name, row.database);
    MilvusShare { root, name, database, collection_id: Some(id), keys: 0, bytes: 0 }
}

/// Counts all, and makes rows only of the largest.
fn list<T>(shares: &mut MilvusShares, mut found: Vec<(T, Used)>, row: impl Fn(T) -> MilvusShare) {
    found.sort_by_key(|it| Reverse(it.1.bytes));
    for (rank, (what, Used { keys, bytes })) in found.into_iter().enumerate() {
        shares.count += 1;
        shares.keys += keys;
        shares.bytes += bytes;
        if rank < ROWS_MAX {
            shares.largest.push(MilvusShare { keys, bytes, ..row(what) });
        }
    }
    shares.largest.sort_by_key(|it| Reverse(it.bytes));
    shares.largest.truncate(ROWS_MAX);
}
