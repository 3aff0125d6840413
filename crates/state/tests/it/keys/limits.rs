//! Bounds of the key space.

use crate::build::{accept, apply, at_level, newest, request, text};
use crate::properties::sections;
use state::State;
use state::check;
use state::command::Command;
use state::epoch::Timestamp;
use state::keys::command::{KeyRange, KeysCommand, Operation, Part, Put, RangeQuery, Transaction};
use state::keys::record::{KeyRevision, LeaseId};
use state::keys::reject::KeysRejection;
use state::keys::{Alarm, AlarmKind};
use state::level;
use state::limits;
use state::octets::Octets;
use state::outcome::{Outcome, Rejection};

/// For the replay of the first level that had keys, whose bounds are fixed.
fn first() -> State {
    at_level(0, 6)
}

fn put(key: &str, value: Vec<u8>) -> Command {
    let (key, value) = (Octets::from(key.as_bytes()), Some(Octets::from(value)));
    let put = Operation::Put(Put { key, value, ..Put::default() });
    Command::Keys(KeysCommand::Transact(Transaction::only(put)))
}

/// What is too old is refused, what is kept can be read.
fn reads_back_to(state: &State, kept: KeyRevision) {
    let read = |revision: i64| {
        let keys = KeyRange { key: Octets::from(vec![0]), end: Octets::from(vec![0]) };
        state.keys().range(&RangeQuery { keys, revision, ..RangeQuery::default() })
    };
    assert_eq!(state.keys().kept_from(), kept);
    assert!(read(kept.0).is_ok());
    assert_eq!(read(kept.0 - 1), Err(KeysRejection::Compacted { kept }));
}

#[test]
fn the_history_of_level_6_is_bounded_by_changes() {
    let mut state = first();
    let more = 10;
    for _ in 0..limits::KEY_CHANGES_MAX + more {
        accept(&mut state, 0, put("k", Vec::new()));
    }
    assert!(check(&state).is_empty());
    // The first write has revision 2.
    reads_back_to(&state, KeyRevision(i64::try_from(more).unwrap() + 2));
}

#[test]
fn the_history_of_level_6_is_bounded_by_bytes() {
    let mut state = first();
    let large = vec![7; 1024 * 1024];
    for number in 0..80 {
        accept(&mut state, 0, put(&format!("{number}"), large.clone()));
    }
    assert!(check(&state).is_empty());
    assert!(state.keys().kept_from() > KeyRevision(10));
    // One write of more than the history holds is kept all the same, until the next one.
    let keys = KeyRange { key: Octets::from(vec![0]), end: Octets::from(vec![0]) };
    let delete = Transaction::only(Operation::Delete { keys });
    accept(&mut state, 0, Command::Keys(KeysCommand::Transact(delete)));
    assert!(check(&state).is_empty() && state.keys().is_empty());
    let last = state.keys().revision();
    assert_eq!(state.keys().kept_from(), last);
    accept(&mut state, 0, put("k", Vec::new()));
    assert!(check(&state).is_empty());
    assert_eq!(state.keys().kept_from(), last.next());
}

#[test]
fn one_write_is_bounded() {
    for (mut state, mib) in [(newest(0), 16), (first(), 3)] {
        let outcome = apply(&mut state, 0, put("k", vec![0; mib << 20]));
        let Outcome::Rejected(Rejection::Keys(KeysRejection::TooLarge { .. })) = outcome else {
            panic!("{outcome}");
        };
    }
}

fn set(name: &str, value: u64) -> Command {
    Command::SetPolicy { values: [(text(name), text(&value.to_string()))].into() }
}

fn raised(mut state: State) -> State {
    accept(&mut state, 0, Command::SetLevel { level: level::KNOWN });
    state
}

fn delete(key: &str) -> Operation {
    Operation::Delete { keys: KeyRange::one(key.as_bytes()) }
}

fn all_of(success: Vec<Operation>) -> Command {
    let parts = vec![Part { success, ..Part::default() }];
    Command::Keys(KeysCommand::Transact(Transaction { parts }))
}

fn refusal(state: &mut State, command: Command) -> &'static str {
    match apply(state, 0, command) {
        Outcome::Rejected(rejection) => rejection.reason(),
        Outcome::Accepted(_) | Outcome::NoChange(_) => "",
    }
}

#[test]
fn young_changes_stay_until_the_cap_and_each_value_counts_and_is_stored_once() {
    let mut state = newest(0);
    let large = put("k", vec![7; 1 << 20]);
    for second in 0..80 {
        accept(&mut state, second * 1_000, large.clone());
    }
    assert_eq!((state.keys().kept_from().0, state.keys().history_size().1 >> 20), (0, 79));
    assert_eq!(sections(&state).iter().map(|it| it.1.len()).sum::<usize>() >> 20, 80);
    accept(&mut state, 299_000, put("small", Vec::new()));
    assert_eq!(state.keys().kept_from().0, 0);
    accept(&mut state, 400_000, put("small", Vec::new()));
    assert_eq!(state.keys().history_size().1 >> 20, 63, "so much stays however old it is");
    accept(&mut state, 400_000, set("etcd_history_max_bytes", 4 << 20));
    for _ in 0..10 {
        accept(&mut state, 400_000, large.clone());
    }
    reads_back_to(&state, KeyRevision(state.keys().revision().0 - 2));
    assert_eq!(check(&state), []);
}

#[test]
fn a_compaction_frees_what_the_last_write_deleted_even_beyond_the_cap() {
    let mut state = newest(0);
    accept(&mut state, 0, set("etcd_history_max_bytes", 1 << 20));
    accept(&mut state, 0, put("k", vec![7; 2 << 20]));
    accept(&mut state, 0, all_of(vec![delete("k")]));
    let compact = Command::Keys(KeysCommand::Compact { revision: KeyRevision(3) });
    accept(&mut state, 0, compact.clone());
    assert!(state.keys().history_size().1 < 1_000 && check(&state).is_empty());
    assert_eq!(refusal(&mut state, compact), "COMPACTED");
}

#[test]
fn a_new_group_has_4_gib_and_an_upgraded_one_keeps_2() {
    assert_eq!(raised(first()).key_quota(), 4 << 30);
    let mut old = first();
    accept(&mut old, 0, put("k", Vec::new()));
    assert_eq!(refusal(&mut old, set("etcd_txn_max_ops", 128)), "LEVEL_TOO_LOW");
    assert_eq!((old.key_quota(), raised(old).key_quota()), (2 << 30, 2 << 30));
}

#[test]
fn the_least_memory_of_a_member_limits_keys_and_history_until_it_is_raised() {
    let mut state = at_level(0, 8);
    assert_eq!(refusal(&mut state, set("member_memory_bytes", 64 << 20)), "LEVEL_TOO_LOW");
    accept(&mut state, 0, Command::SetLevel { level: 9 });
    for (memory_mib, room_mib) in [(11 << 10, 4_096), (1_024, 268), (256, 38), (64, 6)] {
        accept(&mut state, 0, set("member_memory_bytes", memory_mib << 20));
        assert_eq!(state.key_quota() >> 20, room_mib);
    }
    for key in ["a", "b", "c", "d", "e", "f"].repeat(3) {
        accept(&mut state, 0, put(key, vec![0; 1 << 20]));
    }
    assert_eq!(refusal(&mut state, put("g", vec![0; 1 << 20])), "KEYS_FULL");
    assert_eq!(state.keys().history_size().1 >> 20, 3, "of the 12 MiB that were replaced");
    accept(&mut state, 0, set("member_memory_bytes", 0));
    accept(&mut state, 0, put("g", vec![0; 1 << 20]));
    assert_eq!(check(&state), []);
}

#[test]
fn level_10_has_more_room_and_lifts_only_a_quota_that_was_derived_from_memory() {
    for (memory_mib, quota, raised_mib) in [
        (256, 4 << 30, 137),
        (1_024, 4 << 30, 742),
        (7 << 10, 4 << 30, 4_096),
        (1_024, 281_857_228, 742),
        (1_024, 268 << 20, 742),
        (1_024, 200 << 20, 200),
        (6 << 10, 2 << 30, 2_048),
    ] {
        let mut state = at_level(0, 9);
        accept(&mut state, 0, set("member_memory_bytes", memory_mib << 20));
        apply(&mut state, 0, set("etcd_quota_bytes", quota));
        assert_eq!(raised(state).key_quota() >> 20, raised_mib, "{memory_mib} MiB, {quota}");
    }
}

#[test]
fn the_quota_counts_net_growth_and_has_a_reserve_for_overwrites() {
    let mut state = newest(0);
    accept(&mut state, 0, set("etcd_quota_bytes", 1 << 20));
    let full = (1 << 20) - 129;
    for (key, bytes, refused) in [
        ("a", full, ""),
        ("b", 0, "KEYS_FULL"),
        ("a", full, ""),
        ("a", full + 30_000, ""),
        ("a", full + 40_000, "KEYS_FULL"),
    ] {
        assert_eq!(refusal(&mut state, put(key, vec![0; bytes])), refused, "{key} {bytes}");
        assert!(state.is_key_quota_used_up());
    }
    let new =
        |key: u8| Put { key: vec![key].into(), value: Some(Octets::default()), ..Put::default() };
    accept(
        &mut state,
        0,
        all_of(vec![Operation::Put(new(1)), Operation::Put(new(2)), delete("a")]),
    );
    assert!(!state.is_key_quota_used_up() && check(&state).is_empty());
}

#[test]
fn an_alarm_stops_its_writes_until_it_is_cleared_and_outlasts_a_restore() {
    for (kind, of_others) in [(AlarmKind::NoSpace, ""), (AlarmKind::Corrupt, "ALARM")] {
        let alarm = Alarm { kind, member: 9 };
        let set = |is_raised| Command::Keys(KeysCommand::SetAlarm { alarm, is_raised });
        assert!(first().admits(&set(true)).is_err());
        let mut state = newest(0);
        accept(&mut state, 0, set(true));
        let mut state = crate::properties::restore(&sections(&state)).unwrap();
        let grant = Command::Keys(KeysCommand::Grant { lease: LeaseId(1), ttl_s: 5 });
        let refusals = [put("k", Vec::new()), grant, all_of(vec![delete("k")]), all_of(Vec::new())];
        assert_eq!(refusals.map(|it| refusal(&mut state, it)), ["ALARM", "ALARM", of_others, ""]);
        accept(&mut state, 0, set(false));
        accept(&mut state, 0, put("k", Vec::new()));
    }
}

/// Against the plain rule of level 6, since a replay has to refuse the same.
#[test]
fn a_put_conflicts_with_exactly_the_deletes_that_contain_it() {
    let (state, mut dice) = (first(), crate::dice::Dice::new(1));
    let mut word = |least| -> Octets {
        let length = least + dice.below(3 - least);
        (0..length).map(|_| dice.pick(&[0, 1, 2]).unwrap()).collect::<Vec<u8>>().into()
    };
    for _ in 0..20_000 {
        let (ranges, key) = ([(); 4].map(|()| KeyRange { key: word(1), end: word(0) }), word(1));
        let conflicts = ranges.iter().any(|keys| keys.contains(&key));
        let mut transaction = Transaction::only(Operation::Put(Put { key, ..Put::default() }));
        transaction.parts[0].success.extend(ranges.map(|keys| Operation::Delete { keys }));
        assert_eq!(transaction.check_form(&state).is_err(), conflicts, "{transaction:?}");
    }
}

fn is_quick(state: &State, now: u64, commands: &[Command]) -> bool {
    state.is_quick(Timestamp(now), &Vec::from_iter(commands.iter().cloned().map(request)))
}

#[test]
fn changes_that_come_of_age_together_go_in_steps() {
    let (mut state, small) = (newest(0), || put("k", Vec::new()));
    (0..limits::KEY_CHANGES_MAX + 5_000).for_each(|_| accept(&mut state, 0, small()));
    assert!(is_quick(&state, 0, &[small()]) && !is_quick(&state, 400_000, &[small()]));
    let excess = Vec::from_iter((0..200).map(|_| {
        accept(&mut state, 400_000, small());
        state.keys().history_size().0 - limits::KEY_CHANGES_MAX
    }));
    assert_eq!([excess[0], excess[1], excess[199]], [905, 898, 0]);
    assert!(is_quick(&state, 400_000, &[small()]));
}

#[test]
fn only_little_work_is_called_quick() {
    let (mut state, small) = (newest(0), |key| put(key, vec![0; 300]));
    accept(&mut state, 0, put("large", vec![0; 1 << 20]));
    let delete = |end: &[u8]| {
        let keys = KeyRange { end: end.into(), ..KeyRange::one(b"a") };
        Command::Keys(KeysCommand::Transact(Transaction::only(Operation::Delete { keys })))
    };
    assert!(is_quick(&state, 0, &vec![small("k"); 100]) && is_quick(&state, 0, &[delete(b"")]));
    assert!(!is_quick(&state, 0, &vec![small("k"); 1_000]));
    for slow in [small("large"), put("k", vec![0; 1 << 20]), delete(b"z")] {
        assert!(!is_quick(&state, 0, &[small("k"), slow]));
    }
    accept(&mut state, 0, small("large"));
    assert!(is_quick(&state, 0, &[small("k")]));
    accept(&mut state, 0, set("etcd_history_max_bytes", 1 << 20));
    assert!(!is_quick(&state, 0, &[small("k")]), "it pushes the large value out");
}

#[test]
fn what_the_history_has_forgotten_is_never_seen_and_soon_freed() {
    for keys in [1, 50, 1_500, 100_000] {
        let mut state = newest(0);
        accept(&mut state, 0, set("etcd_history_max_bytes", 1 << 20));
        let (mut drawn, mut written) = (keys, Vec::new());
        for step in 1..=9_000 {
            drawn = drawn * 48_271 % 2_147_483_647_usize;
            let name = (drawn % keys).to_string();
            let bytes = if drawn.is_multiple_of(499) { 20_000 } else { 9 };
            accept(&mut state, 0, put(&name, vec![1; bytes]));
            let (at, change) = state.keys().changes().iter().next_back().unwrap();
            written.push((name.clone(), at.revision, std::sync::Arc::downgrade(change)));
            if step % 900 == 0 {
                let revision = KeyRevision(state.keys().kept_from().0 + 3);
                accept(&mut state, 0, Command::Keys(KeysCommand::Compact { revision }));
            }
            if step % 150 == 0 {
                let (now, kept) = (state.keys(), state.keys().kept_from());
                let own = || written.iter().filter(|it| it.0 == name).map(|it| it.1);
                let listed = now.history_of(name.as_bytes()).map(|(at, _)| at.revision);
                assert!(listed.eq(own().filter(|at| *at >= kept)));
                let (keys, revision) = (KeyRange::one(name.as_bytes()), kept.0.max(1));
                let then = now.range(&RangeQuery { keys, revision, ..RangeQuery::default() });
                let modified = then.unwrap().pairs.first().map(|pair| pair.entry.modified);
                assert_eq!(modified, own().rfind(|at| at.0 <= revision));
                let alive = written.iter().filter(|it| it.2.strong_count() > 0).count();
                assert!(alive * 100 <= now.history_size().0 * 115, "{alive} at {step}");
                assert_eq!(check(&state), []);
            }
        }
        assert!(state.keys().kept_from().0 > 5_000);
    }
}

#[test]
fn a_waiting_read_of_the_past_keeps_no_changes_of_other_keys() {
    let (mut state, mut others) = (newest(0), Vec::new());
    for _ in 0..2_000 {
        accept(&mut state, 0, put("read", vec![1]));
        accept(&mut state, 0, put("other", vec![1]));
        others.push(std::sync::Arc::downgrade(state.keys().get(b"other").unwrap()));
    }
    let query = RangeQuery { keys: KeyRange::one(b"read"), revision: 6, ..RangeQuery::default() };
    let mut scan = state.keys().scan(&query).unwrap();
    scan.narrow();
    drop(state);
    assert_eq!(scan.collect().pairs[0].entry.version, 3);
    assert!(others.iter().all(|it| it.strong_count() == 0));
}

#[test]
fn a_large_value_is_freed_when_the_put_that_replaced_it_is_forgotten() {
    let mut state = newest(0);
    accept(&mut state, 0, put("z", vec![1; 1 << 20]));
    let large = std::sync::Arc::downgrade(state.keys().get(b"z").unwrap());
    accept(&mut state, 0, put("z", vec![1]));
    for number in 0..2_000 {
        accept(&mut state, 0, put(&number.to_string(), vec![1]));
    }
    accept(&mut state, 0, Command::Keys(KeysCommand::Compact { revision: KeyRevision(5) }));
    assert_eq!(large.strong_count(), 0);
}
