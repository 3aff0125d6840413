//! Goal: the continuous backup of a real group restores to what a client saw at any time, whoever
//! led. Method: real processes and a directory; `crates/backup` simulates the faults of a store.

use std::fs;
use std::path::PathBuf;

use proto::etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest};
use proto::mvccpb::KeyValue;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use serde_json::Value;
use server::clock::wall_ms;
use tests::members::{Group, MEMBERS, Member};
use tests::processes::wait_for;

/// Log time is the wall clock plus a monotonic one, each rounded to milliseconds.
const ROUNDING_MS: u64 = 2;

fn back_up(member: &mut Member) {
    let to = format!("--backup-to={}", member.data.with_file_name("backups").display());
    member.flags.extend([to, "--backup-interval-ms=20".into()]);
}

fn wait_for_the_backup(group: &Group, member: u8) -> Value {
    let (member, mut backup) = (&group.members[usize::from(member) - 1], None);
    wait_for("the backup to catch up", || {
        let asked = group.runtime.block_on(member.operator.list_findings(Default::default()));
        backup = asked.ok().and_then(|answer| answer.backup);
        backup.as_ref().is_some_and(|it| it.lag_ms == 0 && it.through_ms > 0 && it.error.is_empty())
    });
    backup.unwrap().timeline.into()
}

/// Puts or deletes one of a few keys; returns the revision after it.
fn write(group: &mut Group, member: u8, number: u64) -> i64 {
    let (mut kv, key) = (group.keys(member), format!("k{}", number % 17).into());
    let header = if number % 5 == 4 {
        let delete = DeleteRangeRequest { key, ..Default::default() };
        group.runtime.block_on(kv.delete_range(delete)).unwrap().into_inner().header
    } else {
        let put = PutRequest { key, value: number.to_string().into(), ..Default::default() };
        group.runtime.block_on(kv.put(put)).unwrap().into_inner().header
    };
    header.unwrap().revision
}

fn keys(group: &mut Group, revision: i64) -> Vec<KeyValue> {
    let all =
        RangeRequest { key: "k".into(), range_end: "l".into(), revision, ..Default::default() };
    let (mut kv, mut answer) = (group.keys(1), None);
    wait_for("the etcd port", || {
        answer = group.runtime.block_on(kv.range(all.clone())).ok();
        answer.is_some()
    });
    answer.unwrap().into_inner().kvs
}

#[test]
fn restores_to_drawn_times_equal_what_the_group_held_then() {
    let mut group = Group::found(None, back_up);
    // A new group takes keys once it has raised its level.
    keys(&mut group, 0);
    write(&mut group, 1, 0);
    wait_for_the_backup(&group, 1);
    let mut calls = Vec::new();
    for round in 0..3 {
        let (leader, _) = group.agreed();
        for number in round * 60..(round + 1) * 60 {
            calls.push((wall_ms(), write(&mut group, leader, number), wall_ms()));
        }
        group.member(leader).kill();
        group.start(&[leader]);
    }
    group.agreed();
    MEMBERS.into_iter().for_each(|member| drop(wait_for_the_backup(&group, member)));
    let verified = &group.must("backup verify backups")["timelines"][0];
    assert!(
        verified["witnesses"].as_u64() > Some(100) && verified["spans"][1].is_null(),
        "{verified}"
    );

    let (backups, mut random) = (group.folder.path().join("backups"), sim::Rng::new(1));
    for _ in 0..std::env::var("BACKUP_TIMES").map_or(3, |count| count.parse().unwrap()) {
        let at_ms = random.pick(&calls[1..]).unwrap().2 + random.between(0, 4);
        let mut new = Group::default();
        new.start(&[1]);
        let (from, at) = (backups.display(), console::render::time(at_ms));
        let restored = new.must(&format!("snapshot restore {from} --at {at} {}", new.listed(&[1])));
        let revision = restored["backup"]["key_revision"].as_i64();
        let acknowledged = calls.iter().rfind(|it| it.2 + ROUNDING_MS < at_ms).map(|it| it.1);
        let sent = calls.iter().rfind(|it| it.0 <= at_ms + ROUNDING_MS).map(|it| it.1);
        assert!(
            (acknowledged..=sent).contains(&revision),
            "{acknowledged:?} {revision:?} {sent:?}"
        );
        assert_eq!(keys(&mut new, 0), keys(&mut group, revision.unwrap()));
        let diff = format!("diff {}", restored["backup"]["revision"]);
        assert_eq!(
            group.must(&format!("{diff} --backup backups"))["sections"],
            group.must(&diff)["sections"]
        );
    }
}

#[test]
fn a_follower_stands_in_for_a_leader_without_a_backup_and_a_restore_begins_a_timeline() {
    let mut group = Group::found(None, |member| _ = (member.number == 1).then(|| back_up(member)));
    if group.agreed().0 == 1 {
        group.must("member transfer-leader --to 2");
    }
    for number in 0..4 {
        write(&mut group, 1, number);
        wait_for_the_backup(&group, 1);
    }
    let (old, held) = (wait_for_the_backup(&group, 1), keys(&mut group, 0));
    MEMBERS.into_iter().for_each(|member| group.member(member).wipe());
    let folder = group.folder.path().join("backups/continuous").join(old.as_str().unwrap());
    let files = fs::read_dir(folder).unwrap().map(|file| file.unwrap().path());
    let last: PathBuf =
        files.filter(|it| it.extension().is_some_and(|it| it == "log")).max().unwrap();
    fs::rename(&last, last.with_extension("log.gz")).unwrap();
    group.says("snapshot restore backups --dry-run", 7, "renamed or compressed");
    group.says("backup verify backups", 7, "renamed or compressed");
    assert_eq!(group.must("snapshot restore backups --dry-run --accept-loss")["backup"]["keys"], 3);
    fs::rename(last.with_extension("log.gz"), last).unwrap();

    group.start(&[1]);
    let restore = format!("snapshot restore backups {}", group.listed(&[1]));
    assert_eq!(group.must(&restore)["timeline"], old);
    assert_eq!(keys(&mut group, 0), held);
    let new = wait_for_the_backup(&group, 1);
    assert_eq!(group.must(&restore)["created"], false, "a job may run twice");

    // A clean stop does not wait for the interval, and leaves nothing behind.
    group.member(1).stop();
    *group.member(1).flags.last_mut().unwrap() = "--backup-interval-ms=1m".into();
    group.start(&[1]);
    assert_eq!(keys(&mut group, 0), held);
    let revision = (0..3).map(|number| write(&mut group, 1, number)).max();
    group.member(1).stop();
    let next = group.must("snapshot restore backups --dry-run");
    assert_eq!((&next["timeline"], next["backup"]["key_revision"].as_i64()), (&new, revision));
    assert!(new != old && next["generation"] == 2);
}

/// With its remedy; empty: the member does not report it.
fn finding(group: &Group, member: u8, reason: &str) -> String {
    let operator = &group.members[usize::from(member) - 1].operator;
    let answer = group.runtime.block_on(operator.list_findings(Default::default()));
    let mut found = answer.into_iter().flat_map(|it| it.findings).filter(|it| it.reason == reason);
    found.next().map(|it| format!("{}: {}", it.text, it.remedy)).unwrap_or_default()
}

#[test]
fn every_member_warns_of_a_share_that_is_not_mounted_and_of_a_stranger_in_it() {
    let mut group = Group::found(None, back_up);
    // A new group takes keys once it has raised its level.
    keys(&mut group, 0);
    write(&mut group, 1, 0);
    let own = wait_for_the_backup(&group, 1);
    let is_noted = |it: &Member| it.data.join("continuous-backup").exists();
    wait_for("the members to note the backup", || group.members.iter().all(is_noted));
    MEMBERS.into_iter().for_each(|member| group.member(member).kill());
    let [mount_point, share] = ["backups", "share"].map(|name| group.folder.path().join(name));
    fs::rename(&mount_point, &share).unwrap();
    group.start(&MEMBERS);
    let all_say = |group: &Group, reason, text: &str| {
        wait_for(reason, || MEMBERS.iter().all(|it| finding(group, *it, reason).contains(text)));
    };
    all_say(&group, "backup_vanished", "mount");
    assert!(group.members.iter().any(|it| it.log().contains("all earlier backups are gone")));
    group.must("health");

    let mut other = Group::default();
    other.add(None).flags.push(format!("--backup-to={}", share.display()));
    other.start(&[1]);
    other.must(&format!("member bootstrap --ignore-backup {}", other.listed(&[1])));
    keys(&mut other, 0);
    write(&mut other, 1, 0);
    let stranger = wait_for_the_backup(&other, 1);
    other.member(1).stop();
    assert!(other.member(1).log().contains("that of an unrelated group"));
    renameat_with(CWD, &share, CWD, &mount_point, RenameFlags::EXCHANGE).unwrap();
    all_say(&group, "backup_shared", &format!("--timeline {}", own.as_str().unwrap()));
    wait_for("the end of the warning", || finding(&group, 1, "backup_vanished").is_empty());
    for timeline in [own, stranger] {
        group.says("snapshot restore backups --dry-run", 4, timeline.as_str().unwrap());
    }
}

#[test]
fn standalone_warns_when_its_backup_files_are_gone_until_that_is_confirmed() {
    let mut group = Group::default();
    let backups = group.folder.path().join("backups");
    let member = group.add(None);
    member.command = "standalone";
    member.flags.extend([format!("--backup-dir={}", backups.display()), "--backup-to=off".into()]);
    member.start();
    keys(&mut group, 0);
    write(&mut group, 1, 0);
    let saved = |group: &Group| group.members[0].log().matches("saved a backup").count();
    wait_for("a backup", || saved(&group) == 1);
    assert_eq!(finding(&group, 1, "backup_vanished"), "");
    group.member(1).stop();
    fs::remove_dir_all(&backups).unwrap();
    group.member(1).start();
    wait_for("a new backup", || saved(&group) == 2);
    group.member(1).stop();
    group.member(1).start();
    wait_for("the warning", || finding(&group, 1, "backup_vanished").contains("mount"));
    fs::remove_file(backups.join(backup::EARLIER_MISSING)).unwrap();
    wait_for("its end", || finding(&group, 1, "backup_vanished").is_empty());
}

#[test]
fn a_state_of_several_chunks_is_saved_uploaded_and_restored() {
    let mut group = Group::alone();
    let (mut kv, mut random) = (group.keys(1), sim::Rng::new(1));
    for number in 0..3 {
        let words = (0..100_000).flat_map(|_| random.between(0, u64::MAX - 1).to_le_bytes());
        let (key, value) = (format!("k{number}").into(), words.collect());
        group.runtime.block_on(kv.put(PutRequest { key, value, ..Default::default() })).unwrap();
    }
    group.member(1).stop();
    back_up(group.member(1));
    group.start(&[1]);
    let held = keys(&mut group, 0);
    wait_for_the_backup(&group, 1);
    assert!(group.must("snapshot save file")["bytes"].as_u64() > Some(2 << 20));
    for source in ["backups", "file"] {
        group.member(1).wipe();
        group.start(&[1]);
        group.must(&format!("snapshot restore {source} {}", group.listed(&[1])));
        assert!(keys(&mut group, 0) == held, "{source}");
    }
}

#[test]
fn an_address_that_holds_a_key_is_refused_without_showing_it() {
    let mut group = Group::default();
    group.add(None);
    for line in
        ["serve --member 1 --data-dir 1 --backup-to", "backup list", "snapshot restore --dry-run"]
    {
        let refused = group.says(&format!("{line} s3://id:hush@bucket"), 2, "AWS_");
        assert!(!String::from_utf8_lossy(&refused.stderr).contains("hush"));
    }
}
