//! Directories with damage. tests/etcd/test_damage.py does the same to those of a real etcd.

use super::model::{Dice, Etcd, find, flipped, read, read_with, salvaged, whole, zeroed};
use crate::log::requests::{Action, Grant, RAISE, SetAlarm};
use crate::records::NOSPACE;
use crate::{Cause, Directory, forge};

#[test]
fn drawn_damage_is_repaired_or_reported() {
    let (mut repaired, mut reported) = (0, 0);
    for seed in 0..200 {
        let (dice, mut etcd) = (&mut Dice(seed), Etcd::with_keys(8));
        let mut databases = Vec::new();
        for round in 0..4 {
            (0..dice.below(25)).for_each(|_| etcd.draw(dice));
            if round < 2 && dice.below(3) == 0 {
                etcd.compact();
            }
            databases.push(etcd.database());
        }
        let first = [1, 2][dice.below(2)];
        let (mut database, mut wal) = (databases[2 + dice.below(2)].clone(), etcd.wal(first));
        assert!(etcd.is_in(&whole(read(&database, &wal))), "seed {seed}");
        let (at, kind) = (dice.below(database.len()), dice.below(7));
        let sector = at / 512 * 512..at / 512 * 512 + 512;
        // The loss of the last sectors cannot be told from a torn write.
        let in_log = dice.below(wal.len() - 1024).min(wal.len().saturating_sub(1700));
        match (kind, databases[1].get(sector.clone())) {
            (0, Some(old)) => database[sector].copy_from_slice(old),
            (1, _) => database.truncate(at),
            (2, _) if first == 1 => database[at] ^= 1 << dice.below(8),
            (4, _) => wal[in_log / 512 * 512..][..512].fill(0),
            (5, _) => wal[in_log] ^= 1 << dice.below(8),
            (6, _) => wal.truncate(in_log),
            _ => database[sector].fill(0),
        }
        let found = read(&database, &wal).unwrap();
        let report = &found.report;
        assert!(report.is_whole() || first > 1 || kind > 3, "seed {seed}: {report:?}");
        assert!(!report.is_whole() || etcd.is_in(&found), "seed {seed}: {report:?}");
        assert!(covers_losses(&etcd, &found), "seed {seed}: {report:?}");
        repaired += usize::from(report.is_whole() && !report.repairs.is_empty());
        reported += usize::from(!etcd.is_in(&found));
    }
    assert!(repaired > 50 && reported > 20, "{repaired} repaired, {reported} reported");
}

fn covers_losses(etcd: &Etcd, found: &Directory) -> bool {
    let keys: Vec<_> = found.store.keys().map(Result::unwrap).collect();
    etcd.keys.values().filter(|key| !keys.contains(key)).all(|key| {
        let mut ranges = found.report.losses.iter().filter_map(|loss| loss.revisions);
        ranges.any(|(first, last)| (first..=last.unwrap_or(i64::MAX)).contains(&key.modified))
    })
}

#[test]
fn a_hole_in_the_log_matters_only_above_the_database() {
    let (database, etcd) = (Etcd::with_keys(30).database(), Etcd::with_keys(60));
    assert!(etcd.is_in(&whole(read(&database, &zeroed(etcd.wal(1), "key-015")))));
    let found = salvaged(read(&database, &flipped(etcd.wal(1), "key-040")), "the 19 that follow");
    assert_eq!((found.store.key_count(), found.report.losses[0].revisions), (59, Some((42, None))));
    // Each has what the other lacks.
    let found = read(&zeroed(database, "key-002"), &flipped(etcd.wal(1), "key-025"));
    assert!(etcd.is_in(&whole(found)));
}

#[test]
fn the_last_write_may_be_torn_but_not_changed() {
    let database = forge::database(3).unwrap();
    let mut wal = forge::log_of(&[forge::put("x", "", 0), forge::put("y", &"v".repeat(2000), 0)]);
    wal.resize(4096, 0);
    for lost in [512..4096, 1024..1536, 2048..2560] {
        let mut torn = wal.clone();
        torn[lost].fill(0);
        assert_eq!(whole(read(&database, &torn)).store.key_count(), 4);
    }
    salvaged(read(&database, &wal[..1024]), "cut short");
    salvaged(read(&database, &flipped(wal, "vvv")), "behind its last readable entry, 1");
}

#[test]
fn a_short_log_exposes_a_stale_or_changed_database() {
    let mut etcd = Etcd::with_keys(20);
    etcd.delete("key-001");
    let mut stale = etcd.history.clone();
    etcd.compact();
    (0..20).for_each(|number| etcd.create(&format!("late-{number}")));
    let wal = etcd.wal(10);
    let mut short = etcd.clone();
    short.history.pop();
    let changed = ["value-015", "new-30"].map(|text| flipped(etcd.database(), text));
    for database in
        changed.into_iter().chain([short.database(), zeroed(etcd.database(), "late-15")])
    {
        assert!(etcd.is_in(&whole(read(&database, &wal))));
    }
    salvaged(read(&zeroed(etcd.database(), "key-000"), &wal), "revisions 1 to");

    let mut undead = etcd.clone();
    undead.history.push(stale.remove(1));
    assert!(etcd.is_in(&salvaged(read(&undead.database(), &wal), "about `key-001`")));
    etcd.grant();
    let mut unleased = etcd.clone();
    unleased.leases.clear();
    assert!(etcd.is_in(&salvaged(read(&unleased.database(), &etcd.wal(10)), "leases may be")));
}

#[test]
fn a_zeroed_sector_in_a_value_is_noticed_without_the_log() {
    for (filler, is_damaged) in [("\0", false), ("v", true)] {
        let mut etcd = Etcd::with_keys(3);
        etcd.write("large", &format!("start{}end", filler.repeat(3000)), 0);
        etcd.put("last", 0);
        let mut database = etcd.database();
        let at = find(&database, "start").next_multiple_of(512) + 512;
        database[at..at + 512].fill(0);
        assert_ne!(read(&database, &etcd.wal(5)).unwrap().report.is_whole(), is_damaged);
    }
}

#[test]
fn a_key_without_its_lease_is_damage_only_if_the_log_knows_better() {
    let mut etcd = Etcd::default();
    etcd.put("orphan", 9);
    etcd.put("last", 0);
    assert_eq!(whole(read(&etcd.database(), &etcd.wal(3))).store.leases(), []);
    assert_eq!(
        salvaged(read(&etcd.database(), &etcd.wal(2)), "`orphan`").store.leases(),
        [(9, 600)]
    );
}

#[test]
fn a_refused_grant_does_not_cost_a_key_its_lease() {
    let mut etcd = Etcd::default();
    etcd.grant();
    etcd.put("leased", 1);
    (0..20).for_each(|number| etcd.put(&format!("late-{number}"), 0));
    etcd.log(Action::Grant(Grant { ttl_s: 900, id: 1 }));
    assert!(etcd.is_in(&whole(read(&zeroed(etcd.database(), "late-15"), &etcd.wal(4)))));
}

#[test]
fn a_full_etcd_still_deletes() {
    let mut etcd = Etcd::with_keys(3);
    etcd.log(Action::Alarm(SetAlarm { action: RAISE, member: 1, kind: NOSPACE }));
    etcd.requests.push(forge::put("refused", "", 0));
    etcd.delete("key-001");
    assert!(etcd.is_in(&whole(read(&etcd.database(), &etcd.wal(3)))));
    etcd.history.pop();
    assert_eq!(salvaged(read(&etcd.database(), &etcd.wal(3)), "`key-001`").store.key_count(), 2);
}

#[test]
fn other_files_are_evidence() {
    let (old, etcd) = (Etcd::with_keys(5), Etcd::with_keys(30));
    let (database, sent) = (old.database(), Etcd::with_keys(20).database());
    salvaged(read(&database, &etcd.wal(22)), "entries 7 to 21");
    assert!(etcd.is_in(&whole(read_with(&database, &etcd.wal(22), &[("snap/15.snap.db", &sent)]))));
    salvaged(read_with(&database, &old.wal(1), &[("snap/2-10.snap", &[])]), "reached entry 16");
    let (name, copy) = (format!("{}.broken", forge::LOG_FILE), zeroed(etcd.wal(1), "key-007"));
    salvaged(read_with(&database, &old.wal(1), &[(&name, &copy)]), "etcd has cut its log");
    assert!(matches!(read(&[], &[]).unwrap_err().cause, Cause::Unreadable(_)));
}

#[test]
fn a_later_format_is_refused() {
    let with_format = |format: &str| {
        let mut etcd = Etcd::with_keys(1);
        etcd.meta.push(("storageVersion".into(), format.into()));
        read(&etcd.database(), &etcd.wal(1))
    };
    whole(with_format("3.7.0"));
    assert!(with_format("3.10.0").unwrap_err().to_string().contains("format of etcd 3.10"));
}
