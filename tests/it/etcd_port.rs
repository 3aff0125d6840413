//! Goal: the etcd port treats connections, limits and lost members as etcd's clients expect.
//! Method: gRPC calls, and frames written by hand, against real processes.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use client::{AuthorizedChannel, Credentials};
use futures::future::try_join_all;
use futures::{StreamExt, stream};
use proto::etcdserverpb as pb;
use proto::etcdserverpb::cluster_client::ClusterClient;
use proto::etcdserverpb::kv_client::KvClient;
use proto::etcdserverpb::lease_client::LeaseClient;
use serde_json::json;
use tests::harness::PATIENCE;
use tests::members::{Group, others};
use tests::processes::wait_for;
use tokio::time::timeout;
use tonic::Request;

use crate::etcd_http::{Http, KEY, WATCH};
use crate::logins::etcd;

const HEADERS: u8 = 1;
const RESET: u8 = 3;
const PING: u8 = 6;

/// To the first member, once its port is open.
fn plain(group: &Group) -> AuthorizedChannel {
    Http::of(group, 1);
    etcd(group, &Credentials::default())
}

/// An HTTP/2 connection that answers no ping.
struct Raw(TcpStream);

impl Raw {
    fn to(group: &Group) -> Self {
        Http::of(group, 1);
        let mut raw = Self(TcpStream::connect(&group.members[0].addresses.etcd).unwrap());
        raw.0.set_read_timeout(Some(PATIENCE)).unwrap();
        raw.0.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").unwrap();
        raw.send(4, 0, 0, b"");
        raw
    }

    fn send(&mut self, kind: u8, flags: u8, stream: u8, payload: &[u8]) {
        let head = [0, 0, payload.len().try_into().unwrap(), kind, flags, 0, 0, 0, stream];
        self.0.write_all(&[&head, payload].concat()).unwrap();
    }

    /// Reads up to a frame of one of these kinds.
    fn next(&mut self, kinds: &[u8]) -> u8 {
        let mut head = [0xff; 9];
        while !kinds.contains(&head[3]) {
            self.0.read_exact(&mut head).unwrap();
            self.0.read_exact(&mut vec![0; u16::from_be_bytes([head[1], head[2]]).into()]).unwrap();
        }
        head[3]
    }

    fn is_answered(&mut self, stream: u8, authority: &[u8]) -> bool {
        let path = b"\x83\x86\x04\x16/etcdserverpb.KV/Range";
        self.send(HEADERS, 5, stream, &[path, authority].concat());
        self.next(&[HEADERS, RESET]) == HEADERS
    }
}

#[test]
fn any_authority_is_taken() {
    let group = Group::alone();
    let mut raw = Raw::to(&group);
    assert!(raw.is_answered(1, b"\x40\x0a:authority\x17127.0.0.1:1,127.0.0.1:2"));
    assert!(raw.is_answered(3, b"\xbe"), "the same, from the table");
    for length in 1..30 {
        // In the Huffman code: four slashes, and commas.
        let coded = [vec![0x41, 0x83 + length, 0x61, 0x86, 0x18], vec![0xfa; length.into()]];
        assert!(raw.is_answered(3 + 2 * length, &coded.concat()), "{length}");
    }
}

#[test]
fn a_client_that_stands_still_keeps_its_connection() {
    let group = Group::alone();
    let mut raw = Raw::to(&group);
    raw.next(&[PING]);
    // The other ports hang up 5 s after their ping.
    raw.0.set_read_timeout(Some(Duration::from_secs(6))).unwrap();
    raw.0.read(&mut [0]).expect_err("nothing comes, not even the end");
    assert!(raw.is_answered(1, b""));
}

#[test]
fn a_caller_over_its_rate_waits_and_its_small_calls_pass_its_large_ones() {
    let group = Group::secured(&[1], |_| {});
    let channel = etcd(&group, &group.token("root"));
    let put = async |bytes| {
        let (key, value) = (format!("{bytes}").into(), vec![0; bytes].into());
        let put = pb::PutRequest { key, value, ..Default::default() };
        timeout(PATIENCE, KvClient::new(channel.clone()).put(put)).await.unwrap()
    };
    group.reconfigure("limits.requests_per_second = 40");
    let began = Instant::now();
    group.runtime.block_on(try_join_all((0..62).map(|_| put(1)))).unwrap();
    assert!(began.elapsed() >= Duration::from_secs(1));

    group.reconfigure("limits.bytes_per_second = 2000");
    group.runtime.block_on(put(1_000_000)).unwrap();
    let mut keys = KvClient::new(channel.clone());
    let large = pb::RangeRequest { key: "1000000".into(), ..Default::default() };
    let large = group.runtime.spawn(async move { keys.range(large).await });
    (0..10).for_each(|_| drop(group.runtime.block_on(put(1)).unwrap()));
    assert!(!large.is_finished());
    group.reconfigure("");
    let large = group.runtime.block_on(large).unwrap().unwrap();
    assert_eq!(large.get_ref().kvs[0].value.len(), 1_000_000);
}

#[test]
fn refusals_have_the_text_of_etcd_or_name_our_command() {
    let group = Group::secured(&[1], |_| {});
    let channel = etcd(&group, &group.token("root"));
    let said = |path: &str| group.call(&channel, path).unwrap().0.message().to_owned();
    for call in ["Cluster/MemberAdd", "Maintenance/Downgrade"] {
        assert!(said(&format!("/etcdserverpb.{call}")).contains("`quorate "), "{call}");
    }
    group.reconfigure("limits.streams = 1");
    let (status, _open) = group.call(&channel, "/grpc.health.v1.Health/Watch").unwrap();
    assert_eq!(status.code(), tonic::Code::Ok);
    assert_eq!(said("/grpc.health.v1.Health/Check"), "etcdserver: too many requests");
}

#[test]
fn a_member_that_is_down_keeps_its_url() {
    let mut group = Group::found(None, |_| {});
    let urls = |group: &Group| -> Vec<Vec<String>> {
        let mut cluster = ClusterClient::new(plain(group));
        let listed = group.runtime.block_on(cluster.member_list(pb::MemberListRequest::default()));
        listed.unwrap().into_inner().members.into_iter().map(|it| it.client_ur_ls).collect()
    };
    let all = group.members.iter().map(|it| vec![format!("http://{}", it.addresses.etcd)]);
    let all: Vec<_> = all.collect();
    wait_for("all addresses", || urls(&group) == all);
    group.member(3).kill();
    assert_eq!(urls(&group), all);
    group.member(1).stop();
    group.start(&[1]);
    group.agreed();
    assert_eq!(urls(&group), all);
    group.member(1).kill();
    std::fs::write(group.member(1).data.join("addresses"), b"3 \xff").unwrap();
    group.start(&[1]);
    group.agreed();
    assert!(urls(&group).iter().map(Vec::len).eq([1; 3]));
}

#[test]
fn calls_that_require_a_leader_end_without_one() {
    let mut group = Group::found(None, |_| {});
    let mut leases = LeaseClient::new(plain(&group));
    let mut renew = |group: &Group| {
        let mut asked = Request::new(stream::pending::<pb::LeaseKeepAliveRequest>());
        asked.metadata_mut().insert("hasleader", "true".parse().unwrap());
        group.runtime.block_on(leases.lease_keep_alive(asked))
    };
    let mut open = renew(&group).unwrap().into_inner();
    others(1).into_iter().for_each(|other| group.member(other).kill());
    let ended = group.runtime.block_on(async { timeout(PATIENCE, open.next()).await });
    assert_eq!(ended.unwrap().unwrap().unwrap_err().message(), "etcdserver: no leader");
    assert_eq!(renew(&group).unwrap_err().message(), "etcdserver: no leader");

    let (http, stale) = (Http::of(&group, 1), r#"{"key":"aw==","serializable":true}"#);
    http.must("kv/range", stale);
    for (route, body) in [("kv/range", stale), ("kv/put", KEY), ("watch", WATCH)] {
        http.with("Grpc-Metadata-hasleader: true").refused(route, body, 503, "no leader");
    }
    assert_eq!(
        http.get("/health"),
        (503, r#"{"health":"false","reason":"RAFT NO LEADER"}"#.into())
    );
    assert_eq!(http.get("/readyz").0, 503);
    for path in ["/livez", "/health?serializable=true", "/readyz?exclude=linearizable_read"] {
        assert_eq!(http.get(path).0, 200, "{path}");
    }
    let (_, page) = http.get("/metrics");
    assert!(page.contains("\netcd_server_has_leader 0"), "{page}");
    let is_bytes = |line: &&str| line.starts_with("etcd_network_peer") && line.contains("bytes");
    assert!(page.lines().filter(is_bytes).any(|line| !line.ends_with(" 0")), "{page}");
    let (_, failures) = page.split_once("peer_sent_failures_total{To=\"3\"} ").unwrap();
    assert!(!failures.starts_with('0'), "{page}");
}

#[test]
fn the_leader_hands_over_when_asked() {
    const ROUTE: &str = "maintenance/transfer-leadership";
    let mut group = Group::found(None, |_| {});
    let (leader, _) = group.agreed();
    let (http, [next, _]) = (Http::of(&group, leader), others(leader));
    http.refused(ROUTE, json!({"targetID": 9}), 400, "etcdserver: bad leader transferee");
    http.must(ROUTE, json!({"targetID": next}));
    assert_eq!(group.agreed().0, next);
    http.refused(ROUTE, json!({"targetID": next}), 400, "etcdserver: not leader");
}
