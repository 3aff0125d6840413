//! Goal: proxies learn which collections have other shard leaders; reports, checkers and health say
//! what is. Method: as in `query_api`.

use client::proto as v1;
use serde_json::Value;
use tests::harness::{Group, wait_for};
use tonic::Streaming;

use crate::history::page;
use crate::query_node::{Behaviour, Query, QueryNode, by_id, spec};

async fn watch(query: &mut Query, from_revision: u64) -> Streaming<v1::WatchShardLeadersResponse> {
    let request = v1::WatchShardLeadersRequest { proxy: String::from("proxy-1"), from_revision };
    query.collections.watch_shard_leaders(request).await.unwrap().into_inner()
}

async fn told(
    stream: &mut Streaming<v1::WatchShardLeadersResponse>,
    wanted: impl Fn(&v1::WatchShardLeadersResponse) -> bool,
) -> v1::WatchShardLeadersResponse {
    loop {
        let message = stream.message().await.unwrap().unwrap();
        if wanted(&message) {
            return message;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proxies_are_told_of_other_leaders_and_of_what_they_missed() {
    let group = Group::start(1).await;
    let mut query = Query::connect(&group).await;
    query.collection(1, &["by-dev_1v0"], &[11]).await;
    query.collection(2, &["by-dev_2v0"], &[]).await;
    let node = QueryNode::start(&group, "a").await;
    let mut stream = watch(&mut query, 0).await;
    let first = stream.message().await.unwrap().unwrap();
    assert!(first.collection_ids.is_empty() && !first.everything);
    let metrics = page(&group, 0, "/metrics").await;
    assert!(metrics.contains("quorate_proxies 1"), "{metrics}");
    query.load(1, 1).await.unwrap();
    query.loaded(1).await;
    let of = |id: u64| {
        move |message: &v1::WatchShardLeadersResponse| message.collection_ids.contains(&id)
    };
    let loaded = told(&mut stream, of(1)).await;
    assert_eq!(loaded.collection_ids, [1]);
    // The leader goes, then comes back elsewhere.
    let request = v1::RevokeNodeRequest {
        write: None,
        node: Some(v1::NodeRef { node_id: node.id, ..Default::default() }),
    };
    group.operator().revoke_node(request).await.unwrap();
    let lost = told(&mut stream, |message| {
        message.revision > loaded.revision && message.collection_ids == [1]
    });
    let lost = lost.await;
    let _other = QueryNode::start(&group, "b").await;
    query.loaded(1).await;
    told(&mut stream, |m| m.revision > lost.revision && m.collection_ids == [1]).await;
    // A proxy that was away is told what it missed, and only that.
    let mut late = watch(&mut query, lost.revision).await;
    let missed = late.message().await.unwrap().unwrap();
    assert_eq!((missed.collection_ids.as_slice(), missed.everything), (&[1][..], false));
    query.release(1).await;
    told(&mut late, of(1)).await;
    drop((stream, late));
    wait_for("the proxies are gone", || async {
        page(&group, 0, "/metrics").await.contains("quorate_proxies 0").then_some(())
    })
    .await;
    group.check().await;
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reports_checkers_and_health_say_what_is() {
    let group = Group::start(1).await;
    let mut query = Query::connect(&group).await;
    query.collection(1, &["by-dev_1v0"], &[11, 12]).await;
    let node = QueryNode::start(&group, "a").await;
    query.load(1, 1).await.unwrap();
    query.loaded(1).await;
    let mut reports = std::collections::BTreeMap::new();
    for name in [
        "system_info",
        "tasks_all",
        "dist",
        "qc_target",
        "replica",
        "resource_group",
        "segments",
        "channels",
    ] {
        let metric_type = name.to_owned();
        let request = v1::GetMetricsRequest { read: None, metric_type, collection_id: 1 };
        let text = query.placement.get_metrics(request).await.unwrap().into_inner().response;
        reports.insert(name, serde_json::from_str::<Value>(&text).unwrap());
    }
    assert_eq!(reports["segments"]["total"], 2);
    assert_eq!(reports["segments"]["rows"][0]["serving"][0]["node_id"], node.id);
    assert_eq!(reports["channels"]["rows"][0]["leaders"][0]["serviceable"], true);
    assert_eq!(reports["dist"]["rows"][0]["total"], 3);
    assert_eq!(reports["qc_target"]["rows"][0]["current"]["segments"][1], 12);
    assert_eq!(reports["system_info"]["query_nodes"]["rows"][0]["memory_bytes"], 1 << 30);
    assert_eq!(reports["tasks_all"]["total"], 0);

    let health = query.placement.check_health(v1::CheckHealthRequest::default()).await.unwrap();
    assert_eq!(health.into_inner().reasons, [""; 0]);
    let off = v1::SetCheckerRequest {
        checker_id: 2,
        reason: String::from("a test"),
        ..Default::default()
    };
    query.placement.set_checker(off).await.unwrap();
    let list = v1::ListCheckersRequest { checker_ids: vec![2, 3, 9], ..Default::default() };
    let checkers = query.placement.list_checkers(list).await.unwrap().into_inner().checkers;
    assert_eq!((checkers[0].name.as_str(), checkers[0].active), ("segment", false));
    assert_eq!(checkers[0].reason, "a test");
    assert!(checkers[1].active && checkers[1].found && !checkers[2].found);
    let all = query.placement.list_checkers(v1::ListCheckersRequest::default()).await.unwrap();
    assert_eq!(all.into_inner().checkers.len(), 5);
    let balance = query.placement.get_balance_status(v1::GetBalanceStatusRequest::default()).await;
    assert!(balance.unwrap().into_inner().active);
    group.check().await;
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proxies_are_told_of_every_way_in_which_a_name_comes_to_mean_another_collection() {
    use v1::catalog_change::Change;

    let group = Group::start(1).await;
    let (mut query, operator) = (Query::connect(&group).await, group.operator());
    query.collection(1, &["one"], &[]).await;
    query.collection(2, &["two"], &[]).await;
    let alias =
        |collection| v1::SetAliasRequest { alias: "live".into(), collection, ..Default::default() };
    let from = operator.set_alias(alias(by_id(1))).await.unwrap().receipt.unwrap().revision;
    let mut stream = watch(&mut query, from).await;
    let mut renamed = async || {
        let message = told(&mut stream, |it| !it.collection_ids.is_empty()).await;
        assert_eq!(message.collection_ids, message.renamed_ids);
        message.renamed_ids
    };
    operator.set_alias(alias(by_id(2))).await.unwrap();
    assert_eq!(renamed().await, [1]);
    operator.set_alias(alias(None)).await.unwrap();
    assert_eq!(renamed().await, [2]);
    let rename =
        v1::RenameCollectionRequest { write: None, collection: by_id(1), name: "x".into() };
    operator.rename_collection(rename).await.unwrap();
    assert_eq!(renamed().await, [1]);
    let put = v1::CollectionSpec { name: "y".into(), ..spec(2, &[]) };
    query.put(vec![Change::Collection(put)]).await.unwrap();
    assert_eq!(renamed().await, [2]);
    query.put(vec![Change::DropCollection(1)]).await.unwrap();
    assert_eq!(renamed().await, [1]);
    let missed = watch(&mut query, from).await.message().await.unwrap().unwrap();
    assert_eq!(missed.renamed_ids, [1, 2]);
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_next_leader_that_repeats_its_first_acknowledgement_takes_over() {
    let group = Group::start(1).await;
    let mut query = Query::connect(&group).await;
    query.collection(1, &["one"], &[]).await;
    let old = QueryNode::start(&group, "old").await;
    query.load(1, 1).await.unwrap();
    query.loaded(1).await;
    // It has room for the channel alone, and holds back its acknowledgement of that.
    let small = Behaviour { memory_bytes: 500, cpus: 4, ..Behaviour::default() };
    let next = QueryNode::start_as(&group, "next", small).await;
    next.change(|it| it.slow = true);
    old.change(|it| it.stopping = true);
    wait_for("the hand-over to begin", || async { (next.told() == 1).then_some(()) }).await;
    let _other = QueryNode::start(&group, "other").await;
    let before = query.leaders(1, false).await.unwrap().target_version;
    query.collection(1, &["one"], &[11]).await;
    let leaders = async || query.leaders(1, true).await.unwrap();
    wait_for("a new target", || async { (leaders().await.target_version > before).then_some(()) })
        .await;
    next.change(|it| it.slow = false);
    wait_for("the hand-over to end", || async {
        let leader = leaders().await.shards[0].leaders.first().cloned()?;
        (leader.node_id == next.id && leader.serviceable).then_some(())
    })
    .await;
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cache_has_each_new_channel_and_the_drop_once_their_calls_have_returned() {
    let group = Group::start(1).await;
    let mut query = Query::connect(&group).await;
    query.collection(1, &["c0"], &[11]).await;
    let _node = QueryNode::start(&group, "a").await;
    query.load(1, 1).await.unwrap();
    query.loaded(1).await;
    let operator = group.operator();
    let cache = client::ShardLeaderCache::new(operator.clone());
    let changing = async {
        for count in 1..10 {
            wait_for("the leaders to be kept", || async {
                (cache.leaders(1).await.is_ok() && cache.is_kept(1)).then_some(())
            })
            .await;
            let change =
                Some(v1::catalog_change::Change::Collection(spec(1, &[&format!("c{count}")])));
            let changes = vec![v1::CatalogChange { change }];
            operator.put_catalog(v1::PutCatalogRequest { write: None, changes }).await.unwrap();
            assert_eq!(cache.leaders(1).await.unwrap().shards.len(), count + 1);
        }
        let drop = v1::DropCollectionRequest { collection: by_id(1), ..Default::default() };
        operator.drop_collection(drop).await.unwrap();
        assert_eq!(cache.leaders(1).await.unwrap_err().reason(), Some("COLLECTION_NOT_FOUND"));
    };
    tokio::select! {
        () = cache.run("proxy") => unreachable!(),
        () = changing => {}
    }
    group.end().await;
}
