//! Goal: what cannot be is refused with numbers and the field, or contained and told; nothing that
//! is served is released because of it. Method: as in `query_api`.

use client::proto as v1;
use client::proto::catalog_change::Change;
use client::proto::item_key::Item;
use prost::Message;
use tests::harness::{Group, wait_for};
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::{Code, Request};
use tonic_prost::ProstCodec;
use tonic_types::StatusExt;

use crate::api::revision;
use crate::history::page;
use crate::query_codes::{CH, create, empty, end, loaded};
use crate::query_node::{Behaviour, Query, QueryNode, segment, spec};

/// A `PutCatalogRequest` whose changes are encoded beforehand. tonic would do that in the task of
/// the connection, which answers no ping meanwhile: on a busy machine the member would close it.
#[derive(Message)]
struct EncodedPut {
    #[prost(bytes = "bytes", repeated, tag = "2")]
    changes: Vec<bytes::Bytes>,
}

fn put(put: Vec<v1::SegmentSpec>) -> Change {
    Change::Segments(v1::SegmentChange { collection_id: 1, put, ..Default::default() })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bad_catalogue_names_the_field_and_changes_nothing() {
    let (group, mut query) = empty().await;
    query.collection(1, &[CH], &[]).await;
    let before = revision(&query.wire).await;
    let twice = v1::Partition { partition_id: 1, name: String::from("p") };
    let partitions = vec![twice.clone(), twice];
    let many = (1..=10_001).map(|id| segment(id, CH)).collect();
    let schema = vec![0; 65_537].into();
    let cases = [
        (vec![], "changes"),
        (vec![Change::Collection(spec(0, &[CH]))], "changes[0].collection.collection_id"),
        (
            vec![Change::Collection(v1::CollectionSpec { partitions, ..spec(2, &["x"]) })],
            "changes[0].collection.partitions[1].partition_id",
        ),
        (
            vec![Change::Collection(v1::CollectionSpec { schema, ..spec(2, &["x"]) })],
            "changes[0].collection.schema",
        ),
        (
            vec![Change::Collection(v1::CollectionSpec { replica_number: 65, ..spec(2, &["x"]) })],
            "changes[0].collection.replica_number",
        ),
        (
            vec![Change::Collection(v1::CollectionSpec { name: String::new(), ..spec(2, &["x"]) })],
            "changes[0].collection.name",
        ),
        (vec![put(vec![segment(5, CH), segment(5, CH)])], "changes[0].segments.put[1].segment_id"),
        (vec![put(vec![segment(5, "")])], "changes[0].segments.put[0].channel"),
        (vec![put(vec![segment(0, CH)])], "changes[0].segments.put[0].segment_id"),
        (
            vec![put(vec![v1::SegmentSpec { rows: u64::MAX, ..segment(5, CH) }])],
            "changes[0].segments.put[0].rows",
        ),
        (
            vec![put(vec![v1::SegmentSpec { bytes: (1 << 40) + 1, ..segment(5, CH) }])],
            "changes[0].segments.put[0].bytes",
        ),
        (
            vec![put(vec![v1::SegmentSpec { level: 9, ..segment(5, CH) }])],
            "changes[0].segments.put[0].level",
        ),
        (vec![put(many)], "changes.segments"),
    ];
    for (changes, field) in cases {
        let status = query.put(changes).await.unwrap_err();
        assert_eq!(status.code(), Code::InvalidArgument, "{field}: {status}");
        let violations = status.get_details_bad_request().unwrap().field_violations;
        assert_eq!(violations[0].field, field);
    }
    // A million in one message does not even get that far.
    let million = (1..=1_000_000).map(|id| segment(id, CH)).collect();
    let change = v1::CatalogChange { change: Some(put(million)) };
    let request = Request::new(EncodedPut { changes: vec![change.encode_to_vec().into()] });
    let path = PathAndQuery::from_static("/quorate.v1.CollectionService/PutCatalog");
    let mut grpc = Grpc::new(query.wire.clone());
    grpc.ready().await.unwrap();
    let status = grpc.unary(request, path, ProstCodec::<_, ()>::default()).await.unwrap_err();
    assert!(status.message().contains("4194304"), "{status}");
    // One bad change among good ones: none of them happens.
    let good = Change::Collection(spec(2, &["by-dev_2v0"]));
    let stray = put(vec![segment(5, "by-dev_2v0")]);
    let status = query.put(vec![good, stray]).await.unwrap_err();
    assert!(status.message().contains("which it does not have"), "{status}");
    assert_eq!(revision(&query.wire).await, before, "nothing changed");
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reports_of_segments_nobody_asked_for_change_nothing() {
    let (group, query, node) = loaded().await;
    let before = revision(&query.wire).await;
    let ack = |item, epoch, result: v1::ItemResult| v1::ItemAck {
        key: Some(v1::ItemKey { replica_id: 1, item: Some(item) }),
        epoch,
        result: result.into(),
        ..Default::default()
    };
    let stray = vec![
        ack(Item::SegmentId(4_711), 5, v1::ItemResult::Loaded),
        ack(Item::SegmentId(11), 1, v1::ItemResult::Loaded),
        ack(Item::SegmentId(11), 1, v1::ItemResult::Released),
        ack(Item::Channel(String::from("nobody")), 5, v1::ItemResult::Missing),
        ack(Item::Channel(CH.to_owned()), 1, v1::ItemResult::Released),
    ];
    let count = u64::try_from(stray.len()).unwrap();
    node.change(|behaviour| behaviour.stray = stray);
    wait_for("all of it is called stale", || async {
        (node.seen.lock().unwrap().stale >= count).then_some(())
    })
    .await;
    let metrics = page(&group, 0, "/metrics").await;
    let name = "quorate_session_stray_items_total ";
    let strays = metrics.lines().find_map(|line| line.strip_prefix(name)).unwrap();
    assert_ne!(strays, "0", "4711 is served, as it says, and nobody knows of it");
    assert_eq!(revision(&query.wire).await, before, "nothing is logged");
    assert_eq!(node.told(), 3, "and nothing is released");
    assert!(query.progress(1).await.readable);
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn figures_that_cannot_be_or_flutter_move_nothing() {
    let (group, query, node) = loaded().await;
    let before = revision(&query.wire).await;
    let ignored = async || {
        let metrics = page(&group, 0, "/metrics").await;
        let line = metrics.lines().find(|line| line.starts_with("quorate_capacity_ignored_total "));
        line.unwrap().rsplit(' ').next().unwrap().parse::<u64>().unwrap()
    };
    for bytes in [0, u64::MAX, (1 << 50) + 1] {
        let had = ignored().await;
        node.change(|behaviour| behaviour.memory_bytes = bytes);
        wait_for("it is counted", || async { (ignored().await > had + 3).then_some(()) }).await;
    }
    let node_ref = Some(v1::NodeRef { node_id: node.id, ..Default::default() });
    let request = v1::DescribeNodeRequest { read: None, node: node_ref };
    let described = group.operator().describe_node(request).await.unwrap().node.unwrap();
    assert!(described.capacity_ignored.starts_with("1125899906842625 bytes"), "{described:?}");
    // A few percent more or less with each report is noise.
    for at in 0..20_u64 {
        node.change(|behaviour| behaviour.memory_bytes = (1 << 30) + (at % 3) * 10_000_000);
        let views = node.reports();
        wait_for("it is said", || async { (node.reports() > views + 1).then_some(()) }).await;
    }
    assert_eq!(revision(&query.wire).await, before, "nothing is logged");
    let nodes = group.operator().all_nodes(None).await.unwrap();
    assert_eq!(nodes[0].memory_bytes, 1 << 30);
    assert_eq!((node.told(), query.progress(1).await.readable), (3, true));
    end(group).await;
}

/// Nothing limits what such a node gets: somebody has to be able to see that.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_never_says_what_it_has_is_told() {
    let (group, _query) = empty().await;
    let register = v1::Register {
        name: String::from("a"),
        address: String::from("a:1"),
        role: v1::Role::Query.into(),
        incarnation: String::from("i1"),
        version: String::from("2.6.0"),
        ..Default::default()
    };
    let node = QueryNode::register(&group, register, Behaviour::default()).await;
    let ignored = async || {
        let node = Some(v1::NodeRef { node_id: node.id, ..Default::default() });
        let request = v1::DescribeNodeRequest { read: None, node };
        group.operator().describe_node(request).await.unwrap().node.unwrap().capacity_ignored
    };
    wait_for("it is told", || async { ignored().await.contains("never said").then_some(()) }).await;
    node.change(|behaviour| behaviour.memory_bytes = 1 << 30);
    wait_for("it has said it", || async { ignored().await.is_empty().then_some(()) }).await;
    end(group).await;
}

/// Groups that name each other: settings that can be, and nodes that do not go in circles.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn circular_transfers_come_to_rest() {
    let (group, mut query) = empty().await;
    let nodes = ["a", "b"].map(|name| QueryNode::start(&group, name));
    let _nodes = futures::future::join_all(nodes).await;
    create(&mut query, "rg1", 0, 0).await.unwrap();
    create(&mut query, "rg2", 0, 0).await.unwrap();
    let config = |other: &str| v1::ResourceGroupConfig {
        requests: 2,
        limits: 2,
        transfer_from: vec![other.to_owned()],
        transfer_to: vec![other.to_owned()],
        ..Default::default()
    };
    let configs = [(String::from("rg1"), config("rg2")), (String::from("rg2"), config("rg1"))];
    let request = v1::UpdateResourceGroupsRequest { write: None, configs: configs.into() };
    query.groups.update_resource_groups(request).await.unwrap();
    wait_for("both nodes have left the default group", || async {
        let nodes = group.operator().all_nodes(None).await.ok()?;
        nodes.iter().all(|node| node.resource_group.starts_with("rg")).then_some(())
    })
    .await;
    let list = || async {
        let request = v1::ListResourceGroupsRequest::default();
        query.groups.clone().list_resource_groups(request).await.unwrap().into_inner().groups
    };
    let before = (revision(&query.wire).await, list().await);
    let missing: u32 = before.1.iter().map(|group| group.missing).sum();
    assert_eq!(missing, 2, "{:?}", before.1);
    let at = _nodes[0].reports();
    wait_for("some reports later", || async { (_nodes[0].reports() > at + 20).then_some(()) })
        .await;
    assert_eq!((revision(&query.wire).await, list().await), before, "nothing moved since");
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_load_that_nobody_can_take_tells_numbers() {
    let group = Group::start(1).await;
    let mut query = Query::connect(&group).await;
    let small = Behaviour { memory_bytes: 100_000, cpus: 1, ..Default::default() };
    let _a = QueryNode::start_as(&group, "a", small).await;
    query.collection(1, &[CH], &[]).await;
    query.load(1, 1).await.unwrap();
    query.loaded(1).await;
    let large = v1::SegmentSpec { bytes: 5_000_000, ..segment(11, CH) };
    query.put(vec![put(vec![large])]).await.unwrap();
    let progress = wait_for("it is told why the next target is not reached", || async {
        let progress = query.progress(1).await;
        progress.waiting_for.contains("needs 4.76 MiB").then_some(progress)
    })
    .await;
    assert!(progress.waiting_for.contains("no node has more than 87.89 KiB free"), "{progress:?}");
    assert!(progress.unblocked_by.contains("4.76 MiB free"), "{progress:?}");
    assert!(progress.readable, "what was served is served: {progress:?}");
    let _b = QueryNode::start(&group, "b").await;
    wait_for("a larger node takes it", || async {
        let progress = query.progress(1).await;
        (progress.waiting_for.is_empty() && query.tasks().await.total == 0).then_some(())
    })
    .await;
    end(group).await;
}
