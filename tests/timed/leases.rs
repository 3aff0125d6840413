//! Goal: a lease ends neither early nor much too late, though leaders change or disks hang. Method:
//! etcd clients that renew, or stop to, while the leader is stopped or every sync is held.
//! `LEASES` sets how many there are (1000 here, 10000 for a release).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::stream::{self, StreamExt};
use proto::etcdserverpb as pb;
use proto::etcdserverpb::kv_client::KvClient;
use proto::etcdserverpb::lease_client::LeaseClient;
use raft::MemoryDisk;
use tests::harness::{Group, PATIENCE, wait_for};
use tokio::task::JoinSet;
use tokio::time::{Instant, interval, timeout};
use tonic::transport::{Channel, Endpoint};

const TTL_S: u64 = 12;
const TTL: Duration = Duration::from_secs(TTL_S);
/// A dead lease is gone this long after its time at the latest.
const LATE_MAX: Duration = Duration::from_secs(5);
const AT_ONCE: usize = 200;
/// Five lifetimes of a lease.
const SYNCS_HELD: Duration = Duration::from_secs(60);

/// When a lease was last known to be heard: its renewal was sent, and was acknowledged.
#[derive(Clone, Copy)]
struct Heard {
    sent: Instant,
    acknowledged: Instant,
}

type Leases = Arc<Mutex<BTreeMap<i64, Heard>>>;

fn connections(group: &Group) -> Vec<Channel> {
    let connect = |at| {
        let address = format!("http://{}", group.etcd_address(at));
        Endpoint::from_shared(address).unwrap().connect_lazy()
    };
    group.running().into_iter().map(connect).collect()
}

fn key(lease: i64) -> String {
    format!("leased/{lease}")
}

async fn grant(channel: Channel, id: i64) -> (i64, Heard) {
    let mut leases = LeaseClient::new(channel.clone());
    let sent = Instant::now();
    let request = pb::LeaseGrantRequest { ttl: i64::try_from(TTL_S).unwrap(), id };
    assert_eq!(leases.lease_grant(request).await.unwrap().into_inner().id, id);
    let heard = Heard { sent, acknowledged: Instant::now() };
    let put = pb::PutRequest { key: key(id).into(), lease: id, ..pb::PutRequest::default() };
    KvClient::new(channel).put(put).await.unwrap();
    (id, heard)
}

/// One renewal of all these leases by one member; false when it broke off.
async fn renew(channel: &Channel, ids: &[i64], leases: &Leases) -> bool {
    let sent = Instant::now();
    let requests = stream::iter(ids.to_vec()).map(|id| pb::LeaseKeepAliveRequest { id });
    // The stream stays open until all is answered, as a client keeps it.
    let requests = requests.chain(stream::pending());
    let Ok(opened) = LeaseClient::new(channel.clone()).lease_keep_alive(requests).await else {
        return false;
    };
    let mut answers = opened.into_inner();
    for _ in ids {
        let Ok(Ok(Some(answer))) = timeout(TTL / 4, answers.message()).await else { return false };
        assert!(answer.ttl > 0, "the healthy lease {} has ended", answer.id);
        let heard = Heard { sent, acknowledged: Instant::now() };
        leases.lock().unwrap().insert(answer.id, heard);
    }
    true
}

/// Renews in the rhythm of a client, by whichever member answers.
async fn keep_alive(channels: Vec<Channel>, ids: Vec<i64>, leases: Leases) {
    let mut rhythm = interval(TTL / 3);
    let mut at = 0;
    loop {
        rhythm.tick().await;
        while !renew(&channels[at % channels.len()], &ids, &leases).await {
            at += 1;
        }
    }
}

/// The leases whose keys are there, by whichever member answers.
async fn present(channels: &[Channel]) -> BTreeSet<i64> {
    let request = pb::RangeRequest {
        key: "leased/".into(),
        range_end: "leased0".into(),
        keys_only: true,
        ..pb::RangeRequest::default()
    };
    for channel in channels.iter().cycle() {
        let mut kv = KvClient::new(channel.clone()).max_decoding_message_size(64 << 20);
        let found = timeout(Duration::from_secs(1), kv.range(request.clone())).await;
        if let Ok(Ok(found)) = found {
            let id = |kv: &proto::mvccpb::KeyValue| {
                std::str::from_utf8(&kv.key).unwrap()["leased/".len()..].parse().unwrap()
            };
            return found.into_inner().kvs.iter().map(id).collect();
        }
    }
    unreachable!("there are members")
}

/// When each of these leases was first seen to be gone.
async fn ends(channels: Vec<Channel>, mut dead: BTreeSet<i64>) -> BTreeMap<i64, Instant> {
    let (mut gone, mut looks) = (BTreeMap::new(), interval(Duration::from_millis(100)));
    while !dead.is_empty() {
        looks.tick().await;
        // Late ticks come with the time at which they were due.
        let asked = Instant::now();
        let present = present(&channels).await;
        let ended = dead.extract_if(.., |id| !present.contains(id));
        gone.extend(ended.map(|id| (id, asked)));
    }
    gone
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leases_outlive_their_leaders_and_no_dead_one_stays() {
    let count: i64 = std::env::var("LEASES").map_or(1_000, |text| text.parse().unwrap());
    let free = std::net::SocketAddr::from(([127, 0, 0, 1], 0));
    let mut group = Group::start_with(3, |config| config.etcd_listen = Some(free)).await;
    let channels = connections(&group);
    let of = |id: i64| channels[usize::try_from(id % 3).unwrap()].clone();
    let (dead, healthy): (Vec<i64>, Vec<i64>) = (1..=count).partition(|id| id % 2 == 0);
    let leases = Leases::default();

    // Each client renews from its grant on, however long the other grants take.
    let mut renewing = JoinSet::new();
    for ids in healthy.chunks(AT_ONCE) {
        let granted = stream::iter(ids.to_vec()).map(|id| grant(of(id), id));
        let granted: Vec<(i64, Heard)> = granted.buffer_unordered(AT_ONCE).collect().await;
        leases.lock().unwrap().extend(granted);
        renewing.spawn(keep_alive(channels.clone(), ids.to_vec(), Arc::clone(&leases)));
    }
    let granted = stream::iter(dead.clone()).map(|id| grant(of(id), id));
    let granted: BTreeMap<i64, Heard> = granted.buffer_unordered(AT_ONCE).collect().await;
    let ends = tokio::spawn(ends(channels.clone(), dead.iter().copied().collect()));

    let mut changes = interval(TTL / 5);
    for _ in 0..3 {
        changes.tick().await;
        let leader = group.leader().await;
        group.stop(leader).await;
        group.leader().await;
        group.restart(leader).await;
    }
    assert!(!ends.is_finished(), "all had ended before the leaders did");
    let gone = timeout(TTL + PATIENCE, ends).await.unwrap().unwrap();
    let lived = |id: &i64| (gone[id] - granted[id].sent, gone[id] - granted[id].acknowledged);
    let shortest = dead.iter().map(|id| lived(id).0).min().unwrap();
    let longest = dead.iter().map(|id| lived(id).1).max().unwrap();
    println!("{count} leases of {TTL:?}: the dead lived from {shortest:?} to {longest:?}");
    assert!(shortest >= TTL, "one ended after {shortest:?}");
    assert!(longest <= TTL + LATE_MAX, "one lived for {longest:?}");

    // What is healthy writes nothing.
    let before = group.witness().await;
    let seen = Instant::now();
    wait_for("every healthy lease to be renewed once more", || async {
        leases.lock().unwrap().values().all(|heard| heard.sent > seen).then_some(())
    })
    .await;
    assert_eq!(group.witness().await, before, "renewals were written to the log");
    assert_eq!(present(&channels).await.len(), healthy.len());
    while let Some(ended) = renewing.try_join_next() {
        ended.unwrap();
    }
    renewing.shutdown().await;
    group.check().await;
    group.end().await;
}

async fn renewed_without_syncs(members: usize) {
    let disks: Vec<MemoryDisk> = (0..members).map(|_| MemoryDisk::default()).collect();
    let free = std::net::SocketAddr::from(([127, 0, 0, 1], 0));
    let on_disks = disks.iter().cloned().map(Some).collect();
    let group = Group::waiting_on(on_disks, |config| {
        config.etcd_listen = Some(free);
        // An election could not end without a sync, so a busy machine must not cause one.
        (config.raft.election_min_ms, config.raft.election_max_ms) = (4_000, 5_000);
    })
    .await;
    let group = group.bootstrapped().await;
    let channels = connections(&group);
    let (leases, ids) = (Leases::default(), vec![1, 2, 3]);
    for id in &ids {
        let granted = grant(channels[0].clone(), *id).await;
        leases.lock().unwrap().extend([granted]);
    }
    let renewing = tokio::spawn(keep_alive(channels.clone(), ids.clone(), Arc::clone(&leases)));

    disks.iter().for_each(|disk| disk.set_sync_delay(SYNCS_HELD * 10));
    let (mut kv, held) = (KvClient::new(channels[0].clone()), Instant::now());
    let put = pb::PutRequest { key: "waits".into(), ..pb::PutRequest::default() };
    assert!(!matches!(timeout(TTL / 4, kv.put(put)).await, Ok(Ok(_))), "a sync went through");
    let (mut looks, mut longest) = (interval(Duration::from_millis(100)), Duration::ZERO);
    while held.elapsed() < SYNCS_HELD {
        looks.tick().await;
        let oldest = leases.lock().unwrap().values().map(|heard| heard.sent).min().unwrap();
        longest = longest.max(oldest.elapsed());
    }
    disks.iter().for_each(|disk| disk.set_sync_delay(Duration::ZERO));
    assert!(longest < TTL, "{members} members left a lease without a renewal for {longest:?}");

    group.leader().await;
    let free = Instant::now();
    wait_for("every lease to be renewed once more", || async {
        leases.lock().unwrap().values().all(|heard| heard.sent > free).then_some(())
    })
    .await;
    assert_eq!(present(&channels).await, ids.into_iter().collect());
    renewing.abort();
    group.check().await;
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leases_are_renewed_while_no_disk_syncs() {
    tokio::join!(renewed_without_syncs(1), renewed_without_syncs(3));
}
