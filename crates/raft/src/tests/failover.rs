//! What lies between the exit of a leader and the next write.

use bytes::Bytes;
use futures::FutureExt;

use super::group::{Group, slow_timers, wait_for};
use crate::{Leadership, Timers};

fn bytes_sent_by_the_next_leader(mut group: Group) -> usize {
    let first = group.leader();
    group.block(first, |handle| async move {
        for _ in 0..256 {
            handle.propose(1, Bytes::from(vec![2; 32 << 10])).await.unwrap();
        }
    });
    group.converge(group.propose(1).index);
    group.kill(first);
    group.converge(group.propose(1).index);
    let links = group.handle(group.leader()).links();
    links.values().map(|link| link.sent_bytes).max().unwrap()
}

#[test]
fn a_new_leader_does_not_resend_the_log_to_a_follower_that_has_it() {
    let sent = bytes_sent_by_the_next_leader(Group::three(slow_timers));
    assert!((1..1 << 20).contains(&sent), "{sent} bytes were sent again");
}

#[test]
fn a_follower_that_has_just_lost_its_leader_names_the_next_one() {
    let mut group = Group::three(|options| {
        options.timers =
            Timers { heartbeat_ms: 100, election_min_ms: 20_000, election_max_ms: 21_000 };
    });
    group.converge(group.propose(1).index);
    let first = group.leader();
    let asked = first % 3 + 1;
    let handle = group.handle(asked);
    // One member alone calls no election. It notices a loss only once it has been connected.
    let mut refuse = false;
    let answer = wait_for("a call to wait", || {
        let mut answer = Box::pin(handle.who_leads_after_failover());
        if group.block(asked, |_| async { answer.as_mut().now_or_never() }).is_none() && refuse {
            return Some(answer);
        }
        refuse = !refuse;
        if refuse {
            group.faults.refuse(asked, first)
        } else {
            group.faults.heal()
        }
        None
    });
    group.kill(first);
    let named = match group.block(asked, |_| answer) {
        Leadership::Leader { .. } => asked,
        Leadership::Follower { leader, .. } => leader.member,
        Leadership::Unknown { .. } => panic!("no leader is named"),
    };
    assert_eq!(named, group.leader());
}
