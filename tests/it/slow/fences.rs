//! Goal: one list of endpoints never leads to two groups that serve, and no fence hits a group that
//! was not replaced. Method: real processes and the command line; `stack` measures how soon.

use std::net::TcpStream;

use proto::etcdserverpb::PutRequest;
use serde_json::json;
use tests::members::{AS_MEMBER, Group, MEMBERS};
use tests::processes::{json, wait_for};

fn put(group: &mut Group, member: u8, key: &'static str) {
    let (mut keys, put) =
        (group.keys(member), PutRequest { key: key.into(), ..Default::default() });
    wait_for("a write", || group.runtime.block_on(keys.put(put.clone())).is_ok());
}

fn at(group: &mut Group, member: u8, line: &str) -> String {
    format!("{line} --coordinators {}", group.member(member).addresses.client)
}

/// Waits until `health` at this member exits with 6 and has all these words.
fn is_unhealthy(group: &mut Group, member: u8, words: &[&str]) {
    let health = at(group, member, "health");
    wait_for(&format!("{words:?} in the health of member {member}"), || {
        let output = group.run(&health);
        let said = String::from_utf8_lossy(&output.stdout);
        output.status.code() == Some(6) && words.iter().all(|word| said.contains(word))
    });
}

fn is_fenced(group: &mut Group, member: u8) {
    is_unhealthy(group, member, &[&format!("member {member} is fenced"), "member unfence"]);
    let (etcd, data) = (group.member(member).addresses.etcd.clone(), &group.member(member).data);
    wait_for("the etcd port to close", || TcpStream::connect(&etcd).is_err());
    wait_for("the fence to be stored", || data.join("fenced").exists());
    assert!(!group.status(member).unwrap().ready);
}

fn kill_all(group: &mut Group) {
    group.members.iter_mut().for_each(|member| member.kill());
}

#[test]
fn old_members_are_fenced_after_a_recover_until_it_is_undone() {
    let mut group = Group::found(None, |_| {});
    put(&mut group, 1, "k-before");
    kill_all(&mut group);
    let recovered = group.must("member recover --data-dir 1 --yes");
    // The old group is at work, with a leader, when the new one comes up.
    group.start(&[2, 3]);
    put(&mut group, 2, "k-meanwhile");
    group.start(&[1]);
    for old in [2, 3] {
        is_fenced(&mut group, old);
        let address = group.member(old).addresses.peer.clone();
        is_unhealthy(&mut group, 1, &["old_member_running", &address]);
    }
    let new = recovered["cluster_id"].as_str().unwrap();
    is_unhealthy(&mut group, 2, &["stop the old members [2, 3]", new]);
    let stale = at(&mut group, 2, "--consistency stale");
    group.says(&format!("channel list --timeout 2s {stale}"), 5, "is fenced");
    group.says(&format!("snapshot save old {stale}"), 0, "`--generation` above");
    assert_eq!(group.must("snapshot restore old --dry-run")["backup"]["keys"], 2);
    group.says("member unfence", 4, "stop");
    let operator = group.member(2).operator.clone();
    let refused = group.runtime.block_on(operator.unfence()).unwrap_err();
    assert_eq!(refused.reason(), Some("GROUP_RUNNING"));
    group.member(3).kill();
    group.says("member recover --data-dir 3 --yes", 4, "has already replaced this one");

    group.member(1).wipe();
    group.says("snapshot restore 3 --dry-run", 4, "`--generation 2`");
    group.start(&[1, 3]);
    is_fenced(&mut group, 3);
    let unfence = at(&mut group, 2, "member unfence");
    assert_eq!(group.must(&unfence)["unfenced"], json!([2, 3]));
    assert_eq!(group.must("member unfence")["unfenced"], json!([]));
    put(&mut group, 2, "k-after");
    group.must("member replace 1");
    group.must_have(["k-before", "k-meanwhile", "k-after"].map(Into::into).iter());
}

#[test]
fn a_restore_is_refused_while_the_group_lives_and_fences_it_afterwards() {
    let mut group = Group::secured(&MEMBERS, |_| {});
    group.must("snapshot save backup");
    group.member(1).wipe();
    group.start(&[1]);
    let restore = |group: &Group, file: &str, members: &[u8]| {
        format!("snapshot restore {file} {} {AS_MEMBER}", group.listed(members))
    };
    group.says(&restore(&group, "backup", &[1]), 4, "`quorate member replace`");

    // What is left has no quorum, and need not be stopped.
    group.member(2).wipe();
    group.start(&[2]);
    let first = group.must(&restore(&group, "backup", &[1, 2]));
    is_fenced(&mut group, 3);
    group.member(3).kill();
    let again = json(&group.says(&restore(&group, "backup", &[1, 2]), 0, "already restored"));
    assert_eq!((&again["cluster_id"], &again["created"]), (&first["cluster_id"], &json!(false)));
    group.says(&restore(&group, "backup", &[1]), 4, "overwrites nothing");
}

#[test]
fn all_earlier_groups_are_fenced_by_any_member_of_the_last() {
    let mut group = Group::found(None, |_| {});
    group.must("snapshot save first");
    kill_all(&mut group);
    for (number, from, to) in [(4, "first", "second"), (5, "second", "third")] {
        group.start(&[number]);
        group.must(&format!("snapshot restore {from} {}", group.listed(&[number])));
        group.must(&format!("snapshot save {to}"));
        group.member(4).kill();
    }
    // Only a member that was added later has an address that the first group knows.
    group.member(1).wipe();
    group.start(&[1]);
    group.must(&format!("member add {}", group.listed(&[1])));
    group.start(&[2]);
    is_fenced(&mut group, 2);
    is_unhealthy(&mut group, 5, &["member 2 of the replaced group"]);
}

#[test]
fn a_copy_elsewhere_and_a_strangers_group_fence_nobody() {
    let mut group = Group::found(None, |_| {});
    group.must("snapshot save ours");
    group.start(&[4]);
    group.must(&format!("snapshot restore ours {}", group.listed(&[4])));
    group.says("health", 6, "different groups");
    MEMBERS.into_iter().for_each(|member| group.member(member).kill());
    // It is of a later generation too, and has the address of member 1.
    let stranger = Group::found(None, |_| {});
    stranger.must(&format!("snapshot save {}", group.file("theirs").display()));
    drop(stranger);
    group.member(1).wipe();
    group.start(&[1]);
    group.must(&format!("snapshot restore theirs {}", group.listed(&[1])));
    group.start(&[2, 3]);
    for member in [2, 3] {
        let health = at(&mut group, member, "health");
        wait_for("the stranger to be met", || {
            let output = group.run(&health);
            let said = String::from_utf8_lossy(&output.stdout);
            output.status.success() && said.contains("is not that member")
        });
    }
    for member in [1, 2, 3, 4] {
        put(&mut group, member, "k");
        assert!(!group.member(member).log().contains("is fenced"));
    }
}

#[test]
fn no_copy_takes_an_address_of_a_living_group_under_any_number() {
    let mut group = Group::found(None, |_| {});
    group.must("snapshot save backup");
    group.member(3).wipe();
    group.add(None).addresses = group.members[2].addresses.clone();
    group.start(&[4, 5]);
    put(&mut group, 1, "k");
    group.says(&format!("snapshot restore backup {}", group.listed(&[4])), 4, "still running");
    let copy = at(&mut group, 5, "");
    group.must(&format!("snapshot restore backup {} {copy}", group.listed(&[5])));
    group.says(&format!("member add {} {copy}", group.listed(&[4])), 4, "still running");
    put(&mut group, 1, "k");
}

#[test]
fn a_later_group_fences_an_earlier_one_of_the_same_generation() {
    let mut group = Group::alone();
    group.must("snapshot save backup");
    for members in [&[1, 2][..], &[1]] {
        kill_all(&mut group);
        group.member(1).wipe();
        group.start(members);
        group.must(&format!("snapshot restore backup --generation 1 {}", group.listed(members)));
        std::fs::remove_file(group.file("quorate-generation")).unwrap();
        wait_for("the second member to know its lineage", || group.file("2/lineage").exists());
    }
    group.start(&[2]);
    is_fenced(&mut group, 2);
    is_unhealthy(&mut group, 1, &["member 2 of the replaced group"]);
    let both = json(&group.says("health", 6, "different groups"));
    assert!(both["findings"].to_string().contains("member 2"), "{both}");
}

#[test]
fn a_group_of_one_is_fenced_at_an_address_of_its_successor() {
    let mut group = Group::alone();
    group.must("snapshot save backup");
    group.member(1).kill();
    group.member(1).data = group.file("new");
    group.start(&MEMBERS);
    group.must(&format!("snapshot restore backup {}", group.listed(&MEMBERS)));
    wait_for("the second member to know its lineage", || group.file("2/lineage").exists());
    group.agreed();
    group.member(1).kill();
    group.member(1).data = group.file("1");
    group.start(&[1]);
    is_fenced(&mut group, 1);
    is_unhealthy(&mut group, 2, &["member 1 of the replaced group"]);
}

#[test]
fn a_member_of_a_copy_that_is_started_at_a_wrong_address_fences_nobody() {
    let mut group = Group::found(None, |_| {});
    group.must("snapshot save backup");
    group.start(&[4, 5]);
    group.must(&format!("snapshot restore backup {}", group.listed(&[4, 5])));
    [3, 4, 5].into_iter().for_each(|member| group.member(member).kill());
    group.member(4).addresses = group.members[2].addresses.clone();
    group.start(&[4]);
    // Several rounds of probes.
    let begun = std::time::Instant::now();
    while begun.elapsed().as_secs() < 3 {
        assert!(!group.member(1).log().contains("is fenced"));
        put(&mut group, 1, "k");
    }
}
