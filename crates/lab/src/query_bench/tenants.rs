//! The cases with many small collections of three segments each, on four query nodes.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use client::collection_numbered;
use client::proto::{LoadCollectionRequest, ReleaseCollectionRequest};
use console::Failure;
use futures::future::join_all;
use futures::{StreamExt, TryStreamExt, stream};
use tokio::time::{Instant, sleep};

use super::fleet::{Fleet, PATIENCE};
use super::trace::{self, float};
use super::{QueryBench, memory};
use crate::group::{Group, wait};

const NODES: u64 = 4;
/// The number of collections that the first answer is compared with, and how many are searched.
const FEW: u64 = 200;
const SAMPLES: u64 = 100;
const SEARCHERS: usize = 32;
const LOADS_AT_ONCE: usize = 64;
const AT_REST: Duration = Duration::from_secs(20);

/// What was measured, by name.
pub(super) type Figures = BTreeMap<&'static str, f64>;

fn median_ms(mut times: Vec<Duration>) -> f64 {
    times.sort_unstable();
    times.get(times.len() / 2).map_or(0.0, |time| time.as_secs_f64() * 1_000.0)
}

/// How long a search of a released collection takes, among few and then among many.
pub(super) async fn first_answer(
    arguments: &QueryBench,
    group: &Group,
) -> Result<Figures, Failure> {
    let fleet = Fleet::start(group, NODES, arguments.room.div_ceil(NODES)).await?;
    fleet.mark_all().await?;
    let mut medians = Vec::new();
    for count in [FEW, arguments.collections.max(FEW)] {
        fleet.put(count).await?;
        let (sampled, mut times) = ((1..=SAMPLES).map(|at| at * (count / SAMPLES)), Vec::new());
        for id in sampled.clone() {
            let begun = Instant::now();
            if !fleet.search(id).await {
                return Err(Failure::failed(format!("collection {id} was not loaded in time")));
            }
            times.push(begun.elapsed());
        }
        medians.push(median_ms(times));
        for id in sampled {
            let request = ReleaseCollectionRequest {
                collection: Some(collection_numbered(id)),
                ..Default::default()
            };
            fleet.operator.release_collection(request).await?;
        }
    }
    Ok(["median_ms_among_200", "median_ms_among_all"].into_iter().zip(medians).collect())
}

/// Searches by a Zipf law with a shifting hot set, beside an exact cache of the same size. Then
/// what the group costs at rest.
pub(super) async fn zipf(arguments: &QueryBench, group: &mut Group) -> Result<Figures, Failure> {
    let room = arguments.room.div_ceil(NODES);
    let fleet = Fleet::start(group, NODES, room).await?;
    fleet.mark_all().await?;
    let empty_bytes = memory::at_rest(group).await?;
    fleet.put(arguments.collections).await?;
    let catalogue_bytes = memory::at_rest(group).await?.saturating_sub(empty_bytes);
    let trace = trace::zipf(arguments.collections, arguments.searches);
    let (next, begun) = (AtomicUsize::new(0), Instant::now());
    let searcher = async || {
        let (mut answered, mut cold) = (0, Vec::new());
        while let Some(id) = trace.get(next.fetch_add(1, Ordering::Relaxed)) {
            let (is_cold, begun) = (!fleet.is_cached(*id), Instant::now());
            answered += u64::from(fleet.search(*id).await);
            cold.extend(is_cold.then(|| begun.elapsed()));
            tokio::task::yield_now().await;
        }
        (answered, cold)
    };
    let (answered, cold): (Vec<u64>, Vec<_>) =
        join_all((0..SEARCHERS).map(|_| searcher())).await.into_iter().unzip();
    let took = begun.elapsed();
    let used_bytes = memory::at_rest(group).await?.saturating_sub(empty_bytes);
    let before = memory::leader_cpu(group).await?;
    sleep(AT_REST).await;
    let at_rest = memory::leader_cpu(group).await?.saturating_sub(before);
    let each = |bytes| float(bytes) / float(arguments.collections);
    Ok(Figures::from([
        ("answered_percent", float(answered.iter().sum()) * 100.0 / float(arguments.searches)),
        ("loads", float(fleet.loads())),
        ("loads_of_exact_lru", float(trace::lru_loads(&trace, room * NODES))),
        ("fullest_node_percent", float(fleet.peak_percent())),
        ("seconds", took.as_secs_f64()),
        ("median_ms_of_cold_searches", median_ms(cold.concat())),
        ("leader_cpu_percent_at_rest", at_rest.as_secs_f64() * 100.0 / AT_REST.as_secs_f64()),
        ("leader_bytes_per_collection_before_searches", each(catalogue_bytes)),
        ("leader_bytes_per_collection_after_searches", each(used_bytes)),
    ]))
}

/// All collections are loaded with two replicas. A fifth node starts, and the first one stops.
pub(super) async fn replace(arguments: &QueryBench, group: &mut Group) -> Result<Figures, Failure> {
    let mut fleet = Fleet::start(group, NODES, arguments.collections * 2).await?;
    fleet.put(arguments.collections).await?;
    let (ids, begun) = (Vec::from_iter(1..=arguments.collections), Instant::now());
    let load = |id: &u64| {
        let collection = Some(collection_numbered(*id));
        fleet.operator.load_collection(LoadCollectionRequest {
            collection,
            replica_number: 2,
            ..Default::default()
        })
    };
    stream::iter(&ids)
        .map(load)
        .buffer_unordered(LOADS_AT_ONCE)
        .try_for_each(async |_| Ok(()))
        .await?;
    while fleet.calls.loaded(&ids).await? < arguments.collections {
        sleep(Duration::from_millis(500)).await;
        wait(begun + PATIENCE, "all collections to be loaded").await?;
    }
    let loaded_after = begun.elapsed();
    memory::at_rest(group).await?;
    let (before, begun) = (memory::leader_cpu(group).await?, Instant::now());
    fleet.add_node().await?;
    fleet.retire_first().await?;
    Ok(Figures::from([
        ("load_seconds", loaded_after.as_secs_f64()),
        ("replace_seconds", begun.elapsed().as_secs_f64()),
        (
            "replace_leader_cpu_seconds",
            memory::leader_cpu(group).await?.saturating_sub(before).as_secs_f64(),
        ),
    ]))
}
