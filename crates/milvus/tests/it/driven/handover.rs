//! Loads pass from Milvus' own query coordinator to us and back, under leaders that are deposed
//! after any entry. One thread, so that a leader that is aborted does nothing more.

use std::sync::atomic::Ordering::Relaxed;

use futures::future::join_all;
use milvus::{Host as _, Place, hand_back};
use prost::encoding::{int64, string};
use proto::milvus::query::query_coord_server::QueryCoord as _;
use proto::milvus::query::{
    LoadCollectionRequest, ReleaseCollectionRequest, ReleasePartitionsRequest,
    SyncNewCreatedPartitionRequest,
};
use state::command::Command;
use state::ids::{CollectionId, GroupName};
use state::keys::command::{KeysCommand, Operation, Put, PutLease, Transaction};
use state::keys::record::LeaseId;
use state::octets::Octets;
use state::outcome::Outcome;
use tonic::Request;

use super::{COLLECTION, Loaded, ROOT, succeeds, until};

const ID: CollectionId = CollectionId(COLLECTION.unsigned_abs());
const PLACE: &str = "session/querycoord";
const LOADS: &str = "querycoord-collection-loadinfo";

fn key(path: &str) -> Octets {
    format!("{ROOT}/{path}").into_bytes().into()
}

fn message(numbers: &[(u32, i64)], texts: &[(u32, &str)]) -> Vec<u8> {
    let mut bytes = Vec::new();
    numbers.iter().for_each(|(tag, number)| int64::encode(*tag, number, &mut bytes));
    texts.iter().for_each(|(tag, text)| string::encode(*tag, &(*text).to_owned(), &mut bytes));
    bytes
}

impl Loaded {
    /// Milvus has loaded two replicas into the group `fast` of two nodes, and released partition 9.
    async fn by_milvus() -> Self {
        let it = Self::empty().await;
        it.stored.lock().unwrap().partitions.extend([8, 9]);
        it.put(&format!("root-coord/collection/{COLLECTION}"), Vec::new());
        it.put("queryCoord-ResourceGroup/fast", message(&[(2, 2)], &[(1, "fast")]));
        for of in [COLLECTION, 404] {
            it.put(&format!("{LOADS}/{of}"), message(&[(1, of), (3, 2), (4, 2), (6, 2)], &[]));
            for id in [7, 8] {
                it.put(&format!("querycoord-partition-loadinfo/{of}/{id}"), Vec::new());
                it.put(&format!("querycoord-replica/{of}/{id}"), message(&[], &[(4, "fast")]));
            }
        }
        it
    }

    fn keys(&self, command: KeysCommand) {
        let outcomes = self.host.apply(vec![Command::Keys(command)]);
        assert!(!matches!(outcomes[0], Outcome::Rejected(_)), "{outcomes:?}");
    }

    fn put(&self, path: &str, value: Vec<u8>) {
        let put = Put { key: key(path), value: Some(value.into()), ..Put::default() };
        self.keys(KeysCommand::Transact(Transaction::only(Operation::Put(put))));
    }

    fn hold(&self, key: Octets, value: Octets) {
        self.keys(KeysCommand::Hold { key, value, unless_prefix: Octets::default() });
    }

    fn has(&self, prefix: &str) -> bool {
        self.host.state().keys().with_prefix(&key(prefix)).next().is_some()
    }

    fn place(&self) -> Place {
        self.host.leader.lock().unwrap().as_ref().unwrap().place("127.0.0.1:17531")
    }

    fn take_place(&self) {
        if let Place::Claimed(claim) = self.place() {
            self.keys(KeysCommand::Transact(claim));
        }
        if let Place::Held(value) = self.place() {
            self.hold(key(PLACE), value.into());
        }
        assert!(self.host.state().keys().get(&key(PLACE)).unwrap().is_held());
    }

    /// The next leader answers calls, and has not begun its duties.
    fn depose(&self) {
        self.duties.abort();
        self.host.entries_left.store(usize::MAX, Relaxed);
        self.host.seat();
    }

    /// Whether the leader was done by then.
    async fn depose_after(&self, entries: usize) -> bool {
        self.host.entries_left.store(entries, Relaxed);
        let is_over = async || self.host.entries_left.load(Relaxed) == 0 || !self.has("qu");
        until("the leader is deposed or done", is_over).await;
        self.depose();
        !self.has("qu")
    }

    async fn finish(&mut self) {
        self.depose();
        self.duties = self.host.lead();
        until("records and mark are gone", async || !self.has("qu")).await;
    }

    fn assert_adopted(&self, partitions: &[u64]) {
        let (state, fast) = (self.host.state(), GroupName::new("fast").unwrap());
        let load = state.load(ID).expect("it is loaded");
        assert_eq!(load.partitions.keys().map(|it| it.0).collect::<Vec<_>>(), partitions);
        assert!(load.whole);
        assert_eq!((state.replicas_in(&fast).len(), load.replicas.len()), (2, 2));
        assert_eq!(state.group(&fast).map(|it| (it.requests, it.limits)), Some((2, 2)));
    }
}

/// Runs a case for every number of entries; it says whether those were enough to be done.
async fn at_every_entry(case: impl AsyncFn(usize) -> bool) {
    let done = join_all((0..18).map(|entries| case(entries))).await;
    assert!(done.contains(&true) && done.contains(&false), "{done:?}");
}

#[tokio::test]
async fn the_next_leader_finishes_the_adoption() {
    at_every_entry(async |entries| {
        let mut it = Loaded::by_milvus().await;
        it.take_place();
        let was_done = it.depose_after(entries).await;
        it.finish().await;
        it.assert_adopted(&[7, 8]);
        was_done
    })
    .await;
}

#[tokio::test]
async fn what_is_released_half_way_stays_released() {
    at_every_entry(async |entries| {
        let mut it = Loaded::by_milvus().await;
        it.take_place();
        let was_done = it.depose_after(entries).await;
        // The duties begin only when the call waits for the nodes.
        it.duties = it.host.lead();
        let asked = ReleaseCollectionRequest { collection_id: COLLECTION, ..Default::default() };
        succeeds(it.service.release_collection(Request::new(asked)).await);
        it.finish().await;
        assert_eq!(it.host.state().load_count(), 0, "after {entries} entries");
        was_done
    })
    .await;
}

#[tokio::test]
async fn the_way_back_can_be_reversed_at_any_step() {
    at_every_entry(async |entries| {
        let mut it = Loaded::by_milvus().await;
        it.take_place();
        it.finish().await;
        it.depose();
        let (state, prefix) = (it.host.state(), key("session/"));
        hand_back(&*it.host, ROOT).await.unwrap();
        assert_eq!(it.host.state().revision(), state.revision(), "Milvus is still running");
        let sessions = || state.keys().with_prefix(&prefix).filter(|it| *it.0 != key(PLACE));
        sessions().for_each(|(key, _)| it.keys(KeysCommand::GiveUp { key: key.clone() }));
        it.host.entries_left.store(entries, Relaxed);
        let was_done = hand_back(&*it.host, ROOT).await.is_ok();
        assert!(!was_done || !it.has(PLACE) && it.host.state().load_count() == 0);
        sessions().for_each(|(key, entry)| it.hold(key.clone(), entry.value.to_octets()));
        it.take_place();
        it.finish().await;
        it.assert_adopted(&[7, 8]);
        was_done
    })
    .await;
}

#[tokio::test]
async fn a_load_that_waits_follows_its_partitions_and_keeps_its_replicas() {
    let mut it = Loaded::by_milvus().await;
    it.depose();
    it.take_place();
    let collection_id = COLLECTION;
    let asked = LoadCollectionRequest { collection_id, replica_number: 1, ..Default::default() };
    let status = it.service.load_collection(Request::new(asked)).await.unwrap().into_inner();
    assert!(status.reason.contains("has 0 of the 2 query nodes"), "{status:?}");
    let asked = SyncNewCreatedPartitionRequest { base: None, collection_id, partition_id: 10 };
    succeeds(it.service.sync_new_created_partition(Request::new(asked)).await);
    it.stored.lock().unwrap().partitions.push(10);
    let partition_i_ds = vec![8];
    let asked = ReleasePartitionsRequest { collection_id, partition_i_ds, ..Default::default() };
    succeeds(it.service.release_partitions(Request::new(asked)).await);
    it.finish().await;
    it.assert_adopted(&[7, 10]);
}

#[tokio::test]
async fn a_group_that_had_the_place_already_loads_no_leftovers() {
    let mut it = Loaded::by_milvus().await;
    it.host.put("querycoord", 1 << 50, "127.0.0.1:17532");
    it.take_place();
    it.finish().await;
    assert_eq!((it.host.state().load_count(), it.host.state().groups().len()), (0, 1));
}

#[tokio::test]
async fn the_records_of_a_later_milvus_stay() {
    let mut it = Loaded::by_milvus().await;
    it.depose();
    it.take_place();
    let session = br#"{"ServerID":9,"Address":"127.0.0.1:9","Version":"2.5.27"}"#;
    it.hold(key("session/rootcoord"), session[..].into());
    let before = it.host.state().keys().revision();
    it.duties = it.host.lead();
    // A leader's first round waits for nothing before it writes.
    tokio::task::yield_now().await;
    assert_eq!(it.host.state().keys().revision(), before);
    it.depose();
    it.host.put("rootcoord", 10, "127.0.0.1:9");
    it.duties = it.host.lead();
    tokio::task::yield_now().await;
    assert!(!it.has("queryCoord-ResourceGroup/"), "under 2.3 that round does write");
}

#[tokio::test]
async fn a_living_coordinator_keeps_its_key_even_if_it_comes_at_the_last_moment() {
    let it = Loaded::by_milvus().await;
    let Place::Claimed(claim) = it.place() else { panic!("the place is free") };
    let lease = LeaseId(5);
    it.keys(KeysCommand::Grant { lease, ttl_s: 60 });
    let session = br#"{"ServerID":9,"Address":"127.0.0.1:19531","Version":"2.3.5"}"#;
    let put =
        Put { key: key(PLACE), value: Some(session[..].into()), lease: PutLease::With(lease) };
    it.keys(KeysCommand::Transact(Transaction::only(Operation::Put(put))));
    it.keys(KeysCommand::Transact(claim));
    assert_eq!(it.place(), Place::Left);
    let are_left_alone = async || milvus::session::nodes(&it.host.state()).next().is_none();
    until("its nodes are left alone", are_left_alone).await;
    it.keys(KeysCommand::Revoke { lease });
    it.take_place();
    until("it is loaded", async || it.count().await == Ok(5)).await;
}
