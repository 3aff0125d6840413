//! What a restore reserves for Woodpecker. tests/milvus runs the real one on the result.

use super::import::{group, is_sound};
use super::milvus::put;
use state::State;
use state::epoch::Timestamp;
use state::keys::milvus::woodpecker::{Known, Lag, Logs, UNCHECKED};

const LOG: &str = "\x08\x01";

fn restored(state: &State, generation: u16, age_s: u64) -> State {
    let now = Timestamp(state.now().0 + age_s * 1_000);
    let new = state.clone().in_generation(generation, now).unwrap();
    is_sound(&new);
    new
}

fn segments(state: &State, log: &str) -> Vec<u64> {
    let prefix = format!("{log}/segments/");
    let number = |key: &[u8]| str::from_utf8(&key[prefix.len()..]).unwrap().parse().unwrap();
    let keys = state.keys().with_prefix(prefix.as_bytes());
    let mut numbers: Vec<u64> = keys.map(|(key, _)| number(key)).collect();
    numbers.sort_unstable();
    numbers
}

#[test]
fn every_log_reserves_numbers_by_age_and_generation() {
    let (mut old, places) = (group(), ["by-dev/woodpecker", "woodpecker"]);
    for place in places {
        put(&mut old, &format!("{place}/logidgen"), "2");
        put(&mut old, &format!("{place}/logs/a/lock/7"), "");
        for key in ["a", "a-unused", "a/segments/99", "a/segments/100"] {
            put(&mut old, &format!("{place}/logs/{key}"), LOG);
        }
    }
    for (generation, age_s, count) in [(1, 0, 32), (2, 0, 64), (1, 600, 92), (2, 1 << 30, 160)] {
        let new = restored(&old, generation, age_s);
        let unchecked = new.keys().with_prefix(UNCHECKED).count();
        assert_eq!(unchecked, if age_s > 960 { 4 } else { 0 });
        let added = new.keys().len() - old.keys().len() - unchecked;
        assert_eq!(added, 4 * usize::try_from(count).unwrap());
        for place in places {
            let value =
                |key| new.keys().get(format!("{place}/{key}").as_bytes()).unwrap().value.to_vec();
            assert_eq!(segments(&new, &format!("{place}/logs/a")), Vec::from_iter(99..101 + count));
            assert_eq!(segments(&new, &format!("{place}/logs/a-unused")), Vec::from_iter(0..count));
            assert_eq!(value("logidgen"), format!("{generation}002").as_bytes());
            assert_eq!(value("logs/a/segments/100"), LOG.as_bytes());
            let active = b"\x08\x80\x01\x30\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01";
            assert_eq!(value("logs/a/segments/128"), active);
        }
    }
}

#[test]
fn what_a_restore_has_learnt_holds_for_its_own_generation_alone() {
    let mut old = group();
    put(&mut old, "w/logidgen", "1");
    put(&mut old, "w/logs/a", LOG);
    let later = Known::Until { generation: 1, at_ms: old.now().0 + 9_900_000 };
    for (known, of, count) in [(Known::Exactly, 2, 0), (later, 2, 42), (Known::Exactly, 1, 160)] {
        let (key, value) = known.note(b"w/logs/a", of);
        let noted = old.clone().with_rewritten_keys([(&*key, Some(&*value))].into_iter());
        let new = restored(&noted, 2, 10_000);
        assert_eq!((segments(&new, "w/logs/a").len(), new.keys().get(&key)), (count, None));
        assert_eq!(new.keys().with_prefix(UNCHECKED).count(), usize::from(count == 160));
    }
}

#[test]
fn keys_of_others_and_replicated_logs_stay_as_they_are() {
    let mut old = group();
    for (key, value) in [
        ("a/logs/a", LOG),
        ("b/logidgen", "18446744073709551615"),
        ("b/logs/a", LOG),
        ("c/logidgen", "1"),
        ("c/logs/replicated", LOG),
        ("c/logs/replicated/segments/0", "\x4a\x02\x10\x03"),
        ("c/logs/text", "text"),
        ("c/logs/unknown/segments/1", LOG),
        ("d/logs/a", LOG),
    ] {
        put(&mut old, key, value);
    }
    let new = restored(&old, 1, 60);
    let changed = new.keys().with_prefix(b"").filter(|(key, it)| old.keys().get(key) != Some(*it));
    assert_eq!(Vec::from_iter(changed.map(|(key, _)| key.to_vec())), [b"c/logidgen"]);
}

#[test]
fn reservations_are_bounded() {
    let mut logs = Logs::default();
    logs.add(b"w/logidgen", b"1");
    (1_000..2_000).for_each(|it| logs.add(format!("w/logs/{it}").as_bytes(), LOG.as_bytes()));
    assert_eq!(logs.reserved(Lag { age_ms: u64::MAX, generations: u16::MAX }), 200);
}
