//! What everything else builds on: maps, the checksum, and bytes as people see them.

use std::ops::Bound;

use crate::dice::Dice;
use imbl::OrdMap;
use state::DenseMap;
use state::internals::{crc32c, from_sorted};
use state::octets::Octets;

#[test]
fn the_order_of_insertion_does_not_show() {
    for count in [0_u32, 1, 2, 3, 15, 16, 17, 33, 1_000] {
        let records: Vec<(u32, u32)> = (0..count).map(|key| (key, key * 2)).collect();
        let expected: OrdMap<u32, u32> = records.iter().copied().collect();
        assert_eq!(from_sorted(records), expected, "{count}");
    }
}

#[test]
fn a_dense_map_does_what_the_librarys_map_does() {
    const KEYS: u64 = 3_000;
    let (mut ours, mut theirs, mut dice) = (DenseMap::default(), OrdMap::new(), Dice::new(32));
    let mut sizes = Vec::new();
    for round in 0..600 {
        let before = (ours.clone(), theirs.clone());
        let (first, step) = (dice.below(KEYS), dice.pick(&[1, 7, 611, KEYS - 1]).unwrap());
        let inserts = round % 300 < 100 && !dice.once_in(5);
        for key in (0..dice.below(300)).map(|at| (first + at * step) % KEYS) {
            if inserts {
                assert_eq!(ours.insert(key, round % 2), theirs.insert(key, round % 2));
            } else {
                assert_eq!(ours.remove(&key), theirs.remove(&key));
            }
            for near in [key, key + 1] {
                assert_eq!(ours.get(&near), theirs.get(&near));
            }
        }
        assert!(before.0.iter().eq(&before.1) && ours.len() == theirs.len());
        assert!(before.0.diff(&ours).eq(before.1.diff(&theirs)), "round {round}");
        let keys = [first, first + 1 + dice.below(99)].map(|key| {
            dice.pick(&[Bound::Included(key), Bound::Excluded(key), Bound::Unbounded]).unwrap()
        });
        let keys = (keys[0], keys[1]);
        assert!(ours.range(keys).rev().eq(theirs.range(keys).rev()), "{keys:?}");
        sizes.push(ours.len());
    }
    assert!(sizes[99] > 1_500 && sizes[299] < 20, "the tree gains and loses levels: {sizes:?}");
}

#[test]
fn the_checksum_has_the_known_values() {
    assert_eq!(crc32c(&[b"123456789"]), 0xe306_9283);
    assert_eq!(crc32c(&[b"1234", b"", b"56789"]), 0xe306_9283);
    assert_eq!(crc32c(&[&[0; 32]]), 0x8a91_36aa);
}

#[test]
fn eight_bytes_at_a_time_have_the_checksum_of_one_after_the_other() {
    let bytes: Vec<u8> = (0..100_u8).map(|at| at.wrapping_mul(181) ^ 0x5a).collect();
    for cut in 0..bytes.len() {
        let (before, behind) = bytes.split_at(cut);
        for part in [before, behind] {
            let singly: Vec<&[u8]> = part.chunks(1).collect();
            assert_eq!(crc32c(&[part]), crc32c(&singly), "cut at {cut}");
        }
        assert_eq!(crc32c(&[before, behind]), crc32c(&[&bytes]), "cut at {cut}");
    }
}

#[test]
fn people_see_both_ends_of_what_is_long() {
    let shown = |bytes: &[u8]| Octets::from(bytes).to_string();
    assert_eq!(shown(b"a\0b"), "a\\x00b");
    (0..=u8::MAX).for_each(|byte| assert_eq!(shown(&[byte]), byte.escape_ascii().to_string()));
    assert_eq!(shown(&[b'k'; 64]), "k".repeat(64));
    assert_eq!(shown(&[b'k'; 128]), "k".repeat(128));
    let long = "k".repeat(128) + "7";
    assert_eq!(shown(long.as_bytes()), format!("{}...{} (129 bytes)", &long[..64], &long[65..]));
    assert_eq!(shown(&[0; 1_000]), format!("{0}...{0} (1000 bytes)", "\\x00".repeat(16)));
}
