//! Data never meets a member that is too small: each way in refuses, and the memory that it names
//! is enough.

use etcd_file::forge;
use proto::etcdserverpb::maintenance_client::MaintenanceClient;
use tests::members::{Member, others};

use super::standalone::Machine;
use super::*;

const VALUES: usize = 34;
const VALUE_BYTES: usize = 1_000_000;
/// Has room for 17 MiB.
const SMALL_MIB: u64 = 100;

fn limit(member: &mut Member, mib: u64) {
    member.flags.retain(|it| !it.starts_with("--memory-bytes"));
    member.flags.push(format!("--memory-bytes={mib}MiB"));
}

fn needed_mib(said: &str) -> u64 {
    let (_, figure) = said.rsplit_once("at least ").unwrap_or_else(|| panic!("{said}"));
    figure.split_once(" MiB").unwrap().0.parse().unwrap()
}

/// The memory that the refusal of this command names.
#[track_caller]
fn refusal(group: &Group, line: &str) -> u64 {
    let done = group.run(line);
    assert!(!done.status.success(), "{line}: {done:?}");
    needed_mib(&String::from_utf8_lossy(&done.stderr))
}

fn filled(mut group: Group) -> Group {
    let channel = connect(&mut group, 1);
    group.runtime.block_on(fill(&channel, VALUES, VALUE_BYTES));
    group
}

fn restart(group: &mut Group, number: u8, mib: u64) {
    group.member(number).kill();
    limit(group.member(number), mib);
    group.start(&[number]);
}

#[test]
fn a_member_that_is_too_small_is_neither_added_nor_taken_back() {
    let mut group = filled(Group::found(None, |member| member.flags.push("--auto-rejoin".into())));
    limit(group.add(None), SMALL_MIB);
    group.start(&[4]);
    let new = group.listed(&[4]);
    let lines = ["add", "add --learner", "replace 3 --by"].map(|it| format!("member {it} {new}"));
    let [needed, ..] = lines.each_ref().map(|line| refusal(&group, line));
    restart(&mut group, 4, needed);
    group.must(&lines[1]);
    group.must("member remove 4");
    group.member(4).kill();

    let leader = group.agreed().0;
    let [wiped, _] = others(leader);
    group.member(wiped).wipe();
    restart(&mut group, wiped, SMALL_MIB);
    let words = format!("member {wiped} cannot rejoin with its {SMALL_MIB} MiB");
    // The empty member answers `health` too, and knows nothing of the group's data.
    let health = format!("health --coordinators {}", group.member(leader).addresses.client);
    wait_for(&words, || String::from_utf8_lossy(&group.run(&health).stdout).contains(&words));
    assert_eq!(refusal(&group, &format!("member replace {wiped}")), needed);
}

#[test]
fn a_member_whose_limit_was_lowered_says_what_it_needs() {
    let mut group = filled(Group::alone());
    let mut needed = 0;
    for has_snapshot in [false, true] {
        if has_snapshot {
            group.must("snapshot take");
        }
        let member = group.member(1);
        member.stop();
        limit(member, 64);
        let before = member.log().len();
        member.start();
        wait_for("the refusal", || member.ended().is_some());
        needed = needed_mib(&member.log()[before..]);
        restart(&mut group, 1, SMALL_MIB);
        let health = || String::from_utf8_lossy(&group.run("health").stdout).into_owned();
        wait_for("the finding", || health().contains("member 1, which is too small"));
    }
    restart(&mut group, 1, needed);
    let mut keys = kv(&connect(&mut group, 1));
    group.runtime.block_on(keys.delete_range(delete_all(false))).unwrap();
}

#[test]
fn a_restore_and_an_import_check_the_memory_first() {
    let mut source = filled(Group::alone());
    let [backup, file] = ["backup", "etcd"].map(|it| source.folder.path().join(it));
    source.must("backup save backup");
    let mut etcd = MaintenanceClient::new(connect(&mut source, 1));
    source.runtime.block_on(async {
        let mut pieces = etcd.snapshot(pb::SnapshotRequest {}).await.unwrap().into_inner();
        let mut bytes = Vec::new();
        while let Some(piece) = pieces.message().await.unwrap() {
            bytes.extend_from_slice(&piece.blob);
        }
        std::fs::write(&file, bytes).unwrap();
    });

    let mut group = Group::default();
    limit(group.add(None), SMALL_MIB);
    group.start(&[1]);
    let restore = format!("backup restore {} {}", backup.display(), group.listed(&[1]));
    let needed = refusal(&group, &restore);
    assert_eq!(refusal(&group, &format!("{restore} --dry-run")), needed);
    restart(&mut group, 1, needed);
    group.must(&restore);

    group.member(1).wipe();
    restart(&mut group, 1, SMALL_MIB);
    group.must(&format!("member bootstrap {}", group.listed(&[1])));
    let is_logged = || group.must("settings get member_memory_bytes")["value"] != "0";
    wait_for("the leader to log the memory", is_logged);
    let import = format!("etcd import --file {}", file.display());
    let needed = refusal(&group, &import);
    let live = format!("etcd import --from {}", source.member(1).addresses.etcd);
    for line in [format!("{import} --dry-run"), format!("{live} --dry-run"), live] {
        assert_eq!(refusal(&group, &line), needed, "{line}");
    }
    assert_eq!(group.must("etcd status")["keys"], 0);
}

#[test]
fn the_preview_of_an_undo_from_a_backup_checks_the_memory() {
    let (group, backups) = alone_with_backup();
    let mut group = filled(group);
    wait_for("the backup", || group.run("backup list backups").status.success());
    let channel = connect(&mut group, 1);
    group.runtime.block_on(kv(&channel).delete_range(delete_all(false))).unwrap();
    let revision = group.status(1).unwrap().header.unwrap().revision;
    group.runtime.block_on(kv(&channel).put(put("later", 1))).unwrap();
    let undo = format!("undo {revision} --backup {backups}");
    wait_for("the delete to be backed up", || group.run(&undo).status.success());
    restart(&mut group, 1, SMALL_MIB);
    wait_for("the limit to be logged", || !group.run(&undo).status.success());
    group.says(&undo, 4, "MiB of free memory on every member");
}

#[test]
fn a_take_over_checks_the_memory_before_it_locks_etcd_out() {
    let mut machine = Machine::new(Group::default());
    let value = "x".repeat(VALUE_BYTES);
    let puts = (0..VALUES).map(|number| forge::put(&format!("large/{number}"), &value, 0));
    machine.put_etcd("1", 1, &Vec::from_iter(puts));
    let flags = format!("--data-dir 1 --backup-dir backups --memory-bytes={SMALL_MIB}MiB");
    let needed = refusal(&machine.0, &format!("standalone --dry-run {flags}"));
    limit(machine.0.member(1), SMALL_MIB);
    machine.refuses(&format!("at least {needed} MiB"));
    assert!(machine.path("1/member").is_dir() && !machine.path("1/quorate").exists());
    limit(machine.0.member(1), needed);
    machine.start();
    assert!(machine.put("new") && !machine.reports("quota_full"));
}
