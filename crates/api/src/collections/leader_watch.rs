//! Tells proxies which collections have other shard leaders or names, or are loaded or released,
//! from the history of any member. What a proxy missed it is told at once, or to drop everything.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use coordinator::history::{After, Recorded};
use proto::v1;
use state::State;
use state::catalog::CatalogChange;
use state::epoch::Revision;
use state::event::Event;
use state::ids::{CollectionId, NodeName, Shard};
use state::items::ShardKey;
use state::loads::demand::Marked;
use state::loads::replica::ReplicaPhase;
use state::serving::event::QueryEvent;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use tokio_stream::Stream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use tracing::info;

use crate::limits;
use crate::{ApiContext, status};

/// Messages waiting for one proxy.
const MESSAGES_MAX: usize = 16;
/// Records read at a time, and collections in one message.
const RECORDS: usize = 1_024;
const COLLECTIONS_MAX: usize = 10_000;
/// After a change of the state, so that one look serves many.
const GATHER: Duration = Duration::from_millis(5);
/// Without changes: whether this member still hears of any.
const LOOK: Duration = Duration::from_secs(1);

/// What [`open`] gives.
pub type LeaderStream =
    Pin<Box<dyn Stream<Item = Result<v1::WatchShardLeadersResponse, Status>> + Send + 'static>>;

type Sender = mpsc::Sender<Result<v1::WatchShardLeadersResponse, Status>>;

/// One proxy is registered as long as this lives.
struct Registered(Arc<AtomicU64>);

impl Registered {
    fn begin(proxies: &Arc<AtomicU64>) -> Self {
        proxies.fetch_add(1, Ordering::Relaxed);
        Self(Arc::clone(proxies))
    }
}

impl Drop for Registered {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Opens the stream of a proxy that knows everything up to this revision; 0: nothing before now.
pub fn open(api: &Arc<ApiContext>, proxy: &NodeName, from: u64) -> LeaderStream {
    let (out, messages) = mpsc::channel(MESSAGES_MAX);
    let api = Arc::clone(api);
    let registered = Registered::begin(&api.proxies);
    info!(%proxy, from, "a proxy watches shard leaders");
    net::host::spawn(async move {
        let _registered = registered;
        let stop = api.core.stop.clone();
        let ended = tokio::select! {
            ended = tell(&api, from, &out) => ended,
            () = stop.cancelled() => Err(status::stopping()),
            () = out.closed() => return,
        };
        if let Err(status) = ended {
            // The proxy may be gone already.
            let _ = out.send(Err(status)).await;
        }
    });
    Box::pin(ReceiverStream::new(messages))
}

async fn tell(api: &ApiContext, from: u64, out: &Sender) -> Result<(), Status> {
    let mut views = api.core.views.subscribe();
    let mut before = Arc::clone(&views.borrow_and_update().state);
    let from = if from == 0 { before.revision() } else { Revision(from) };
    // What happened before this stream cannot be compared with what was: all of it is told.
    let first = match missed(api, from, before.revision()) {
        Some(records) => {
            let renamed = BTreeSet::from_iter(put_or_dropped(&records).into_keys());
            let mut found = candidates(&before, &before, &records);
            found.extend(&renamed);
            Told::Collections { found, renamed }
        }
        None => Told::Everything,
    };
    send(out, before.revision(), first).await?;
    let mut idle_at = Instant::now() + limits::WATCH_IDLE;
    let mut deaf = false;
    loop {
        tokio::select! {
            changed = views.changed() => match changed {
                Ok(()) => sleep(GATHER).await,
                Err(_) => return Err(status::stopping()),
            },
            () = sleep(LOOK) => {
                let hears = api.core.readiness().writable;
                if deaf && !hears {
                    return Err(status::no_leader(&api.core.raft));
                }
                deaf = !hears;
            }
        }
        let after = Arc::clone(&views.borrow_and_update().state);
        let told = match missed(api, before.revision(), after.revision()) {
            Some(records) => {
                let mut found = candidates(&before, &after, &records);
                found.retain(|collection| !same(&before, &after, *collection));
                let mut put = put_or_dropped(&records);
                put.retain(|collection, puts| has_lost_a_name(&before, &after, *collection, *puts));
                let renamed = BTreeSet::from_iter(put.into_keys());
                found.extend(&renamed);
                Told::Collections { found, renamed }
            }
            None => Told::Everything,
        };
        before = after;
        if told.is_something() || Instant::now() >= idle_at {
            idle_at = Instant::now() + limits::WATCH_IDLE;
            send(out, before.revision(), told).await?;
        }
    }
}

/// What would make a router's answer wrong that knows no more than this revision. Other leaders do
/// not: the former ones refuse.
pub(super) fn outdated(
    api: &ApiContext,
    known: Revision,
    state: &State,
) -> v1::WatchShardLeadersResponse {
    let revision = state.revision();
    let records = (known > Revision::default()).then(|| missed(api, known, revision)).flatten();
    let everything = records.is_none();
    let records = records.unwrap_or_default();
    let renamed = BTreeSet::from_iter(put_or_dropped(&records).into_keys());
    let events = records.iter().flat_map(|recorded| &recorded.record.events);
    let promoted = events.filter_map(|event| match event {
        Event::Query(QueryEvent::TargetPromoted { collection }) => Some(*collection),
        _ => None,
    });
    let mut found = BTreeSet::from_iter(promoted.filter(|it| has_later_channels(state, *it)));
    found.extend(&renamed);
    let [collection_ids, renamed_ids] =
        [found, renamed].map(|ids| ids.into_iter().map(|id| id.0).collect());
    v1::WatchShardLeadersResponse { revision: revision.0, collection_ids, everything, renamed_ids }
}

/// Whether it did not get all its channels at once.
pub(super) fn has_later_channels(state: &State, collection: CollectionId) -> bool {
    let channels = state.collection(collection).map_or(&[][..], |it| &it.channels);
    channels.first().map(|it| it.since) != channels.last().map(|it| it.since)
}

enum Told {
    /// `renamed` is a part of `found`.
    Collections {
        found: BTreeSet<CollectionId>,
        renamed: BTreeSet<CollectionId>,
    },
    Everything,
}

impl Told {
    fn is_something(&self) -> bool {
        match self {
            Self::Collections { found, .. } => !found.is_empty(),
            Self::Everything => true,
        }
    }
}

async fn send(out: &Sender, revision: Revision, told: Told) -> Result<(), Status> {
    let (found, renamed, everything) = match told {
        Told::Collections { found, renamed } => (found, renamed, false),
        Told::Everything => (BTreeSet::new(), BTreeSet::new(), true),
    };
    let ids: Vec<u64> = found.into_iter().map(|collection| collection.0).collect();
    let mut pieces: Vec<&[u64]> = ids.chunks(COLLECTIONS_MAX).collect();
    if pieces.is_empty() {
        pieces.push(&[]);
    }
    for piece in pieces {
        let collection_ids = piece.to_vec();
        let revision = revision.0;
        let mut renamed_ids = piece.to_vec();
        renamed_ids.retain(|id| renamed.contains(&CollectionId(*id)));
        let message =
            v1::WatchShardLeadersResponse { revision, collection_ids, everything, renamed_ids };
        let closed = |_| Status::cancelled("the proxy is gone");
        out.send(Ok(message)).await.map_err(closed)?;
    }
    Ok(())
}

/// The records after one revision up to another; none: they are not all in memory any more.
fn missed(api: &ApiContext, from: Revision, to: Revision) -> Option<Vec<Recorded>> {
    let mut records: Vec<Recorded> = Vec::new();
    let mut position = from;
    while position < to {
        let After::Records(more) = api.core.history.after(position, RECORDS) else { return None };
        let last = more.last()?.record.revision;
        records.extend(more);
        position = last;
    }
    records.retain(|recorded| recorded.record.revision <= to);
    Some(records)
}

/// How often these records put or drop each collection.
fn put_or_dropped(records: &[Recorded]) -> BTreeMap<CollectionId, usize> {
    let events = records.iter().flat_map(|recorded| &recorded.record.events);
    let changes = events.filter_map(|event| match event {
        Event::Query(QueryEvent::CatalogChanged { changes }) => Some(changes.iter()),
        _ => None,
    });
    let collections = changes.flatten().filter_map(|change| match change {
        CatalogChange::Collection(spec) => Some(spec.collection),
        CatalogChange::DropCollection { collection } => Some(*collection),
        CatalogChange::Database { .. }
        | CatalogChange::Partition { .. }
        | CatalogChange::DropPartition { .. }
        | CatalogChange::Segments { .. }
        | CatalogChange::Metadata { .. } => None,
    });
    let mut counts = BTreeMap::new();
    collections.for_each(|collection| *counts.entry(collection).or_default() += 1);
    counts
}

/// Whether a name that it had may now mean something else. A proxy can have read a name that came
/// and went between the two states, so every doubt counts.
fn has_lost_a_name(before: &State, after: &State, collection: CollectionId, puts: usize) -> bool {
    let Some(old) = before.collection(collection) else { return puts > 1 };
    let mut names = old.aliases.iter().chain([&old.name]);
    puts > 1 || names.any(|name| after.collection_named(&old.database, name) != Some(collection))
}

/// Collections of which these records may have changed what a proxy keeps.
fn candidates(before: &State, after: &State, records: &[Recorded]) -> BTreeSet<CollectionId> {
    let mut found = BTreeSet::new();
    for event in records.iter().flat_map(|recorded| &recorded.record.events) {
        if let Event::Query(event) = event {
            candidate(before, after, event, &mut found);
        }
    }
    found
}

fn candidate(
    before: &State,
    after: &State,
    event: &QueryEvent,
    found: &mut BTreeSet<CollectionId>,
) {
    let of = |replica| {
        let replica = before.replica(replica).or_else(|| after.replica(replica));
        replica.map(|replica| replica.collection)
    };
    match event {
        QueryEvent::LoadChanged { load } => found.extend([load.collection]),
        QueryEvent::TargetPromoted { collection }
        | QueryEvent::CollectionLoaded { collection }
        | QueryEvent::LoadFailed { collection, .. }
        | QueryEvent::CollectionReleased { collection } => found.extend([*collection]),
        QueryEvent::ReplicaPut { replica } => found.extend([replica.collection]),
        QueryEvent::ReplicaServes { replica } | QueryEvent::ReplicaRemoved { replica } => {
            found.extend(of(*replica));
        }
        QueryEvent::ItemsServed { keys, .. } => {
            found.extend(keys.iter().filter_map(|key| of(key.replica)));
        }
        QueryEvent::ItemsLost { node, .. } => {
            let had = before.node_items(*node).into_iter().flat_map(|had| had.items.keys());
            let mut last = None;
            for key in had.filter(|key| last.replace(key.replica) != Some(key.replica)) {
                found.extend(of(key.replica));
            }
        }
        QueryEvent::ItemFailed { key, .. } => found.extend(of(key.replica)),
        // Routers have to begin to report their use.
        QueryEvent::OnDemandSet { what: Marked::Collection(collection), .. } => {
            found.extend([*collection]);
        }
        QueryEvent::OnDemandSet { what: Marked::Database(_), .. } => {
            found.extend(after.loads().map(|load| load.collection));
        }
        QueryEvent::ViewAcked { shard, .. } => found.extend(of(shard.replica)),
        _ => {}
    }
}

/// Whether a proxy that keeps what it was told of the collection still knows everything.
fn same(before: &State, after: &State, collection: CollectionId) -> bool {
    let (Some(old), Some(new)) = (before.load(collection), after.load(collection)) else {
        return before.load(collection).is_none() && after.load(collection).is_none();
    };
    let version = |load: &state::loads::Load| load.current.as_ref().map(|now| now.version);
    if (old.status, version(old), &old.replicas) != (new.status, version(new), &new.replicas)
        || before.is_on_demand(collection) != after.is_on_demand(collection)
    {
        return false;
    }
    let shards = before.wanted(collection).len().max(after.wanted(collection).len());
    let told = |state: &State| -> Vec<_> {
        let replicas = new.replicas.iter();
        let shards = replicas.flat_map(|replica| {
            let joined = state.replica(*replica).is_some_and(|r| r.phase != ReplicaPhase::Joining);
            let keys = (0_u16..).map(Shard).take(shards);
            keys.map(move |shard| (joined, ShardKey { replica: *replica, shard }))
        });
        let shards = shards.map(|(joined, shard)| {
            let serves = joined && state.is_serviceable(collection, shard);
            (state.shard_leader(shard), serves)
        });
        shards.collect()
    };
    told(before) == told(after)
}
