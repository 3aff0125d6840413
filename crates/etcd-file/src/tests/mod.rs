//! Snapshot files that are whole, damaged or something else; and whether an etcd runs or has run.

mod damage;
mod model;
mod requests;

use std::fs::{self, File};

use crate::{Accounts, Cause, Directory, Error, Key, Snapshot, Store, Witness, forge, wide};
use model::{Etcd, salvaged, zeroed};

fn written(keys: &[Key]) -> Vec<u8> {
    let snapshot =
        Snapshot::new(50_000, &[(-3, 5), (7, 600)], &Accounts::default(), || keys.iter().cloned());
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
        (b"QRR1....", "`quorate backup restore`", false),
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
fn a_damaged_snapshot_can_be_salvaged() {
    let (mut etcd, file) = (Etcd::with_keys(30), tempfile::NamedTempFile::new().unwrap());
    let sound = etcd.database();
    etcd.history.remove(10);
    for (bytes, keys) in [(etcd.database(), 29), (zeroed(sound, "authUsers"), 30)] {
        assert!(open(&bytes, false).unwrap_err().is_damage());
        fs::write(&file, bytes).unwrap();
        let (store, report) = Store::salvage_snapshot(file.path()).unwrap();
        assert_eq!((store.key_count(), report.verdict()), (keys, "salvageable"));
    }
}

#[test]
fn the_log_may_be_elsewhere_and_etcd_must_not_run() {
    let (folder, etcd) = (tempfile::tempdir().unwrap(), Etcd::with_keys(2));
    let (member, wal) = (&folder.path().join("member"), &folder.path().join("log"));
    forge::directory(member, &etcd.database(), &etcd.wal(1)).unwrap();
    assert!(matches!(Directory::open(member, Some(wal)).unwrap_err().cause, Cause::Io(_)));
    fs::rename(member.join("wal"), wal).unwrap();
    salvaged(Directory::open(member, None), "--etcd-wal-dir");
    let running = File::open(Directory::database(member)).unwrap();
    running.lock().unwrap();
    assert!(matches!(Directory::open(member, None).unwrap_err().cause, Cause::InUse));
    fs::remove_dir_all(member).unwrap();
    assert!(etcd.is_in(&model::whole(Directory::open(member, Some(wal)))));
}

#[test]
fn only_new_writes_show_that_etcd_has_run() {
    let witness = |database: &[u8], wal: &[u8]| {
        let member = tempfile::tempdir().unwrap();
        forge::directory(member.path(), database, wal).unwrap();
        Witness::read(member.path(), None)
    };
    let [old, etcd, later, mut other] = [5, 9, 10, 0].map(Etcd::with_keys);
    other.put("other", 0);
    let then = witness(&old.database(), &etcd.wal(1)).to_string().parse().unwrap();
    for (database, wal, has_written) in [
        (etcd.database(), etcd.wal(1), false),
        (old.database(), old.wal(3), false),
        (vec![], vec![], false),
        (old.database(), later.wal(1), true),
        (later.database(), vec![], true),
        (other.database(), other.wal(1), true),
        (forge::database(20).unwrap(), etcd.wal(1), true),
    ] {
        assert_eq!(witness(&database, &wal).written_since(&then).is_some(), has_written);
    }
    let since = |index: &str| then.written_since(&index.parse().unwrap()).is_some();
    assert_eq!(["9\n", "10\n", "11\n"].map(since), [true, false, true]);
}
