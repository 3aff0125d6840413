//! Goal: a new group begins at the newest level, and no other way than RaiseLevel leads up.
//! Method: fresh groups, restarts, and every level that is refused; the witness stays.

use client::proto as v1;
use proto::raft::v1::ProbeRequest;
use proto::raft::v1::raft_service_client::RaftServiceClient;
use tests::harness::Group;
use tests::members;
use tests::processes::wait_for;
use tonic::Code;

/// After a write: the leader is then open for them, and its start is complete.
async fn level(group: &Group) -> u32 {
    group.watch(&["c"]).await;
    group.operator().get_status(v1::GetStatusRequest::default()).await.unwrap().level
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_group_begins_at_the_newest_level_and_stays_there() {
    let mut group = Group::start(3).await;
    assert_eq!(level(&group).await, state::level::KNOWN);
    let operator = group.operator().clone();
    let versions = operator.get_version(v1::GetVersionRequest {}).await.unwrap();
    assert_eq!((versions.level, versions.known_level), (level(&group).await, state::level::KNOWN));
    let leader = group.leader().await;
    group.stop(leader).await;
    group.leader().await;
    let events = v1::ListEventsRequest::default();
    let listed = operator.list_events(events).await.unwrap();
    let raised =
        |record: &&v1::EventRecord| record.events.iter().any(|event| event.kind == "LevelRaised");
    assert_eq!(listed.records.iter().filter(raised).count(), 1, "by the first leader only");
    group.check().await;
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_level_that_does_not_rise_or_is_unknown_is_refused() {
    let group = Group::start(1).await;
    let (present, before) = (level(&group).await, group.witness().await);
    for level in [0, present, present - 1, state::level::KNOWN + 1, u32::MAX] {
        let request = v1::RaiseLevelRequest { write: None, level };
        let error = group.operator().raise_level(request).await.unwrap_err();
        assert_eq!(error.reason(), Some("LEVEL"), "{level}: {error}");
        let client::Error::Refused(refused) = &error else { panic!("{error}") };
        assert_eq!(refused.code, Code::FailedPrecondition);
        assert!(error.to_string().contains(&format!("the group is at {present}")), "{error}");
    }
    assert_eq!(group.witness().await, before);
    group.check().await;
    group.end().await;
}

/// A member of level 5 exits at an entry that it cannot decode, and again after every restart. So
/// such commands must stay out of the log, also those that the leader proposes by itself.
#[test]
fn a_leader_with_every_port_open_proposes_nothing_above_the_level() {
    let mut group = members::Group::default();
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/data/released/7415df3/data.tar.zst");
    let archive = zstd::Decoder::new(std::fs::File::open(archive).unwrap()).unwrap();
    tar::Archive::new(archive).unpack(group.folder.path().join("level-5")).unwrap();
    group.add(None).flags.push(String::from("--milvus-listen=127.0.0.1:0"));
    group.start(&[1]);
    group.must(&format!("snapshot restore level-5/group.snapshot {}", group.listed(&[1])));
    wait_for("a try for the key", || group.member(1).log().contains("query coordinator"));
    group.says("user add anna --role read", 4, "level 6");
    group.says("node freeze nobody --reason why", 4, "level 6");
    let peer = format!("http://{}", group.member(1).addresses.peer);
    let told = group.runtime.block_on(async {
        let mut peer = RaftServiceClient::connect(peer).await.unwrap();
        peer.probe(ProbeRequest::default()).await.unwrap().into_inner()
    });
    let new_fields = (told.committed, told.wall_ms, told.has_room, told.member_addresses.len());
    assert_eq!(new_fields, Default::default());
    group.says("settings set etcd_txn_max_ops=128", 4, "level 7");
    let tried = group.member(1).log();
    group.member(1).stop();

    let entries = group.run("log inspect 1");
    let entries = String::from_utf8_lossy(&entries.stdout);
    assert!(entries.contains("LeaderStart"), "{entries}");
    for command in ["Hold", "AddUser", "GiveReason"] {
        assert!(!entries.contains(command), "{command} is in the log: {entries}");
    }
    assert!(tried.contains("the group needs level 6 and is at 5"), "{tried}");

    group.start(&[1]);
    group.agreed();
    group.must("member raise-level 6");
    group.says("member raise-level 6", 0, "at level 6 already");
    let found = "Milvus finds its query coordinator here";
    wait_for("the key", || group.member(1).log().contains(found));
}
