//! What `diff` and `undo` read, and how the past stays within a member's memory.

use super::undo::Play;
use super::*;

fn revision(play: &mut Play) -> u64 {
    play.0.status(play.1).unwrap().header.unwrap().revision
}

#[test]
fn writes_of_keys_are_compared_and_undone_without_a_snapshot() {
    let mut play = Play(Group::alone(), 1);
    play.txn(txn((0..100).map(|number| Op::RequestPut(put(format!("a/{number}"), 3))))).unwrap();
    let first = revision(&mut play);
    play.put("a/20", "changed", 0);
    play.put("b", "new", 0);
    let deleted = play.delete("a/1");
    play.0.must("balance pause --reason test");
    play.put("a/10", "later", 0);
    // More than a member keeps of its log, and the two snapshots that it keeps are both later.
    for _ in 0..2 {
        (0..36).for_each(|_| play.txn(txn([Op::RequestPut(put("c", 1 << 20))])).unwrap());
        play.0.must("snapshot take");
    }
    let operator = play.0.member(1).operator.clone();
    wait_for("the log to be purged", || {
        let timeline = play.0.runtime.block_on(operator.get_timeline(Default::default()));
        timeline.unwrap().oldest.unwrap().revision > deleted
    });
    let counts = |line: String| {
        let sections = play.0.must(&line)["sections"].take();
        assert_eq!(sections.as_array().unwrap().len(), 1, "{sections}");
        ["added", "removed", "changed"].map(|name| sections[0][name].as_u64().unwrap())
    };
    assert_eq!(counts(format!("diff {} {deleted}", deleted - 1)), [0, 11, 0]);
    assert_eq!(counts(format!("diff {first} {deleted}")), [1, 11, 1]);
    assert_eq!(counts(format!("diff {deleted} {first}")), [11, 1, 1]);
    let with_pause = play.0.run(&format!("diff {first}"));
    assert!(String::from_utf8(with_pause.stderr).unwrap().contains("out of reach"));
    let plan = play.0.must(&format!("undo --prefix a/ --to {first} --overwrite --yes"));
    assert_eq!([&plan["put_back"], &plan["overwritten"], &plan["deleted"]], [10, 2, 0]);
    assert_eq!(play.read("a/").kvs.iter().filter(|it| it.value.len() == 3).count(), 100);
}

#[test]
fn an_undo_that_a_member_has_no_room_for_is_refused_in_its_preview() {
    let mut group = Group::found(None, |_| {});
    let leader = group.agreed().0;
    // Not the first, which commands ask: it has no room for the backup that is advised.
    let small = tests::members::others(leader).into_iter().max().unwrap();
    let channel = connect(&mut group, leader);
    group.runtime.block_on(fill(&channel, 15_000, 1_000));
    let mut play = Play(group, leader);
    let deleted = play.delete("k");
    play.0.member(small).stop();
    play.0.member(small).flags.push(format!("--memory-bytes={}", 96 << 20));
    play.0.start(&[small]);
    play.0.agreed();
    let preview = format!("undo {deleted}");
    wait_for("the leader to learn of the limit", || !play.0.run(&preview).status.success());
    for line in [preview.clone(), format!("{preview} --yes")] {
        play.0.says(&line, 4, &format!("on every member, but member {small} uses"));
    }
    assert_eq!(play.read("k").count, 0);
    let said = String::from_utf8(play.0.run(&preview).stderr).unwrap();
    play.0.must(&said.split('`').nth(1).unwrap().replace("quorate ", ""));
    assert_eq!(play.0.must(&format!("{preview} --prefix k0001 --yes"))["put_back"], 100);
}
