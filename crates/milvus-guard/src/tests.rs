//! A Milvus is played by writing its keys into a state. Values are encoded by hand, so that a wrong
//! field number in `values.rs` shows.

mod oddities;
mod outages;

use prost::encoding::{bytes, uint64};
use proto::v1::{MilvusProcess, MilvusShares};
use state::command::{Command, Request};
use state::epoch::Term;
use state::ids::{MemberId, Text};
use state::keys::Observation;
use state::keys::command::{KeyRange, KeysCommand, Operation, Put, PutLease, Transaction};
use state::keys::milvus::diary::{Topic, Trouble, TroubleKind};
use state::keys::record::{LeaseId, LeaseRef};

use super::reasons::Reason::{self, *};
use super::*;

const MINUTE: u64 = 60_000;
const COLLECTION: &str = "root-coord/database/collection-info/1/77";

struct Play {
    state: State,
    now: u64,
    root: &'static str,
}

fn number(field: u32, value: u64) -> Vec<u8> {
    let mut encoded = Vec::new();
    uint64::encode(field, &value, &mut encoded);
    encoded
}

fn nested(field: u32, value: impl Into<Vec<u8>>) -> Vec<u8> {
    let mut encoded = Vec::new();
    bytes::encode(field, &value.into(), &mut encoded);
    encoded
}

fn collection(name: &str, state: u64) -> Vec<u8> {
    [nested(2, nested(1, name)), number(13, state)].concat()
}

impl Play {
    /// Server ids and leases count from 1. There is one collection, whose channel node 1 has.
    fn new(sessions: &str) -> Self {
        let mut play = Self { state: State::new(0), now: 1_000 * MINUTE, root: "m/meta" };
        play.apply(Command::SetLevel { level: state::level::KNOWN });
        play.apply(Command::LeaderStart { term: Term(1), member: MemberId(1) });
        play.put("session/id", "9");
        sessions.split(' ').zip(1..).for_each(|(name, id)| play.start(name, id, id));
        play.put(COLLECTION, collection("books", 0));
        play.put("channelwatch/1/dml_0_77v0", number(3, 3));
        play.put("datacoord-meta/channel-cp/dml_0_77v0", number(4, play.now << 18));
        play
    }

    fn healthy() -> Self {
        let sessions = "datanode-1 querynode-2 querynode-3 querynode-4 proxy-5 rootcoord \
            datacoord querycoord indexnode-9";
        Self::new(sessions)
    }

    fn apply(&mut self, command: Command) {
        let term = self.state.leader().term.max(Term(1));
        let context = state::Context { term, now: Timestamp(self.now) };
        self.state.apply(&context, &Request { actor: Text::default(), retry: None, command });
    }

    fn keys(&mut self, command: KeysCommand) {
        self.now += 1;
        self.apply(Command::Keys(command));
    }

    fn write(&mut self, path: &[u8], value: Vec<u8>, lease: PutLease) {
        let key = [self.root.as_bytes(), b"/", path].concat().into();
        let put = Operation::Put(Put { key, value: Some(value.into()), lease });
        self.keys(KeysCommand::Transact(Transaction::only(put)));
    }

    fn put(&mut self, path: &str, value: impl Into<Vec<u8>>) {
        self.write(path.as_bytes(), value.into(), PutLease::default());
    }

    fn delete(&mut self, path: &str) {
        let keys = KeyRange::one(format!("{}/{path}", self.root).as_bytes());
        self.keys(KeysCommand::Transact(Transaction::only(Operation::Delete { keys })));
    }

    fn start(&mut self, name: &str, id: i64, port: i64) {
        self.keys(KeysCommand::Grant { lease: LeaseId(id), ttl_s: 30 });
        let value = format!(r#"{{"ServerID":{id},"Address":"h:{port}"}}"#);
        self.write(format!("session/{name}").as_bytes(), value.into(), PutLease::With(LeaseId(id)));
    }

    fn stop(&mut self, id: i64) {
        self.keys(KeysCommand::Revoke { lease: LeaseId(id) });
    }

    fn lease(&self, id: i64) -> LeaseRef {
        let lease = LeaseId(id);
        LeaseRef { lease, granted: self.state.keys().lease(lease).unwrap().granted }
    }

    fn observe(&mut self, observation: Observation) {
        self.keys(KeysCommand::MilvusObserved { leader_term: Term(1), observation });
    }

    fn kill(&mut self, id: i64) {
        self.observe(Observation::Disconnected(self.lease(id), Timestamp(self.now + 1)));
    }

    fn silence(&mut self, id: i64, ms: u64) {
        self.now += ms;
        let (leader_term, lease, seq) = (Term(1), self.lease(id), self.now);
        let (silent, renewed) = (vec![(lease, ms)], Vec::new());
        self.keys(KeysCommand::LeasesObserved { leader_term, seq, silent, renewed });
        self.keys(KeysCommand::ExpireLeases { leader_term, leases: vec![lease] });
    }

    fn milvus(&self) -> Milvus<'_> {
        Milvus::find(&self.state, Timestamp(self.now), self.root).remove(0)
    }

    fn concerns(&self) -> Vec<Reason> {
        self.milvus().checkup().problems.iter().map(|it| it.reason).collect()
    }

    fn process(&self, id: i64) -> MilvusProcess {
        let mut all = self.milvus().processes(true);
        all.retain(|it| it.1.server_id == Some(id));
        assert_eq!(all.len(), 1, "{all:?}");
        all.remove(0).1
    }

    fn history(&self) -> Vec<String> {
        let steps = self.milvus().channel("dml_0_77v0").unwrap().history;
        steps.iter().map(|step| format!("{} {}", step.node(), step.state)).collect()
    }
}

#[test]
fn scaling_down_standbys_and_our_own_coordinator_are_no_problems() {
    let mut play = Play::healthy();
    [3, 4].into_iter().for_each(|id| play.stop(id));
    play.start("rootcoord-6", 6, 6);
    play.start("rootcoord-10", 10, 10);
    assert_eq!([6, 10].map(|id| play.process(id).standby), [false, true]);
    assert_eq!(play.concerns(), []);
    play.kill(8);
    play.silence(8, 30_000);
    assert_eq!(play.concerns(), [ProcessDown, RoleMissing]);
    let [key, value, unless_prefix] =
        ["m/meta/session/querycoord", r#"{"Address":"q:1"}"#, ""].map(|it| it.as_bytes().into());
    play.keys(KeysCommand::Hold { key, value, unless_prefix });
    assert_eq!(play.concerns(), []);
    [1, 2, 5, 6, 7, 9, 10].into_iter().for_each(|id| play.stop(id));
    assert_eq!(play.concerns(), [RoleMissing]);
}

#[test]
fn each_restart_makes_up_for_one_crash() {
    let mut play = Play::healthy();
    [2, 3].into_iter().for_each(|id| play.kill(id));
    assert_eq!(play.concerns(), [ProcessDown; 2]);
    play.start("querynode-10", 10, 2);
    assert_eq!([2, 3].map(|id| play.process(id).replaced), [true, false]);
    assert_eq!(play.concerns(), [ProcessDown, SessionStale]);
    play.silence(2, 30_000);
    play.silence(3, 30_000);
    assert_eq!(play.concerns(), [ProcessDown]);
    play.now += 15 * MINUTE;
    assert_eq!(play.concerns(), []);
    play.kill(4);
    play.start("querynode-11", 11, 11);
    play.silence(4, 30_000);
    assert_eq!(play.concerns(), []);
    play.kill(11);
    assert_eq!(play.concerns(), [ProcessDown]);
}

#[test]
fn a_process_that_began_before_the_silence_is_no_successor() {
    let mut play = Play::healthy();
    play.silence(2, 15_000);
    assert_eq!(play.concerns(), [ProcessDown]);
}

#[test]
fn a_shutdown_may_leave_its_session_behind() {
    let mut play = Play::healthy();
    let stopping = r#"{"Address":"h:9","Stopping":true}"#;
    play.write(b"session/indexnode-9", stopping.into(), PutLease::With(LeaseId(9)));
    play.kill(9);
    assert_eq!(play.concerns(), [RoleMissing]);
    play.silence(9, 30_000);
    assert!(!play.state.keys().notes(Topic::Processes).any(|it| notes::is_loss(&it.what)));
    play.start("indexnode-11", 11, 11);
    assert_eq!((&*play.process(9).cause, play.concerns()), ("stopped", vec![]));
    play.start("proxy-10", 10, 10);
    for id in [2, 10] {
        play.kill(id);
        play.silence(id, 30_000);
    }
    assert_eq!(play.concerns(), [ProcessDown; 2]);
    play.now += 3 * MINUTE;
    assert_eq!(play.concerns(), [ProcessDown]);
}

#[test]
fn an_end_has_its_cause_and_only_the_troubles_of_its_time() {
    let mut play = Play::healthy();
    play.kill(2);
    play.now += MINUTE;
    let (kind, until) = (TroubleKind::DiskStall, Timestamp(play.now + 5_000));
    play.observe(Observation::Trouble(Trouble { kind, member: 2, until, lasted_ms: 9_000 }));
    play.stop(2);
    for (ms, state) in [(11_500, "running"), (3_500, "silent"), (15_000, "ended")] {
        play.silence(3, ms);
        assert_eq!(play.process(3).state, state);
    }
    play.now += MINUTE;
    play.stop(4);
    let ends = [2, 3, 4].map(|id| play.process(id));
    let ends = ends.each_ref().map(|it| (&*it.cause, it.troubles.len()));
    assert_eq!(ends, [("connection_closed", 0), ("fell_silent", 1), ("stopped", 0)]);
}

#[test]
fn a_restart_of_the_group_is_named_when_the_lease_expires() {
    let mut play = Play::healthy();
    let (kind, until) = (TroubleKind::LeaderChange, Timestamp(play.now));
    play.observe(Observation::Trouble(Trouble { kind, member: 1, until, lasted_ms: 40_000 }));
    play.now += 700;
    let hearing = Hearing { silent_ms: Some(20_000), ..Hearing::default() };
    assert_eq!(play.milvus().heard(Some(|_| hearing)).processes(false)[0].1.state, "silent");
    play.silence(2, 30_000);
    assert!(play.process(2).troubles.concat().contains("40.0 s without one"));
}

#[test]
fn a_session_that_is_never_renewed_after_a_restore_is_not_called_frozen() {
    let mut play = Play::healthy();
    play.now += MINUTE;
    play.state = play.state.clone().in_generation(1, Timestamp(play.now)).unwrap();
    let expire = |play: &mut Play, id| {
        let (leader_term, lease) = (play.state.leader().term, play.lease(id));
        let (silent, renewed, seq) = (vec![(lease, 30_000)], Vec::new(), play.now);
        play.now += 30_000;
        play.keys(KeysCommand::LeasesObserved { leader_term, seq, silent, renewed });
        play.keys(KeysCommand::ExpireLeases { leader_term, leases: vec![lease] });
        play.process(id).why
    };
    assert!(expire(&mut play, 2).contains("may have ended before its keys were moved"));
    play.now += MINUTE;
    assert!(expire(&mut play, 3).contains("as if frozen"));
}

#[test]
fn a_checkpoint_in_the_far_future_is_unreadable() {
    let mut play = Play::healthy();
    play.put("datacoord-meta/channel-cp/dml_0_77v0", number(4, play.now << 20));
    assert_eq!(play.milvus().channel("dml_0_77v0").unwrap().condition, "unreadable");
}

#[test]
fn a_channel_goes_to_a_successor_stalls_and_is_dropped() {
    let mut play = Play::healthy();
    play.kill(1);
    assert_eq!(play.concerns(), [ProcessDown, RoleMissing, ChannelOrphaned]);
    play.start("datanode-10", 10, 1);
    assert_eq!(play.concerns(), [SessionStale, ChannelOrphaned]);
    play.stop(1);
    play.put("channelwatch/10/dml_0_77v0", number(3, 3));
    play.now += 29 * MINUTE;
    assert_eq!(play.concerns(), []);
    play.now += MINUTE;
    assert_eq!(play.concerns(), [CheckpointStalled]);
    play.put(COLLECTION, collection("books", 2));
    assert_eq!(play.concerns(), [CheckpointHeld]);
    [1, 10].into_iter().for_each(|id| play.delete(&format!("channelwatch/{id}/dml_0_77v0")));
    assert_eq!((play.milvus().channels("", "", 9), play.concerns()), (vec![], vec![]));
    assert_eq!(play.history(), ["1 WatchSuccess", "10 WatchSuccess", "1 removed", "10 removed"]);
}

#[test]
fn from_2_6_on_streaming_nodes_own_the_channels() {
    let mut play = Play::new("streamingnode-1 querynode-2 datanode-3 proxy-4 mixcoord");
    play.put("session/version", "2.6.9");
    let assigned = [nested(2, number(1, 1)), number(3, 3)].concat();
    play.put("streamingcoord-meta/pchannel/dml_0", assigned);
    assert_eq!((play.concerns(), play.milvus().processes(true).len()), (vec![], 5));
    assert_eq!(play.milvus().channels("default/books", "", 9)[0].1.owner_address, "h:1");
    assert_eq!(play.history(), ["1 WatchSuccess", "1 Assigned"]);
    play.stop(1);
    assert_eq!(play.concerns(), [RoleMissing, ChannelOrphaned]);
}

#[test]
fn space_keeps_roots_apart_and_names_what_was_dropped() {
    let mut play = Play::healthy();
    play.put("datacoord-meta/binlog/7/1/1/0", "x");
    play.put("root-coord/collection/7", values::TOMBSTONE);
    play.put("snapshots/root-coord/collection/7_ts1", collection("gone", 0));
    play.put("snapshots/root-coord/collection/7_ts2", values::TOMBSTONE);
    for root in ["m/meta-2", "m/meta/inner"] {
        play.root = root;
        play.put("session/id", "1");
        play.put(COLLECTION, collection("other", 0));
    }
    let rows = |shares: Option<MilvusShares>| {
        let rows = shares.unwrap().largest.into_iter();
        Vec::from_iter(rows.map(|it| format!("{} {} {}", it.root, it.name, it.keys)))
    };
    let space = Space::scan(&play.state, "").answer(9);
    let living = ["m/meta books 3", "m/meta/inner other 1", "m/meta-2 other 1"];
    assert_eq!(rows(space.collections), living);
    assert_eq!(rows(space.dropped), ["m/meta gone 4"]);
    assert_eq!(Space::scan(&play.state, "m/meta-2/").answer(9).kinds.unwrap().keys, 2);
}

#[test]
fn garbage_is_shown_as_unreadable_text_and_counted_once() {
    let paths = "session/ session/proxy-5 channelwatch/1/ channelwatch/1/dml_0_77v0 \
        datacoord-meta/channel-cp/dml_0_77v0 streamingcoord-meta/pchannel/ root-coord/collection/7 \
        snapshots/root-coord/collection/ root-coord/database/db-info/1 datacoord-meta/s/ x";
    let (paths, mut unreadable) = (Vec::from_iter(paths.split(' ')), [0; 3]);
    let letters = b"\x00\x01\x02\x08\x0a\x12\x18\x1b\x20\x9b\xc2\xff/_-v7{\"";
    for seed in 0..200_usize {
        let (mut play, mut dice) = (Play::healthy(), seed);
        let mut below = |bound: usize| {
            dice = dice.wrapping_mul(1_103_515_245).wrapping_add(12_345);
            (dice >> 16) % bound
        };
        for _ in 0..12 {
            let mut path = Vec::from(paths[below(paths.len())]);
            path.extend((0..below(3) * 3).map(|_| letters[below(letters.len())]));
            let noise = Vec::from_iter((0..below(9)).map(|_| letters[below(letters.len())]));
            let value = if below(3) == 0 { nested(2, nested(1, noise)) } else { noise };
            play.write(&path, value, PutLease::With(LeaseId(5)));
        }
        let (milvus, mut texts) = (play.milvus(), Vec::new());
        let mut see = |kind: usize, state: String, text| {
            unreadable[kind] += u32::from(state == "unreadable");
            texts.push(text);
        };
        milvus.processes(true).into_iter().for_each(|it| see(0, it.1.state, it.1.role));
        milvus.collections("").into_iter().for_each(|it| see(1, it.1.state, it.1.name));
        for (name, row) in milvus.channels("", "", 99) {
            see(2, row.state, milvus.channel(&name).unwrap().summary + &name);
        }
        texts.extend(milvus.checkup().problems.into_iter().map(|it| it.text));
        for topic in [Topic::Processes, Topic::Channels] {
            texts.extend(play.state.keys().notes(topic).map(|note| notes::text(&note.what)));
        }
        let space = Space::scan(&play.state, "").answer(9);
        let kinds = space.kinds.unwrap();
        assert_eq!((kinds.keys, kinds.bytes), (space.keys, space.bytes), "seed {seed}");
        texts.extend(kinds.largest.into_iter().map(|it| it.name));
        assert!(!texts.concat().contains(char::is_control), "seed {seed}: {texts:?}");
    }
    assert!(unreadable.iter().all(|count| *count > 20), "{unreadable:?}");
}
