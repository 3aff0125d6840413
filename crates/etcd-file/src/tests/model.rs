//! A small etcd that shares no logic with the reader, and the files that it would leave.

use std::collections::BTreeMap;
use std::fs;

use bytes::Bytes;
use prost::Message;

use crate::bolt::Pair;
use crate::log::messages::HardState;
use crate::log::requests::{Action, Compare, Delete, Grant, Number, Put, Step, Txn};
use crate::log::scan::HARD_STATE;
use crate::records::{CONSISTENT_INDEX, FINISHED_COMPACTION, Place, SCHEDULED_COMPACTION};
use crate::{Accounts, Directory, Error, Key, forge, narrow, snapshot, wide};

pub(super) struct Dice(pub(super) u64);

#[derive(Clone, Default)]
pub(super) struct Etcd {
    /// From entry 2.
    pub(super) requests: Vec<Vec<u8>>,
    /// A delete has version 0.
    pub(super) history: Vec<(Place, Key)>,
    pub(super) keys: BTreeMap<Bytes, Key>,
    pub(super) leases: Vec<(i64, i64)>,
    pub(super) accounts: Accounts,
    pub(super) meta: Vec<Pair>,
    changes: i64,
}

impl Dice {
    pub(super) fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        narrow(self.0 >> 33) % limit
    }
}

impl Etcd {
    pub(super) fn with_keys(count: usize) -> Self {
        let mut etcd = Self::default();
        (0..count).for_each(|number| etcd.put(&format!("key-{number:03}"), 0));
        etcd
    }

    pub(super) fn revision(&self) -> i64 {
        self.changes + 1
    }

    pub(super) fn put(&mut self, name: &str, lease: i64) {
        let value = format!("value-{:03}-{}", self.requests.len(), "v".repeat(30));
        self.requests.push(forge::put(name, &value, lease));
        self.write(name, &value, lease);
    }

    pub(super) fn write(&mut self, name: &str, value: &str, lease: i64) {
        self.changes += 1;
        let (key, modified) = (Bytes::from(name.to_owned()), self.revision());
        let (created, version) =
            self.keys.get(&key).map_or((modified, 1), |it| (it.created, it.version + 1));
        let key = Key { key, created, modified, version, value: value.to_owned().into(), lease };
        self.history.push((Place::first_of(modified), key.clone()));
        self.keys.insert(key.key.clone(), key);
    }

    pub(super) fn create(&mut self, name: &str) {
        let (key, value) = (Bytes::from(name.to_owned()), format!("new-{}", self.requests.len()));
        if !self.keys.contains_key(&key) {
            self.write(name, &value, 0);
        }
        let put = Some(Put { key: key.clone(), value: value.into(), ..Put::default() });
        let compares = vec![Compare { key, ..Compare::default() }];
        self.log(Action::Txn(Txn {
            compares,
            success: vec![Step { put, ..Step::default() }],
            failure: vec![],
        }));
    }

    pub(super) fn delete(&mut self, name: &str) {
        self.log(Action::Delete(Delete { key: name.to_owned().into(), ..Delete::default() }));
        self.remove(|key| key.key == name);
    }

    pub(super) fn grant(&mut self) {
        let id = wide(self.requests.len() + 1).cast_signed();
        self.log(Action::Grant(Grant { ttl_s: 900, id }));
        self.leases.push((id, 900));
    }

    pub(super) fn draw(&mut self, dice: &mut Dice) {
        let name = format!("key-{:03}", dice.below(30));
        match (dice.below(12), self.leases.first().copied()) {
            (0, _) => self.grant(),
            (1, Some((number, _))) => {
                self.log(Action::Revoke(Number { number }));
                self.leases.remove(0);
                self.remove(|key| key.lease == number);
            }
            (2 | 3, Some((lease, _))) => self.put(&name, lease),
            (4, _) => self.delete(&name),
            (5, _) => self.create(&name),
            _ => self.put(&name, 0),
        }
    }

    pub(super) fn compact(&mut self) {
        self.log(Action::Compact(Number { number: self.revision() }));
        self.history.retain(|(_, key)| self.keys.get(&key.key) == Some(key));
        let place = Place::first_of(self.revision()).to_bytes();
        self.meta.extend(
            [FINISHED_COMPACTION, SCHEDULED_COMPACTION].map(|it| (it.into(), place.clone())),
        );
    }

    pub(super) fn log(&mut self, action: Action) {
        self.requests.push(forge::request(action));
    }

    pub(super) fn database(&self) -> Vec<u8> {
        let record = |(place, key): &(Place, Key)| {
            let mark = if key.version == 0 { vec![b't'] } else { vec![] };
            ([place.to_bytes(), mark].concat(), key.encode_to_vec())
        };
        let progress = [(CONSISTENT_INDEX, wide(self.requests.len() + 1)), (b"term", 2)];
        let progress = progress.map(|(name, number)| (name.into(), number.to_be_bytes().into()));
        let buckets = || {
            let mut buckets =
                snapshot::buckets(0, &self.leases, &self.accounts, Box::new(forge::keys(0)));
            for bucket in &mut buckets {
                *bucket = match bucket.0 {
                    "key" => snapshot::sorted("key", self.history.iter().map(record)),
                    "meta" => snapshot::sorted("meta", [&self.meta[..], &progress].concat()),
                    _ => continue,
                }
            }
            buckets
        };
        forge::bolt(buckets).unwrap()
    }

    /// Its log from this entry on.
    pub(super) fn wal(&self, first: u64) -> Vec<u8> {
        let entries =
            (2..).zip(&self.requests).map(|(index, request)| forge::entry(index, request));
        let entries = (1..).zip([forge::voter(1, 1, "a")].into_iter().chain(entries));
        let kept = entries.filter(|(index, _)| *index >= first);
        let mut wal = forge::log(kept.flat_map(|(index, entry)| [entry, commit(index)]));
        wal.resize(wal.len() + 1024, 0);
        wal
    }

    pub(super) fn is_in(&self, Directory { store, .. }: &Directory) -> bool {
        store.keys().map(Result::unwrap).eq(self.keys.values().cloned())
            && (store.revision(), &store.leases()) == (self.revision(), &self.leases)
    }

    fn remove(&mut self, is_gone: impl Fn(&Key) -> bool) {
        let revision = self.revision() + 1;
        for (within, (key, _)) in (0..).zip(self.keys.extract_if(.., |_, key| is_gone(key))) {
            self.history.push((Place { revision, within }, Key { key, ..Key::default() }));
            self.changes = revision - 1;
        }
    }
}

pub(super) fn commit(commit: u64) -> (u8, Vec<u8>) {
    (HARD_STATE, HardState { commit }.encode_to_vec())
}

pub(super) fn read(database: &[u8], wal: &[u8]) -> Result<Directory, Error> {
    read_with(database, wal, &[])
}

/// With further files in the folder `member`.
pub(super) fn read_with(
    database: &[u8],
    wal: &[u8],
    files: &[(&str, &[u8])],
) -> Result<Directory, Error> {
    let member = tempfile::tempdir().unwrap();
    forge::directory(member.path(), database, wal).unwrap();
    files.iter().for_each(|(name, bytes)| fs::write(member.path().join(name), bytes).unwrap());
    Directory::open(member.path(), None)
}

pub(super) fn find(file: &[u8], text: &str) -> usize {
    file.windows(text.len()).position(|it| it == text.as_bytes()).unwrap()
}

/// With one bit changed where it has this text.
pub(super) fn flipped(mut file: Vec<u8>, text: &str) -> Vec<u8> {
    let at = find(&file, text);
    file[at] ^= 1;
    file
}

/// Without the sector that has this text.
pub(super) fn zeroed(mut file: Vec<u8>, text: &str) -> Vec<u8> {
    let at = find(&file, text) / 512 * 512;
    file[at..at + 512].fill(0);
    file
}

#[track_caller]
pub(super) fn whole(found: Result<Directory, Error>) -> Directory {
    let found = found.unwrap();
    assert!(found.report.is_whole(), "{:?}", found.report);
    found
}

#[track_caller]
pub(super) fn salvaged(found: Result<Directory, Error>, said: &str) -> Directory {
    let found = found.unwrap();
    assert!(found.report.losses.iter().any(|it| it.text.contains(said)), "{:?}", found.report);
    found
}
