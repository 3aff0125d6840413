//! Goal: the members of a group can be changed while it works, and a mistake is refused with its
//! remedy. Method: real processes and the command line.

use std::io::Write;
use std::net::TcpStream;

use rustix::process::Signal;
use serde_json::json;
use tests::members::{Group, MEMBERS, Workers, Writer, others, turnover};
use tests::processes::wait_for;

/// Waits until a member that is not ready gives this as its only reason.
fn complains(group: &mut Group, number: u8, text: &str) {
    let mut page = String::new();
    wait_for(text, || {
        let mut http = TcpStream::connect(&group.member(number).addresses.http).unwrap();
        http.write_all(b"GET /readyz?verbose HTTP/1.0\r\n\r\n").unwrap();
        page = std::io::read_to_string(http).unwrap();
        page.contains(text) && page.contains(" 503 ")
    });
    assert!(!page.contains("bootstrap") && !page.contains("no leader with a quorum"), "{page}");
}

#[test]
fn every_member_is_replaced_under_load_and_nothing_is_lost_or_moved() {
    let (_, writes) = turnover::run(8);
    assert!(writes > 0);
}

#[test]
fn a_wiped_member_names_its_group_and_founds_no_second_one() {
    let mut group = Group::found(None, |_| {});
    let cluster = group.status(1).unwrap().header.unwrap().cluster_id;
    group.member(2).wipe();
    group.start(&[2]);
    complains(&mut group, 2, &cluster);
    let remedy = "quorate member replace 2";
    for listed in [&[2][..], &[1, 2, 3], &[2, 1, 3]] {
        group.says(&format!("member bootstrap {}", group.listed(listed)), 4, remedy);
    }
    group.says(&format!("member add {}", group.listed(&[2])), 4, remedy);
    let addresses = group.member(2).addresses.clone();
    group.says(
        &format!("channel list --timeout 3s --coordinators {}", addresses.client),
        5,
        remedy,
    );
    assert!(TcpStream::connect(&addresses.etcd).is_err(), "clients of etcd go elsewhere");
    assert_eq!(group.must("member replace 2")["changed"], true);
    assert_eq!(group.must("member replace 2")["changed"], false);
    wait_for("its port to open", || TcpStream::connect(&addresses.etcd).is_ok());
}

#[test]
fn an_empty_member_rejoins_by_itself_under_writes() {
    let mut group = Group::found(None, |member| member.flags.push("--auto-rejoin".into()));
    let (leader, _) = group.agreed();
    let [wiped, other] = others(leader);
    let writer = Writer::start(&mut group, other);
    group.member(wiped).wipe();
    group.start(&[wiped]);
    wait_for("its etcd port", || TcpStream::connect(&group.member(wiped).addresses.etcd).is_ok());
    wait_for("its vote", || {
        let members = group.must("member list");
        members.as_array().unwrap().iter().all(|it| it["voter"] == true)
    });
    // From here on, no write is acknowledged without it.
    group.member(leader).stop();
    writer.wait_for_more(20);
    writer.finish(&mut group);
}

#[test]
fn two_groups_behind_one_list_of_addresses_are_noticed() {
    let mut group = Group::default();
    group.start(&[1, 2]);
    for number in [1, 2] {
        group.must(&format!("member bootstrap {}", group.listed(&[number])));
    }
    group.says("channel add --collection 1 a", 4, "different groups");
    group.says("health", 6, "different groups");
    let workers = Workers::start(&group, &["data"]);
    wait_for("the worker to say so", || workers.count("different groups") == 1);
    assert_eq!(workers.count("registered"), 0);
    group.member(2).stop();
    wait_for("the worker to register", || workers.count("registered") == 1);
}

#[test]
fn a_small_group_is_warned_and_grows_from_one_to_five_and_back() {
    let mut group = Group::default();
    group.start(&[1, 2, 3, 4, 5]);
    group.says(&format!("member bootstrap {}", group.listed(&[1])), 0, "loses everything");
    group.must("channel add --collection 1 a");
    group.says(&format!("member add {}", group.listed(&[2])), 0, "the loss of either");
    let learner = group.must(&format!("member add --learner {}", group.listed(&[3])));
    assert_eq!(learner, json!({"changed": true, "voters": [1, 2], "learners": [3]}));
    group.member(3).wipe();
    group.start(&[3]);
    assert_eq!(group.must("member replace 3"), learner);
    for number in 3..=5 {
        group.must(&format!("member add {}", group.listed(&[number])));
    }
    group.agreed();
    for number in 1..=4 {
        group.must(&format!("member remove {number}"));
        complains(&mut group, number, "was removed");
    }
    group.says("member remove 5", 4, "only voter");
    group.says(&format!("member add {}", group.listed(&[1])), 4, "empty directory");
    // Those who were removed come first in the list, and answer not even with what is old.
    group.must("channel add --collection 1 b");
    assert_eq!(group.must("channel list --consistency stale")[1]["name"], "b");
    let verdict = tests::processes::json(&group.run("health"));
    assert_ne!(verdict["findings"][0]["reason"], "member_shut_out");
}

#[test]
fn the_same_bootstrap_again_succeeds_and_another_is_refused() {
    let mut group = Group::default();
    group.start(&MEMBERS);
    let elsewhere = group.add(None).addresses.client.clone();
    let found = format!("member bootstrap {} --coordinators {elsewhere}", group.listed(&MEMBERS));
    assert_eq!(group.must(&found)["created"], true);
    // What is reported as founded outlives its founder.
    group.member(1).kill();
    group.must("member list");
    group.agreed();
    let again = group.must(&format!("member bootstrap {}", group.listed(&[3, 1, 2])));
    assert_eq!(again["created"], false);
    group.says(&format!("member bootstrap {}", group.listed(&[1, 2])), 4, "other members");
}

#[test]
fn a_bootstrap_names_the_member_that_hangs_and_can_be_repeated() {
    let mut group = Group::default();
    group.start(&MEMBERS);
    let found = format!("member bootstrap {} --timeout 60s", group.listed(&MEMBERS));
    for number in [2, 3] {
        group.member(number).signal(Signal::STOP);
        let failed = group.says(&found, 4, &format!("member {number} ("));
        assert!(String::from_utf8_lossy(&failed.stderr).contains("run the same command again"));
        group.member(number).signal(Signal::CONT);
    }
    assert_eq!(group.must(&found)["created"], true);
    group.member(1).signal(Signal::STOP);
    group.says(&found.replace("60s", "1s"), 5, "run the same command again");
}

#[test]
fn a_member_at_a_new_address_says_so_and_is_updated() {
    let mut group = Group::found(None, |_| {});
    group.member(3).stop();
    group.relocate(3);
    let update = format!("member update {}", group.listed(&[3]));
    group.says(&update, 4, "does not answer");
    group.start(&[3]);
    complains(&mut group, 3, &update);
    group.must(&update);
    group.agreed();
    group.member(1).kill();
    group.must("channel add --collection 1 a");
}

#[test]
fn one_command_gives_all_members_new_addresses_and_changes_nothing_else() {
    let mut group = Group::found(None, |_| {});
    group.must("channel add --collection 1 kept");
    let cluster_id = |group: &mut Group| group.status(1).unwrap().header.unwrap().cluster_id;
    let before = cluster_id(&mut group);
    let restart = |group: &mut Group, moves: bool| {
        for number in MEMBERS {
            group.member(number).kill();
            if moves {
                group.relocate(number);
            }
        }
        group.start(&MEMBERS);
    };
    restart(&mut group, true);
    let own = format!("member update {}", group.listed(&[1]));
    complains(&mut group, 1, &format!("`quorate {own} 2=PEER,CLIENT 3=PEER,CLIENT`"));
    let mixed_up = group.listed(&[3]).replacen('3', "2", 1);
    group.says(&format!("{own} {mixed_up}"), 4, "member 3 answers");
    let update = format!("member update {}", group.listed(&MEMBERS));
    assert_eq!(group.must(&update)["changed"], true);
    assert_eq!(group.must(&update)["changed"], false);
    group.agreed();
    restart(&mut group, false);
    group.agreed();
    group.must("channel add --collection 1 later");
    assert_eq!(group.must("channel list").as_array().unwrap().len(), 2);
    assert_eq!(cluster_id(&mut group), before);
}

#[test]
fn changes_that_would_do_harm_are_refused_with_their_reason() {
    let mut group = Group::found(None, |_| {});
    group.start(&[4]);
    let fourth = group.listed(&[4]);
    group.says("member remove 9", 3, "UNKNOWN_MEMBER");
    group.says(&format!("member add {}", fourth.replacen('4', "5", 1)), 4, "member 4 answers");
    group.says(&format!("member add {}", fourth.replacen('4', "1", 1)), 4, "another number");
    group.says(&format!("member update {}", fourth.replacen('4', "1", 1)), 4, "member 4 answers");
    group.says(&format!("member replace 2 --by {}", group.listed(&[3])), 4, "votes already");
    group.member(3).stop();
    group.says("member remove 2", 4, "QUORUM_AT_RISK");
    group.says("member replace 3", 4, "MEMBER_UNREACHABLE");
    assert_eq!(group.must("member list").as_array().unwrap().len(), MEMBERS.len());
    let replaced = group.must(&format!("member replace 3 --by {fourth}"));
    assert_eq!(replaced, json!({"changed": true, "voters": [1, 2, 4], "learners": []}));
    group.start(&[3]);
    complains(&mut group, 3, "was removed");
    group.start(&[5]);
    group.must("member transfer-leader --to 1");
    let replaced = group.must(&format!("member replace 1 --by {}", group.listed(&[5])));
    assert_eq!(replaced["voters"], json!([2, 4, 5]), "a leader hands over first");
}

#[test]
fn a_bootstrap_sets_the_quota_however_soon_the_level_is_raised() {
    for _ in 0..5 {
        let mut group = Group::default();
        group.start(&[1]);
        group.must(&format!("member bootstrap --quota-for-memory 1GiB {}", group.listed(&[1])));
        let quota = group.must("settings get etcd_quota_bytes");
        assert_eq!(quota["value"].as_str().unwrap().parse::<u64>().unwrap() >> 20, 742);
    }
}
