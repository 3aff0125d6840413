//! A state that has used up its room in memory, whatever has filled it.

use super::fixture::{Cluster, collection_spec, load_request, sealed, segments_of};
use crate::build::{accept, apply, at_level, channel, newest, registration, spec, text};
use crate::properties::sections;
use state::catalog::{CatalogChange, Opaque};
use state::channel::ChannelSpec;
use state::codec::CodecError;
use state::command::Command;
use state::ids::{CollectionId, Incarnation, SegmentId};
use state::keys::Repack;
use state::keys::command::{KeyRange, KeysCommand, Operation, Put, PutLease, Transaction};
use state::keys::memory::Memory;
use state::keys::record::{Entry, LeaseId};
use state::keys::reject::KeysRejection;
use state::node::Registration;
use state::octets::Octets;
use state::outcome::{Outcome, Rejection};
use state::serving::command::QueryCommand;
use state::snapshot::Restore;
use state::weight::Share;
use state::{State, check, limits};

const MIB: u64 = 1 << 20;
const DAY_S: i64 = 86_400;

fn memory(mib: u64) -> Command {
    let value = (text("member_memory_bytes"), text(&(mib * MIB).to_string()));
    Command::SetPolicy { values: [value].into() }
}

fn only(operation: Operation) -> Command {
    Command::Keys(KeysCommand::Transact(Transaction::only(operation)))
}

fn put(key: &str, bytes: usize, lease: PutLease) -> Command {
    let (key, value) = (Octets::from(key.as_bytes()), Some(vec![7; bytes].into()));
    only(Operation::Put(Put { key, value, lease }))
}

fn grant(lease: i64, ttl_s: i64) -> Command {
    Command::Keys(KeysCommand::Grant { lease: LeaseId(lease), ttl_s })
}

fn catalog(changes: impl Into<Vec<CatalogChange>>) -> Command {
    Command::Query(QueryCommand::PutCatalog { changes: changes.into() })
}

/// Something more of this kind.
fn more(share: Share, number: u64) -> Command {
    let name = number.to_string();
    match share {
        Share::Keys => put(&name, 10_000, PutLease::None),
        Share::Channels => {
            Command::WatchChannels(vec![ChannelSpec { positions: vec![7; 10_000], ..spec(&name) }])
        }
        Share::Catalogue => {
            let metadata = vec![(SegmentId(number), Opaque(vec![7; 4_000]))];
            let metadata = CatalogChange::Metadata { collection: CollectionId(1), metadata };
            catalog([segments_of(1, vec![sealed(number, "c")]), metadata])
        }
        _ => grant(0, DAY_S),
    }
}

/// Returns the first refusal.
fn fill(state: &mut State, more: impl Fn(u64) -> Command) -> Rejection {
    let refused = |number| match apply(state, 0, more(number)) {
        Outcome::Rejected(rejection) => Some(rejection),
        _ => None,
    };
    (1..100_000).find_map(refused).expect("a refusal")
}

fn sessions_begin(state: &mut State) {
    accept(state, 0, grant(-1, 60));
    accept(state, 0, put("by-dev/meta/session/id", 2, PutLease::None));
    accept(state, 0, put("by-dev/meta/session/proxy-9", 300, PutLease::With(LeaseId(-1))));
    let incarnation = Incarnation::new("again").unwrap();
    accept(state, 0, Command::RegisterSession(Registration { incarnation, ..registration("w") }));
    accept(state, 0, Command::RegisterSession(registration("renamed")));
}

#[test]
fn whatever_fills_the_state_is_refused_and_named_while_sessions_and_overwrites_go_on() {
    let kinds = [Share::Keys, Share::Channels, Share::Catalogue, Share::Leases];
    for share in kinds {
        let mut state = newest(0);
        accept(&mut state, 0, memory(32));
        accept(&mut state, 0, catalog([CatalogChange::Collection(collection_spec(1, &["c"]))]));
        accept(&mut state, 0, Command::RegisterSession(registration("w")));
        accept(&mut state, 0, put("by-dev/meta/session/id", 1, PutLease::None));
        accept(&mut state, 0, put("k", 100, PutLease::None));
        accept(&mut state, 0, Command::WatchChannels(vec![spec("old")]));
        match fill(&mut state, |number| more(share, number)) {
            Rejection::Full { most, .. } => assert_eq!(most, share),
            other => assert_eq!((share, other.reason()), (Share::Keys, "KEYS_FULL")),
        }
        assert!(state.weight() <= state.room() && state.is_room_used_up(), "{share}");
        fill(&mut state, |_| grant(0, DAY_S));
        for other in kinds {
            let (before, outcome) = (state.digest(), apply(&mut state, 0, more(other, 1 << 40)));
            assert!(matches!(outcome, Outcome::Rejected(_)), "{other} beside {share}");
            assert_eq!(state.digest(), before);
        }
        accept(&mut state, 0, put("k", 200, PutLease::None));
        // The reserve of the overwrites is not that of the sessions.
        fill(&mut state, |number| put("k", usize::try_from(number).unwrap() * 500, PutLease::None));
        sessions_begin(&mut state.clone());
        accept(&mut state, 0, Command::RemoveChannel { channel: channel("old") });
        assert_eq!(check(&state), []);
    }
}

#[test]
fn sessions_begin_in_a_state_that_is_far_too_large_or_beyond_its_quota() {
    let quota = (text("etcd_quota_bytes"), text(&MIB.to_string()));
    for lowered in [memory(8), Command::SetPolicy { values: [quota].into() }] {
        let mut state = newest(0);
        (1..300).for_each(|number| accept(&mut state, 0, more(Share::Keys, number)));
        accept(&mut state, 0, lowered);
        assert!(matches!(apply(&mut state, 0, put("k", 1, PutLease::None)), Outcome::Rejected(_)));
        assert!(!state.refuses_sessions());
        sessions_begin(&mut state);
    }
}

#[test]
fn short_leases_are_granted_beyond_the_limit_of_the_others() {
    let mut state = newest(0);
    (0..limits::LEASES_MAX).for_each(|_| accept(&mut state, 0, grant(0, DAY_S)));
    assert_eq!(fill(&mut state, |_| grant(0, DAY_S)).reason(), "LIMIT");
    sessions_begin(&mut state);
}

#[test]
fn level_9_counts_only_keys() {
    let mut state = at_level(0, 9);
    accept(&mut state, 0, memory(8));
    (1..300).for_each(|number| accept(&mut state, 0, more(Share::Channels, number)));
    accept(&mut state, 0, more(Share::Keys, 1));
}

#[test]
fn a_load_is_refused_if_its_copies_would_not_fit() {
    let mut cluster = Cluster::new();
    cluster.node("a");
    cluster.collection(1, &["c"], &Vec::from_iter(1..=4_000));
    cluster.accept(memory(8));
    let outcome = cluster.query(QueryCommand::Load(load_request(1, 1)));
    assert!(matches!(outcome, Outcome::Rejected(Rejection::Full { .. })), "{outcome}");
    cluster.accept(memory(16));
    cluster.load(1, 1);
}

#[test]
fn a_delete_that_would_not_fit_names_a_part_that_does() {
    let mut state = newest(0);
    accept(&mut state, 0, memory(8));
    fill(&mut state, |number| put(&number.to_string(), 0, PutLease::None));
    let delete = |end| only(Operation::Delete { keys: KeyRange { key: vec![0].into(), end } });
    let mut parts = 0;
    while let Outcome::Rejected(refusal) = apply(&mut state, 0, delete(vec![0].into())) {
        let Rejection::Keys(KeysRejection::DeleteTooLarge { end, .. }) = refusal else { panic!() };
        accept(&mut state, 0, delete(end));
        parts += 1;
    }
    assert!(parts > 0 && state.keys().is_empty());
}

#[test]
fn repacking_moves_what_the_history_does_not_hold_and_changes_nothing() {
    let mut state = newest(0);
    let write = |number: usize| put(&format!("{number:04}"), number % 5 * 500 + 1, PutLease::None);
    (0..2_000).for_each(|number| accept(&mut state, 0, write(number)));
    let revision = state.keys().revision();
    accept(&mut state, 0, Command::Keys(KeysCommand::Compact { revision }));
    let before = state.clone();
    let step = state.repack_keys(Repack::default(), u64::MAX);
    assert!(step.is_none() && check(&state).is_empty() && sections(&state) == sections(&before));
    let is_in_place = |(key, old): &(&Octets, &std::sync::Arc<Entry>)| {
        let (same, new) = state.keys().starting_at(key).next().unwrap();
        assert_eq!((same, new), (*key, *old));
        same.as_ptr() == key.as_ptr() || new.value.as_ptr() == old.value.as_ptr()
    };
    assert_eq!(before.keys().starting_at(b"").filter(is_in_place).count(), 1);

    // Beside an older state, each further step would only add to the memory.
    let older = state.clone();
    let mut next = Some(Repack::default());
    (0..1_000).for_each(|_| next = state.repack_keys(next.take().unwrap(), 10_000));
    let pairs = older.keys().starting_at(b"").zip(state.keys().starting_at(b""));
    let copied = pairs.filter(|(old, new)| old.1.value.as_ptr() != new.1.value.as_ptr()).count();
    assert!((1..20).contains(&copied), "{copied}");
    drop(older);
    let steps = (1..1_000).find(|_| {
        next = state.repack_keys(next.take().unwrap(), 10_000);
        next.is_none()
    });
    assert!(steps > Some(100) && sections(&state) == sections(&before), "{steps:?}");
}

#[test]
fn a_snapshot_that_does_not_fit_is_refused_with_the_memory_that_it_fits_into() {
    for share in [Share::Keys, Share::Channels] {
        let mut state = newest(0);
        (1..400).for_each(|number| accept(&mut state, 0, more(share, number)));
        let read = |memory| {
            let mut restore = Restore::within(Some(memory));
            sections(&state).iter().for_each(|(kind, it)| restore.section(*kind, it).unwrap());
            restore.finish()
        };
        let Err(CodecError::Memory(shortage)) = read(Memory(4 * MIB)) else { panic!("{share}") };
        assert_eq!(shortage.needed, state.needed_memory());
        assert_eq!(read(shortage.needed).unwrap().weight(), state.weight());
    }
}
