//! Goal: what each release stored opens with today's program, says the same, and goes on.
//! Method: `data/recorder` has played a history on each, and kept what it printed at some moments.

use std::fs::File;
use std::net::TcpListener;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use client::proto::GetWitnessRequest;
use client::{Operator, Options};
use console::Moment;
use proto::etcdserverpb as pb;
use proto::etcdserverpb::auth_client::AuthClient;
use proto::etcdserverpb::kv_client::KvClient;
use restore::Backup;
use restore::source::continuous::Opened;
use serde_json::{Value, json};
use tests::members::{Group, MEMBERS};
use tests::processes::wait_for;
use tonic::transport::Channel;

/// The lowest level at which a group serves.
const SERVED: u32 = 10;
const FILE: &str = "saved.snap";
const CONTINUOUS: &str = "backups/continuous";
const EARLIER: &str = "collections are loaded";
const END: &str = "the end";
/// The crowded groups have 6.7 MiB of keys. This has room for 6.4 MiB at their levels, and for
/// 8 MiB at the level that is served.
const SMALL_MEMORY: u64 = 64 << 20;

macro_rules! archives {
    ($($name:ident)*) => {$(
        #[test]
        fn $name() {
            is_replayed_opened_and_restored(stringify!($name));
        }
    )*};
}

archives! {
    group_5 group_6 group_7 group_8 group_9 group_10 group_5_to_9
    standalone_7 standalone_8 standalone_9 standalone_10 crowded_6 crowded_8
}

/// One step after the other: the members need the addresses that the data names, and a restore
/// refuses while they answer there.
fn is_replayed_opened_and_restored(name: &str) {
    let stored = Stored::unpack(name);
    let _turn = stored.await_turn();
    stored.is_replayed();
    stored.is_restored();
    Stored::unpack(name).opens(None);
    if !stored.is_standalone() {
        Stored::unpack(name).opens(Some(3));
    }
}

/// One archive of `data/released`.
pub(super) struct Stored {
    folder: tempfile::TempDir,
    printed: Value,
    /// It has more keys than [`SMALL_MEMORY`] has room for.
    is_crowded: bool,
}

impl Stored {
    pub(super) fn unpack(name: &str) -> Self {
        let (folder, name) = (tempfile::tempdir().unwrap(), name.replace('_', "-"));
        let archive = format!("{}/data/released/{name}.tar.zst", env!("CARGO_MANIFEST_DIR"));
        let archive = zstd::Decoder::new(File::open(archive).unwrap()).unwrap();
        tar::Archive::new(archive).unpack(&folder).unwrap();
        let printed = std::fs::read(folder.path().join("printed.json")).unwrap();
        let printed = serde_json::from_slice(&printed).unwrap();
        Self { folder, printed, is_crowded: name.starts_with("crowded") }
    }

    /// The stored ports are below those that are given out for port 0, so only another run of this
    /// test wants them. The port before them serves as a lock.
    pub(super) fn await_turn(&self) -> TcpListener {
        let (address, mut lock) = (format!("127.0.0.1:{}", self.printed["port"]), None);
        wait_for(&format!("{address} to be free"), || {
            lock = TcpListener::bind(&address).ok();
            lock.is_some()
        });
        lock.unwrap()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn is_standalone(&self) -> bool {
        self.printed["members"] == 1
    }

    fn moments(&self) -> &[Value] {
        self.printed["moments"].as_array().unwrap()
    }

    fn moment(&self, name: &str) -> &Value {
        self.moments().iter().rfind(|it| it["name"] == name).unwrap()
    }

    /// The data directory of a member that has its log from the first entry.
    fn directory(&self) -> PathBuf {
        self.path(if self.is_standalone() { "1/quorate" } else { "2" })
    }

    fn continuous(&self) -> Option<PathBuf> {
        self.printed.get("continuous").map(|_| self.path(CONTINUOUS))
    }

    /// The digest includes the log time, which also moves between two revisions. So a revision is
    /// told by its witness, and [`Self::has_checksums`] compares the digests by index.
    fn is_replayed(&self) {
        let saved = Backup::read(&self.path(FILE), None).unwrap();
        let now = json!([hex(&saved.witness()), hex(&saved.state().digest().0)]);
        assert_eq!(now, checksums(&self.printed["saved"]));
        let is_same = |backup: Backup, then: &Value, source: &str| {
            let (name, level) = (&then["name"], &then["level"]);
            assert_eq!(hex(&backup.witness()), then["witness"], "{source}: {name}, level {level}");
        };
        let runtime = tokio::runtime::Runtime::new().unwrap();
        for then in self.moments().iter().filter(|it| it["name"] == EARLIER || it["name"] == END) {
            let revision = then["revision"].as_u64().unwrap();
            is_same(Backup::read(&self.directory(), Some(revision)).unwrap(), then, "the log");
            // A group that was raised has a continuous backup only from level 8 on.
            if let Some(location) = self.continuous().filter(|_| then["level"].as_u64() >= Some(8))
            {
                let past = runtime.block_on(async {
                    let opened = Opened::named(location.to_str().unwrap()).await.unwrap();
                    opened.past(None, Some(Moment::Revision(revision))).await.unwrap()
                });
                is_same(past.backup, then, CONTINUOUS);
            }
        }
    }

    /// Members that are not started.
    fn group(&self, is_standalone: bool) -> Group {
        let mut group = Group::default();
        let backups = format!("--backup-dir={}/backups", group.folder.path().display());
        for _ in 0..if is_standalone { 1 } else { MEMBERS.len() } {
            let member = group.add(None);
            member.flags.extend(self.is_crowded.then(|| format!("--memory-bytes={SMALL_MEMORY}")));
            if is_standalone {
                member.command = "standalone";
                member.flags.push(backups.clone());
            }
        }
        group
    }

    /// Its own members, which are not started. The backups move into their folder.
    pub(super) fn members(&self) -> Group {
        let mut group = self.group(self.is_standalone());
        let is_continuous = self.path(CONTINUOUS).exists();
        if self.path("backups").exists() {
            std::fs::rename(self.path("backups"), group.folder.path().join("backups")).unwrap();
        }
        let backup_to = format!("--backup-to={}", group.folder.path().join(CONTINUOUS).display());
        for member in &mut group.members {
            let port = self.printed["port"].as_u64().unwrap() + u64::from(member.number);
            let [client, peer] = [port, port + 10].map(|port| format!("127.0.0.1:{port}"));
            let _inside = group.runtime.enter();
            let operator = Operator::connect(&client.parse().unwrap(), Options::default());
            member.operator = operator.pinned(&client).unwrap();
            (member.addresses.client, member.addresses.peer) = (client, peer);
            member.data = self.path(&member.number.to_string());
            member.flags.extend(is_continuous.then(|| backup_to.clone()));
        }
        group
    }

    /// A `dead` member returns only after the others have gone on.
    fn opens(self, dead: Option<u8>) {
        let mut group = self.members();
        let numbers = group.members.iter().map(|it| it.number);
        group.start(&Vec::from_iter(numbers.filter(|it| Some(*it) != dead)));
        serves(&mut group);
        let then = self.moment(END);
        self.has_checksums(&group);
        assert_eq!(keys(&group), *then["keys"].as_array().unwrap());
        has_names(&group, then);
        self.takes_writes(&mut group);
        if let Some(dead) = dead {
            group.start(&[dead]);
            group.agreed();
            self.has_checksums(&group);
        }
        wait_for("equal checksums", || group.run("member witness").status.success());
        if self.continuous().is_some() {
            let index = group.status(1).unwrap().header.unwrap().index;
            wait_for("the old continuous backup to go on", || {
                let listed = group.must(&format!("backup list {CONTINUOUS}"));
                let spans = listed["timelines"][0]["spans"].as_array().unwrap();
                spans.last().unwrap()["to_index"].as_u64() >= Some(index)
            });
            group.must(&format!("backup verify {CONTINUOUS}"));
        }
    }

    /// They stay those of their index, whatever was applied since. Member 1 starts from a snapshot,
    /// and the others from the first entry.
    pub(super) fn has_checksums(&self, group: &Group) {
        // A member keeps only the checksums of its newest entries.
        for then in self.moments().iter().filter(|it| it["level"] == self.moment(END)["level"]) {
            let asked = GetWitnessRequest { index: then["index"].as_u64().unwrap() };
            let told = group.runtime.block_on(group.members[0].operator.get_witness(asked));
            let told = told.unwrap().witnesses;
            let has_it = |member: &u8| *member != 1 || then["name"] == END;
            for member in group.running().into_iter().filter(has_it) {
                let own = told.iter().find(|it| it.member == u64::from(member)).unwrap();
                let now = json!([hex(&own.witness), hex(&own.digest)]);
                assert_eq!(now, checksums(then), "member {member}: {}", then["name"]);
            }
        }
    }

    fn is_restored(&self) {
        let (own, end) = (self.is_standalone(), self.moment(END));
        let saved = self.moment("the file is saved");
        let earlier = if self.is_crowded { saved } else { self.moment(EARLIER) };
        let at = format!("--at {}", earlier["revision"]);
        self.restore(&self.directory(), "", end, !own);
        self.restore(&self.directory(), &at, earlier, own);
        for is_standalone in [false, true] {
            self.restore(&self.path(FILE), "", saved, is_standalone);
        }
        if let Some(continuous) = self.continuous() {
            self.restore(&continuous, "", end, own);
            self.restore(&continuous, &at, earlier, !own);
        }
    }

    fn restore(&self, source: &Path, flags: &str, then: &Value, is_standalone: bool) {
        let mut group = self.group(is_standalone);
        let line = format!("backup restore {} {flags}", source.display());
        if is_standalone {
            group.must(&format!("{line} --data-dir 1 --backup-dir backups"));
            group.start(&[1]);
        } else {
            group.start(&MEMBERS);
            group.must(&format!("{line} {}", group.listed(&MEMBERS)));
        }
        serves(&mut group);
        let untouched = |keys: &[Value]| {
            Vec::from_iter(keys.iter().filter(|it| !is_changed_by_a_restore(it)).cloned())
        };
        assert_eq!(untouched(&keys(&group)), untouched(then["keys"].as_array().unwrap()), "{line}");
        has_names(&group, then);
        self.takes_writes(&mut group);
    }

    fn takes_writes(&self, group: &mut Group) {
        group.must("channel add --collection 1 after");
        let mut kv = KvClient::new(etcd(group));
        let mut put = |key: &str, bytes| {
            let value = vec![7; bytes].into();
            let asked = pb::PutRequest { key: key.to_owned().into(), value, ..Default::default() };
            group.runtime.block_on(kv.put(asked))
        };
        if self.is_crowded {
            wait_for("the leader to log the memory", || {
                let setting = group.must("settings get member_memory_bytes").to_string();
                setting.contains(&SMALL_MEMORY.to_string())
            });
            let refusal = (0..64).find_map(|it| put(&format!("more/{it}"), 32 << 10).err());
            let refusal = refusal.expect("the memory limits the keys");
            assert!(refusal.message().contains("database space exceeded"), "{refusal}");
            put("crowd/0", 1).unwrap();
        }
        put("after", 1).unwrap();
        assert!(keys(group).iter().any(|it| it["key"] == STANDARD.encode("after")));
    }
}

fn serves(group: &mut Group) {
    wait_for("the level", || group.status(1).is_some_and(|it| it.level >= SERVED));
    group.agreed();
    let status = group.status(1).unwrap();
    assert_eq!(status.level, SERVED, "a higher level is for the operator to choose");
    assert!(status.violations.is_empty(), "{:?}", status.violations);
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn checksums(printed: &Value) -> Value {
    json!([printed["witness"], printed["digest"]])
}

fn has_names(group: &Group, then: &Value) {
    for (noun, names) in then["names"].as_object().unwrap() {
        let listed = group.must(&format!("{noun} list"));
        let now = Value::from_iter(listed.as_array().unwrap().iter().map(|it| it["name"].clone()));
        assert_eq!(now, *names, "{noun} list");
    }
    let users = then["names"]["user"].as_array().into_iter().flatten();
    if let Some(name) = users.filter_map(Value::as_str).find(|it| it.starts_with("anna")) {
        let login = pb::AuthenticateRequest { name: name.into(), password: "pass word".into() };
        group.runtime.block_on(AuthClient::new(etcd(group)).authenticate(login)).unwrap();
    }
}

fn etcd(group: &Group) -> Channel {
    let port = Channel::from_shared(format!("http://{}", group.members[0].addresses.etcd)).unwrap();
    group.runtime.block_on(port.connect()).unwrap()
}

/// As etcdctl prints them, which leaves out what is 0 or empty.
fn keys(group: &Group) -> Vec<Value> {
    // In pages: a member whose data has outgrown its memory may end a large read.
    let mut page = pb::RangeRequest { range_end: "\0".into(), limit: 2, ..Default::default() };
    let mut kv = KvClient::new(etcd(group)).max_decoding_message_size(usize::MAX);
    let mut found = Vec::<proto::mvccpb::KeyValue>::new();
    loop {
        page.key = [found.last().map_or(&[][..], |it| &it.key), &[0]].concat().into();
        let answer = group.runtime.block_on(kv.range(page.clone())).unwrap().into_inner();
        found.extend(answer.kvs);
        if !answer.more {
            break;
        }
    }
    Vec::from_iter(found.into_iter().map(|it| {
        let mut printed = json!({
            "key": STANDARD.encode(it.key),
            "value": STANDARD.encode(it.value),
            "create_revision": it.create_revision,
            "mod_revision": it.mod_revision,
            "version": it.version,
            "lease": it.lease,
        });
        printed.as_object_mut().unwrap().retain(|_, value| *value != 0 && *value != "");
        printed
    }))
}

/// A restore turns Milvus' garbage collection off, and reserves numbers for Woodpecker's logs.
fn is_changed_by_a_restore(printed: &Value) -> bool {
    let key =
        String::from_utf8(STANDARD.decode(printed["key"].as_str().unwrap()).unwrap()).unwrap();
    key.ends_with("/dataCoord.enableGarbageCollection") || key.contains("/woodpecker/log")
}
