//! How long writes fail after the leader dies, stops or is cut off, and whether a healthy one
//! stays.

use std::time::{Duration, Instant};

use rustix::process::Signal;
use tests::members::{Group, Member, Network, Writer, others};
use tests::sized;

/// Takes the leader away and gives it back, again and again. Each time a client writes through
/// another member; measured is its longest wait between two acknowledged writes.
fn measure(mut group: Group, take: impl Fn(&Member), give: impl Fn(&mut Member)) {
    let trial = |number| {
        let (leader, term) = group.agreed();
        let writer = Writer::start(&mut group, others(leader)[usize::from(number % 2 == 0)]);
        let before = writer.acknowledged() - 1;
        take(group.member(leader));
        writer.wait_for_more(20);
        let writes = writer.writes();
        let gap = writes[before..].windows(2).map(|pair| pair[1].ended - pair[0].ended).max();
        give(group.member(leader));
        writer.finish(&mut group);
        assert!(group.agreed().1 > term, "another leader was elected");
        gap.unwrap().as_millis()
    };
    let mut times: Vec<u128> = (0..sized(5, 20)).map(trial).collect();
    println!("ms without a write: {times:?}");
    times.sort_unstable();
    println!("median {} ms, longest {} ms", times[times.len() / 2], times[times.len() - 1]);
}

/// A firewall refuses one follower's connections to the leader, while the other one takes writes.
#[test]
fn a_follower_that_is_refused_causes_no_election() {
    let seconds = u64::try_from(sized(10, 60)).unwrap();
    let network = Network::create();
    let mut group = Group::found(Some(&network), |_| {});
    let (leader, term) = group.agreed();
    let [refused, other] = others(leader);
    let writer = Writer::start(&mut group, other);
    network.refuse(refused, leader, &group.member(leader).addresses.peer);
    let write_for_half = || {
        let until = Instant::now() + Duration::from_secs(seconds) / 2;
        while Instant::now() < until {
            writer.wait_for_more(1);
        }
    };
    write_for_half();
    // It had reached the leader before. After a restart it never has.
    group.member(refused).kill();
    group.member(refused).start();
    write_for_half();
    let (packets, failed) = (network.refused(leader), writer.failed());
    network.mend(leader);
    let now = group.agreed();
    let (written, elections) = (writer.acknowledged(), now.1 - term);
    println!("{packets} packets refused; {written} writes, {failed} failed; {elections} elections");
    assert!(packets > 0 && failed == 0 && now == (leader, term));
    writer.finish(&mut group);
}

#[test]
fn the_leader_is_killed() {
    let restart = |member: &mut Member| {
        member.kill();
        member.start();
    };
    measure(Group::found(None, |_| {}), |it| it.signal(Signal::KILL), restart);
}

#[test]
fn the_leader_is_stopped() {
    let group = Group::found(None, |_| {});
    measure(group, |it| it.signal(Signal::STOP), |it| it.signal(Signal::CONT));
}

#[test]
fn the_leader_is_cut_off() {
    let network = Network::create();
    let group = Group::found(Some(&network), |_| {});
    measure(group, |it| network.cut(it.number), |it| network.mend(it.number));
}
