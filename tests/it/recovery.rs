//! Goal: what is left of a group without a quorum becomes a new one, deliberately and only then.
//! Method: real processes and the command line.

use serde_json::json;
use tests::members::{Crowd, Group};
use tests::processes::json;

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
    assert_eq!(group.must("member witness")["equal"], true);
    group.member(1).kill();
    group.must("channel watch --collection 1 a");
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
    group.must("channel watch --collection 1 a");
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
