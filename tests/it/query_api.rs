//! Goal: the services of the query side from end to end. Method: real coordinators in one process,
//! query nodes driven by hand over the raw stream.

use client::proto as v1;
use tests::harness::{Group, wait_for};

use crate::query_node::{Behaviour, Query, QueryNode, by_id, spec};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_collection_is_put_loaded_read_and_released() {
    let group = Group::start(1).await;
    let mut query = Query::connect(&group).await;
    query.collection(1, &["by-dev_1v0", "by-dev_2v1"], &[11, 12, 13]).await;
    let (a, b) = (QueryNode::start(&group, "a").await, QueryNode::start(&group, "b").await);
    query.load(1, 1).await.unwrap();
    let progress = query.loaded(1).await;
    assert_eq!((progress.waiting_for.as_str(), progress.replica_number), ("", 1));
    let leaders = query.leaders(1, false).await.unwrap();
    assert_eq!(leaders.shards.len(), 2);
    for shard in &leaders.shards {
        let [leader] = &shard.leaders[..] else { panic!("{shard:?}") };
        assert!(leader.serviceable && [a.id, b.id].contains(&leader.node_id));
    }
    assert_eq!(a.told() + b.told(), 5);
    let request = v1::ListSegmentsRequest {
        collection: by_id(1),
        page_size: 2,
        current_only: true,
        ..Default::default()
    };
    let first = query.collections.list_segments(request.clone()).await.unwrap().into_inner();
    assert_eq!(first.segments.len(), 2);
    let copy = &first.segments[0].copies[0];
    assert_eq!((copy.state.as_str(), copy.replica_id), ("serving", 1));
    let request = v1::ListSegmentsRequest { page_token: first.next_page_token, ..request };
    let rest = query.collections.list_segments(request).await.unwrap().into_inner();
    assert_eq!((rest.segments.len(), rest.next_page_token.as_str()), (1, ""));

    let request = v1::DescribeCollectionRequest {
        read: None,
        collection: Some(v1::CollectionRef { name: String::from("c1"), ..Default::default() }),
    };
    let described = query.collections.describe_collection(request).await.unwrap().into_inner();
    let current = described.current.unwrap();
    assert_eq!((current.segments, current.channels, described.next), (3, 2, None));
    assert_eq!((described.segments, described.rows, described.bytes), (3, 300, 3_000));
    assert_eq!(described.replicas[0].shards.iter().map(|shard| shard.served).sum::<u32>(), 5);

    query.release(1).await;
    wait_for("the nodes have released everything", || async {
        (query.tasks().await.total == 0 && a.told() + b.told() == 0).then_some(())
    })
    .await;
    assert_eq!(query.progress(1).await.status(), v1::LoadStatus::NotLoaded);
    group.check().await;
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_catalogue_is_listed_page_by_page() {
    let group = Group::start(1).await;
    let mut query = Query::connect(&group).await;
    for id in 1..=3 {
        query.collection(id, &[&format!("ch_{id}v0")], &[]).await;
    }
    let request = v1::ListCollectionsRequest { page_size: 2, ..Default::default() };
    let first = query.collections.list_collections(request.clone()).await.unwrap().into_inner();
    assert_eq!(first.collections.len(), 2);
    assert_eq!(first.collections[0].status(), v1::LoadStatus::NotLoaded);
    let request = v1::ListCollectionsRequest { page_token: first.next_page_token, ..request };
    let rest = query.collections.list_collections(request).await.unwrap().into_inner();
    assert_eq!((rest.collections[0].name.as_str(), rest.collections.len()), ("c3", 1));
    let change = |name: &str, replica_number| {
        let name = name.to_owned();
        let spec = v1::DatabaseSpec { name, replica_number, ..Default::default() };
        v1::catalog_change::Change::Database(spec)
    };
    query.put(vec![change("d1", 2), change("d2", 3)]).await.unwrap();
    let mut spec_d2 = spec(4, &["ch_4v0"]);
    spec_d2.database = String::from("d2");
    query.put(vec![v1::catalog_change::Change::Collection(spec_d2)]).await.unwrap();
    let (mut databases, mut page_token) = (Vec::new(), String::new());
    loop {
        let request = v1::ListDatabasesRequest { page_size: 1, page_token, ..Default::default() };
        let page = query.collections.list_databases(request).await.unwrap().into_inner();
        databases.extend(page.databases.into_iter().map(|one| {
            let spec = one.spec.unwrap();
            (spec.name, spec.replica_number, one.collections, one.loaded)
        }));
        page_token = page.next_page_token;
        if page_token.is_empty() {
            break;
        }
    }
    let named = |name: &str, replicas, collections| (name.to_owned(), replicas, collections, 0);
    assert_eq!(databases, [named("", 0, 3), named("d1", 2, 0), named("d2", 3, 1)]);
    // Equal content again is no change.
    let before = crate::api::revision(&query.wire).await;
    query.put(vec![v1::catalog_change::Change::Collection(spec(1, &["ch_1v0"]))]).await.unwrap();
    assert_eq!(crate::api::revision(&query.wire).await, before);
    group.check().await;
    group.end().await;
}

/// The planner puts a new node into its resource group some milliseconds after it has registered.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_counts_as_soon_as_it_has_registered() {
    let group = Group::start(1).await;
    let mut query = Query::connect(&group).await;
    let mut nodes = Vec::new();
    for id in 1..=4_u32 {
        query.collection(id.into(), &[&format!("ch_{id}v0")], &[]).await;
    }
    for id in 1..=4_u32 {
        for _ in 0..3 {
            let name = format!("n{}", nodes.len());
            let register = v1::Register {
                address: format!("{name}:1"),
                name,
                role: v1::Role::Query.into(),
                incarnation: String::from("i1"),
                ..Default::default()
            };
            nodes.push(QueryNode::register(&group, register, Behaviour::default()).await);
        }
        // Each replica needs a node of its own.
        if id % 2 == 1 {
            query.load(id.into(), 3 * id).await.unwrap();
        } else {
            let collection_ids = vec![u64::from(id - 1)];
            let request = v1::UpdateLoadRequest {
                collection_ids,
                replica_number: 3 * id,
                ..Default::default()
            };
            query.collections.update_load(request).await.unwrap();
        }
    }
    group.check().await;
    group.end().await;
}
