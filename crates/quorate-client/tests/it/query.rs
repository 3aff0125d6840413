//! The agent of a query node over its stream: items, acknowledgements, views, reconnects.
//! Faults and the ends of sessions are in query_faults.rs; decisions are tested beside ledger.rs.
//! Run by `cargo test -p quorate-client`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_client::agent::{AgentEvent, Observer};
use quorate_client::demo::{DemoQueryOptions, DemoQueryWorker};
use quorate_client::proto::*;
use quorate_client::query::{
    IncompleteView, ItemId, Load, LoadFailure, QueryEvent, QueryOptions, QueryWorker, Resources,
    ShardView,
};
use quorate_client::{CancellationToken, Endpoints, Error, ReleaseFailure, query};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};
use tonic::Code;

use crate::fake::{Fake, PATIENCE, Stance};
use crate::fake_query::{channel, facts, notice, released, segment};

const TTL_MS: u64 = 60_000;
const NODE: (u64, u64) = (1, 2);

/// A demo worker that the test looks into.
struct Shared(Arc<DemoQueryWorker>, watch::Sender<Option<Load>>);

impl QueryWorker for Shared {
    async fn load_segment(&self, load: Load) -> Result<(), LoadFailure> {
        self.1.send_replace(Some(load.clone()));
        self.0.load_segment(load).await
    }

    async fn load_channel(&self, load: Load) -> Result<(), LoadFailure> {
        self.0.load_channel(load).await
    }

    async fn release(&self, item: &ItemId) -> Result<(), ReleaseFailure> {
        self.0.release(item).await
    }

    async fn update_view(&self, view: ShardView) {
        self.0.update_view(view).await;
    }

    async fn stop_all(&self) {
        self.0.stop_all().await;
    }

    fn resources(&self) -> Resources {
        self.0.resources()
    }

    fn item_loads(&self) -> Option<Vec<(ItemId, u64)>> {
        self.0.item_loads()
    }

    fn keeps_segments(&self) -> bool {
        self.0.keeps_segments()
    }

    fn resume_segment(&self, kept: &ItemId, load: Load) -> bool {
        self.1.send_replace(Some(load.clone()));
        self.0.resume_segment(kept, load)
    }

    fn restart_within(&self) -> Option<Duration> {
        self.0.restart_within()
    }
}

/// A running query agent with a demo worker.
pub(crate) struct Running {
    pub(crate) worker: Arc<DemoQueryWorker>,
    last: watch::Receiver<Option<Load>>,
    events: mpsc::Receiver<AgentEvent>,
    pub(crate) stop: CancellationToken,
    pub(crate) agent: JoinHandle<Result<(), Error>>,
}

impl Running {
    pub(crate) fn start(fakes: &[&Fake], demo: DemoQueryOptions) -> Self {
        Self::start_with(fakes, demo, 16)
    }

    pub(crate) fn start_with(fakes: &[&Fake], demo: DemoQueryOptions, loads_max: usize) -> Self {
        Self::start_worker(fakes, DemoQueryWorker::new(demo), loads_max)
    }

    pub(crate) fn start_worker(fakes: &[&Fake], worker: DemoQueryWorker, loads_max: usize) -> Self {
        let addresses = fakes.iter().map(|fake| fake.address.as_str());
        let endpoints = Endpoints::from_addresses(addresses).expect("well formed");
        let (sender, events) = mpsc::channel(4_096);
        let mut options = QueryOptions::new(endpoints, "q1");
        options.loads_max = loads_max;
        options.agent.drain_timeout = Duration::from_millis(500);
        options.agent.observer = Observer::new(move |event| {
            sender.try_send(event.clone()).expect("the test reads its events");
        });
        let (worker, (told, last)) = (Arc::new(worker), watch::channel(None));
        let stop = CancellationToken::new();
        let agent =
            tokio::spawn(query::run(options, Shared(Arc::clone(&worker), told), stop.clone()));
        Self { worker, last, events, stop, agent }
    }

    /// Of the segment that was loaded or resumed last.
    pub(crate) fn last_load(&self) -> Load {
        self.last.borrow().clone().expect("one was")
    }

    /// The next event for which `pick` gives something; those before are passed over.
    pub(crate) async fn event<T>(&mut self, pick: impl Fn(&AgentEvent) -> Option<T>) -> T {
        let found = async {
            loop {
                let event = self.events.recv().await.expect("the agent runs");
                if let Some(found) = pick(&event) {
                    return found;
                }
            }
        };
        timeout(PATIENCE, found).await.expect("the event comes in time")
    }

    pub(crate) async fn happened(&mut self, line: &str) {
        self.event(|event| (event.to_string() == line).then_some(())).await;
    }
}

/// Loads at once.
pub(crate) fn quick() -> DemoQueryOptions {
    DemoQueryOptions {
        load: Duration::ZERO,
        release: Duration::ZERO,
        cpus: 8,
        ..DemoQueryOptions::default()
    }
}

/// Waits until it holds.
pub(crate) async fn until(what: &str, reached: impl Fn() -> bool) {
    let waiting = async {
        while !reached() {
            tokio::task::yield_now().await;
        }
    };
    timeout(PATIENCE, waiting).await.unwrap_or_else(|_| panic!("waited too long for {what}"));
}

/// As if this process had been suspended for that long.
pub(crate) async fn skip(ms: u64) {
    tokio::time::pause();
    tokio::time::advance(Duration::from_millis(ms)).await;
    tokio::time::resume();
}

fn once(items: &[ItemId]) -> BTreeMap<ItemId, u64> {
    items.iter().map(|item| (item.clone(), 1)).collect()
}

#[tokio::test]
async fn items_are_loaded_and_a_channel_only_with_its_view() {
    let mut leader = Fake::start(Stance::Leads).await;
    let agent = Running::start(&[&leader], quick());
    let mut session = leader.session().await;
    let register = session.begin_query(NODE, TTL_MS).await;
    assert_eq!((register.role(), register.items_digest.len()), (Role::Query, 0));
    session.all_items(vec![channel(1, "c", 5), segment(1, 7, 5)], 40).await;
    let (seq, report) = session.report_where(|report| Some(report.clone())).await;
    assert_eq!(report.memory_bytes, 16 << 30);
    assert_eq!(report.cpus, 8);
    session.judged(seq, &report.item_acks, Verdict::Recorded).await;
    let mut acks = report.item_acks;
    acks.extend(session.record(2 - acks.len()).await);
    let mut told: Vec<_> = acks.iter().map(facts).collect();
    told.sort();
    let loaded = ItemResult::Loaded;
    assert_eq!(told, [("7".to_owned(), 5, loaded), ("c".to_owned(), 5, loaded)]);
    assert_eq!(leader.query().views_asked(), [40], "at the revision of the directive");
    let of_channel = acks.iter().find(|ack| facts(ack).0 == "c").expect("acknowledged");
    assert_eq!(of_channel.view_revision, 40);
    assert_eq!(agent.worker.loads(), once(&[ItemId::channel(1, "c"), ItemId::segment(1, 7)]));
}

#[tokio::test]
async fn an_ack_that_is_not_judged_is_repeated_with_the_view_of_then() {
    let mut leader = Fake::start(Stance::Leads).await;
    let agent = Running::start(&[&leader], quick());
    let mut session = leader.session().await;
    session.begin_query(NODE, TTL_MS).await;
    session.all_items(vec![channel(1, "c", 5)], 40).await;
    let acked = |report: &Report| report.item_acks.first().cloned();
    let (seq, first) = session.report_where(acked).await;
    assert_eq!(first.view_revision, 40);
    leader.query().set_view(50);
    session.revision = 45;
    session.judged(seq, std::slice::from_ref(&first), Verdict::Unspecified).await;
    let (seq, second) = session.report_where(acked).await;
    assert_eq!((facts(&second), second.view_revision), (facts(&first), 50));
    session.judged(seq, &[second], Verdict::Recorded).await;
    assert_eq!(leader.query().views_asked(), [40, 45], "at the revision of the verdict");
    assert_eq!(agent.worker.loads(), once(&[ItemId::channel(1, "c")]));
}

#[tokio::test]
async fn views_are_fetched_one_at_a_time_and_only_the_newest() {
    let mut leader = Fake::start(Stance::Leads).await;
    let mut agent = Running::start(&[&leader], quick());
    let mut session = leader.session().await;
    session.begin_query(NODE, TTL_MS).await;
    session.all_items(vec![channel(1, "c", 5)], 40).await;
    session.record(1).await;
    let gate = &leader.query().gate;
    gate.forget_permits(10_000);
    for revision in [50, 51, 52] {
        session.notices(vec![notice(1, "c", revision)]).await;
    }
    // Of what is not served here nothing has to be known.
    session.notices(vec![notice(9, "other", 60)]).await;
    until("the first fetch", || leader.query().views_asked().len() == 2).await;
    session.items(vec![segment(1, 7, 6)], &[]).await;
    session.record(1).await;
    assert_eq!(leader.query().views_asked(), [40, 50], "one at a time");
    gate.add_permits(10_000);
    agent.happened("view of r1/c at 52").await;
    assert_eq!(leader.query().views_asked(), [40, 50, 52], "only the newest");
    let mut last = 0;
    while last < 52 {
        let ack = session.view_ack().await;
        assert!(ack.revision > last && ack.channel == "c", "{ack:?}");
        last = ack.revision;
    }
}

#[tokio::test]
async fn a_session_that_goes_on_elsewhere_loads_nothing_again_and_says_its_views_again() {
    let mut first = Fake::start(Stance::Leads).await;
    let mut second = Fake::start(Stance::Follows(None)).await;
    let mut agent = Running::start(&[&first, &second], quick());
    let mut session = first.session().await;
    let items = vec![channel(1, "c", 5), segment(1, 7, 6)];
    let register = session.begin_query(NODE, TTL_MS).await;
    session.all_items(items.clone(), 40).await;
    session.record(2).await;
    for _ in 0..2 {
        let settled = |event: &AgentEvent| match event {
            AgentEvent::Query(QueryEvent::AckSettled { recorded: true, .. }) => Some(()),
            _ => None,
        };
        agent.event(settled).await;
    }
    second.set(Stance::Leads);
    drop(session);
    drop(first);
    let mut session = second.session().await;
    let (seq, again) = session.register().await;
    assert_eq!(again.incarnation, register.incarnation, "the same session");
    assert_eq!(again.items_digest.len(), 16);
    session.registered(seq, NODE, TTL_MS).await;
    let ack = session.view_ack().await;
    assert_eq!((ack.replica_id, ack.revision), (1, 40));
    // The whole set again, as to a node whose digest differs, and one more.
    let more = [items, vec![segment(1, 8, 9)]].concat();
    session.all_items(more, 60).await;
    let acks = session.record(1).await;
    assert_eq!(facts(&acks[0]), ("8".to_owned(), 9, ItemResult::Loaded));
    let all = [ItemId::channel(1, "c"), ItemId::segment(1, 7), ItemId::segment(1, 8)];
    assert_eq!(agent.worker.loads(), once(&all), "nothing was loaded twice");
}

#[tokio::test]
async fn a_release_is_acknowledged_and_what_is_not_told_is_dropped_without_a_word() {
    let mut leader = Fake::start(Stance::Leads).await;
    let mut agent = Running::start(&[&leader], quick());
    let mut session = leader.session().await;
    session.begin_query(NODE, TTL_MS).await;
    session.all_items(vec![channel(1, "c", 5), segment(1, 7, 5), segment(1, 8, 5)], 40).await;
    session.record(3).await;
    session.items(vec![released(segment(1, 7, 5))], &[]).await;
    let acks = session.record(1).await;
    assert_eq!(facts(&acks[0]), ("7".to_owned(), 5, ItemResult::Released));
    session.items(Vec::new(), &[segment(1, 7, 5)]).await;
    session.all_items(vec![channel(1, "c", 5), segment(1, 9, 9)], 50).await;
    agent.happened("dropped r1/s8").await;
    let acks = session.record(1).await;
    assert_eq!(facts(&acks[0]).0, "9", "no word of 8");
    let served = [ItemId::channel(1, "c"), ItemId::segment(1, 9)];
    assert_eq!(agent.worker.served(), served.into());
}

#[tokio::test]
async fn a_lower_epoch_is_refused() {
    let mut leader = Fake::start(Stance::Leads).await;
    let mut agent = Running::start(&[&leader], quick());
    let mut session = leader.session().await;
    session.begin_query(NODE, TTL_MS).await;
    session.all_items(vec![segment(1, 7, 9)], 40).await;
    session.record(1).await;
    session.items(vec![released(segment(1, 7, 5))], &[]).await;
    let refused = agent
        .event(|event| match event {
            AgentEvent::Query(QueryEvent::LowerEpochRefused { epoch, highest, .. }) => {
                Some((*epoch, *highest))
            }
            _ => None,
        })
        .await;
    assert_eq!(refused, (5, 9));
    assert_eq!(agent.worker.served(), [ItemId::segment(1, 7)].into());
}

#[tokio::test]
async fn a_shard_that_nobody_knows_fails_its_channel_and_leaves_nothing() {
    let mut leader = Fake::start(Stance::Leads).await;
    leader.query().gate.close();
    let agent = Running::start(&[&leader], quick());
    let mut session = leader.session().await;
    session.begin_query(NODE, TTL_MS).await;
    session.all_items(vec![channel(1, "c", 5)], 40).await;
    let acks = session.record(1).await;
    assert_eq!(facts(&acks[0]), ("c".to_owned(), 5, ItemResult::Failed));
    assert!(acks[0].reason.contains("view"), "{}", acks[0].reason);
    assert!(agent.worker.served().is_empty());
}

#[tokio::test]
async fn a_registration_that_is_refused_for_good_ends_the_agent() {
    let leader = Fake::start(Stance::Refuses(Code::InvalidArgument, "INVALID_ARGUMENT")).await;
    let agent = Running::start(&[&leader], quick());
    let error = agent.agent.await.expect("no panic").expect_err("refused");
    assert_eq!(error.reason(), Some("INVALID_ARGUMENT"));
}

#[tokio::test]
async fn an_open_ack_does_not_chase_a_busy_group_and_comes_with_that_of_the_deletions() {
    let mut leader = Fake::start(Stance::Leads).await;
    let _agent = Running::start(&[&leader], quick());
    let mut session = leader.session().await;
    session.begin_query(NODE, TTL_MS).await;
    session.all_items(vec![channel(1, "c", 5)], 40).await;
    let begun = Instant::now();
    for revision in 41..47 {
        let (seq, report) = session.report().await;
        session.revision = revision;
        session.judged(seq, &report.item_acks, Verdict::Unspecified).await;
    }
    assert!(begun.elapsed() >= Duration::from_millis(500), "two pauses: {:?}", begun.elapsed());
    session.items(vec![ItemDirective { level_zero: true, ..segment(1, 7, 5) }], &[]).await;
    loop {
        let (seq, report) = session.report().await;
        let told: Vec<String> = report.item_acks.iter().map(|ack| facts(ack).0).collect();
        if told != ["c"] {
            break assert_eq!(told, ["c", "7"]);
        }
        session.judged(seq, &report.item_acks, Verdict::Unspecified).await;
    }
}

#[tokio::test]
async fn item_loads_are_reported_busiest_first_and_within_bounds() {
    let mut leader = Fake::start(Stance::Leads).await;
    let loads = [(7, 30), (8, u64::MAX), (9, 1)].into();
    let worker = DemoQueryWorker::new(quick()).with_segment_loads(loads);
    let _agent = Running::start_worker(&[&leader], worker, 16);
    let mut session = leader.session().await;
    session.begin_query(NODE, 4_000).await;
    session.all_items(vec![segment(1, 7, 5), segment(1, 8, 5)], 40).await;
    session.record(2).await;
    let (_, loads) = session.report_where(|report| report.item_loads.clone()).await;
    let load = |segment_id, load| ItemLoad { key: segment(1, segment_id, 5).key, load };
    assert_eq!(loads.items, [load(8, 1 << 40), load(7, 30)]);
}

#[test]
fn only_a_whole_view_has_a_plan() {
    let route = |segment_id, node_id| Route { segment_id, node_id, ..Route::default() };
    let routes = vec![
        route(1, 4),
        Route { level_zero: true, ..route(2, 5) },
        Route { next_only: true, ..route(3, 4) },
    ];
    let view = GetShardViewResponse { routes, position: "p".into(), ..Default::default() };
    let mut shard = ShardView { replica_id: 1, channel: "c".to_owned(), view };
    assert_eq!(shard.plan(), Err(IncompleteView::NoTarget));
    shard.view.target_version = 9;
    let plan = shard.plan().expect("whole");
    assert_eq!((plan.sealed, plan.deletions, plan.position), (vec![(1, 4)], vec![2], "p".into()));
    shard.view.routes.push(route(6, 0));
    assert_eq!(shard.plan(), Err(IncompleteView::Missing(vec![6])));
    assert_eq!(shard.searched().last(), Some((6, 0)));
}
