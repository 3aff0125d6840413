//! etcd's database, log and Raft snapshot, read as a snapshot file and as a data directory. What is
//! accepted must also survive being written and read again.

use std::fs::{self, File};
use std::path::Path;

use etcd_file::{Accounts, Directory, Key, Permission, Role, Snapshot, Store, User, forge};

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
/// The next entry adds this member.
const VOTER: u8 = 5;
/// Zeros in the log: their place and length, in words of eight bytes.
const HOLE: u8 = 6;
/// A database that has applied entries: the number of keys, whether it has a login, and then
/// the place and new value of some bytes. Much shorter than the file, so more changes hit the log.
const HISTORY: u8 = 7;

pub(crate) fn run(input: &[u8], scratch: &Path) -> bool {
    let (mut database, mut snap, mut records, mut tail) = (None, Vec::new(), Vec::new(), &[][..]);
    let (mut indexes, mut holes) = (1.., Vec::new());
    for piece in pieces::split(input) {
        let ([kind], data) = front(piece.bytes);
        match piece.kind {
            DATABASE => database = Some(piece.sealed(forge::seal_database)),
            REQUEST => records.push(forge::entry(indexes.next().unwrap(), piece.bytes)),
            RECORD => records.push((kind, data.to_vec())),
            TAIL => tail = piece.bytes,
            VOTER => records.push(forge::voter(
                indexes.next().unwrap(),
                kind.into(),
                &String::from_utf8_lossy(data),
            )),
            HOLE => holes.push(front(piece.bytes).0.map(|words| usize::from(words) * 8)),
            HISTORY => database = Some(history(piece.bytes).0),
            _ => snap = piece.sealed(forge::seal_snap),
        }
    }
    let member = scratch.join("member");
    let database = database.unwrap_or_else(|| forge::database(3).unwrap());
    let mut log = forge::log(records);
    if !tail.is_empty() {
        log.splice(log.len() - 8.., tail.iter().copied());
    }
    for [at, length] in holes {
        log.iter_mut().skip(at).take(length).for_each(|byte| *byte = 0);
    }
    forge::directory(&member, &database, &log).unwrap();
    fs::write(member.join("snap/0-0.snap"), snap).unwrap();
    if let Ok(store) = Store::open_snapshot(&Directory::database(&member), false) {
        write_and_read(&store, &scratch.join("copy"));
    }
    if let Ok((store, _)) = Store::salvage_snapshot(&Directory::database(&member)) {
        keys(&store);
    }
    let found = Directory::open(&member, None).inspect(|Directory { store, witness, .. }| {
        assert_eq!(witness.written_since(&witness.to_string().parse().unwrap()), None);
        keys(store);
    });
    fs::remove_dir_all(&member).unwrap();
    found.is_ok()
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let requests = forge::requests().into_iter().flat_map(|it| piece(REQUEST, &[&it])).collect();
    let mut hashed = Vec::new();
    Snapshot::new(1, &[], &Accounts::default(), || forge::keys(0)).write(&mut hashed).unwrap();
    let mut seeds = vec![
        requests,
        piece(DATABASE | RAW, &[&hashed]),
        piece(RECORD, &[&[2], &forge::entry(1, &forge::put("a", "b", 7)).1]),
        piece(TAIL, &[&[24], &[0; 40]]),
        // Member 1 is the only voter.
        piece(SNAP, &[b"\x12\x04\x0a\x02\x08\x01"]),
    ];
    seeds.extend([1, 20, 130].map(|count| piece(DATABASE, &[&forge::database(count).unwrap()])));
    let later = forge::requests().into_iter().map(|it| forge::by("ann", 7, it));
    for shape in [&[4, 0][..], &[4, 1], &[20, 0, 0, 14, 9]] {
        let requests = history(shape).1.into_iter().chain(later.clone());
        let log: Vec<_> = requests.flat_map(|it| piece(REQUEST, &[&it])).collect();
        for first in [
            piece(VOTER, &[&[1]]),
            piece(REQUEST, &[]),
            [piece(VOTER, &[&[1]]), piece(HOLE, &[&[30, 2]])].concat(),
        ] {
            seeds.push([piece(HISTORY, &[shape]), first, log.clone()].concat());
        }
    }
    seeds.push(piece(DATABASE, &[&history(&[4, 1]).0]));
    seeds
}

fn history(shape: &[u8]) -> (Vec<u8>, Vec<Vec<u8>>) {
    let ([count, login], changes) = front(shape);
    let user = |name: &'static str| User {
        name: name.into(),
        roles: vec![name.into()],
        ..User::default()
    };
    let permissions = vec![Permission { kind: 2, key: "a".into(), end: "b".into() }];
    let (users, roles) =
        (vec![user("ann"), user("root")], vec![Role { name: "ann".into(), permissions }]);
    let accounts = Accounts { enabled: login % 2 == 1, revision: 7, users, roles };
    let (mut database, requests) = forge::history((count % 32).into(), &accounts).unwrap();
    for &[low, high, byte] in changes.as_chunks().0 {
        let at = usize::from(u16::from_le_bytes([low, high])) % database.len();
        database[at] = byte;
    }
    (database, requests)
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
    let snapshot =
        Snapshot::new(store.revision() - 1, &leases, &store.accounts(), || by_age.iter().cloned());
    snapshot.write(&mut File::create(path).unwrap()).unwrap();
    let copy = Store::open_snapshot(path, true).unwrap();
    assert_eq!((keys(&copy), copy.leases()), (keys(store), store.leases()));
}
