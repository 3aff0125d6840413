//! Goal: sessions and writes meet their deadlines while the leader or the members change. Method:
//! real groups on the real clock, so the machine must keep up.

use std::time::Duration;

use client::{CancellationToken, agent, proto as v1};
use tests::harness::{Group, wait_for};
use tokio::time::Instant;
use tonic::transport::Channel;

use crate::api::{Raw, reason};
use crate::cluster::{all_watched, owners, quick_sessions, two_workers};

/// An agent that was told of one coordinator only.
fn worker_at(group: &Group, at: usize, name: &str) -> CancellationToken {
    let stop = CancellationToken::new();
    let endpoints = group.client_address(at).parse().unwrap();
    let options = agent::AgentOptions::new(endpoints, name, v1::Role::Data);
    let demo = client::demo::DemoOptions {
        watch: Duration::ZERO,
        release: Duration::ZERO,
        ..Default::default()
    };
    let demo = client::demo::DemoWorker::new(demo, |_| {});
    tokio::spawn(agent::run(options, demo, stop.clone()));
    stop
}

/// Three times the ttl of `quick_sessions` pass.
async fn outlive(group: &Group) {
    let until = Instant::now() + Duration::from_millis(3 * 1_500);
    wait_for("three times the ttl", || async {
        group.channels().await;
        (Instant::now() >= until).then_some(())
    })
    .await;
}

/// For three times the ttl, before and after the leader is gone.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_that_knows_only_a_follower_keeps_its_session() {
    let mut group = Group::start(3).await;
    quick_sessions(&group).await;
    let leader = group.leader().await;
    let follower = (leader + 1) % 3;
    let stop = worker_at(&group, follower, "w");
    group.watch(&["c1"]).await;
    let before = owners(&all_watched(&group, 1).await);
    // A renewal on a follower is answered with the leader, never swallowed.
    let uri = format!("http://{}", group.client_address(follower));
    let wire = Channel::from_shared(uri).unwrap().connect().await.unwrap();
    let status = Raw::open(&wire).await.register("other").await.unwrap_err();
    assert_eq!(reason(&status), "NOT_LEADER");
    outlive(&group).await;
    assert_eq!(owners(&all_watched(&group, 1).await), before);
    group.stop(leader).await;
    group.leader().await;
    group.restart(leader).await;
    outlive(&group).await;
    assert_eq!(owners(&all_watched(&group, 1).await), before, "never expired");
    stop.cancel();
    group.check().await;
    group.end().await;
}

/// What is told of a silent session stays in range while the leadership moves 5 times.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_silence_told_is_in_range_or_the_answer_is_retriable() {
    let group = Group::start(3).await;
    quick_sessions(&group).await;
    let [lives, dies] = two_workers(&group, ["lives", "dies"]).await;
    group.watch(&["c1", "c2"]).await;
    all_watched(&group, 2).await;
    dies.die();
    // The ttl and the grace of the settings, and one step of the meter.
    let most = 1_500 + 2_000 + 600;
    let mut reads = 0;
    for round in 0..5_usize {
        let leader = group.leader().await;
        let to = u64::try_from((leader + 1) % 3 + 1).unwrap();
        let pinned = group.pinned(leader);
        let moving =
            tokio::spawn(
                async move { pinned.transfer_leader(v1::TransferLeaderRequest { to }).await },
            );
        for at in (0..3).cycle().take(200) {
            let read = v1::ReadOptions { min_revision: 0, consistency: 2 };
            let request = v1::ListNodesRequest { read: Some(read), ..Default::default() };
            match group.pinned(at).list_nodes(request).await {
                Ok(answer) => {
                    reads += 1;
                    for node in answer.nodes {
                        assert!(node.silent_ms <= most, "{} ms in round {round}", node.silent_ms);
                    }
                }
                Err(error) => {
                    let reason = error.reason().unwrap_or_default().to_owned();
                    assert!(["NOT_LEADER", "NO_LEADER"].contains(&reason.as_str()), "{error}");
                }
            }
        }
        moving.await.unwrap().unwrap();
    }
    assert!(reads >= 100, "{reads} reads were answered");
    lives.die();
    group.check().await;
    group.end().await;
}

#[test]
fn no_writer_waits_for_a_timeout_while_every_member_is_replaced() {
    let (gaps, writes) = tests::members::turnover::run(8);
    // A timeout takes five seconds.
    assert!(gaps.iter().all(|(_, gap)| gap.as_millis() < 4_500), "{gaps:?}");
    assert!(writes > 50, "{writes}");
}
