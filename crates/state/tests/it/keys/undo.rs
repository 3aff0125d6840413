//! Undo and lost keys: random histories and golden bytes. The rules are in the scripts.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::import::is_sound;
use crate::build::{accept, apply, request, text};
use crate::dice::Dice;
use crate::golden::golden;
use state::command::Command;
use state::internals::{from_tables, scalars};
use state::keys::Keys;
use state::keys::command::{KeyRange, KeysCommand, Operation, Put, Transaction};
use state::keys::record::KeyRevision;
use state::keys::staged::Staged;
use state::keys::undo::{Commit, Reversal, UndoStep};
use state::octets::Octets;
use state::outcome::Outcome;
use state::snapshot::{self, Restore};
use state::{State, codec, level};

const RECORDS: [(&str, &str); 7] = [
    ("m/meta/root-coord/collection/7", "\x12\x03\x0a\x01a"),
    ("m/meta/root-coord/collection/7", "\x12\x03\x0a\x01a\x68\x02"),
    ("m/meta/datacoord-meta/s/7/1/2", "\x28\x09\x30\x04"),
    ("m/meta/datacoord-meta/s/7/1/2", "\x28\x09\x30\x06"),
    ("m/meta/datacoord-meta/binlog/7/1/2/0", "files"),
    ("m/meta/session/id", "1"),
    ("m/config/dataCoord.enableGarbageCollection", "true"),
];

const OF_LEVEL_9: [(&str, &str); 6] = [
    ("m/meta/session/id", "2"),
    ("m/meta/datacoord-meta/s/7/1/2", "\x30\x02"),
    ("m/meta/root-coord/partitions/7/1", "\x12\x01p"),
    ("m/meta/root-coord/partitions/7/1", "\x12\x01p\x28\x02"),
    ("m/meta/streamingnode-meta/wal/c/consume-checkpoint", ""),
    ("woodpecker/logs/c", ""),
];

const OF_LEVEL_10: [(&str, &str); 4] = [
    ("m/meta/root-coord/fields/7/100", "id"),
    ("m/meta/root-coord/database/db-info/1", ""),
    ("m/meta/streamingcoord-meta/pchannel/c", ""),
    (NEW_ROOT_PATH, ""),
];
const NEW_ROOT_PATH: &str = "n";

fn command(dice: &mut Dice, keys: &Keys, records: &[(&str, &str)]) -> Command {
    let drawn = dice.below(records.len().try_into().unwrap());
    let (key, value) = records[usize::try_from(drawn).unwrap()];
    let (key, value) = (Octets::from(key.as_bytes()), Some(value.as_bytes().into()));
    let only = |operation| KeysCommand::Transact(Transaction::only(operation));
    let (run, overwrites) = (dice.below(5) / 4, dice.below(2) == 0);
    let undo = |step| KeysCommand::Undo { run, step };
    Command::Keys(match dice.below(16) {
        0 => only(Operation::Delete { keys: KeyRange::one(&key) }),
        1 => only(Operation::Delete { keys: KeyRange { key, end: b"m/meta/s"[..].into() } }),
        2..=4 => {
            let replaces = keys.get(&key).map(|entry| entry.modified);
            let value = value.filter(|_| dice.below(4) > 0);
            undo(UndoStep::Stage(vec![(key, Reversal { value, replaces })]))
        }
        5..=7 => {
            let (count, subject, reason) = (1 + dice.below(2), text("a slip"), text("why"));
            undo(UndoStep::Commit(Commit { count, overwrites, subject, reason }))
        }
        8 => undo(UndoStep::Abort),
        9 if *key == *NEW_ROOT_PATH.as_bytes() => KeysCommand::AllowNewMilvusAt { root_path: key },
        9 => KeysCommand::AcceptLoss { prefix: key },
        10 => KeysCommand::Compact {
            revision: KeyRevision(keys.revision().0 - i64::from(overwrites)),
        },
        _ => only(Operation::Put(Put { key, value, ..Put::default() })),
    })
}

#[test]
fn random_slips_and_undos_keep_the_state_sound_and_its_bytes() {
    let kinds = play(8, &RECORDS, "undo-level-8");
    for kind in ["KeysReverted", "UndoDiscarded", "MilvusLossAccepted", "MilvusCollectionDropped"] {
        assert!(kinds.contains(kind), "{kind}");
    }
}

#[test]
fn lost_logs_and_dropped_rows_wait_for_level_9() {
    let records = [&RECORDS[..], &OF_LEVEL_9].concat();
    for (level, name) in [(8, "streaming-level-8"), (9, "undo-level-9")] {
        let kinds = play(level, &records, name);
        for kind in ["MilvusLogLost", "MilvusRowsDropped"] {
            assert_eq!(kinds.contains(kind), level >= 9, "{kind}");
        }
    }
}

#[test]
fn the_parts_of_a_collection_and_the_consent_for_one_root_wait_for_level_10() {
    let records = [&RECORDS[..], &OF_LEVEL_9, &OF_LEVEL_10].concat();
    for (level, name) in [(9, "parts-level-9"), (10, "parts-level-10")] {
        let kinds = play(level, &records, name);
        assert_eq!(kinds.contains("MilvusAllowedAt"), level >= 10);
    }
}

/// Returns the kinds of events that occurred.
fn play(level: u32, records: &[(&str, &str)], golden_name: &str) -> BTreeSet<&'static str> {
    let (mut state, mut dice) = (State::new(0), Dice::new(1));
    let (mut kinds, mut bytes) = (BTreeSet::new(), Vec::new());
    accept(&mut state, 0, Command::SetLevel { level });
    let mut earlier = state.keys().clone();
    for minute in 0..2_000 {
        let (before, command) = (state.keys().clone(), command(&mut dice, state.keys(), records));
        let outcome = apply(&mut state, minute * 60_000, command.clone());
        let Outcome::Accepted(receipt) = outcome else { continue };
        is_sound(&state);
        let keys = state.keys();
        assert_eq!(receipt.key_changes.len(), keys.changes_after(before.revision()).count());
        match keys.rewound(earlier.revision(), state.revision()) {
            Some(found) => assert!(found.with_prefix(b"").eq(earlier.with_prefix(b""))),
            None => assert!(keys.kept_from() > earlier.revision()),
        }
        let all = BTreeSet::from_iter(
            keys.with_prefix(b"").chain(earlier.with_prefix(b"")).map(|it| it.0),
        );
        let differing = all.into_iter().filter(|key| keys.get(key) != earlier.get(key));
        assert!(keys.differences(&earlier).map(|(key, ..)| key).eq(differing));
        earlier = before;
        if receipt.record.events.iter().filter(|it| kinds.insert(it.kind())).count() > 0 {
            bytes.push(codec::encode_batch(&[request(command)]));
            bytes.push(format!("{} {}", state.witness(), state.digest()).into_bytes());
        }
    }
    assert_eq!(golden(golden_name, &bytes), bytes);
    kinds
}

fn put(state: &mut State, number: u64, value: u64) {
    let (key, value) = (format!("{number:05}"), format!("{value:01000}"));
    let (key, value) = (key.as_bytes().into(), Some(value.as_bytes().into()));
    let put = Operation::Put(Put { key, value, ..Put::default() });
    accept(state, 0, Command::Keys(KeysCommand::Transact(Transaction::only(put))));
}

fn delete(state: &mut State, prefix: &str) {
    let delete = Operation::Delete { keys: KeyRange::prefix(prefix.as_bytes()) };
    apply(state, 0, Command::Keys(KeysCommand::Transact(Transaction::only(delete))));
}

/// More than a section of a snapshot holds.
fn filled() -> State {
    let mut state = State::new(0);
    accept(&mut state, 0, Command::SetLevel { level: level::KNOWN });
    (0..1_500).for_each(|number| put(&mut state, number * 2, 0));
    state
}

fn read_beside(state: &State, like: &Keys) -> State {
    let mut restore = Restore::beside(like);
    let mut take = |kind, bytes: &[u8]| {
        restore.section(kind, bytes).unwrap();
        Ok(())
    };
    snapshot::write::<snapshot::DigestMismatch>(state, &mut take).unwrap();
    restore.finish().unwrap()
}

#[test]
fn a_past_state_shares_every_entry_that_is_the_same_now() {
    let (mut present, mut dice) = (filled(), Dice::new(2));
    let first = present.clone();
    let write = |state: &mut State, dice: &mut Dice| {
        (0..40).for_each(|_| put(state, dice.below(3_200), dice.below(2)));
        (0..3).for_each(|_| delete(state, &format!("{:04}", dice.below(320))));
    };
    write(&mut present, &mut dice);
    let middle = present.clone();
    write(&mut present, &mut dice);
    let mut replayed = read_beside(&first, present.keys());
    replayed.share_keys_with(present.keys());
    write(&mut replayed, &mut Dice::new(2));
    let beside_nothing = read_beside(&middle, &Keys::default());
    for (found, like) in [(&replayed, present.keys()), (&beside_nothing, &Keys::default())] {
        assert_eq!((found.recompute_digest(), found.digest()), (middle.digest(), middle.digest()));
        for (_, one, other) in found.keys().unshared(like) {
            #[expect(clippy::disallowed_methods, reason = "the test is about what is shared")]
            let is_copy =
                |(one, other): (&Arc<_>, &Arc<_>)| one == other && !Arc::ptr_eq(one, other);
            assert!(!one.zip(other).is_some_and(is_copy));
        }
    }
}

#[test]
fn a_staged_undo_shares_what_the_history_has_of_the_deleted_keys() {
    let mut state = filled();
    let then = state.keys().clone();
    delete(&mut state, "0");
    let plan = then.with_prefix(b"").map(|(key, was)| (key.clone(), Staged::of(Some(was), None)));
    let plan = Vec::from_iter(plan);
    let needs = state.keys().undo_needs(&plan);
    let step = UndoStep::Stage(plan.iter().map(|(key, it)| (key.clone(), it.reversal())).collect());
    let holders = || Arc::strong_count(then.get(b"00000").unwrap());
    let before = holders();
    accept(&mut state, 0, Command::Keys(KeysCommand::Undo { run: 1, step }));
    assert_eq!((holders(), needs.planned_bytes), (before + 1, 0));
    assert!((1_500_000..needs.bytes).contains(&state.keys().undo_commit_bytes()));
    is_sound(&state);
}

/// How many keys are looked at to find ten deleted ones: neighbours, and then scattered ones.
fn looked_at(count: u32) -> [usize; 2] {
    let mut state = State::new(0);
    accept(&mut state, 0, Command::SetLevel { level: level::KNOWN });
    let key = |number: u32| Octets::from(&number.to_be_bytes()[..]);
    let only = |operation| Command::Keys(KeysCommand::Transact(Transaction::only(operation)));
    let first = Put { key: key(0), value: Some(Octets::default()), ..Put::default() };
    accept(&mut state, 0, only(Operation::Put(first)));
    let (entry, mut tables) = (state.keys().get(&key(0)).unwrap(), state.to_tables());
    tables.keys.entries = (0..count).map(|number| (key(number), Arc::clone(entry))).collect();
    let full = from_tables(scalars(&state).clone(), state.witness(), tables);
    [1, count / 11].map(|apart| {
        let (mut state, deleted) =
            (full.clone(), Vec::from_iter((1..=10).map(|it| key(it * apart))));
        for key in &deleted {
            accept(&mut state, 0, only(Operation::Delete { keys: KeyRange::one(key) }));
        }
        let then = state.keys().rewound(full.keys().revision(), full.revision()).unwrap();
        let [then, now] = [&then, state.keys()].map(|keys| keys.only_under(&[0]));
        assert!(then.differences(&now).map(|(key, ..)| key).eq(&deleted));
        then.unshared(&now).count()
    })
}

#[test]
fn ten_keys_are_found_as_soon_among_a_million_as_among_ten_thousand() {
    for (few, many) in looked_at(10_000).into_iter().zip(looked_at(1_000_000)) {
        println!("{few} and {many} keys were looked at");
        assert!(few < 1_000 && many <= few * 2);
    }
}
