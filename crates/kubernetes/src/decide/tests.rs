//! Pictures are written with one word for each seat. It begins with `new` or `old` for the pod's
//! template, and goes on with what is wrong there. Member 1 leads.

use super::*;
use crate::observe::Pod;

fn seat(member: u64, word: &str) -> (Seat, Option<Standing>) {
    let has = |what| word.split('-').any(|it| it == what);
    let is_down = has("down") || has("crashing") || has("gone");
    let data = match () {
        () if is_down || has("unreached") => Data::Unknown("refused".into()),
        () if has("empty") => Data::Empty,
        () => Data::Of("group".into()),
    };
    let is_sound = data == Data::Of("group".into()) && !has("lagging");
    let pod = Pod {
        is_current: has("new"),
        is_ready: !(is_down || has("empty") || has("lagging") || has("unready")),
        is_terminating: has("terminating"),
        keeps_crashing: has("crashing"),
        obstacle: has("crashing").then(|| "unknown flag".into()),
        ..Pod::default()
    };
    let standing = Standing {
        member,
        voter: !has("learner"),
        reachable: !is_down,
        trouble: (!is_sound).then(|| "is not ready".into()),
        ..Standing::default()
    };
    let (pod, pod_name) = ((!has("gone")).then_some(pod), format!("q-{member}"));
    let seat = Seat { member, pod_name, pod, claim_is_deleted: has("unclaimed"), data };
    (seat, (!has("outside")).then_some(standing))
}

/// The seats after the first `wanted` have voters, but are not to be.
fn picture(words: &str, wanted: usize) -> Picture {
    let (mut seats, members): (Vec<_>, Vec<_>) =
        (1..).zip(words.split(' ')).map(|(member, word)| seat(member, word)).unzip();
    let members = Vec::from_iter(members.into_iter().flatten());
    let voters = members.iter().filter(|it| it.voter);
    let serving = voters.clone().filter(|it| {
        it.reachable && !seats.iter().any(|seat| seat.member == it.member && seat.is_empty())
    });
    let has_quorum = serving.count() > voters.count() / 2;
    let surplus = seats.drain(wanted.min(seats.len())..).map(|seat| seat.member).collect();
    let roll = if has_quorum { Ok(Roll { leader: 1, members }) } else { Err("no quorum".into()) };
    Picture { seats, roll, surplus }
}

fn step(words: &str) -> Step {
    roll_out(&picture(words, 5))
}

#[track_caller]
fn assert_waits(step: Step, reason: &str) {
    assert!(matches!(&step, Step::Wait(why) if why.contains(reason)), "{step:?}");
}

#[test]
fn followers_restart_first_and_the_leader_last() {
    assert_eq!(step("old old old"), Step::Restart(2));
    assert_eq!(step("old new old"), Step::Restart(3));
    assert_eq!(step("old new new"), Step::Restart(1));
    assert_eq!(step("new new new"), Step::Done);
}

#[test]
fn a_pod_that_is_down_goes_first_even_without_a_quorum() {
    assert_eq!(step("old old old-down"), Step::Replace(3));
    assert_eq!(step("old old-crashing old-crashing"), Step::Replace(2));
    assert_eq!(step("old old old-empty"), Step::Replace(3));
    assert_eq!(step("old old old-lagging"), Step::Restart(3));
}

#[test]
fn a_member_that_only_the_job_cannot_reach_is_not_down() {
    assert_waits(step("old old old-unreached"), "pod q-3 does not answer");
    assert_waits(step("old new-down old-unreached-unready"), "pod q-2 does not answer");
    assert_waits(step("old-unready new-down new-down"), "no quorum");
}

#[test]
fn nothing_restarts_until_the_last_pod_serves_again() {
    assert_waits(step("old old-terminating old"), "--force");
    assert_waits(step("old gone old"), "pod q-2 does not exist");
    assert_waits(step("old new-lagging old"), "member 2 is not ready");
    assert_waits(step("old new-empty old"), "quorate member replace 2");
    assert_waits(step("old new-down old old old"), "pod q-2 does not answer");
    assert_waits(step("new new new-unready"), "pod q-3 is not ready");
}

#[test]
fn a_new_pod_that_keeps_crashing_ends_the_rollout_with_its_last_line() {
    let Step::Fail(reason) = step("old new-crashing old") else { panic!("it goes on") };
    assert!(reason.contains("pod q-2 does not run: unknown flag"), "{reason}");
}

#[test]
fn voters_count_and_not_pods() {
    // Two voters that run elsewhere, and are down.
    let picture = Picture { surplus: Vec::new(), ..picture("old old old down down", 3) };
    assert_waits(roll_out(&picture), "2 of 5 voters would be left");
}

#[test]
fn empty_pods_are_added_and_pods_with_data_are_not() {
    assert_eq!(step("old old old new-empty-outside new-empty-outside"), Step::Add(4));
    assert_eq!(step("new new new new new-learner"), Step::Add(5));
    assert_eq!(step("new new-empty-outside new-empty-outside"), Step::Add(2));
    assert_waits(step("new new new new-outside"), "delete the claim data-q-4");
    assert_eq!(step("new new new new-outside-unclaimed"), Step::Replace(4));
}

#[test]
fn voters_are_removed_only_while_the_rest_is_sound() {
    for decide in [shrink, roll_out] {
        assert_eq!(decide(&picture("old old old old old", 3)), Step::Remove(5));
        assert_eq!(decide(&picture("old old old gone gone", 3)), Step::Remove(5));
        assert_waits(decide(&picture("new new-down new new new", 3)), "pod q-2");
        assert_waits(decide(&picture("new new-down new gone gone", 3)), "no quorum");
    }
    assert_eq!(shrink(&picture("old old-down old", 3)), Step::Done);
}

#[test]
fn empty_pods_without_a_group_are_never_made_one() {
    assert_eq!(step("new-empty new-empty new-empty"), Step::NoGroup);
    assert_waits(step("new-empty new-empty new-down"), "pod q-3 does not answer");
    assert_waits(step("new-unready new-empty new-empty"), "pod q-2 has no data");
}

#[test]
fn whatever_the_picture_no_deleted_pod_takes_the_quorum_with_it() {
    let kinds = ["", "-down", "-lagging", "-unreached", "-unreached-unready", "-empty", "-unready"];
    let words = Vec::from_iter(
        ["old", "new"].into_iter().flat_map(|age| kinds.map(|it| format!("{age}{it}"))),
    );
    let (count, mut restarts) = (words.len(), 0);
    for index in 0..count.pow(3) {
        let chosen = [1, count, count * count].map(|place| words[index / place % count].as_str());
        let (Step::Restart(member) | Step::Replace(member)) = step(&chosen.join(" ")) else {
            continue;
        };
        let votes = |word: &str| !word.contains("down") && !word.contains("empty");
        let others = (1..).zip(chosen).filter(|(other, word)| *other != member && votes(word));
        let had_quorum = chosen.iter().filter(|word| votes(word)).count() >= 2;
        assert!(others.count() == 2 || !had_quorum, "{chosen:?} lose member {member}");
        restarts += 1;
    }
    assert!(restarts > 1_000, "{restarts}");
}

#[test]
fn a_group_is_begun_only_once_every_pod_has_answered() {
    for decide in [gather, survey] {
        let step = |words| decide(&picture(words, 3));
        assert_eq!(step("new-empty new-empty new-empty"), Step::Done);
        assert_eq!(step("new-empty old-down new-empty"), Step::Replace(2));
        assert_waits(step("new-empty new-empty new-gone"), "q-3 does not exist");
        assert_eq!(step("old old old"), Step::Done, "a member that serves is not restarted");
    }
    assert_eq!(survey(&picture("new new new-down", 3)), Step::Done);
    assert_waits(gather(&picture("new new new-down", 3)), "q-3 does not answer");
}
