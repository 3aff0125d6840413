//! Goal: a member needs rights to its data directory and none to what is around it, keeps its files
//! to itself, and stops when they are taken from under it. Method: real processes.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use proto::etcdserverpb::PutRequest;
use tests::members::{Group, Writer};
use tests::processes::wait_for;

use crate::pipes::shell;

#[test]
fn a_group_is_founded_below_a_directory_that_may_not_be_read() {
    let parent = tempfile::tempdir().unwrap();
    fs::set_permissions(parent.path(), Permissions::from_mode(0o311)).unwrap();
    let mut group = Group::found(None, |member| {
        member.data = parent.path().join(member.number.to_string());
        if rustix::process::geteuid().is_root() {
            let plain = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"];
            member.launcher = plain.map(Into::into).into();
        }
    });
    Writer::start(&mut group, 1).finish(&mut group);
    fs::set_permissions(parent.path(), Permissions::from_mode(0o700)).unwrap();
}

#[test]
fn data_and_backups_are_for_their_owner_whatever_the_umask() {
    let mut group = Group::default();
    let backups = format!("--backup-to={}", group.folder.path().join("share").display());
    let member = group.add(None);
    member.launcher = ["sh", "-c", r#"umask 000; exec "$@""#, "sh"].map(Into::into).into();
    member.flags.push(backups);
    group.start(&[1]);
    group.must(&format!("member bootstrap {}", group.listed(&[1])));
    Writer::start(&mut group, 1).finish(&mut group);
    wait_for("a backup", || group.must("health")["backup"]["through_ms"].as_u64() > Some(0));
    shell(&group, "umask 000; q backup save saved.snap", 0, "");
    let open = "find 1 share saved.snap -perm /077 | tee /dev/stderr | wc -l | grep -x 0";
    shell(&group, open, 0, "");

    // As a release before 0.4.0 has left them.
    group.member(1).stop();
    shell(&group, "chmod -R go+rX 1", 0, "");
    group.start(&[1]);
    shell(&group, "find 1 -mindepth 1 -maxdepth 1 -type d -perm /077 | wc -l | grep -x 0", 0, "");
}

fn alone_on(backend: &str) -> Group {
    let mut group = Group::default();
    group.add(None).flags.push(format!("--raft-backend={backend}"));
    group.start(&[1]);
    group.must(&format!("member bootstrap {}", group.listed(&[1])));
    group.agreed();
    group
}

#[test]
fn a_member_acknowledges_nothing_once_its_directory_is_taken_from_it() {
    let mishaps = [
        ("journal", "rm -r 1"),
        ("journal", "rm -r 1/*"),
        ("journal", "rm -r 1/journal"),
        ("journal", "rm 1/journal/0*"),
        ("journal", "cp 1/journal/0* copy && mv copy 1/journal/0*"),
        ("journal", "rm 1/high-water"),
        ("journal", "cp 1/high-water copy && mv copy 1/high-water"),
        ("journal", "mv 1 aside"),
        ("journal", "mv 1 aside && cp -a aside 1"),
        ("sled", "mv 1 aside && mkdir 1"),
    ];
    for (backend, mishap) in mishaps {
        let mut group = alone_on(backend);
        let (mut keys, put) = (group.keys(1), PutRequest { key: "k".into(), ..Default::default() });
        group.runtime.block_on(keys.put(put.clone())).unwrap();
        // The member may add a file of events while this runs.
        shell(&group, &format!("({mishap}) || true"), 0, "");
        assert!(group.runtime.block_on(keys.put(put)).is_err(), "acknowledged after `{mishap}`");
        wait_for("the member to stop", || group.member(1).ended().is_some());
        let log = group.member(1).log();
        assert!(log.contains("was deleted, replaced or hidden"), "{mishap}: {log}");
        assert!(!group.member(1).data.join("log-failed").exists(), "{mishap}");
    }
}

#[test]
fn a_member_acknowledges_nothing_once_its_files_are_overwritten_in_place() {
    // With the number of large values that are put after the copy. 20 begin a new file.
    let mishaps = [
        ("journal", 0, "cp -a old/. 1/"),
        ("journal", 0, "cp old/journal/0* 1/journal/"),
        // As `rsync --inplace` does, this never shortens the file.
        ("journal", 0, "dd conv=notrunc if=$(ls old/journal/0*) of=$(ls 1/journal/0*)"),
        ("journal", 0, "truncate -s 0 1/journal/0*"),
        ("journal", 1, "truncate -s 500K 1/journal/0*"),
        ("journal", 20, "test -e 1/journal/*2.journal && cp -a old/. 1/"),
        ("sled", 0, "cp -a old/. 1/"),
    ];
    let mut unnoticed = Vec::new();
    for (backend, large, mishap) in mishaps {
        let mut group = alone_on(backend);
        let mut keys = group.keys(1);
        let mut put = |group: &Group, bytes| {
            let value = vec![7; bytes].into();
            let put = PutRequest { key: "k".into(), value, ..Default::default() };
            group.runtime.block_on(keys.put(put))
        };
        // The member may rename a file while this runs.
        shell(&group, "cp -a 1 old; test -e old/high-water", 0, "");
        for bytes in std::iter::repeat_n(1_000_000, large).chain([1]) {
            put(&group, bytes).unwrap();
        }
        shell(&group, mishap, 0, "");
        if put(&group, 1).is_ok() {
            unnoticed.push((backend, mishap));
            continue;
        }
        wait_for("the member to stop", || group.member(1).ended().is_some());
        let log = group.member(1).log();
        assert!(log.contains("was overwritten or cut short"), "{mishap}: {log}");
    }
    assert!(unnoticed.is_empty(), "acknowledged after {unnoticed:#?}");
}

#[test]
fn idle_members_without_their_files_stop_and_are_named() {
    let mut group = Group::found(None, |_| {});
    shell(&group, "rm -r 2; rm 3/journal/0*", 0, "");
    for member in [2, 3] {
        wait_for("the member to stop", || group.member(member).ended().is_some());
    }
    assert!(!group.run("health --timeout 2s").status.success());
    assert!(!group.run("member may-stop 1 --timeout 2s").status.success());
}

#[test]
fn an_idle_member_stops_once_its_journal_is_cut_short() {
    let mut group = alone_on("journal");
    shell(&group, "truncate -s 4096 1/journal/0*", 0, "");
    wait_for("the member to stop", || group.member(1).ended().is_some());
    assert!(group.member(1).log().contains("was overwritten or cut short"));
}
