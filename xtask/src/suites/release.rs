//! The suites that a release has to pass beside the gate, each with the minutes that it may take on
//! two cores. Their seeds are fixed, so that only what has failed needs to run again.

use super::suite::Load::{self, Heavy, Light};
use super::suite::Suite;

type Part = (&'static str, Load, &'static str);

#[rustfmt::skip]
const TABLE: &[(&str, u64, &[Part])] = &[
    ("upgrade", 8, &[
        ("in-turn", Light, "timed upgrade:: --skip with_tls"),
        ("in-turn-tls", Light, "timed upgrade::with_tls"),
        ("stored", Light, "test slow::released::"),
        ("database", Light, "database test_upgrade.py test_releases.py --old @last"),
    ]),
    ("etcd-answers", 6, &[
        ("compare", Heavy, "LAB_ETCD=3.7.4 etcd test_compare.py --seeds 9-16"),
        ("auth", Heavy, "etcd test_auth.py --seeds 0-5"),
    ]),
    ("consensus", 10, &[
        ("robustness", Heavy, "etcd test_robustness.py --rounds 6 --seeds 1 --old @last"),
    ]),
    ("milvus-files", 15, &[
        ("group", Light, "milvus test_guards.py -k group"),
        ("standalone", Light, "milvus test_guards.py -k standalone"),
    ]),
    ("milvus-faults", 12, &[
        ("roles", Light, "milvus test_dead_processes.py -k each_role"),
        ("stall", Light, "milvus test_stall.py -k plain"),
    ]),
    ("moving", 8, &[
        ("take-over", Light, "milvus test_moving.py -k stopped"),
        ("switch", Light, "milvus test_moving.py -k separate"),
    ]),
    ("query-coordinator", 8, &[
        ("stories", Light, "milvus test_stories.py -k kills --seeds 1-2 --count 50"),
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
