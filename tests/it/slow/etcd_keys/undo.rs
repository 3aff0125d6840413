//! Undo, and the guards of a Milvus that is played through the etcd port. A real one is in
//! `tests/milvus/test_slips.py`.

use pb::compare::{CompareTarget, TargetUnion};
use proto::etcdserverpb::lease_client::LeaseClient;
use tests::members::others;

use super::*;
use crate::pipes::shell;

const ID: &str = "m/meta/session/id";
const BOOKS: &str = "m/meta/root-coord/database/collection-info/1/7";
const SEGMENTS: &str = "m/meta/datacoord-meta/s/7/1/";
const LIVING: &str = "\x12\x07\x0a\x05books";
const FLUSHED: &str = "\x28\x09\x30\x04";
const DROPPED: &str = "\x28\x09\x30\x06";

/// A group, and the member that etcd's calls go to.
pub(super) struct Play(pub(super) Group, pub(super) u8);

fn under(prefix: &str) -> pb::RangeRequest {
    let (key, range_end) = (prefix.to_owned().into(), format!("{prefix}~").into());
    pb::RangeRequest { key, range_end, ..all() }
}

impl Play {
    /// The collection `books` has the segments 1 and 2.
    fn new(group: Group, member: u8) -> Self {
        let mut play = Self(group, member);
        play.0.must("milvus new");
        play.put(ID, "1", 0);
        play.put(BOOKS, LIVING, 0);
        (1..=2).for_each(|id| play.put(&format!("{SEGMENTS}{id}"), FLUSHED, 0));
        play
    }

    pub(super) fn txn(&mut self, asked: pb::TxnRequest) -> Result<(), String> {
        let mut kv = kv(&connect(&mut self.0, self.1));
        self.0.runtime.block_on(kv.txn(asked)).map(drop).map_err(|it| it.message().into())
    }

    pub(super) fn put(&mut self, key: &str, value: &str, lease: i64) {
        let asked = pb::PutRequest { value: value.to_owned().into(), lease, ..put(key, 0) };
        self.txn(txn([Op::RequestPut(asked)])).unwrap();
    }

    /// Its revision in the group.
    pub(super) fn delete(&mut self, prefix: &str) -> u64 {
        let pb::RangeRequest { key, range_end, .. } = under(prefix);
        let asked = pb::DeleteRangeRequest { key, range_end, prev_kv: false };
        self.txn(txn([Op::RequestDeleteRange(asked)])).unwrap();
        self.0.status(self.1).unwrap().header.unwrap().revision
    }

    pub(super) fn read(&mut self, prefix: &str) -> pb::RangeResponse {
        let mut kv = kv(&connect(&mut self.0, self.1));
        self.0.runtime.block_on(kv.range(under(prefix))).unwrap().into_inner()
    }

    /// Runs the commands of a printed restore, and what it says between them.
    pub(super) fn restore_as_printed(mut self, advice: &str) -> Self {
        let commands = advice.split('`').skip(1).step_by(2).map(|it| it.replace("quorate ", ""));
        let commands = Vec::from_iter(commands);
        assert!(self.0.run(&commands[0]).status.success(), "{advice}");
        self.0.member(1).stop();
        assert!(advice.contains(", move "), "{advice}");
        self.0.member(1).wipe();
        if self.0.member(1).command == "serve" {
            self.0.start(&[1]);
            self.0.must(&commands[1]);
        } else {
            shell(&self.0, &format!("q {}", commands[1]), 0, "");
            self.0.start(&[1]);
            wait_for("it to record its addresses", || self.0.run("health").status.success());
        }
        self.0.agreed();
        self
    }

    /// Takes a server id, as every process of Milvus does first.
    fn start(&mut self) -> Result<(), String> {
        let compare = vec![pb::Compare {
            key: ID.into(),
            target: CompareTarget::Value.into(),
            target_union: Some(TargetUnion::Value("1".into())),
            ..Default::default()
        }];
        self.txn(pb::TxnRequest { compare, ..txn([Op::RequestPut(put(ID, 1))]) })
    }

    /// The first command that `health` prints.
    pub(super) fn remedy(&self) -> Option<String> {
        Some(self.advice()?.split('`').nth(1).unwrap().replace("quorate ", ""))
    }

    pub(super) fn advice(&self) -> Option<String> {
        self.remedy_of("milvus_segments_lost")
    }

    pub(super) fn remedy_of(&self, reason: &str) -> Option<String> {
        let health = self.0.must("health");
        let mut findings = health["findings"].as_array().unwrap().iter();
        let remedy = findings.find(|it| it["reason"] == reason)?["remedy"].as_str();
        remedy.map(str::to_owned)
    }

    /// Forgets the history of the keys.
    pub(super) fn compact(&mut self) {
        self.put("other", "", 0);
        let revision = self.read("m").header.unwrap().revision;
        let mut keys = kv(&connect(&mut self.0, self.1));
        let compacted = keys.compact(pb::CompactionRequest { revision, physical: true });
        self.0.runtime.block_on(compacted).unwrap();
    }

    #[track_caller]
    pub(super) fn prints(&self, line: &str, text: &str) {
        let printed = String::from_utf8(self.0.run(line).stdout).unwrap();
        assert!(printed.contains(text), "{printed}");
    }
}

#[test]
fn lost_segments_hold_milvus_across_restarts_until_the_printed_undo_and_a_read_of_the_pause() {
    let mut group = Group::found(None, |_| {});
    let [follower, other] = others(group.agreed().0);
    let mut play = Play::new(group, follower);
    play.delete("m/meta/session/");
    play.put(ID, "1", 0);
    play.start().unwrap();
    play.delete(SEGMENTS);
    let revision = play.read("m").header.unwrap().revision;
    let mut keys = kv(&connect(&mut play.0, follower));
    let compacted = keys.compact(pb::CompactionRequest { revision, physical: true });
    play.0.runtime.block_on(compacted).unwrap();
    play.0.agreed();
    play.prints("events --notable --actor etcd", "books lost 2 keys to a delete, from 127.");
    (1..=3).for_each(|member| play.0.member(member).kill());
    play.0.start(&[1, 2, 3]);
    play.0.agreed();

    let undo = play.remedy().unwrap();
    play.0.says("health --milvus", 6, &undo);
    assert!(play.start().unwrap_err().contains(&undo));
    play.0.says("milvus allow-cleanup", 4, "accept-loss");
    assert_eq!(play.0.must(&undo.replace(" --yes", ""))["put_back"], 2);
    assert_eq!(play.read(SEGMENTS).count, 0);
    play.0.must(&format!("{undo} --reason typo"));
    assert_eq!((play.read(SEGMENTS).count, play.remedy()), (2, None));
    play.prints("events --audit", "typo");

    assert!(play.start().unwrap_err().contains("has not read that setting"));
    play.read("m/config");
    play.1 = other;
    play.start().unwrap();
}

#[test]
fn a_milvus_without_a_streaming_node_is_told_to_undo_the_delete_of_its_whole_root() {
    let mut play = Play::new(Group::alone(), 1);
    play.delete("m/");
    play.0.must(&play.remedy().filter(|it| it.starts_with("undo ")).unwrap());
    assert_eq!((play.read(SEGMENTS).count, play.remedy()), (2, None));
    assert_eq!(play.read(ID).kvs[0].value, "1");
    play.prints("health", "milvus_cleanup_off");
}

#[test]
fn whoever_gives_up_a_loss_is_told_which() {
    for (deleted, command) in [("m/", "milvus new"), (SEGMENTS, "milvus accept-loss")] {
        let mut play = Play::new(Group::alone(), 1);
        let revision = play.delete(deleted);
        let told = play.0.must(command)["accepted_losses"].to_string();
        assert!(
            told.contains("(books)") && told.contains(&format!("revision {revision}")),
            "{told}"
        );
        assert_eq!(play.0.must(command)["accepted_losses"].to_string(), "[]");
    }
}

#[test]
fn an_undo_leaves_out_what_milvus_has_compacted_since_and_warns_of_a_drop() {
    let mut play = Play::new(Group::alone(), 1);
    let [first, second, third] = [1, 2, 3].map(|id| format!("{SEGMENTS}{id}"));
    play.put(&third, FLUSHED, 0);
    let before = play.delete(&first) - 1;
    play.delete(SEGMENTS);
    play.put(&second, DROPPED, 0);
    play.delete(&second);
    let done = play.0.must(&play.remedy().unwrap());
    assert!(done["put_back"] == 2 && done["retired"] == 1, "{done}");
    assert_eq!((play.read(&second).count, play.remedy()), (0, None));
    let back = format!("undo --prefix m/ --to {before} --overwrite");
    play.prints(&back, "compacted or removed segments of collection books");

    play.delete(&third);
    assert_eq!(play.0.must("milvus accept-loss")["accepted"], true);
    play.put(BOOKS, &format!("{LIVING}\x68\x02"), 0);
    play.delete(SEGMENTS);
    assert_eq!(play.remedy(), None);
    play.prints("events --notable", "collection books was dropped");
    play.prints(&back, "later dropped collection books");
}

#[test]
fn after_several_deletes_each_lost_key_comes_back_with_its_last_value() {
    let mut play = Play::new(Group::alone(), 1);
    let files = "m/meta/datacoord-meta/binlog/7/1/2/";
    for (first, compacts) in [(files, false), (files, true), (SEGMENTS, false), (SEGMENTS, true)] {
        play.put(&format!("{files}1"), "one", 0);
        play.delete(&format!("{first}1"));
        (1..=2).for_each(|field| play.put(&format!("{files}{field}"), "one and two", 0));
        play.delete("m/meta/datacoord-meta/");
        if compacts {
            play.compact();
        }
        for _each_delete in 0..2 {
            play.remedy().inspect(|undo| drop(play.0.must(undo)));
        }
        let values = Vec::from_iter(play.read(files).kvs.into_iter().map(|it| it.value));
        assert_eq!(values, ["one and two"; 2]);
        assert_eq!((play.read(SEGMENTS).count, play.remedy()), (2, None));
    }
}

#[test]
fn a_backup_names_a_loss_and_no_unrelated_group_undoes_from_it() {
    let (group, backups) = alone_with_backup();
    let mut play = Play::new(group, 1);
    wait_for("the backup", || play.0.run("backup list backups").status.success());
    play.0.must("user add leaver --role read");
    let revision = play.delete(SEGMENTS);
    play.0.must("user remove leaver");
    play.0.member(1).stop();
    play.0.member(1).wipe();
    play.0.start(&[1]);
    let before = format!("--at {}", revision - 1);
    shell(
        &play.0,
        &format!("q snapshot restore backups --dry-run {before}"),
        0,
        "leaver was removed",
    );
    let restore = format!("snapshot restore backups {}", play.0.listed(&[1]));
    play.0.says(&restore, 7, &before);
    play.0.must(&format!("{restore} --accept-loss"));
    let undo = format!("undo {revision} --yes --backup {backups}");
    Group::alone().says(&undo, 4, "neither this one");
    assert_eq!(play.0.must(&undo)["put_back"], 2);
}

#[test]
fn overwriting_needs_a_stopped_milvus_and_spares_sessions_ids_and_woodpecker() {
    let mut play = Play::new(Group::alone(), 1);
    let mut leases = LeaseClient::new(connect(&mut play.0, 1));
    play.0.runtime.block_on(leases.lease_grant(pb::LeaseGrantRequest { ttl: 600, id: 5 })).unwrap();
    let spared = [ID, "m/kv/gid/idTimestamp", "m/kv/gid/timestamp", "m/wp/logidgen", "m/wp/logs/a"];
    spared.iter().chain(&["m/changed", "x"]).for_each(|key| play.put(key, "2", 0));
    play.put("m/meta/session/proxy-1", "{}", 5);
    let back = format!("undo --prefix m/ --to {} --yes", play.delete("x"));
    spared.iter().chain(&["m/changed", "m/added", "x"]).for_each(|key| play.put(key, "3", 0));
    assert_eq!(play.0.must(&back)["existing"], 2);
    play.0.says(&format!("{back} --overwrite"), 4, "stop it");
    play.delete("m/meta/session/proxy-1");
    play.0.says(&format!("{back} --overwrite"), 4, "without their session keys (proxy-1)");
    play.0.runtime.block_on(leases.lease_revoke(pb::LeaseRevokeRequest { id: 5 })).unwrap();
    let done = play.0.must(&format!("{back} --overwrite"));
    assert!(done["overwritten"] == 1 && done["deleted"] == 1 && done["protected"] == 6, "{done}");
    assert!(spared.iter().chain(&["x"]).all(|key| play.read(key).kvs[0].value == "3"));
    assert_eq!(play.read("m/changed").kvs[0].value, "2");
    play.0.must(&format!("undo {} --overwrite --yes", done["revision"]));
    assert_eq!(play.read("m/added").count, 1);
    play.prints("health", "milvus_cleanup_off");
    play.0.says("undo 1000000", 2, "present revision");
}
