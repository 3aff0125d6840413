//! Goal: what is left of a group without a quorum becomes a new one, deliberately and only then.
//! Method: real processes and the command line.

use std::fs;

use serde_json::json;
use tests::members::{Crowd, Group};
use tests::processes::{json, wait_for};

#[test]
fn the_last_of_three_becomes_a_group_and_grows_to_three_again() {
    let mut group = Group::found(None, |_| {});
    let crowd = Crowd::start(&mut group, 8);
    group.says("member recover --data-dir 1 --yes", 4, "in use");
    group.member(2).wipe();
    // From here on no write is acknowledged without the survivor.
    group.agreed();
    group.must("snapshot take");
    crowd.take_longest_gap();
    group.member(1).kill();
    group.says("member recover --data-dir 1 --yes", 4, "the quorum is not lost");
    group.member(3).wipe();
    let acknowledged = crowd.acknowledged();
    drop(crowd);

    let shown = json(&group.says("member recover --data-dir 1", 4, "nothing was changed"));
    assert_eq!(shown["members_lost"], json!([2, 3]));
    let after = format!("after its entry {}", shown["last_index"]);
    assert!(shown["may_be_missing"].as_str().unwrap().contains(&after));
    let recovered = group.must("member recover --data-dir 1 --yes");
    assert_eq!(recovered["state"], shown["state"]);
    group.must("log inspect 1/before-recovery-1");
    group.start(&[1, 2, 3]);
    for number in [2, 3] {
        group.must(&format!("member add {}", group.listed(&[number])));
    }
    group.must_have(acknowledged.iter());
    assert!(group.member(2).log().contains("installed a snapshot from the leader"));
    assert_eq!(group.must("member witness")["equal"], true);
    group.member(1).kill();
    group.must("channel add --collection 1 a");
}

#[test]
fn a_member_on_an_old_volume_does_not_count_as_a_survivor() {
    let mut group = Group::found(None, |_| {});
    let (data, old) = (group.member(3).data.clone(), group.file("old"));
    group.member(3).kill();
    fs::rename(&data, &old).unwrap();
    group.start(&[3]);
    group.must("member replace 3");
    group.must("channel add --collection 1 a");
    group.agreed();
    group.member(1).kill();
    group.member(2).wipe();
    group.member(3).wipe();
    fs::rename(old, data).unwrap();
    // Without a leader, it learns from any other member that it was replaced.
    group.start(&[1, 3]);
    let is_told = || group.member(3).log().contains("runs on an old volume");
    wait_for("the old volume to learn of its replacement", is_told);
    group.member(3).kill();
    group.says("member recover --data-dir 3 --yes", 4, "member 1 has newer data");
    group.member(1).kill();
    group.start(&[3]);
    let recovered = group.must("member recover --data-dir 1 --yes");
    assert_eq!(recovered["members_lost"], json!([2, 3]));
}

/// The remedy of the first finding that has these words, once `health` has one.
fn remedy_for(group: &Group, words: &str) -> String {
    let mut remedy = None;
    wait_for(words, || {
        let told = serde_json::from_slice(&group.run("health").stdout).unwrap_or(json!({}));
        let mut findings = told["findings"].as_array().into_iter().flatten();
        let found = findings.find(|it| it["text"].as_str().unwrap().contains(words));
        remedy = found.map(|it| it["remedy"].as_str().unwrap().to_owned());
        remedy.is_some()
    });
    remedy.unwrap()
}

#[test]
fn an_old_volume_is_called_that_without_a_quorum_and_without_any_other_member() {
    let mut group = Group::found(None, |_| {});
    let (data, old, new) = (group.member(3).data.clone(), group.file("old"), group.file("new"));
    group.member(3).kill();
    fs::rename(&data, &old).unwrap();
    group.start(&[3]);
    group.must("member replace 3");
    group.must("channel add --collection 1 a");
    group.agreed();
    group.member(3).kill();
    fs::rename(&data, &new).unwrap();
    fs::rename(old, &data).unwrap();
    group.start(&[3]);
    wait_for("it to learn", || group.member(3).log().contains("runs on an old volume"));

    group.member(2).kill();
    remedy_for(&group, "there is no leader");
    assert_eq!(remedy_for(&group, "old volume"), "start it on its newest volume");

    group.member(1).kill();
    group.member(3).kill();
    group.says("member recover --data-dir 3", 4, "this is an old volume");
    group.start(&[3]);
    group.says("health --timeout 3s", 5, "start it on its newest volume");

    group.member(3).wipe();
    fs::rename(new, data).unwrap();
    group.start(&[1, 3]);
    group.must("channel add --collection 1 b");
    assert_eq!(group.must("channel list")[0]["name"], "a");
}

#[test]
fn if_only_an_empty_member_answers_the_others_are_to_be_started() {
    let mut group = Group::found(None, |_| {});
    group.member(3).wipe();
    group.start(&[3]);
    wait_for("it to learn", || group.member(3).log().contains("has lost its data"));
    group.member(1).kill();
    group.member(2).kill();
    let remedy = remedy_for(&group, "");
    assert!(remedy.starts_with("start what does not answer at "), "{remedy}");
}

#[test]
fn of_two_survivors_only_the_newer_is_recovered_and_the_other_is_passed_over() {
    let mut group = Group::default();
    let all = [1, 2, 3, 4, 5];
    group.start(&all);
    group.must(&format!("member bootstrap {}", group.listed(&all)));
    group.agreed();
    group.member(1).stop();
    group.member(5).wipe();
    group.must("channel add --collection 1 a");
    group.member(2).kill();
    group.member(3).wipe();
    group.member(4).wipe();
    group.start(&[2]);
    group.says("snapshot save backup --timeout 1s", 5, "--consistency stale");
    group.says("member recover --data-dir 1 --yes", 4, "member 2 has a newer log");
    group.member(2).kill();
    group.start(&[1]);
    assert_eq!(group.must("member recover --data-dir 2 --yes")["members_running"], json!([1]));
    group.start(&[2]);
    assert_eq!(json(&group.says("channel list", 0, "different groups"))[0]["name"], "a");
}

#[test]
fn a_recover_that_was_cut_short_or_is_finished_can_be_repeated() {
    let mut group = Group::found(None, |_| {});
    group.must("channel add --collection 1 a");
    let (leader, _) = group.agreed();
    group.members.iter_mut().for_each(|member| member.kill());
    let recover = format!("member recover --data-dir {leader} --yes");
    let (first, dir) = (group.must(&recover), group.member(leader).data.clone());
    let names = ["FORMAT", "high-water", "journal", "snapshots"];
    for missing in 0..=names.len() {
        if missing > 0 {
            // The old files have moved out, and so many of the new ones have not moved in.
            fs::rename(dir.join("before-recovery-1"), dir.join("recovery")).unwrap();
            fs::create_dir(dir.join("recovery/new")).unwrap();
        }
        for name in &names[..missing] {
            fs::rename(dir.join(name), dir.join("recovery/new").join(name)).unwrap();
        }
        assert_eq!(group.must(&recover)["cluster_id"], first["cluster_id"]);
    }
    group.start(&[leader]);
    assert_eq!(group.must("channel list")[0]["name"], "a");
}

#[test]
fn the_settings_of_sled_are_rebuilt_and_its_lost_data_is_named() {
    let mut group = Group::alone();
    group.must("channel add --collection 1 a");
    let keys = group.member(1).data.join("journal/keys");
    let whole = fs::read(keys.join("conf")).unwrap();
    for at in [0, 15, whole.len() - 1] {
        group.member(1).kill();
        let mut damaged = whole.clone();
        damaged[at] ^= 1;
        fs::write(keys.join("conf"), damaged).unwrap();
        group.start(&[1]);
        assert_eq!(group.must("channel list")[0]["name"], "a");
    }
    group.member(1).kill();
    fs::remove_file(keys.join("db")).unwrap();
    group.says("snapshot restore 1 --dry-run", 0, "keys/db is missing");
    group.member(1).start();
    wait_for("the start to fail", || group.member(1).ended().is_some());
    assert!(group.member(1).log().contains("keys/db is missing"));
}

#[test]
fn offline_commands_need_no_temporary_folder_and_leave_no_copy() {
    let mut group = Group::alone();
    group.member(1).stop();
    let dir = group.member(1).data.clone();
    let before = dir.read_dir().unwrap().count();
    group.environment.push(("TMPDIR", "/dev/null/none"));
    group.must("log inspect 1");
    group.must("snapshot restore 1 --dry-run");
    assert_eq!(dir.read_dir().unwrap().count(), before);
}
