//! A query node that outlives its session: kept segments, stale reads, announced restarts.

use std::time::Duration;

use quorate_client::demo::DemoQueryWorker;
use quorate_client::proto::session_request::Body as Up;
use quorate_client::proto::session_response::Body as Down;
use quorate_client::proto::*;
use quorate_client::query::ItemId;

use crate::fake::{Fake, FakeSession, Stance};
use crate::fake_query::{channel, facts, segment};
use crate::query::{Running, quick, skip, until};

const TTL_MS: u64 = 600_000;
const NODE: (u64, u64) = (1, 2);
const NEXT: (u64, u64) = (3, 50);

/// A node that leads a shard and has the segments 7, 8 and 9.
struct Keeper {
    leader: Fake,
    agent: Running,
    session: FakeSession,
    incarnation: String,
}

impl Keeper {
    async fn start(grants: Registered) -> Self {
        let mut leader = Fake::start(Stance::Leads).await;
        let worker = DemoQueryWorker::new(quick()).keeping_segments(true);
        let worker = worker.restarting_within(Some(Duration::from_secs(20)));
        let mut agent = Running::start_worker(&[&leader], worker, 1);
        let mut session = leader.session().await;
        (session.grants, session.leader_term) = (grants, 9);
        let incarnation = session.begin_query(NODE, TTL_MS).await.incarnation;
        let segments = [7, 8, 9].map(|segment_id| segment(1, segment_id, 5));
        session.all_items([&segments[..], &[channel(1, "c", 5)]].concat(), 40).await;
        session.record(4).await;
        agent.happened("recorded r1/s9 e5").await;
        Self { leader, agent, session, incarnation }
    }

    /// The next registration, which names the segments. It goes to a leader with a lower term, as
    /// after a restore.
    async fn returns(&mut self) -> (u64, Register) {
        self.leader.set(Stance::Leads);
        self.session = self.leader.session().await;
        self.session.grants.keep_ms = TTL_MS / 4;
        let (seq, register) = self.session.register().await;
        let kept = KeptSegments { collection_id: 0, replica_id: 1, segment_ids: vec![7, 8, 9] };
        assert_eq!(register.kept, [kept]);
        (seq, register)
    }

    fn loads(&self) -> u64 {
        self.agent.worker.loads().values().sum()
    }
}

#[tokio::test]
async fn a_lapsed_session_serves_stale_reads_for_a_time_and_goes_on_if_it_lived() {
    let mut node = Keeper::start(Registered { stale_read_ms: TTL_MS, ..Default::default() }).await;
    let served = node.agent.last_load().session;
    node.leader.set(Stance::Follows(None));
    skip(TTL_MS).await;
    assert!(!served.may_serve() && served.may_serve_stale());
    skip(TTL_MS).await;
    assert!(!served.may_serve_stale());
    let (seq, register) = node.returns().await;
    assert_eq!(register.incarnation, node.incarnation);
    node.session.registered(seq, NODE, TTL_MS).await;
    let (seq, _) = node.session.report().await;
    assert!(!served.may_serve(), "reconnecting is not renewing");
    node.session.judged(seq, &[], Verdict::Recorded).await;
    until("fresh answers", || served.may_serve()).await;
    assert_eq!((node.agent.worker.served().len(), node.loads()), (4, 4));
}

#[tokio::test]
async fn a_new_session_gets_back_what_is_equal_and_releases_the_rest() {
    let mut node = Keeper::start(Registered::default()).await;
    let before = node.agent.last_load().session;
    skip(TTL_MS).await;
    assert!(!before.may_serve_stale(), "not unless the group allows it");
    let (seq, _) = node.returns().await;
    node.session.registered(seq, NEXT, TTL_MS).await;
    node.agent.happened("dropped r1/c").await;

    node.session.all_items(vec![segment(2, 7, 60)], 60).await;
    assert_eq!(facts(&node.session.record(1).await[0]), ("7".to_owned(), 60, ItemResult::Loaded));
    assert_eq!(node.loads(), 4, "although it is of another replica now");
    assert!(node.agent.last_load().session.may_serve() && !before.may_serve());

    let other = ItemDirective { metadata: "elsewhere".into(), ..segment(1, 8, 61) };
    node.session.items(vec![other], &[]).await;
    node.session.record(1).await;
    assert_eq!(node.loads(), 5);
    assert_eq!(node.agent.last_load().metadata(), "elsewhere");

    node.agent.happened("recorded r1/s8 e61").await;
    assert!(node.agent.worker.served().contains(&ItemId::segment(1, 9)));
    skip(TTL_MS / 4).await;
    node.agent.happened("dropped r1/s9").await;
    assert_eq!(node.agent.worker.served(), [ItemId::segment(1, 8), ItemId::segment(2, 7)].into());
}

#[tokio::test]
async fn a_fence_ends_stale_reads_and_leaves_the_segments() {
    let mut node = Keeper::start(Registered { stale_read_ms: TTL_MS, ..Default::default() }).await;
    node.session.send(0, Down::Fence(Fence { reason: "revoked".to_owned() })).await;
    node.agent.happened("dropped r1/c").await;
    assert_ne!(node.returns().await.1.incarnation, node.incarnation);
    assert!(!node.agent.last_load().session.may_serve_stale());
    assert_eq!(node.agent.worker.served().len(), 3);
}

#[tokio::test]
async fn nothing_is_kept_for_a_group_that_was_founded_anew_whatever_ids_it_gives() {
    let mut node = Keeper::start(Registered::default()).await;
    skip(TTL_MS).await;
    let (seq, _) = node.returns().await;
    node.session.cluster_id = "another".to_owned();
    node.session.registered(seq, NODE, TTL_MS).await;
    node.session.report().await;
    assert!(node.agent.worker.served().is_empty());
}

#[tokio::test]
async fn a_restart_takes_the_place_of_the_drain_only_if_the_group_waits() {
    for restart_wait_max_ms in [0, 300_000] {
        let grants = Registered { restart_wait_max_ms, ..Registered::default() };
        let mut node = Keeper::start(grants).await;
        node.agent.stop.cancel();
        match (restart_wait_max_ms, node.session.next().await) {
            (0, Some((_, Up::Report(report)))) => assert!(report.stopping),
            (1.., Some((_, Up::Report(report)))) => {
                assert_eq!((report.stopping, report.restart_within_ms), (false, 20_000));
                assert!(matches!(node.session.next().await, Some((_, Up::Goodbye(_)))));
            }
            other => panic!("{other:?}"),
        }
    }
}
