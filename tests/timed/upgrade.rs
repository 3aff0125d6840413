//! Replaces the three members of a group of the last release one by one while somebody writes, and
//! back, with the etcd and Milvus ports open. It fails when a write fails or is lost, or members
//! differ. `BINARY` names today's program, and `OLD_BINARY` that of the release.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use client::proto as v1;
use client::{AuthorizedChannel, Credentials, Operator};
use proto::etcdserverpb as pb;
use proto::etcdserverpb::kv_client::KvClient;
use proto::etcdserverpb::lease_client::LeaseClient;
use proto::etcdserverpb::request_op::Request as Op;
use proto::etcdserverpb::watch_client::WatchClient;
use proto::etcdserverpb::watch_request::RequestUnion;
use serde_json::Value;
use tests::members::played::{Port, leases, renew};
use tests::members::{Group, MEMBERS, Member, Workers};
use tests::processes::{json, wait_for};
use tokio_stream::StreamExt;

/// Writes after each member that was replaced, before the next one.
const BETWEEN: usize = 300;
const LEASE: i64 = 7;
/// With these a leader proposes commands by itself, or checks more.
const FLAGS: [&str; 7] = [
    "--milvus-listen=127.0.0.1:0",
    "--milvus-revoke-dead-processes",
    "--milvus-require-consent=true",
    "--milvus-revoke-dead-nodes=true",
    "--auth-restrict-compaction=true",
    "--auth-bind-sessions=true",
    "--auth-hide-users=true",
];

/// Announces one channel after the other until it is told to end; how long the longest took.
async fn write(operator: Operator, written: Arc<AtomicUsize>, end: Arc<AtomicBool>) -> Duration {
    let mut longest = Duration::ZERO;
    while !end.load(Ordering::Relaxed) {
        let channel = v1::ChannelSpec {
            name: format!("c-{}", written.load(Ordering::Relaxed)),
            ..Default::default()
        };
        let request = v1::WatchChannelsRequest { channels: vec![channel], ..Default::default() };
        let begin = Instant::now();
        operator.watch_channels(request).await.unwrap();
        longest = longest.max(begin.elapsed());
        written.fetch_add(1, Ordering::Relaxed);
    }
    longest
}

/// A put and a renewal through each member, which all but the leader forward. They are made while
/// no member restarts, because etcd clients do not repeat a write.
async fn use_etcd(channels: Vec<AuthorizedChannel>, step: usize) {
    for (at, channel) in channels.into_iter().enumerate() {
        use_history(&channel, step).await;
        let (mut kv, mut leases) = (KvClient::new(channel.clone()), LeaseClient::new(channel));
        if (step, at) == (0, 0) {
            leases.lease_grant(pb::LeaseGrantRequest { id: LEASE, ttl: 600 }).await.unwrap();
        }
        // Sessions and channels of a Milvus, of which apply keeps a diary.
        let key = format!("0/1/meta/channelwatch/{step}/c").into();
        kv.put(pb::PutRequest { key, ..Default::default() }).await.unwrap();
        let key = format!("0/1/meta/session/querynode-{step}{at}").into();
        kv.put(pb::PutRequest { key, lease: LEASE, ..Default::default() }).await.unwrap();
        // Apply takes note of a catalogue, and of segments that it loses.
        let [collection, segment] =
            ["root-coord/database/collection-info/1/5", "datacoord-meta/s/5/6/7"]
                .map(|key| bytes::Bytes::from(format!("other/meta/{key}")));
        for key in [collection, segment.clone()] {
            kv.put(pb::PutRequest { key, value: "\x08\x05".into(), ..Default::default() })
                .await
                .unwrap();
        }
        kv.delete_range(pb::DeleteRangeRequest { key: segment, ..Default::default() })
            .await
            .unwrap();
        // The first is the root of these sessions, and only one gets the consent.
        let key = format!("{step}/{}/meta/session/id", if step == 0 { 1 } else { at }).into();
        let begun = kv.put(pb::PutRequest { key, ..Default::default() }).await;
        assert!(begun.err().is_none_or(|it| it.message().contains("quorate milvus new")));
        let renewal = tokio_stream::once(pb::LeaseKeepAliveRequest { id: LEASE });
        let mut renewed = leases.lease_keep_alive(renewal).await.unwrap().into_inner();
        assert_eq!(renewed.message().await.unwrap().unwrap().ttl, 600);
        let all = pb::LeaseTimeToLiveRequest { id: LEASE, keys: true };
        let keys = leases.lease_time_to_live(all).await.unwrap().into_inner().keys;
        assert_eq!(keys.len(), step * MEMBERS.len() + at + 1, "every key is there");
    }
}

/// Members of both versions have to trim the history alike: in the first steps it outgrows its
/// number of changes, then its bytes, and then it is compacted.
async fn use_history(channel: &AuthorizedChannel, step: usize) {
    let mut kv = KvClient::new(channel.clone()).max_decoding_message_size(usize::MAX);
    let (count, bytes) = if step < 10 { (2_560, 8) } else { (512, 7_000) };
    for first in (0..count).step_by(128) {
        let put = |number| {
            let (key, value) = (format!("h{number}").into(), vec![7; bytes].into());
            pb::RequestOp {
                request: Some(Op::RequestPut(pb::PutRequest { key, value, ..Default::default() })),
            }
        };
        let success = (first..first + 128).map(put).collect();
        kv.txn(pb::TxnRequest { success, ..Default::default() }).await.unwrap();
    }
    let all = pb::DeleteRangeRequest { key: "h".into(), range_end: "i".into(), prev_kv: true };
    let deleted = kv.delete_range(all.clone()).await.unwrap().into_inner();
    let (key, range_end, revision) = (all.key, all.range_end, deleted.header.unwrap().revision);
    if step == 15 {
        kv.compact(pb::CompactionRequest { revision, physical: false }).await.unwrap();
    }
    let watch =
        pb::WatchCreateRequest { key, range_end, start_revision: revision, ..Default::default() };
    let watch = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(watch)) };
    let asked = tokio_stream::once(watch).chain(tokio_stream::pending());
    let told = WatchClient::new(channel.clone()).watch(asked).await.unwrap().into_inner();
    let events = told.skip(1).next().await.unwrap().unwrap().events;
    assert_eq!([deleted.prev_kvs.len(), events.len()], [count; 2]);
}

fn use_commands(group: &Group) {
    let long_name = "g".repeat(200);
    for line in [
        &format!("rg create {long_name}"),
        &format!("rg drop {long_name}"),
        "settings set etcd_txn_max_ops=128 ttl_ms=61000",
        "milvus new",
        "etcd freeze",
        "etcd unfreeze",
    ] {
        let done = group.run(line);
        assert!(done.status.success(), "{line}: {done:?}");
    }
}

/// An undo, a change of users, and the backup of both, whoever leads.
fn use_backup(group: &Group, operator: &Operator) {
    let answer = group.runtime.block_on(operator.list_members(Default::default()));
    let v1::ReadHeader { revision, index, .. } = answer.unwrap().header.unwrap();
    let undone = group.run(&format!("undo --prefix h --to {revision} --yes"));
    assert!(undone.status.success(), "{undone:?}");
    let scraper = v1::PutUserRequest {
        name: String::from("scraper"),
        is_new: true,
        role: v1::UserRole::Metrics.into(),
        credential: Some(v1::put_user_request::Credential::Certificate(true)),
        write: None,
    };
    group.runtime.block_on(operator.put_user(scraper)).unwrap();
    group.must("user remove scraper");
    wait_for("the backup", || {
        let listed = serde_json::from_slice::<Value>(&group.run("backup list backups").stdout);
        let spans = listed.ok().and_then(|it| it["timelines"][0]["spans"].as_array().cloned());
        spans.and_then(|it| it.last()?["to_index"].as_u64()) >= Some(index)
    });
}

/// A Milvus 2.6 drops a partition, loses its root key by key and then its log, and is taken back.
/// Members of both versions have to apply that alike, whichever of them plans the undo.
fn use_undo(group: &mut Group, credentials: &Credentials, step: usize) {
    let (root, lease) = (format!("undone-{step}/"), 1_000 + i64::try_from(step).unwrap());
    let channel = group.channel(&group.members[0].addresses.etcd, credentials);
    let (kv, operator) = (KvClient::new(channel.clone()), group.operator(credentials.clone()));
    let runtime = group.runtime.handle().clone();
    let put = |key: &str, value: &'static [u8], lease| {
        let (key, value) = (format!("{root}{key}").into(), value.into());
        let asked = pb::PutRequest { key, value, lease, ..Default::default() };
        runtime.block_on(kv.clone().put(asked)).unwrap();
    };
    let delete = |prefix: &str| {
        let [key, range_end] = ["", "~"].map(|end| format!("{root}{prefix}{end}").into());
        let asked = pb::DeleteRangeRequest { key, range_end, prev_kv: false };
        runtime.block_on(kv.clone().delete_range(asked)).unwrap().into_inner().deleted
    };
    let mut leases = LeaseClient::new(channel);
    runtime.block_on(leases.lease_grant(pb::LeaseGrantRequest { id: lease, ttl: 600 })).unwrap();
    put("meta/root-coord/collection/7", b"\x12\x03\x0a\x01a", 0);
    put("meta/session/id", b"5", 0);
    put("meta/session/mixcoord", b"{}", lease);
    put("meta/datacoord-meta/s/7/1/1", b"\x28\x09\x30\x04", 0);
    put("meta/datacoord-meta/s/7/1/2", b"\x30\x02", 0);
    put("meta/root-coord/partitions/7/1", b"\x12\x01p", 0);
    put("meta/root-coord/partitions/7/1", b"\x12\x01p\x28\x02", 0);
    put(&format!("meta/streamingcoord-meta/pchannel/c{step}"), b"", 0);
    put(&format!("woodpecker/logs/c{step}"), b"", 0);
    let listed = runtime.block_on(operator.list_members(Default::default())).unwrap();
    put("meta/datacoord-meta/s/7/1/3", b"\x28\x09\x30\x04", 0);
    let line = (!has_users(&group.members[0])).then(|| renew(group, 1, lease));
    delete(if step.is_multiple_of(2) { "meta/session/id" } else { "meta/session/" });
    delete("meta/");
    delete("woodpecker/");
    // A new leader logs that a process without a session key has hung up.
    match line {
        Some(line) => line.relay.abort(),
        None => drop(runtime.block_on(leases.lease_revoke(pb::LeaseRevokeRequest { id: lease }))),
    }
    let (revision, prefix) = (listed.header.unwrap().revision, root.clone().into());
    let scope = v1::UndoScope { revision, back_to: true, prefix, overwrite: true, force: true };
    wait_for("the undo", || {
        let asked = v1::UndoRequest { scope: Some(scope.clone()), ..Default::default() };
        let undone = runtime.block_on(operator.undo(asked));
        let is_running = |it: &client::Error| it.to_string().contains("without their session keys");
        assert!(undone.as_ref().err().is_none_or(is_running), "{undone:?}");
        undone.is_ok()
    });
    let accept = v1::AcceptLossRequest { write: None, prefix: root.clone().into() };
    let given_up = runtime.block_on(operator.accept_loss(accept)).unwrap().receipt.unwrap();
    // That is the log.
    assert!(!given_up.events.is_empty());
    assert_eq!(delete("meta/session/id"), 1);
    assert_eq!(delete("meta/datacoord-meta/"), 2);
    group.must(&format!("milvus accept-loss --root {root}"));
    wait_for("equal witnesses", || group.ask(&["member", "witness"]).status.success());
}

/// A tenant is added at each member, and its writes are checked by all of them.
async fn use_auth(members: Vec<AuthorizedChannel>, is_secured: bool, step: usize) {
    use proto::etcdserverpb::auth_client::AuthClient;
    use proto::{authpb, etcdserverpb as pb};
    for (number, member) in members.into_iter().enumerate() {
        let (mut auth, name) =
            (AuthClient::new(member.clone()), || format!("tenant-{step}-{number}"));
        auth.role_add(pb::AuthRoleAddRequest { name: name() }).await.unwrap();
        let user = pb::AuthUserAddRequest { name: name(), password: name(), ..Default::default() };
        auth.user_add(user).await.unwrap();
        if !is_secured {
            continue;
        }
        let perm =
            Some(authpb::Permission { perm_type: 2, key: "own".into(), range_end: "".into() });
        auth.role_grant_permission(pb::AuthRoleGrantPermissionRequest { name: name(), perm })
            .await
            .unwrap();
        auth.user_grant_role(pb::AuthUserGrantRoleRequest { user: name(), role: name() })
            .await
            .unwrap();
        let login = auth.authenticate(pb::AuthenticateRequest { name: name(), password: name() });
        let token = login.await.unwrap().into_inner().token;
        for key in ["own", "foreign"] {
            let mut put =
                tonic::Request::new(pb::PutRequest { key: key.into(), ..Default::default() });
            put.metadata_mut().insert("token", token.parse().unwrap());
            let put = pb::kv_client::KvClient::new(member.clone()).put(put).await;
            assert_eq!(put.is_ok(), key == "own", "{put:?}");
        }
    }
}

/// A leader of either version revokes its lease.
fn kill_a_query_node(group: &mut Group) {
    let port = Port::open(group, 99);
    let line = port.register(group, "querynode", 99, "h");
    port.exit(&line);
    wait_for("the end of its lease", || !leases(group, 1).contains(&99));
}

/// Starts a member again with this binary, and waits until all are ready and none differs.
fn replace(group: &mut Group, number: u8, binary: &Path) {
    let member = group.member(number);
    member.stop();
    member.binary = Some(binary.to_owned());
    member.start();
    group.agreed();
    wait_for("equal witnesses", || group.ask(&["member", "witness"]).status.success());
}

fn programs() -> [PathBuf; 2] {
    ["OLD_BINARY", "BINARY"].map(|name| std::env::var_os(name).expect(name).into())
}

#[test]
fn without_tls() {
    let [old, new] = programs();
    upgrade(&old, &new, false);
}

#[test]
fn with_tls_and_users() {
    let [old, new] = programs();
    upgrade(&old, &new, true);
}

fn versions(group: &Group) -> String {
    let listed = json(&group.ask(&["member", "list"]));
    let version = |it: &Value| format!("{} at {}", it["version"], it["known_level"]);
    listed.as_array().unwrap().iter().map(version).collect::<Vec<_>>().join(", ")
}

fn has_users(member: &Member) -> bool {
    member.flags.iter().any(|flag| flag.starts_with("--tls-"))
}

fn flags(member: &Member) -> Vec<String> {
    let tls = member.flags.iter().filter(|flag| flag.starts_with("--tls-")).cloned();
    let login = has_users(member).then(|| String::from("--auth-require-login=true"));
    let backup = format!("--backup-to={}", member.data.with_file_name("backups").display());
    let etcd = format!("--etcd-listen={}", member.addresses.etcd);
    tls.chain(login).chain([backup, etcd]).chain(FLAGS.map(String::from)).collect()
}

fn etcd_ports(group: &Group, credentials: &Credentials) -> Vec<AuthorizedChannel> {
    group.members.iter().map(|it| group.channel(&it.addresses.etcd, credentials)).collect()
}

fn use_everything(group: &mut Group, credentials: &Credentials, step: usize) {
    let is_secured = has_users(&group.members[0]);
    use_commands(group);
    use_backup(group, &group.operator(credentials.clone()));
    group.runtime.block_on(use_auth(etcd_ports(group, credentials), is_secured, step));
    group.runtime.block_on(use_etcd(etcd_ports(group, credentials), step));
    use_undo(group, credentials, step + 1);
    if !is_secured {
        kill_a_query_node(group);
    }
}

fn upgrade(old: &Path, new: &Path, is_secured: bool) {
    let prepare = |member: &mut Member| {
        (member.binary, member.flags) = (Some(old.to_owned()), flags(member));
    };
    let mut group =
        if is_secured { Group::secured(&MEMBERS, prepare) } else { Group::found(None, prepare) };
    let credentials = if is_secured { group.token("root") } else { Credentials::default() };
    let workers = is_secured.then(|| Workers::serving(&group));
    let sessions = || workers.as_ref().map(|workers| workers.count("registered"));
    let channels = |group: &Group| json(&group.ask(&["channel", "list"])).as_array().unwrap().len();
    let (sessions_before, channels_before, mut steps) = (sessions(), channels(&group), 0..);
    let operator = group.operator(credentials.clone());
    let (written, end) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicBool::new(false)));
    let writer = group.runtime.spawn(write(operator, written.clone(), end.clone()));
    for to in [new, old, new] {
        for number in MEMBERS {
            replace(&mut group, number, to);
            // In a mixed group, once with a leader of each version.
            for leader in [number, number % 3 + 1] {
                if group.agreed().0 != leader {
                    group.must(&format!("member transfer-leader --to {leader}"));
                }
                use_everything(&mut group, &credentials, steps.next().unwrap());
                let enough = written.load(Ordering::Relaxed) + BETWEEN;
                wait_for("further writes", || written.load(Ordering::Relaxed) >= enough);
                assert!(MEMBERS.iter().all(|it| group.member(*it).ended().is_none()), "one exited");
            }
            if to == new {
                println!("{}", versions(&group));
            }
        }
    }
    group.must(&format!("member raise-level {}", state::level::KNOWN));
    use_everything(&mut group, &credentials, steps.start);
    replace(&mut group, 1, new);
    let processes = group.must("milvus processes").to_string();
    assert!(processes.contains("querynode"), "{processes}");
    end.store(true, Ordering::Relaxed);
    let longest = group.runtime.block_on(writer).unwrap();
    let written = written.load(Ordering::Relaxed);
    assert_eq!(sessions(), sessions_before, "no worker has lost its session");
    assert_eq!(channels(&group) - channels_before, written, "every acknowledged write is there");
    group.must("backup verify backups");
    println!("{written} writes, none failed or lost; the longest took {longest:?}");
}
