//! Files that are whole, cut, damaged or something else. `cargo xtask etcd replay` has real ones.

use std::fs::{self, File};

use prost::Message;

use crate::directory::log::ENTRY;
use crate::directory::messages::{Entry, MemberChange, Request, SetAlarm};
use crate::{Cause, Directory, Error, Key, Snapshot, Store, forge, wide};

fn written(keys: &[Key]) -> Vec<u8> {
    let snapshot = Snapshot::new(50_000, &[(-3, 5), (7, 600)], || keys.iter().cloned());
    let mut file = Vec::new();
    snapshot.write(&mut file).unwrap();
    assert_eq!(wide(file.len()), snapshot.bytes());
    file
}

fn open(bytes: &[u8], needs_hash: bool) -> Result<Store, Error> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, bytes).unwrap();
    Store::open_snapshot(file.path(), needs_hash)
}

fn with_log(log: &[u8]) -> Result<Directory, Error> {
    let member = tempfile::tempdir().unwrap();
    forge::directory(member.path(), &forge::database(3).unwrap(), log).unwrap();
    Directory::open(member.path())
}

fn names(store: &Store) -> Vec<bytes::Bytes> {
    store.keys().map(|key| key.unwrap().key).collect()
}

#[test]
fn what_is_written_is_read_back() {
    for count in [0, 1, 2, 70, 20_000] {
        let mut keys: Vec<_> = forge::keys(count).collect();
        keys.iter_mut().for_each(|key| key.modified |= 3);
        keys.iter_mut().step_by(999).for_each(|key| key.value = vec![1; 70_000].into());
        let store = open(&written(&keys), true).unwrap();
        keys.sort_by_key(|key| key.key.clone());
        assert!(store.keys().map(Result::unwrap).eq(keys), "{count}");
        assert_eq!((store.revision(), store.leases()), (50_001, vec![(-3, 5), (7, 600)]));
    }
}

#[test]
fn other_files_are_named() {
    let whole = written(&forge::keys(9).collect::<Vec<_>>());
    let (mut flipped, bare) = (whole.clone(), &whole[..whole.len() - 32]);
    flipped[9000] ^= 1;
    for (bytes, said, is_damage) in [
        (&b""[..], "is empty", false),
        (b"key: value", "`etcdctl snapshot save`", false),
        (b"\x1f\x8b\x08", "`gzip -dc`", false),
        (b"QRR1....", "`quorate snapshot restore`", false),
        (bare, "--skip-hash-check", false),
        (&whole[..40], "headers", true),
        (&whole[..9000], "cut short, 9000 of", true),
        (&flipped, "SHA-256", true),
    ] {
        let error = open(bytes, true).unwrap_err();
        assert!(error.to_string().contains(said) && error.is_damage() == is_damage, "{error}");
    }
    assert_eq!(open(bare, false).unwrap().key_count(), 9);
    assert!(open(&flipped, false).is_err());
}

#[test]
fn no_damaged_byte_of_a_database_drops_a_key_silently() {
    let whole = forge::database(20).unwrap();
    for at in (0..whole.len()).filter(|at| whole[*at] != 0) {
        let mut bytes = whole.clone();
        bytes[at] = 0;
        if let Ok(store) = open(&bytes, false) {
            assert_eq!(names(&store).len(), 20, "byte {at}");
        }
    }
}

#[test]
fn writes_that_are_only_in_the_log_are_replayed() {
    let Directory { store, last_index, revisions_replayed } =
        with_log(&forge::log_of(&forge::requests())).unwrap();
    assert_eq!(names(&store), ["key-2", "new"]);
    assert_eq!((store.revision(), revisions_replayed, last_index), (8, 3, 5));
    assert_eq!(store.leases(), [(8, 900)]);
}

#[test]
fn a_later_entry_replaces_the_end_of_the_log_and_none_may_be_missing() {
    let put = |(index, key)| forge::entry(index, &forge::put(key, "", 0));
    let found = with_log(&forge::log([(1, "x"), (2, "y"), (1, "z")].map(put))).unwrap();
    assert_eq!(names(&found.store)[3..], ["z"]);
    let error = with_log(&forge::log([(1, "x"), (3, "y")].map(put))).unwrap_err();
    assert!(error.to_string().contains("entry 2 is missing"), "{error}");
}

#[test]
fn a_torn_write_ends_the_log_and_damage_does_not() {
    let mut log = forge::log_of(&[forge::put("x", "", 0), forge::put("y", &"v".repeat(900), 0)]);
    assert!(with_log(&log[..512]).unwrap_err().is_damage());
    log.resize(8192, 0);
    for at in 0..56 {
        let mut damaged = log.clone();
        damaged[at] ^= 0x10;
        assert!(with_log(&damaged).ok().is_none_or(|it| it.revisions_replayed == 2), "byte {at}");
    }
    log[512..].fill(0);
    assert_eq!(with_log(&log).unwrap().revisions_replayed, 1);
    log[5000] = 1;
    assert!(with_log(&log).unwrap_err().is_damage());
}

#[test]
fn other_members_a_login_and_a_freeze_are_refused() {
    let data = MemberChange { kind: 0, member: 2 }.encode_to_vec().into();
    let joined = forge::log([(ENTRY, Entry { kind: 1, index: 1, data }.encode_to_vec())]);
    assert!(matches!(with_log(&joined).unwrap_err().cause, Cause::OneOfSeveral(2)));
    let after = |it: Request| with_log(&forge::log_of(&[it.encode_to_vec()])).unwrap_err().cause;
    let login = Request { enable_login: Some("".into()), ..Request::default() };
    assert!(matches!(after(login), Cause::NotReplayed(1)));
    let alarm = Some(SetAlarm { action: 1, member: 1, kind: 2 });
    assert!(matches!(after(Request { alarm, ..Request::default() }), Cause::Frozen));
}

#[test]
fn a_running_etcd_and_a_missing_log_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    let member = folder.path();
    assert!(Directory::open(member).unwrap_err().is_damage());
    forge::directory(member, &forge::database(1).unwrap(), &[]).unwrap();
    assert!(Directory::open(member).unwrap_err().is_damage());
    fs::remove_dir_all(member.join("wal")).unwrap();
    assert!(matches!(Directory::open(member).unwrap_err().cause, Cause::NoLog));
    let etcd = File::open(Directory::database(member)).unwrap();
    etcd.lock().unwrap();
    assert!(matches!(Directory::open(member).unwrap_err().cause, Cause::InUse));
}
