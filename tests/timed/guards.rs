//! Low and full disks, a slow follower, and readiness under load.

use std::net::TcpListener;
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::Credentials;
use proto::etcdserverpb::maintenance_client::MaintenanceClient;
use proto::etcdserverpb::{AlarmRequest, CompactionRequest, DeleteRangeRequest, PutRequest};
use tests::members::{Disk, Group, MEMBERS, others};
use tests::processes::wait_for;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinHandle;
use tokio::time::{interval, sleep};

const VALUE_BYTES: usize = 256 << 10;
/// 6 MiB a second.
const PUTS_A_SECOND: u32 = 24;
const LOOK: Duration = Duration::from_millis(100);

/// Values that do not compress.
fn put(key: &str, number: u64, bytes: usize) -> PutRequest {
    let mut value = vec![0; bytes];
    blake3::Hasher::new().update(&number.to_le_bytes()).finalize_xof().fill(&mut value);
    PutRequest { key: key.to_owned().into(), value: value.into(), ..PutRequest::default() }
}

/// Ends only when a put fails.
fn write_one_key(group: &mut Group, member: u8) -> JoinHandle<()> {
    let mut keys = group.keys(member);
    group.runtime.spawn(async move {
        let mut turn = interval(Duration::from_secs(1) / PUTS_A_SECOND);
        for number in 0..=u64::MAX {
            turn.tick().await;
            keys.put(put("one", number, VALUE_BYTES)).await.unwrap();
        }
    })
}

fn is_ready(group: &Group, member: u8) -> bool {
    group.get(member, "/readyz", &Credentials::default()).0 == 200
}

/// Waits for a member that installs a snapshot, since that answers no call meanwhile.
fn metric(group: &Group, member: u8, name: &str) -> u64 {
    let (mut status, mut page) = (0, String::new());
    wait_for("the metrics", || {
        (status, page) = group.get(member, "/metrics", &Credentials::default());
        status != 503
    });
    let value = page.lines().find_map(|line| line.strip_prefix(&format!("quorate_{name} ")));
    value.unwrap().parse().unwrap()
}

fn on_low_disks(disks: &[Disk], free_mib: u64) -> Group {
    disks.iter().for_each(|disk| disk.fill(free_mib << 20));
    Group::found(None, |it| it.data = disks[usize::from(it.number) - 1].path().join("data"))
}

fn low(long: Duration) {
    let disks = MEMBERS.map(|_| Disk::mount());
    let mut group = on_low_disks(&disks, 200);
    let (writer, begun, mut least) = (write_one_key(&mut group, 1), Instant::now(), u64::MAX);
    while begun.elapsed() < long {
        assert!(!writer.is_finished(), "a put failed after {:?}", begun.elapsed());
        least = disks.iter().map(Disk::free_bytes).fold(least, u64::min);
        std::thread::park_timeout(LOOK);
    }
    writer.abort();
    let written = metric(&group, 1, "raft_log_written_bytes_total") >> 20;
    println!("{written} MiB in {long:?}, no put failed; at least {} MiB were free", least >> 20);
}

fn full(free_mib: u64) {
    let disks = MEMBERS.map(|_| Disk::mount());
    let mut group = on_low_disks(&disks, free_mib);
    let mut keys = group.keys(1);
    let mut write = |group: &Group, number| {
        group.runtime.block_on(keys.put(put(&format!("k{number}"), number, VALUE_BYTES))).err()
    };
    let (count, refusal) = (0..).find_map(|at| Some((at, write(&group, at)?))).unwrap();
    assert!(refusal.message().contains("space exceeded"), "{refusal}");
    // Somebody else takes room, so that no purge lets a few more puts in.
    disks.iter().for_each(|disk| disk.fill(6 << 20));
    let etcd = group.channel(&group.members[0].addresses.etcd, &Credentials::default());
    let alarms = |group: &Group| {
        let mut etcd = MaintenanceClient::new(etcd.clone());
        group.runtime.block_on(etcd.alarm(AlarmRequest::default())).unwrap().get_ref().alarms.len()
    };
    wait_for("three alarms", || alarms(&group) == 3);
    group.must("member transfer-leader");
    group.says("channel add --collection 1 a --timeout 3s", 5, "DISK_LOW");
    let (mut keys, begun) = (group.keys(1), Instant::now());
    group.runtime.block_on(async {
        let (key, range_end) = (Bytes::from("k"), Bytes::from("l"));
        keys.delete_range(DeleteRangeRequest { key, range_end, prev_kv: false }).await.unwrap();
    });
    let revision = metric(&group, 1, "key_revision").try_into().unwrap();
    let compaction = keys.compact(CompactionRequest { revision, physical: false });
    // On low disks the leader compacts by itself, and may have been first.
    if let Err(refusal) = group.runtime.block_on(compaction) {
        assert!(refusal.message().contains("has been compacted"), "{refusal}");
    }
    wait_for("puts to succeed again", || alarms(&group) == 0 && write(&group, 0).is_none());
    println!(
        "full after {} MiB of keys; puts go on {:.1?} after a delete",
        count / 4,
        begun.elapsed()
    );
}

/// Passes connections on, each with so many bytes a second.
async fn relay(from: String, to: String, rate: u32) {
    let listener = tokio::net::TcpListener::bind(from).await.unwrap();
    while let Ok((near, _)) = listener.accept().await {
        let Ok(far) = tokio::net::TcpStream::connect(&to).await else { continue };
        [&near, &far].map(|end| end.set_nodelay(true)).into_iter().for_each(Result::unwrap);
        let ((mut asked, mut back), (mut answers, mut on)) = (near.into_split(), far.into_split());
        tokio::spawn(async move { tokio::io::copy(&mut answers, &mut back).await });
        tokio::spawn(async move {
            let mut bytes = vec![0; 256 << 10];
            while let Ok(read @ 1..) = asked.read(&mut bytes).await
                && on.write_all(&bytes[..read]).await.is_ok()
            {
                sleep(Duration::from_secs(read.try_into().unwrap()) / rate).await;
            }
        });
    }
}

#[test]
fn a_follower_is_slow() {
    let mut group = Group::found(None, |_| {});
    let (leader, _) = group.agreed();
    let ([slow, _], mut keys) = (others(leader), group.keys(leader));
    group.member(slow).stop();
    for number in 0..600 {
        group.runtime.block_on(keys.put(put(&format!("k{number}"), number, VALUE_BYTES))).unwrap();
    }
    let at_leader = format!("--coordinators {}", group.member(leader).addresses.client);
    let bytes =
        group.must(&format!("snapshot take --timeout 2m {at_leader}"))["bytes"].as_u64().unwrap();
    wait_for("a purge", || metric(&group, leader, "raft_purged_index") > 100);
    let behind = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
    let known = std::mem::replace(&mut group.member(slow).addresses.peer, behind.clone());
    group.member(slow).flags.push(format!("--advertise-peer={known}"));
    group.runtime.spawn(relay(known, behind, u32::try_from(bytes / 12).unwrap()));
    let (writer, begun, mut installed) = (write_one_key(&mut group, leader), Instant::now(), None);
    group.start(&[slow]);
    let snapshots = |group: &Group| metric(group, slow, "raft_snapshots_installed_total");
    while !is_ready(&group, slow) {
        assert!(begun.elapsed() < Duration::from_secs(90), "{} snapshots", snapshots(&group));
        installed = installed.or((snapshots(&group) > 0).then(|| begun.elapsed()));
        std::thread::park_timeout(LOOK);
    }
    let [all, its] = [leader, slow].map(|member| metric(&group, member, "raft_applied_index"));
    let (lag, ready) = (all.saturating_sub(its), begun.elapsed());
    println!("{} MiB installed after {installed:.1?}, ready after {ready:.1?}", bytes >> 20);
    println!("{lag} entries behind then; {} puts meanwhile", all - 600);
    assert!(snapshots(&group) == 1 && lag <= u64::from(PUTS_A_SECOND) * 2 && !writer.is_finished());
    writer.abort();
}

fn crowd(long: Duration) {
    let mut group = Group::found(None, |_| {});
    let members = MEMBERS.map(|member| group.keys(member));
    // A runtime of their own, so that the probes do not wait behind them.
    let clients = tokio::runtime::Runtime::new().unwrap();
    for (client, mut keys) in (0..1_024).zip(members.into_iter().cycle()) {
        let put = put(&format!("k{client}"), client, 256);
        clients.spawn(async move { while keys.put(put.clone()).await.is_ok() {} });
    }
    let (begun, mut probes, mut unready) = (Instant::now(), 0, 0);
    while begun.elapsed() < long {
        unready += MEMBERS.into_iter().filter(|member| !is_ready(&group, *member)).count();
        probes += MEMBERS.len();
        std::thread::park_timeout(LOOK);
    }
    let (puts, writing) = (metric(&group, 1, "key_revision"), clients.metrics().num_alive_tasks());
    println!("{puts} puts in {long:?} by {writing} clients; {unready} of {probes} probes failed");
    assert_eq!((unready, writing), (0, 1_024));
}

fn lasting(seconds: usize) -> Duration {
    Duration::from_secs(tests::sized(seconds, 600).try_into().unwrap())
}

#[test]
fn disks_are_low() {
    low(lasting(60));
}

#[test]
fn all_disks_are_full() {
    // With less, the deleted keys need not free the 56 MiB that even an empty member needs.
    [160, 250].into_iter().for_each(full);
}

#[test]
fn members_are_ready_under_load() {
    crowd(lasting(15));
}
