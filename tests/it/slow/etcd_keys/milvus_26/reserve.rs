//! The reserve for Woodpecker, fitted to its files. The real one is in
//! `tests/milvus/lab/backup/woodpecker.py`.

use super::*;
use crate::pipes::shell;

const SEGMENTS: &str = "woodpecker/logs/dml_0/segments/";
const UNCHECKED: &str = "milvus_reserve_unchecked";
/// Created at 1 ms, completed, and with last entry 5.
const CLOSED: &str = "\x10\x01\x20\x02\x30\x05";

/// A restored standalone whose keys knew segments 0 and 1, and whose files go up to 40.
fn restored(flags: &str) -> Play {
    let mut play = Play(Group::alone(), 1);
    play.0.must("milvus new");
    play.put(ID, "1", 0);
    play.put("by-dev/kv/gid/timestamp", "\0\0\0\0\0\0\0\x01", 0);
    play.put("woodpecker/logidgen", "1", 0);
    play.put("woodpecker/logs/dml_0", "\x08\x01", 0);
    play.put(&format!("{SEGMENTS}0"), CLOSED, 0);
    play.put(&format!("{SEGMENTS}1"), "\x08\x01\x10\x01", 0);
    let files = "for it in $(seq 0 40); do mkdir -p s/wp/1/$it; seq 99 >s/wp/1/$it/data.log; done";
    shell(&play.0, &format!("{files}; truncate -s 70 s/wp/1/7/data.log"), 0, "");
    shell(&play.0, "mkdir empty && q backup save saved.snap", 0, "");
    let members = play.0.listed(&[1]);
    play.0.member(1).stop();
    play.0.member(1).wipe();
    play.0.start(&[1]);
    shell(&play.0, &format!("q backup restore saved.snap {members} {flags}"), 0, "");
    play.0.agreed();
    play
}

impl Play {
    /// The numbers of all segments, and of those that are completed.
    fn segments(&mut self) -> [Vec<u64>; 2] {
        let pairs = self.read(SEGMENTS).kvs;
        let number = |it: &[u8]| str::from_utf8(&it[SEGMENTS.len()..]).unwrap().parse().unwrap();
        [false, true].map(|only_closed| {
            let is_closed = |value: &[u8]| value.windows(3).any(|it| it == b"\x20\x02\x30");
            let wanted = pairs.iter().filter(|it| !only_closed || is_closed(&it.value));
            Vec::from_iter(BTreeSet::from_iter(wanted.map(|it| number(&it.key))))
        })
    }

    /// As the restore of an old backup does.
    fn mark_unchecked(&mut self) -> Vec<String> {
        self.put("quorate/milvus/unchecked/woodpecker/logs/dml_0/", "", 0);
        let advice = self.remedy_of(UNCHECKED).unwrap();
        assert!(self.take_server_id().unwrap_err().contains(&advice));
        assert!(self.txn(create(&[format!("{SEGMENTS}34")], "", 0)).unwrap_err().contains(&advice));
        let commands = advice.split('`').filter(|it| it.starts_with("quorate "));
        commands.map(|it| it.replace("quorate ", "q ")).collect()
    }
}

fn exact() -> [Vec<u64>; 2] {
    [Vec::from_iter(0..=40), vec![0, 7]]
}

#[test]
fn a_restore_that_sees_the_files_reserves_exactly_those() {
    assert_eq!(restored("--milvus-storage s").segments(), exact());
    // An unmounted share looks like this.
    assert_eq!(restored("--milvus-storage empty").segments()[0], Vec::from_iter(0..34));
}

#[test]
fn a_reserve_that_may_be_too_small_holds_milvus_until_the_printed_check() {
    let mut play = restored("");
    let check = play.mark_unchecked().remove(0);
    shell(&play.0, &check.replace("STORAGE", "empty"), 3, "nothing was changed");
    shell(&play.0, "echo wp/2/0/0.blk | q milvus reserve --listing -", 3, "dml_0");
    assert!(play.remedy_of(UNCHECKED).is_some());
    shell(
        &play.0,
        &check.replace("STORAGE", "s"),
        0,
        "reserved: 7, released: 0, closed as empty: 1",
    );
    assert_eq!((play.segments(), play.remedy_of(UNCHECKED)), (exact(), None));

    let shorter = "rm -r s/wp/1/[234]?; (cd s && ls -lRn wp) | q milvus reserve --listing -";
    shell(&play.0, shorter, 0, "released: 21");
    assert_eq!((play.segments()[0].clone(), play.advice()), (Vec::from_iter(0..20), None));
}

#[test]
fn segments_beyond_keys_that_no_restore_has_touched_are_reserved_too() {
    let mut play = restored("");
    shell(&play.0, "q milvus reserve s", 0, "");
    play.put(&format!("{SEGMENTS}40"), "\x08\x28\x10\x01", 0);
    shell(&play.0, "cp -r s/wp/1/40 s/wp/1/41 && q milvus reserve s", 0, "reserved: 1,");
}

#[test]
fn a_copy_of_the_files_that_is_older_than_a_later_state_needs_consent() {
    let mut play = restored("--milvus-storage s");
    play.put(&format!("{SEGMENTS}40"), CLOSED, 0);
    shell(&play.0, "q backup save --dir . && cp -r s old && rm -r old/wp/1/40", 0, "");
    let plan = "q backup restore saved.snap --dry-run --milvus-storage";
    shell(&play.0, &format!("{plan} s"), 0, "Exactly");
    shell(&play.0, &format!("{plan} old"), 7, "is an old copy: give the storage");
    shell(&play.0, &format!("{plan} old --accept-loss"), 0, "Exactly");
}

#[test]
fn a_storage_without_any_file_does_not_allow_the_cleanup() {
    let play = restored("");
    shell(&play.0, "q milvus allow-cleanup --milvus-storage empty", 4, "is not mounted");
}

#[test]
fn the_printed_consent_ends_that_hold_without_a_check() {
    let mut play = restored("");
    let consent = play.mark_unchecked().remove(1);
    shell(&play.0, &consent, 0, "Woodpecker may overwrite");
    assert_eq!(play.remedy_of(UNCHECKED), None);
    play.txn(create(&[format!("{SEGMENTS}34")], "", 0)).unwrap();
}

#[test]
fn a_member_with_a_storage_fits_the_reserve_by_itself() {
    let mut play = restored("");
    play.mark_unchecked();
    let flag = format!("--milvus-storage={}", play.0.folder.path().join("s").display());
    play.0.member(1).stop();
    play.0.member(1).flags.push(flag);
    play.0.start(&[1]);
    play.0.agreed();
    wait_for("the hold to end", || play.remedy_of(UNCHECKED).is_none());
    assert_eq!(play.segments(), exact());
}

#[test]
fn an_interrupted_start_is_named_and_its_empty_segments_are_closed() {
    let (mut play, reason) = (restored(""), "milvus_start_interrupted");
    assert_eq!(play.remedy_of(reason), None);
    // Woodpecker has closed this one, and has recorded when.
    play.put(&format!("{SEGMENTS}2"), "\x08\x02\x28\x01\x20\x02\x30\x05", 0);
    let advice = play.remedy_of(reason).unwrap();
    let mend = advice.split('`').nth(1).unwrap().replace("quorate ", "q ");
    shell(&play.0, &mend.replace("STORAGE", "s"), 0, "Start Milvus");
    assert_eq!(play.segments()[1], [0, 2, 7]);
}
