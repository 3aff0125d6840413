//! Goal: a router in Rust finds each row once while rows move, and a late rewrite is refused.
//! Method: the shard leaders are played by the test, with views from before and after a move.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use client::proto::catalog_change::Change;
use client::query::ShardView;
use client::{Error, Layout, Operator, ShardLeaderCache, proto as v1};
use tests::harness::Group;
use tests::members;

use crate::query_node::{Query, QueryNode, segment, spec};

/// The ids of the segments that a shard leader would search now.
async fn searched(operator: &Operator, shard: &v1::ShardLeaders) -> (Vec<u64>, Layout) {
    let replica_id = shard.leaders[0].replica_id;
    let channel = shard.channel.clone();
    let request = v1::GetShardViewRequest { read: None, replica_id, channel: channel.clone() };
    let view = operator.get_shard_view(request).await.unwrap();
    let plan = ShardView { replica_id, channel, view }.plan().unwrap();
    (plan.sealed.iter().map(|(segment, _)| *segment).collect(), plan.layout)
}

fn replace(old: &[u64], new: u64, channel: &str) -> v1::PutCatalogRequest {
    let put = vec![segment(new, channel)];
    let swap = v1::SegmentChange { collection_id: 1, put, remove: old.into(), grow: Vec::new() };
    let changes = [Change::Collection(spec(1, &[channel])), Change::Segments(swap)];
    let changes = changes.map(|change| v1::CatalogChange { change: Some(change) });
    v1::PutCatalogRequest { write: None, changes: changes.into() }
}

async fn with_two_shards() -> (Group, QueryNode) {
    let group = Group::start(1).await;
    let mut query = Query::connect(&group).await;
    query.collection(1, &["a", "b"], &[10]).await;
    let node = QueryNode::start(&group, "node").await;
    query.load(1, 1).await.unwrap();
    query.loaded(1).await;
    (group, node)
}

async fn all_answers(cache: &ShardLeaderCache, operator: &Operator) -> Answers {
    let mut answers = Answers::new();
    for shard in &cache.leaders(1).await.unwrap().shards {
        answers.insert(shard.channel.clone(), searched(operator, shard).await);
    }
    answers
}

type Answers = BTreeMap<String, (Vec<u64>, Layout)>;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shard_that_is_behind_a_move_is_asked_again() {
    let (group, _node) = with_two_shards().await;
    let operator = group.operator();
    let cache = ShardLeaderCache::new(operator.clone());
    for (old, to, late) in [(10, "b", "a"), (11, "a", "a"), (12, "b", "b"), (13, "c", "b")] {
        let before = Mutex::new(all_answers(&cache, operator).await.remove(late));
        operator.put_catalog(replace(&[old], old + 1, to)).await.unwrap();
        let found = cache.search(1, |shard| {
            let outdated = before.lock().unwrap().take_if(|_| shard.channel == late);
            async move { Ok::<_, Error>(outdated.unwrap_or(searched(operator, &shard).await)) }
        });
        assert_eq!(Vec::from_iter(found.await.unwrap().into_values().flatten()), [old + 1]);
    }
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_that_move_to_a_new_shard_during_a_search_are_found() {
    let (group, _node) = with_two_shards().await;
    let operator = group.operator();
    let cache = ShardLeaderCache::new(operator.clone());
    let found = cache.search(1, |shard| async move {
        operator.put_catalog(replace(&[10], 11, "c")).await?;
        Ok::<_, Error>(searched(operator, &shard).await)
    });
    assert_eq!(found.await.unwrap()["c"], [11]);
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_stays_behind_fails_a_search_only_after_a_move() {
    let (group, _node) = with_two_shards().await;
    let operator = group.operator();
    let cache = ShardLeaderCache::new(operator.with_deadline(Duration::from_secs(1)));
    let stuck = &all_answers(&cache, operator).await["b"];
    let search = || {
        cache.search(1, |shard| async move {
            let is_stuck = shard.channel == "b";
            Ok::<_, Error>(if is_stuck { stuck.clone() } else { searched(operator, &shard).await })
        })
    };
    operator.put_catalog(replace(&[10], 11, "a")).await.unwrap();
    assert_eq!(search().await.unwrap()["a"], [11]);
    operator.put_catalog(replace(&[11], 12, "b")).await.unwrap();
    assert!(matches!(search().await, Err(Error::Deadline { .. })));
    group.end().await;
}

/// A member of the last release exits at an entry that it cannot decode, and again after every
/// restart. So the new command must stay out of the log.
#[test]
fn a_late_rewrite_is_refused_before_and_after_the_level_is_raised() {
    let mut group = members::Group::at_level_of_last_release();
    for first in [10, 20] {
        let put = |group: &members::Group, old: &[u64], new| {
            let mut request = replace(old, new, "a");
            // A put of a known collection would wait for the routers of the former leader.
            request.changes.drain(..usize::from(new != 10));
            let done = group.members[0].operator.put_catalog(request);
            group.runtime.block_on(done).map(drop).map_err(|it| it.reason().map(String::from))
        };
        assert_eq!(put(&group, &[], first), Ok(()));
        assert_eq!(put(&group, &[first], first + 1), Ok(()));
        assert_eq!(put(&group, &[first], first + 1), Ok(()));
        assert_eq!(put(&group, &[first], first + 2), Err(Some("SEGMENT_GONE".into())));
        group.member(1).stop();
        let entries = String::from_utf8(group.run("log inspect 1").stdout).unwrap();
        assert!(entries.contains("LeaderStart"), "{entries}");
        assert_eq!(entries.contains("ChangeCatalog"), first == 20, "{entries}");
        group.start(&[1]);
        group.agreed();
        group.must(&format!("member raise-level {}", state::level::KNOWN));
    }
}
