//! The living keys and the leases of an etcd. Names are held in memory; values stay in the file.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use prost::Message;

use crate::bolt::Bolt;
use crate::error::{Cause, Error, damaged};
use crate::records::{self, Alarm, Key, Lease, REVISION_MAX, revision_of};
use crate::{recognise, wide};

/// What an etcd would serve, without its history.
#[derive(Debug)]
pub struct Store {
    path: PathBuf,
    bolt: Bolt,
    living: BTreeMap<Bytes, Living>,
    attached: BTreeSet<(i64, Bytes)>,
    has_login: bool,
    pub(crate) leases: BTreeMap<i64, i64>,
    pub(crate) revision: i64,
    /// As in etcd, -1 before the first compaction.
    pub(crate) compacted: i64,
    pub(crate) consistent_index: u64,
    /// Kind and member.
    pub(crate) alarms: BTreeSet<(i32, u64)>,
}

#[derive(Debug)]
enum Living {
    Stored { offset: u64, length: u64, lease: i64 },
    Replayed(Box<Key>),
}

impl Store {
    /// Opens a file of `etcdctl snapshot save`; without `needs_hash` also the `db` of a member.
    /// A hash that is there must match either way.
    ///
    /// # Errors
    /// When it is something else, is not whole, or is used by an etcd.
    pub fn open_snapshot(path: &Path, needs_hash: bool) -> Result<Self, Error> {
        let bolt = recognise::snapshot(path, needs_hash);
        bolt.and_then(|bolt| Self::read(path, bolt)).map_err(|cause| cause.at(path))
    }

    #[must_use]
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// Id and granted seconds, by ascending id.
    #[must_use]
    pub fn leases(&self) -> Vec<(i64, i64)> {
        self.leases.iter().map(|(id, ttl_s)| (*id, *ttl_s)).collect()
    }

    /// Whether `etcdctl auth enable` is in force.
    #[must_use]
    pub fn has_login(&self) -> bool {
        self.has_login
    }

    #[must_use]
    pub fn key_count(&self) -> usize {
        self.living.len()
    }

    /// The living keys, ascending. Every lease that they name is among [`Self::leases`].
    pub fn keys(&self) -> impl Iterator<Item = Result<Key, Error>> {
        self.living.values().map(|living| self.load(living))
    }

    /// The keys of a range as etcd's requests give it.
    pub(crate) fn names(&self, key: &Bytes, end: &Bytes) -> Vec<Bytes> {
        let end = match end.as_ref() {
            [] => Bound::Included(key),
            [0] => Bound::Unbounded,
            _ => Bound::Excluded(end.max(key)),
        };
        let found = self.living.range::<Bytes, _>((Bound::Included(key), end));
        found.map(|(name, _)| name.clone()).collect()
    }

    pub(crate) fn attached_to(&self, lease: i64) -> Vec<Bytes> {
        let from = self.attached.range((lease, Bytes::new())..);
        from.take_while(|(id, _)| *id == lease).map(|(_, name)| name.clone()).collect()
    }

    pub(crate) fn get(&self, name: &Bytes) -> Result<Option<Key>, Error> {
        self.living.get(name).map(|living| self.load(living)).transpose()
    }

    pub(crate) fn put(&mut self, key: Key) {
        self.remove(&key.key);
        if key.lease != 0 {
            self.attached.insert((key.lease, key.key.clone()));
        }
        self.living.insert(key.key.clone(), Living::Replayed(Box::new(key)));
    }

    pub(crate) fn remove(&mut self, name: &Bytes) {
        if let Some(living) = self.living.remove(name) {
            self.attached.remove(&(living.lease(), name.clone()));
        }
    }

    fn load(&self, living: &Living) -> Result<Key, Error> {
        match *living {
            Living::Replayed(ref key) => Ok(Key::clone(key)),
            Living::Stored { offset, length, lease } => {
                let bytes = self.bolt.bytes(offset, length).map_err(Cause::Io);
                let key = bytes.and_then(|bytes| decode(bytes, "key"));
                Ok(Key { lease, ..key.map_err(|cause| cause.at(&self.path))? })
            }
        }
    }

    pub(crate) fn read(path: &Path, bolt: Bolt) -> Result<Self, Cause> {
        let (mut compacted, mut consistent_index, mut has_login) = (-1, 0, false);
        let (mut leases, mut alarms) = (BTreeMap::new(), BTreeSet::new());
        let has_meta = bolt.each("meta", &mut |item| {
            if records::COMPACTIONS.contains(&&*item.key) {
                compacted = revision_of(&item.value).ok_or_else(|| bad("meta"))?.0.max(compacted);
            } else if item.key == records::CONSISTENT_INDEX {
                let index = item.value.first_chunk().ok_or_else(|| bad("meta"))?;
                consistent_index = u64::from_be_bytes(*index);
            }
            Ok(())
        })?;
        bolt.each("lease", &mut |item| {
            let Lease { id, ttl_s } = decode(item.value, "lease")?;
            leases.insert(id, ttl_s);
            if id != 0 && *item.key == id.to_be_bytes() { Ok(()) } else { Err(bad("lease")) }
        })?;
        bolt.each("auth", &mut |item| {
            has_login |= item.key == "authEnabled" && *item.value == [1];
            Ok(())
        })?;
        bolt.each("alarm", &mut |item| {
            let Alarm { member, kind } = decode(item.key, "alarm")?;
            alarms.insert((kind, member));
            Ok(())
        })?;
        let found = index(&bolt, &leases)?.filter(|_| has_meta);
        let (living, last) = found.ok_or(Cause::Foreign("the bolt database of another program"))?;
        let leased = living.iter().filter(|(_, living)| living.lease() != 0);
        Ok(Self {
            path: path.to_owned(),
            attached: leased.map(|(name, living)| (living.lease(), name.clone())).collect(),
            revision: last.max(compacted).max(1),
            bolt,
            living,
            has_login,
            leases,
            compacted,
            consistent_index,
            alarms,
        })
    }
}

impl Living {
    fn lease(&self) -> i64 {
        match self {
            Self::Stored { lease, .. } => *lease,
            Self::Replayed(key) => key.lease,
        }
    }
}

/// The living keys, and the revision of the last change.
type Index = (BTreeMap<Bytes, Living>, i64);

fn index(bolt: &Bolt, leases: &BTreeMap<i64, i64>) -> Result<Option<Index>, Cause> {
    let (mut living, mut last) = (BTreeMap::new(), 0);
    let exists = bolt.each("key", &mut |item| {
        let (revision, is_delete) = revision_of(&item.key).ok_or_else(|| bad("key"))?;
        last = revision;
        // `etcdutl snapshot restore --bump-revision` leaves such a record.
        if item.value.is_empty() {
            return Ok(());
        }
        let (offset, length) = (item.offset, wide(item.value.len()));
        let Key { key, created, modified, version, lease, .. } = decode(item.value, "key")?;
        let is_sound = modified == revision
            && (1..=revision).contains(&created)
            && (1..REVISION_MAX).contains(&version);
        if key.is_empty() || !(is_delete || is_sound) {
            return Err(bad("key"));
        }
        if is_delete {
            living.remove(&key);
        } else {
            // etcd keeps a key forever if its lease is missing.
            let lease = if leases.contains_key(&lease) { lease } else { 0 };
            living.insert(Bytes::copy_from_slice(&key), Living::Stored { offset, length, lease });
        }
        Ok(())
    })?;
    Ok(exists.then_some((living, last)))
}

fn decode<M: Message + Default>(bytes: Bytes, bucket: &str) -> Result<M, Cause> {
    M::decode(bytes).map_err(|_| bad(bucket))
}

fn bad(bucket: &str) -> Cause {
    damaged(format!("a record in the bucket `{bucket}` is malformed"))
}
