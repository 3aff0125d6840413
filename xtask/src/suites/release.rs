//! The suites that a release has to pass beside the gate, each with the minutes that it may take on
//! two cores. Their seeds are fixed, so that only what has failed needs to run again.

use super::suite::Load::{self, Heavy, Light};
use super::suite::Suite;

type Part = (&'static str, Load, &'static str);

#[rustfmt::skip]
const TABLE: &[(&str, u64, &[Part])] = &[
    ("upgrade", 8, &[
        ("in-turn", Heavy, "example upgrade @new @last"),
        ("database", Light, "database test_upgrade.py --old @last"),
        ("clients", Light, "database test_releases.py --old @last"),
    ]),
    ("etcd-answers", 6, &[
        ("compare", Heavy, "LAB_ETCD=3.7.4 etcd compare --seeds 9-16 --plant"),
        ("auth", Heavy, "etcd auth --seeds 0-5 --plant"),
    ]),
    ("consensus", 10, &[
        ("robustness", Heavy, "etcd robustness --rounds 6 --seed 1 --jobs 3 --plant --old @last"),
    ]),
    ("milvus-files", 15, &[
        ("group", Light, "milvus guards"),
        ("standalone", Light, "milvus guards --on standalone"),
    ]),
    ("milvus-faults", 12, &[
        ("roles", Light, "milvus roles"),
        ("stall", Light, "milvus stall --on quorate-1 quorate-3"),
    ]),
    ("moving", 8, &[
        ("take-over", Light, "milvus standalone --stopped"),
        ("switch", Light, "milvus migrate --rounds 1 --separate"),
    ]),
    ("query-coordinator", 8, &[
        ("stories", Light, "milvus stories --seeds 1-2 --steps 50 --kills --no-shrink"),
    ]),
    ("database", 10, &[("crowd", Heavy, "database test_crowd_seeds.py --seeds 1-5 -n 2")]),
    // This seed has a group with 512 MiB for each member.
    ("memory", 8, &[("storm", Heavy, "stores test_storm.py --seeds 4")]),
    ("chart", 15, &[
        ("life", Heavy, "containers test_install.py test_upgrades.py test_total_loss.py"),
    ]),
    ("archive", 2, &[("installation", Heavy, "installation archive")]),
];

/// Each part is run and recorded by itself, with its suite as the area.
pub(super) fn all() -> Vec<Suite> {
    let parts = TABLE.iter().flat_map(|(suite, _, parts)| parts.iter().map(move |it| (suite, it)));
    parts
        .map(|(suite, &(part, load, line))| Suite::new(format!("{suite}/{part}"), load, line))
        .collect()
}

/// The minutes of each suite.
pub(super) fn budgets() -> impl Iterator<Item = (&'static str, u64)> {
    TABLE.iter().map(|&(suite, minutes, _)| (suite, minutes))
}
