//! etcd's database, log and Raft snapshot, read as a snapshot file and as a data directory. What is
//! accepted must also survive being written and read again.

use std::fs::{self, File};
use std::path::Path;

use etcd_file::{Directory, Key, Snapshot, Store, forge};

use crate::pieces::{self, RAW, front, piece};

/// Without one, a small database is taken.
const DATABASE: u8 = 0;
/// In the next entry of the log.
const REQUEST: u8 = 1;
/// Of the log, after a byte for its kind.
const RECORD: u8 = 2;
/// Bytes behind the last record.
const TAIL: u8 = 3;
const SNAP: u8 = 4;

pub(crate) fn run(input: &[u8], scratch: &Path) -> bool {
    let (mut database, mut snap, mut records, mut tail) = (None, Vec::new(), Vec::new(), &[][..]);
    let mut indexes = 1..;
    for piece in pieces::split(input) {
        let ([kind], data) = front(piece.bytes);
        match piece.kind {
            DATABASE => database = Some(piece.sealed(forge::seal_database)),
            REQUEST => records.push(forge::entry(indexes.next().unwrap(), piece.bytes)),
            RECORD => records.push((kind.into(), data.to_vec())),
            TAIL => tail = piece.bytes,
            _ => snap = piece.sealed(forge::seal_snap),
        }
    }
    let member = scratch.join("member");
    let database = database.unwrap_or_else(|| forge::database(3).unwrap());
    forge::directory(&member, &database, &[&forge::log(records), tail].concat()).unwrap();
    fs::write(member.join("snap/1-1.snap"), snap).unwrap();
    if let Ok(store) = Store::open_snapshot(&Directory::database(&member), false) {
        write_and_read(&store, &scratch.join("copy"));
    }
    let found = Directory::open(&member).inspect(|found| {
        assert_eq!(Directory::read_last_index(&member).unwrap(), found.last_index);
        keys(&found.store);
    });
    fs::remove_dir_all(&member).unwrap();
    found.is_ok()
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let requests = forge::requests().into_iter().flat_map(|it| piece(REQUEST, &[&it])).collect();
    let mut hashed = Vec::new();
    Snapshot::new(1, &[], || forge::keys(0)).write(&mut hashed).unwrap();
    let mut seeds = vec![
        requests,
        piece(DATABASE | RAW, &[&hashed]),
        piece(RECORD, &[&[2], &forge::entry(1, &forge::put("a", "b", 7)).1]),
        piece(TAIL, &[&[24], &[0; 40]]),
        // Member 1 is the only voter.
        piece(SNAP, &[b"\x12\x04\x0a\x02\x08\x01"]),
    ];
    seeds.extend([1, 20, 130].map(|count| piece(DATABASE, &[&forge::database(count).unwrap()])));
    seeds
}

fn keys(store: &Store) -> Vec<Key> {
    let (keys, leases): (Vec<_>, _) = (store.keys().map(Result::unwrap).collect(), store.leases());
    assert!(keys.is_sorted_by(|one, next| one.key < next.key));
    for key in &keys {
        assert!(0 < key.created && key.created <= key.modified && key.modified <= store.revision());
        assert!(key.lease == 0 || leases.iter().any(|(id, _)| *id == key.lease));
    }
    keys
}

fn write_and_read(store: &Store, path: &Path) {
    let (mut by_age, leases) = (keys(store), store.leases());
    by_age.sort_by_key(|key| key.modified);
    let snapshot = Snapshot::new(store.revision() - 1, &leases, || by_age.iter().cloned());
    snapshot.write(&mut File::create(path).unwrap()).unwrap();
    let copy = Store::open_snapshot(path, true).unwrap();
    assert_eq!((keys(&copy), copy.leases()), (keys(store), store.leases()));
}
