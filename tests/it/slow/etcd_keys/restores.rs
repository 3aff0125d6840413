//! Whoever has lost data is led to the newest state, and gets no other one without consent.
//! `tests/stores` takes every source into every target, with real programs.

use std::fs;
use std::path::PathBuf;

use etcd_file::forge;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use serde_json::Value;
use tests::members::{MEMBERS, Member};
use tests::processes::json;

use super::standalone::{MILVUS, Machine};
use super::*;
use crate::pipes::shell;

fn back_up(member: &mut Member) {
    let to = format!("--backup-to={}", member.data.with_file_name("backups").display());
    member.flags.extend([to, "--backup-interval-ms=20".into()]);
}

fn alone_with_a_backup() -> Group {
    let mut group = Group::default();
    back_up(group.add(None));
    group.start(&[1]);
    group.must(&format!("member bootstrap {}", group.listed(&[1])));
    group.agreed();
    group
}

/// Returns once the continuous backup has it.
fn write(group: &mut Group, member: u8, key: &str) {
    let mut kv = kv(&connect(group, member));
    wait_for("a new group to raise its level", || group.runtime.block_on(kv.range(all())).is_ok());
    group.runtime.block_on(kv.put(put(key, 1))).unwrap();
    let operator = group.member(member).operator.clone();
    wait_for("the backup", || {
        let asked = group.runtime.block_on(operator.list_findings(Default::default()));
        asked.ok().and_then(|it| it.backup).is_some_and(|it| it.lag_ms == 0 && it.through_ms > 0)
    });
}

fn count(group: &mut Group) -> i64 {
    let mut kv = kv(&connect(group, 1));
    group.runtime.block_on(kv.range(all())).unwrap().into_inner().count
}

/// The first finding of `health` at this member.
fn finding(group: &mut Group, member: u8) -> Value {
    let address = group.member(member).addresses.client.clone();
    json(&group.run(&format!("health --coordinators {address}")))["findings"][0].clone()
}

/// Runs the first command in this text.
#[track_caller]
fn follow(group: &Group, advice: &str, says: &str) {
    let command = advice.split('`').nth(1).unwrap();
    shell(group, &format!(r#"quorate() {{ q "$@"; }}; {command}"#), 0, says);
}

fn last_line(machine: &mut Machine) -> String {
    machine.0.member(1).log().lines().last().unwrap().to_owned()
}

/// The only entry of a folder that has this in its name.
fn entry(folder: PathBuf, part: &str) -> PathBuf {
    let all = fs::read_dir(folder).unwrap().map(|it| it.unwrap().path());
    all.filter(|it| it.file_name().unwrap().to_str().unwrap().contains(part)).min().unwrap()
}

#[test]
fn an_empty_member_advises_a_replacement_while_its_group_lives_and_then_a_restore() {
    let mut group = Group::found(None, back_up);
    write(&mut group, 1, "k1");
    group.member(3).wipe();
    group.start(&[3]);
    let remedy = finding(&mut group, 3)["remedy"].as_str().unwrap().to_owned();
    follow(&group, &remedy, "was replaced");
    assert!(!(remedy + &group.member(3).log()).contains("backup restore"));

    write(&mut group, 3, "k2");
    MEMBERS.into_iter().for_each(|member| group.member(member).wipe());
    group.start(&MEMBERS);
    let found = finding(&mut group, 2);
    assert!(found["text"].as_str().unwrap().contains("a backup of group"), "{found}");
    wait_for("the log to name it", || group.member(1).log().contains("that ends at 20"));
    group.says(&format!("member bootstrap {}", group.listed(&MEMBERS)), 4, "BACKUP_FOUND");
    // The client of an earlier release asks nothing beforehand.
    let operator = group.member(1).operator.clone();
    let refused = group.runtime.block_on(operator.bootstrap(Default::default())).unwrap_err();
    assert_eq!(refused.reason(), Some("BACKUP_FOUND"));
    follow(&group, found["remedy"].as_str().unwrap(), "generation 1");
    assert_eq!(count(&mut group), 2);
}

#[test]
fn a_bootstrap_needs_its_flag_beside_a_backup_and_where_it_cannot_tell() {
    let mut group = alone_with_a_backup();
    write(&mut group, 1, "k1");
    let bootstrap = format!("member bootstrap {}", group.listed(&[1]));
    assert_eq!(group.must(&bootstrap)["created"], false);
    for text in ["there is a backup", "it is not known whether"] {
        group.member(1).wipe();
        group.start(&[1]);
        group.says(&bootstrap, 4, text);
        assert_eq!(group.must(&format!("{bootstrap} --ignore-backup"))["created"], true);
        let _a_file_by_now = fs::remove_dir_all(group.file("backups"));
        fs::write(group.file("backups"), "no directory").unwrap();
    }
}

#[test]
fn every_part_of_a_backup_is_taken_and_no_other_moment_without_consent() {
    let mut group = alone_with_a_backup();
    ["k1", "k2", "k3"].iter().for_each(|key| write(&mut group, 1, key));
    let timeline = entry(group.file("backups/continuous"), "g0");
    let shown =
        |part: &PathBuf| group.must(&format!("backup restore {} --dry-run", part.display()));
    let parts = [group.file("backups"), group.file("backups/continuous"), timeline.clone()];
    for part in parts.into_iter().chain([".log", "origin"].map(|it| entry(timeline.clone(), it))) {
        let plan = shown(&part);
        assert!(plan["backup"]["keys"] == 3 && plan["newer"][0].is_null(), "{part:?}: {plan}");
    }
    let first = shown(&entry(timeline.clone(), ".snap"));
    assert_eq!(
        (&first["backup"]["keys"], &first["newer"][0]["is_certain"]),
        (&1.into(), &true.into())
    );
    group.says("backup restore backups", 4, "nothing was changed");
    group.says("snapshot restore backups", 4, "nothing was changed");
    let revision = &first["backup"]["revision"];
    group.says(&format!("backup restore backups --dry-run --at {revision}"), 0, "not etcd's");

    let later = console::render::time(server::clock::wall_ms() + 1_000);
    let restore = format!("backup restore backups --dry-run --at {later}");
    group.says(&restore, 7, "the backup ends at");
    group.says(&format!("{restore} --accept-loss"), 0, "the backup ends at");
    group.says(&format!("diff {revision} {later} --backup backups"), 0, "its end is shown");
    let undo = format!("undo --to {later} --prefix k --overwrite --backup backups --yes");
    group.says(&undo, 7, "the backup ends at");
}

#[test]
fn a_source_is_compared_with_the_place_where_the_target_has_its_backup() {
    let mut group = alone_with_a_backup();
    write(&mut group, 1, "k1");
    group.member(1).stop();
    shell(&group, "cp -a backups old && cp -a 1 survivor", 0, "");
    group.start(&[1]);
    write(&mut group, 1, "k2");
    group.member(1).wipe();
    group.start(&[1]);
    let volume = "--data-dir volume --backup-dir old --backup-to backups";
    for target in [&group.listed(&[1]), volume] {
        let plan =
            json(&group.says(&format!("backup restore old {target}"), 7, "has later writes"));
        assert!(plan["newer"][0]["source"].as_str().unwrap().ends_with("backups"), "{plan}");
        // A directory stands for its own state, so it is only a warning.
        group.says(&format!("backup restore survivor {target} --dry-run"), 0, "has later writes");
    }
    fs::write(group.file("away"), "no directory").unwrap();
    let away = "backup restore old --data-dir volume --backup-dir old --backup-to away";
    group.says(away, 7, "may have later writes");
    group.must(&format!("backup restore old {} --accept-loss", group.listed(&[1])));
    assert_eq!(count(&mut group), 1);
}

#[test]
fn a_survivor_that_has_less_than_the_backup_is_recovered_only_with_consent() {
    let mut group = Group::found(None, back_up);
    write(&mut group, 1, "k1");
    wait_for("the note of its backup", || group.file("1/continuous-backup").exists());
    group.member(1).stop();
    group.agreed();
    write(&mut group, 2, "k2");
    [2, 3].into_iter().for_each(|member| group.member(member).wipe());
    let recover = "member recover --data-dir 1 --yes";
    group.says(recover, 7, "has later writes");
    fs::remove_file(group.file("1/continuous-backup")).unwrap();
    group.says(&format!("{recover} --backup-to backups"), 7, "has later writes");
    group.start(&[2]);
    group.says(recover, 7, "has later writes");
    assert_eq!(group.must(&format!("{recover} --accept-loss"))["generation"], 1);
}

#[test]
fn etcds_files_are_restored_with_the_guards_and_a_second_run_changes_nothing() {
    let mut group = Group::default();
    group.start(&[1]);
    let log = forge::log_of(&[forge::put(MILVUS, "1", 0)]);
    forge::directory(&group.file("etcd/member"), &forge::database(3).unwrap(), &log).unwrap();
    let restore = format!("backup restore etcd {}", group.listed(&[1]));
    let restored = json(&group.says(&restore, 0, "allow-cleanup"));
    assert!(restored["key_revision"].as_i64() > Some(1_000_000_000), "{restored}");
    assert_eq!(count(&mut group), 3);
    shell(&group, "q health", 0, "garbage collection");
    assert_eq!(group.must(&restore)["created"], false);
    let piped = "q backup restore - --dry-run --skip-hash-check < etcd/member/snap/db";
    shell(&group, piped, 0, "etcd's snapshot -");
}

#[test]
fn a_standalone_without_data_waits_for_its_backup_to() {
    let mut machine = Machine::new(Group::default());
    let (far, away) = (machine.path("far"), machine.path("away"));
    machine.0.member(1).flags.push(format!("--backup-to={}", far.display()));
    machine.start();
    write(&mut machine.0, 1, "k1");
    machine.0.member(1).wipe();
    fs::remove_dir_all(machine.path("backups")).unwrap();
    fs::rename(&far, &away).and_then(|()| fs::write(&far, "no directory")).unwrap();
    machine.0.member(1).start();
    wait_for("it to wait", || machine.0.member(1).log().contains("waits to see"));
    // In one step, or it would find no backup and begin.
    renameat_with(CWD, &away, CWD, &far, RenameFlags::EXCHANGE).unwrap();
    wait_for("the refusal", || machine.0.member(1).ended().is_some());
    let advice = last_line(&mut machine);
    follow(&machine.0, &advice, "restored as group");
    assert_eq!(machine.start().count, 1);
}

#[test]
fn neither_a_stranger_nor_a_wrong_clock_makes_a_volume_old() {
    let mut machine = Machine::new(Group::default());
    machine.start();
    write(&mut machine.0, 1, "k1");
    machine.0.member(1).stop();

    // Another group is restored into the same place, and writes last.
    let mut stranger = Machine::new(Group::default());
    stranger.start();
    write(&mut stranger.0, 1, "k-theirs");
    stranger.0.member(1).wipe();
    stranger.0.must("backup restore backups --data-dir 1 --backup-dir backups");
    stranger.start();
    write(&mut stranger.0, 1, "k-later");
    stranger.0.member(1).stop();
    shell(&machine.0, &format!("cp -a {}/. backups", stranger.path("backups").display()), 0, "");
    assert_eq!(machine.start().count, 1);

    // Its own last file was saved while the clock was far ahead.
    machine.0.must("backup save saved");
    let group = machine.0.must("status")["cluster_id"].as_str().unwrap().to_owned();
    let file = format!("backups/quorate-29990101T000000.000Z-{}.snap", &group[..8]);
    machine.0.member(1).stop();
    fs::rename(machine.path("saved"), machine.path(&file)).unwrap();
    fs::rename(machine.path("1"), machine.path("old")).unwrap();
    machine.0.must(&format!("backup restore {file} --data-dir 1 --backup-dir backups"));
    machine.start();
    write(&mut machine.0, 1, "k2");
    machine.0.member(1).stop();
    assert_eq!(machine.start().count, 2);

    // The volume that was replaced is old, and the advice is its own successor.
    machine.0.member(1).wipe();
    fs::rename(machine.path("old"), machine.path("1")).unwrap();
    machine.refuses("last backup");
    let advice = last_line(&mut machine);
    follow(&machine.0, &advice, "old data is in");
    let again =
        "backup restore 1/quorate.before-* --data-dir 1 --backup-dir backups --replace-volume";
    shell(&machine.0, &format!("q {again} --dry-run"), 0, "1/quorate has later writes");
    assert_eq!(Vec::from_iter(machine.start().kvs.into_iter().map(|it| it.key)), ["k1", "k2"]);
}

#[test]
fn the_same_members_are_those_at_the_end_of_the_backup() {
    let mut group = alone_with_a_backup();
    let until_named = |group: &Group, members: &[u8]| {
        wait_for("the backup to name them", || {
            let plan = group.run("backup restore backups --same-members --dry-run");
            String::from_utf8_lossy(&plan.stderr).contains(&group.listed(members))
        });
    };
    write(&mut group, 1, "k1");
    back_up(group.add(None));
    group.start(&[2]);
    group.must(&format!("member add {}", group.listed(&[2])));
    until_named(&group, &[1, 2]);

    // No process that uploads has seen the next change happen.
    let flags = [1, 2].map(|number| group.member(number).flags.clone());
    for number in [1, 2] {
        group.member(number).stop();
        group.member(number).flags.retain(|flag| !flag.starts_with("--backup-"));
    }
    group.add(None);
    group.start(&[1, 2, 3]);
    group.must(&format!("member add {}", group.listed(&[3])));
    for (number, flags) in [1, 2].into_iter().zip(flags) {
        group.member(number).stop();
        group.member(number).flags = flags;
        group.start(&[number]);
    }
    until_named(&group, &[1, 2, 3]);
}

#[test]
fn a_test_restore_beside_a_group_that_goes_on_neither_stops_nor_replaces_it() {
    let mut real = Machine::new(Group::default());
    real.start();
    write(&mut real.0, 1, "k1");
    let (mut test, backups) = (Machine::new(Group::default()), real.path("backups"));
    let flags = &mut test.0.member(1).flags;
    flags.retain(|flag| !flag.starts_with("--backup-dir"));
    flags.push(format!("--backup-dir={}", backups.display()));
    test.0.must(&format!("backup restore {0} --data-dir 1 --backup-dir {0}", backups.display()));
    test.start();
    write(&mut real.0, 1, "k2");
    real.0.member(1).stop();
    write(&mut test.0, 1, "k-test");
    wait_for("its file", || test.0.member(1).log().contains(".snap keys=2"));
    test.0.member(1).stop();
    assert_eq!(real.start().count, 2);

    // A write that the backup lacks is not replaced without consent.
    real.0.member(1).stop();
    let timeline = entry(backups.join("continuous"), "g0");
    shell(
        &real.0,
        &format!("mkdir -p old/continuous; cp -a {} old/continuous", timeline.display()),
        0,
        "",
    );
    real.start();
    write(&mut real.0, 1, "k3");
    real.0.member(1).stop();
    let replace = "backup restore old --data-dir 1 --backup-dir old --replace-volume";
    real.0.says(replace, 7, "1/quorate has later writes");

    // Once it is lost, each of the two gets a command that works.
    fs::remove_dir_all(real.path("1")).unwrap();
    real.refuses("--timeline g1");
    let advice = last_line(&mut real);
    let command = advice.split('`').find(|it| it.contains("--timeline g0")).unwrap();
    follow(&real.0, &format!("`{command}`"), "restored as group");
    assert_eq!(real.start().count, 3);
}
