//! Goal: what a released program stored opens with today's, and says the same. Method: the data of
//! a group that was killed, read by one member alone, so that nothing changes while it is compared;
//! then by the whole group, which goes on.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use client::proto as v1;
use proto::etcdserverpb as pb;
use proto::etcdserverpb::auth_client::AuthClient;
use proto::etcdserverpb::kv_client::KvClient;
use proto::etcdserverpb::lease_client::LeaseClient;
use serde_json::Value;
use server::config::Config;
use server::offline;
use tests::harness::{Group, config, wait_for};
use tests::processes::{json, quorate};
use tonic::transport::Channel;

/// What a release left in `tests/data/released`.
#[derive(Clone, Copy)]
struct Release {
    commit: &'static str,
    level: u32,
    /// The newest entry of the stored logs.
    last_index: u64,
    /// Its workers were told to stop between the lists and the end of its log.
    workers_stopped: bool,
}

const RELEASES: [Release; 4] = [
    Release { commit: "7415df3", level: 5, last_index: 115, workers_stopped: true },
    Release { commit: "fc1860a", level: 6, last_index: 88, workers_stopped: false },
    Release { commit: "a194edb", level: 7, last_index: 76, workers_stopped: false },
    Release { commit: "fe9651f", level: 8, last_index: 95, workers_stopped: false },
];

impl Release {
    fn stored(self, file: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("data/released").join(self.commit).join(file)
    }

    fn printed(self, file: &str) -> Value {
        serde_json::from_slice(&std::fs::read(self.stored(file)).unwrap()).unwrap()
    }
}

/// The addresses are part of the stored data, and below those that are given out for port 0. Only
/// another run of this test should have them; it ends.
async fn free(address: SocketAddr) {
    let what =
        format!("{address} to be free: the stored data names it, and somebody listens there");
    wait_for(&what, || async { std::net::TcpListener::bind(address).ok() }).await;
}

async fn members(release: Release, home: &Path) -> Vec<Config> {
    let archive =
        zstd::Decoder::new(std::fs::File::open(release.stored("data.tar.zst")).unwrap()).unwrap();
    tar::Archive::new(archive).unpack(home).unwrap();
    let mut configs = Vec::new();
    for (member, port) in (1..=3).zip(27_421..) {
        let mut config = config(member, &home.join(format!("m{member}/data")));
        config.client_listen = ([127, 0, 0, 1], port).into();
        config.peer_listen = ([127, 0, 0, 1], port + 100).into();
        config.etcd_listen = Some(([127, 0, 0, 1], 0).into());
        free(config.client_listen).await;
        free(config.peer_listen).await;
        configs.push(config);
    }
    configs
}

/// What the command line prints of one member.
fn ask(address: &str, arguments: &str) -> Value {
    let mut command = Command::new(quorate());
    command.args(["--coordinators", address, "--consistency", "stale", "-o", "json"]);
    json(&command.args(arguments.split(' ')).output().unwrap())
}

/// Later versions may say more, never less or something else.
fn says_the_same(then: &Value, now: &Value) -> bool {
    match (then, now) {
        (Value::Object(then), Value::Object(now)) => then
            .iter()
            .all(|(name, then)| now.get(name).is_some_and(|now| says_the_same(then, now))),
        (Value::Array(then), Value::Array(now)) => {
            then.len() == now.len()
                && then.iter().zip(now).all(|(then, now)| says_the_same(then, now))
        }
        (then, now) => then == now,
    }
}

fn same(what: &str, then: &Value, now: &Value) {
    assert!(says_the_same(then, now), "{what} said {then:#}, and says {now:#}");
}

/// Query nodes that were told to stop only give away, and some have nothing left to give.
fn replicas_are_being_given_up(release: Release, address: &str) {
    let (mut then, now) = (release.printed("replica-list.json"), ask(address, "replica list"));
    for (then, now) in then.as_array_mut().unwrap().iter_mut().zip(now.as_array().unwrap()) {
        let then = then.as_object_mut().unwrap();
        let used = then.remove("rw_nodes").unwrap();
        let left = now["ro_nodes"].as_array().unwrap();
        assert!(
            !left.is_empty() && left.iter().all(|node| used.as_array().unwrap().contains(node))
        );
        assert_eq!(then.remove("ro_nodes").unwrap(), now["rw_nodes"], "none before, none now");
    }
    same("replica list", &then, &now);
    let mut groups = release.printed("rg-list.json");
    for group in groups.as_array_mut().unwrap() {
        group["available_nodes"] = 0.into();
    }
    same("rg list", &groups, &ask(address, "rg list"));
}

fn lists_are_the_same(release: Release, address: &str) {
    for (file, command) in [
        ("balance-status", "balance status"),
        ("channel-list", "channel list"),
        ("cleaner-list", "cleaner list"),
        ("collection-databases", "collection databases"),
        ("collection-list", "collection list"),
        ("pin-list", "pin list"),
        ("segment-list-deep_10m", "segment list deep_10m"),
    ] {
        let then = release.printed(&format!("{file}.json"));
        assert!(then.is_object() || then.as_array().is_some_and(|list| !list.is_empty()));
        same(command, &then, &ask(address, command));
    }
    if release.workers_stopped {
        replicas_are_being_given_up(release, address);
    } else {
        same("replica list", &release.printed("replica-list.json"), &ask(address, "replica list"));
        same("rg list", &release.printed("rg-list.json"), &ask(address, "rg list"));
    }
    if release.level >= state::level::USERS {
        same("user list", &release.printed("user-list.json"), &ask(address, "user list"));
    }
    // Settings were added since, and their descriptions may improve.
    let now = ask(address, "settings list");
    for then in release.printed("settings-list.json").as_array().unwrap() {
        let same = |now: &&Value| now["name"] == then["name"] && now["value"] == then["value"];
        assert!(now.as_array().unwrap().iter().any(|now| same(&now)), "{then} is not in {now:#}");
    }
}

/// What each member has at an index, in hex: witness and digest.
async fn witnesses(group: &Group, index: u64) -> Vec<(String, String)> {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let asked = group.operator().get_witness(v1::GetWitnessRequest { index }).await.unwrap();
    assert!(asked.witnesses.iter().all(|each| each.index == index), "{asked:?}");
    asked.witnesses.iter().map(|each| (hex(&each.witness), hex(&each.digest))).collect()
}

/// `keys.txt` has what etcdctl printed of all keys now, of all at revision 10, and of the leases.
async fn keys_are_the_same(release: Release, group: &Group) {
    let port = Channel::from_shared(format!("http://{}", group.bound(1).etcd.unwrap())).unwrap();
    let channel = wait_for("the etcd port", || async { port.connect().await.ok() }).await;
    let mut now = Vec::new();
    for revision in [0, 10] {
        let (key, range_end) = ("\0".into(), "\0".into());
        let all = pb::RangeRequest { key, range_end, revision, ..Default::default() };
        for found in KvClient::new(channel.clone()).range(all).await.unwrap().into_inner().kvs {
            let (key, value) = (STANDARD.encode(found.key), STANDARD.encode(found.value));
            let lease = Some(found.lease).filter(|lease| *lease != 0);
            let lease = lease.map(|lease| format!(r#""lease":{lease},"#)).unwrap_or_default();
            let (created, changed, version) =
                (found.create_revision, found.mod_revision, found.version);
            let head = format!(r#""create_revision":{created},"key":"{key}",{lease}"#);
            let tail = format!(r#""mod_revision":{changed},"value":"{value}","version":{version}"#);
            now.push(format!("{{{head}{tail}}}"));
        }
    }
    let leases = LeaseClient::new(channel.clone()).lease_leases(pb::LeaseLeasesRequest {}).await;
    let leases = leases.unwrap().into_inner().leases;
    now.push(format!("found {} leases", leases.len()));
    now.extend(leases.iter().map(|lease| format!("{:016x}", lease.id)));
    let then = std::fs::read_to_string(release.stored("keys.txt")).unwrap();
    assert_eq!(now, then.lines().collect::<Vec<_>>());
    for (password, is_right) in [("pass word", true), ("password", false)] {
        let login = pb::AuthenticateRequest { name: "anna".into(), password: password.into() };
        let answer = AuthClient::new(channel.clone()).authenticate(login).await;
        assert_eq!(answer.is_ok(), is_right, "{answer:?}");
    }
}

/// One after the other, since all name the same addresses.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_data_of_each_release_opens_says_the_same_and_goes_on() {
    for release in RELEASES {
        opens(release).await;
    }
}

async fn opens(release: Release) {
    let home = tempfile::tempdir().unwrap();
    let mut group = Group::resting(members(release, home.path()).await);
    group.restart(0).await;
    let alone = group.pinned(0);
    wait_for("all that was stored", || async {
        let read = v1::ReadOptions { consistency: v1::Consistency::Stale.into(), min_revision: 0 };
        let status = alone.get_status(v1::GetStatusRequest { read: Some(read) }).await.ok()?;
        (status.header?.index == release.last_index).then_some(())
    })
    .await;
    let address = group.client_address(0);
    tokio::task::spawn_blocking(move || lists_are_the_same(release, &address)).await.unwrap();

    group.restart(1).await;
    group.restart(2).await;
    group.leader().await;
    let then = release.printed("member-witness.json");
    let index = then["witnesses"][0]["index"].as_u64().unwrap();
    let then = then["witnesses"].as_array().unwrap().iter().map(|each| {
        assert_eq!(each["index"], index);
        let text = |name: &str| each[name].as_str().unwrap().to_owned();
        (text("witness"), text("digest"))
    });
    assert_eq!(witnesses(&group, index).await, then.collect::<Vec<_>>());

    if release.level >= state::level::KEYS {
        keys_are_the_same(release, &group).await;
    }

    let saved = offline::snapshot_inspect(&home.path().join("group.snapshot")).unwrap();
    assert!(saved.digest_equal && saved.violations.is_empty(), "{saved:?}");
    // Members 2 and 3 have replayed their logs from the first entry.
    assert_eq!(witnesses(&group, saved.index).await[1], (saved.witness, saved.digest));

    let level = || async {
        group.operator().get_status(v1::GetStatusRequest::default()).await.unwrap().level
    };
    assert_eq!(level().await, release.level, "an older group waits for its operator");
    if release.level < state::level::KNOWN {
        let raise = v1::RaiseLevelRequest { write: None, level: state::level::KNOWN };
        group.operator().raise_level(raise).await.unwrap();
    }
    assert_eq!(level().await, state::level::KNOWN);
    group.watch(&["after"]).await;
    group.check().await;
    group.end().await;
}
