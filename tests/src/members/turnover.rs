//! Replaces every member of a busy group, grows it to five and shrinks it again. Fails if a write
//! is lost or anything moves; how long writers waited is for the caller to judge.

use std::time::Duration;

use serde_json::json;

use super::{Crowd, Group, MEMBERS, Workers, placement};

/// Each step with the longest gap of any client, and the number of acknowledged writes.
pub fn run(clients: usize) -> (Vec<(String, Duration)>, usize) {
    let mut group = Group::found(None, |_| {});
    let workers = Workers::serving(&group);
    let work = || ["registered", "starting", "loading"].map(|word| workers.count(word));
    let before = (placement(&group), work());
    let crowd = Crowd::start(&mut group, clients);
    let mut gaps = Vec::new();
    for number in MEMBERS {
        // The hardest case: it leads when it is stopped.
        group.must(&format!("member transfer-leader --to {number}"));
        group.member(number).stop();
        group.member(number).wipe();
        group.start(&[number]);
        let replaced = group.must(&format!("member replace {number}"));
        assert_eq!(replaced, json!({"changed": true, "voters": MEMBERS, "learners": []}));
        group.agreed();
        gaps.push((format!("replace {number}"), crowd.take_longest_gap()));
    }
    for number in [4, 5] {
        group.start(&[number]);
        let added = group.must(&format!("member add {}", group.listed(&[number])));
        assert_eq!(added["voters"], json!((1..=number).collect::<Vec<_>>()));
        group.agreed();
        gaps.push((format!("add {number}"), crowd.take_longest_gap()));
    }
    group.must("member transfer-leader --to 5");
    for number in [5, 4] {
        let removed = group.must(&format!("member remove {number}"));
        assert_eq!(removed["voters"], json!((1..number).collect::<Vec<_>>()));
        group.member(number).stop();
        gaps.push((format!("remove {number}"), crowd.take_longest_gap()));
    }
    let acknowledged = crowd.acknowledged();
    drop(crowd);
    group.must_have(acknowledged.iter());
    assert_eq!(group.must("member witness")["equal"], true);
    assert_eq!((placement(&group), work()), before, "nothing has moved");
    (gaps, acknowledged.len())
}
