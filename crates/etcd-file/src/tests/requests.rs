//! Which entries of a sound log take effect, and when that cannot be known.

use prost::Message;

use super::model::{Etcd, commit, flipped, read, salvaged, whole, zeroed};
use super::names;
use crate::forge::by;
use crate::log::requests::{Action, Put, RAISE, SetAlarm, Step, Txn};
use crate::log::{messages::SnapRecord, scan::SNAPSHOT};
use crate::records::{CORRUPT, NOSPACE};
use crate::{Directory, Error, forge};

fn with_log(records: impl IntoIterator<Item = (u8, Vec<u8>)>) -> Result<Directory, Error> {
    read(&forge::database(3).unwrap(), &forge::log(records))
}

fn put(index: u64, key: &str) -> (u8, Vec<u8>) {
    forge::entry(index, &forge::put(key, "", 0))
}

fn nested_put(key: &'static str) -> Action {
    let only = |step| Txn { success: vec![step], ..Txn::default() };
    let put = Some(Put { key: key.into(), ..Put::default() });
    Action::Txn(only(Step { txn: Some(only(Step { put, ..Step::default() })), ..Step::default() }))
}

fn with_login() -> Etcd {
    let mut etcd = Etcd::with_keys(1);
    etcd.requests.extend(forge::login("secret"));
    etcd
}

#[test]
fn writes_that_are_only_in_the_log_are_replayed() {
    let found = read(&forge::database(3).unwrap(), &forge::log_of(&forge::requests()));
    let Directory { store, report, .. } = whole(found);
    assert_eq!(names(&store), ["key-2", "new"]);
    assert_eq!(
        (store.revision(), report.revisions_replayed, store.leases()),
        (8, 3, vec![(8, 900)])
    );
}

#[test]
fn a_later_entry_replaces_what_is_not_committed() {
    assert_eq!(names(&whole(with_log([put(1, "x"), put(2, "y"), put(1, "z")])).store)[3..], ["z"]);
    let found = salvaged(with_log([put(1, "x"), commit(1), put(1, "z")]), "the log is damaged");
    assert_eq!(names(&found.store)[3..], ["x"]);
}

#[test]
fn the_log_of_a_restored_etcd_is_not_all() {
    let restored = (SNAPSHOT, SnapRecord { index: 1, term: 1, members: None }.encode_to_vec());
    whole(read(&[], &forge::log([forge::voter(1, 1, "a"), put(2, "x")])));
    salvaged(read(&[], &forge::log([forge::voter(1, 1, "a"), restored, put(2, "x")])), "any key");
}

#[test]
fn only_members_that_can_have_more_count() {
    let with = |urls: [&str; 3], committed| {
        let voters = (1..).zip(urls).map(|(id, url)| forge::voter(id, id, url));
        read(&[], &forge::log(voters.chain([put(4, "x"), commit(committed)])))
    };
    whole(with(["a", "a", "a"], 3));
    whole(with(["a", "b", "b"], 4));
    salvaged(with(["a", "b", "b"], 3), "one of 2 members");
    assert_eq!(names(&salvaged(with(["a", "b", "c"], 4), "one of 3 members").store), ["x"]);
}

#[test]
fn where_releases_differ_only_the_database_decides() {
    for is_applied in [false, true] {
        let mut etcd = Etcd::with_keys(1);
        etcd.log(Action::Alarm(SetAlarm { action: RAISE, member: 1, kind: NOSPACE }));
        let mut databases = Vec::new();
        for key in ["x", "y"] {
            databases.push(etcd.database());
            etcd.log(nested_put(key));
            if is_applied {
                etcd.write(key, "", 0);
            }
        }
        salvaged(read(&databases[0], &etcd.wal(1)), "some releases");
        assert!(etcd.is_in(&whole(read(&databases[1], &etcd.wal(1)))));
        etcd.log(Action::Alarm(SetAlarm { action: RAISE, member: 1, kind: CORRUPT }));
        salvaged(read(&etcd.database(), &etcd.wal(1)), "CORRUPT");
    }
}

#[test]
fn accounts_are_replayed_and_what_they_deny_is_not() {
    let mut etcd = with_login();
    let puts =
        [("ann", 7, "a1"), ("ann", 7, "b"), ("ann", 6, "a2"), ("", 0, "c"), ("root", 7, "d")];
    etcd.requests
        .extend(puts.map(|(user, revision, key)| by(user, revision, forge::put(key, "", 0))));
    let store = whole(read(&[], &etcd.wal(1))).store;
    assert_eq!(names(&store), ["a1", "d", "key-000"]);
    let accounts = store.accounts();
    assert!(accounts.enabled && accounts.users[1].password == "hash");
    assert!(
        bcrypt::verify("secret", str::from_utf8(&accounts.users[0].password).unwrap()).unwrap()
    );
    etcd.requests.push(by("ann", 7, forge::request(nested_put("e"))));
    assert_eq!(salvaged(read(&[], &etcd.wal(1)), "some releases").store.key_count(), 3);
}

#[test]
fn no_damage_lifts_the_login() {
    let mut etcd = with_login();
    etcd.accounts = whole(read(&[], &etcd.wal(1))).store.accounts();
    etcd.log(Action::LogIn(()));
    etcd.requests.push(by("ann", 7, forge::put("a", "", 0)));
    etcd.write("a", "", 0);
    let (sound, wal) = (etcd.database(), etcd.wal(10));
    assert_eq!(whole(read(&sound, &wal)).store.accounts(), etcd.accounts);
    etcd.accounts.enabled = false;
    let lost = ["authEnabled", "hash", "authUsers"].map(|text| zeroed(sound.clone(), text));
    for database in lost.into_iter().chain([flipped(sound, "Enabled"), etcd.database(), vec![]]) {
        assert!(salvaged(read(&database, &wal), "users and roles").store.has_login());
    }
}
