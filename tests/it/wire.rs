//! Goal: tools that speak gRPC get along with every port, whatever the group is up to. Method: real
//! coordinators, asked by plain clients with the limits that gRPC has by default.

use client::proto as v1;
use client::proto::channel_service_client::ChannelServiceClient;
use client::proto::event_service_client::EventServiceClient;
use client::proto::watch_response::Body;
use proto::etcdserverpb as pb;
use tests::harness::Group;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tonic_health::ServingStatus;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

use crate::api::connect;

const POSITIONS_BYTES: usize = 65_536;

/// Announces channels with the longest positions there may be.
async fn announce(group: &Group, wire: &Channel, names: &[String], positions: usize) {
    let spec = |name: &String| v1::ChannelSpec {
        name: name.clone(),
        collection: 1,
        positions: vec![7; positions].into(),
        ..Default::default()
    };
    for names in names.chunks(if positions > 0 { 50 } else { 10_000 }) {
        let channels = names.iter().map(spec).collect();
        let request = v1::WatchChannelsRequest { write: None, channels };
        ChannelServiceClient::new(wire.clone()).watch_channels(request).await.unwrap();
    }
    group.leader().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_page_is_larger_than_clients_take_by_default() {
    let group = Group::start(1).await;
    let wire = connect(&group).await;
    let names: Vec<String> = (0..150).map(|at| format!("channel-{at:03}")).collect();
    announce(&group, &wire, &names, POSITIONS_BYTES).await;
    let (mut listed, mut page_token) = (Vec::new(), String::new());
    loop {
        let request =
            v1::ListChannelsRequest { page_size: 1_000, page_token, ..Default::default() };
        let page = ChannelServiceClient::new(wire.clone()).list_channels(request).await.unwrap();
        let page = page.into_inner();
        listed.extend(page.channels.into_iter().map(|channel| channel.spec.unwrap().name));
        page_token = page.next_page_token;
        if page_token.is_empty() {
            break;
        }
    }
    assert_eq!(listed, names);

    // Whoever fell behind gets the present state.
    let request = v1::WatchRequest {
        from_revision: Some(1_000_000),
        until_present: true,
        ..Default::default()
    };
    let watch = EventServiceClient::new(wire.clone()).watch(request).await.unwrap();
    let (mut stream, mut told, mut ended) = (watch.into_inner(), Vec::new(), false);
    while let Some(message) = stream.message().await.unwrap() {
        let Some(Body::State(piece)) = message.body else { continue };
        assert!(!ended, "the last piece is the last");
        ended = piece.last_chunk;
        told.extend(piece.channels.into_iter().map(|channel| channel.spec.unwrap().name));
    }
    assert!(ended);
    assert_eq!(told, names);
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_record_with_ten_thousand_long_names_can_be_read() {
    let group = Group::start(1).await;
    let wire = connect(&group).await;
    let names: Vec<String> = (0..10_000).map(|at| format!("{at:0>250}")).collect();
    announce(&group, &wire, &names, 0).await;
    let mut events = EventServiceClient::new(wire.clone());
    let (mut added, mut from_revision) = (0, 0);
    loop {
        let request = v1::ListEventsRequest { from_revision, ..Default::default() };
        let page = events.list_events(request).await.unwrap().into_inner();
        assert!(page.missing.is_empty(), "{:?}", page.missing);
        let all = page.records.iter().flat_map(|record| &record.events);
        added += all.filter(|event| event.kind == "ChannelAdded").count();
        from_revision = page.next_revision;
        if from_revision == 0 {
            break;
        }
    }
    assert!(added > 1_000, "{added}");
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_watches_the_health_of_a_member_is_told_that_it_stops() {
    let mut group = Group::start(1).await;
    let wire = connect(&group).await;
    let mut watches = Vec::new();
    for service in ["", server::READ_SERVICE, server::WRITE_SERVICE] {
        let request = HealthCheckRequest { service: service.to_owned() };
        watches.push(HealthClient::new(wire.clone()).watch(request).await.unwrap().into_inner());
    }
    group.stop(0).await;
    for mut watch in watches {
        let mut last = None;
        while let Ok(Some(told)) = watch.message().await {
            last = Some(told.status());
        }
        assert_eq!(last, Some(ServingStatus::NotServing.into()));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_quorum_health_names_who_does_not_answer() {
    let mut group = Group::start(3).await;
    group.watch(&["c"]).await;
    let left = group.leader().await;
    let gone: Vec<usize> = (0..3).filter(|at| *at != left).collect();
    for at in &gone {
        group.stop(*at).await;
    }
    let health = group.operator().check_health(v1::CheckHealthRequest::default()).await.unwrap();
    assert!(!health.healthy);
    for at in gone {
        let silent = format!("member {} does not answer", at + 1);
        assert!(health.reasons.contains(&silent), "{:?}", health.reasons);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn older_tools_find_the_services() {
    use tonic_reflection::pb::v1alpha::ServerReflectionRequest;
    use tonic_reflection::pb::v1alpha::server_reflection_client::ServerReflectionClient;
    use tonic_reflection::pb::v1alpha::server_reflection_request::MessageRequest;
    use tonic_reflection::pb::v1alpha::server_reflection_response::MessageResponse;

    let group = Group::start(1).await;
    let message_request = Some(MessageRequest::ListServices(String::new()));
    let list = ServerReflectionRequest { host: String::new(), message_request };
    let mut client = ServerReflectionClient::new(connect(&group).await);
    let answers = client.server_reflection_info(tokio_stream::once(list)).await.unwrap();
    let answer = answers.into_inner().message().await.unwrap().unwrap().message_response;
    let Some(MessageResponse::ListServicesResponse(listed)) = answer else { panic!("{answer:?}") };
    assert!(listed.service.iter().any(|service| service.name == "quorate.v1.AdminService"));
    group.end().await;
}

/// Transactions in one another, so deep that no decoder follows.
fn nested(levels: usize) -> pb::TxnRequest {
    (0..levels).fold(pb::TxnRequest::default(), |inner, _| {
        let request = Some(pb::request_op::Request::RequestTxn(inner));
        pb::TxnRequest { success: vec![pb::RequestOp { request }], ..Default::default() }
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_no_service_answers_is_refused_in_words() {
    let group = Group::start_with(1, |config| {
        config.etcd_listen = Some(([127, 0, 0, 1], 0).into());
    })
    .await;
    let refused = |status: &Status, code| {
        assert_eq!(status.code(), code, "{status:?}");
        assert!(!status.message().is_empty(), "{status:?}");
    };
    // A service of another port.
    let mut kv = pb::kv_client::KvClient::new(connect(&group).await);
    refused(&kv.range(pb::RangeRequest::default()).await.unwrap_err(), Code::Unimplemented);
    let uri = format!("http://{}", group.etcd_address(0));
    let wire = Channel::from_shared(uri).unwrap().connect().await.unwrap();
    let mut kv = pb::kv_client::KvClient::new(wire);
    refused(&kv.txn(nested(150)).await.unwrap_err(), Code::InvalidArgument);
    group.end().await;
}
