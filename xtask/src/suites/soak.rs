//! The suites that neither the gate nor a release runs, in a size that tests behaviour and measures
//! nothing.

use super::suite::Load::{self, Heavy, Light};
use super::suite::Suite;

#[rustfmt::skip]
const TABLE: &[(&str, Load, &str)] = &[
    ("backup/seeds", Heavy, "BACKUP_SEEDS=200 test tests::seeds::whatever_goes_wrong"),
    ("backup/store-seeds", Heavy, "STORE_SEEDS=300 test tests::store_seeds::in_a_shared_store"),
    ("backup/stores", Light, "stores test_stores.py"),
    ("backup/times", Light, "BACKUP_TIMES=20 test continuous::restores_to_drawn"),
    ("database/faults", Heavy, "database test_faults.py --seeds @seeds:2 -n 3"),
    ("database/outages", Heavy, "database test_outages.py -n 4"),
    ("database/balance", Heavy, "database test_balance.py -n 4"),
    ("database/bad-input", Heavy, "database test_bad_input.py -n 4"),
    ("database/package", Light, "database test_package.py test_forks.py test_memory.py"),
    ("database/tenants", Heavy, "database test_tenants.py --seeds @seeds:1 -n 2"),
    ("database/quarantine", Heavy, "database test_quarantine.py -n 2"),
    ("database/files", Light, "database test_garbage.py test_restores.py"),
    ("database/nodes", Light, "database test_broken_items.py test_directives.py test_lock.py"),
    ("database/catalogue", Light, "database test_names.py test_operator.py test_imports.py"),
    ("database/commands", Light, "database test_commands.py test_remedies.py"),
    ("database/moves", Light, "database test_moves.py --seeds @seeds:2"),
    ("database/poison", Heavy, "database test_poison.py"),
    ("database/poisoned-tenants", Heavy, "database test_poisoned_tenants.py"),
    ("database/crowd", Heavy, "database test_crowd_seeds.py --seeds @seeds:8 -n 2"),
    ("database/crowd-operations", Heavy, "database test_crowd_operations.py"),
    ("database/fairness", Heavy, "database test_fairness.py"),
    ("database/replicas", Heavy, "database test_replicas.py"),
    ("database/overload", Heavy, "database test_overload.py"),
    ("database/on-demand", Light, "database test_on_demand.py"),

    ("backup/wipes", Light, "milvus test_backups.py -k wiped --times 3 --seeds @seeds:1"),
    ("backup/bucket", Light, "milvus test_backups.py -k bucket"),
    ("backup/lost-volumes", Light, "milvus test_lost_volumes.py"),
    ("backup/woodpecker", Light, "milvus test_woodpecker.py --seeds @seeds:2"),
    ("backup/printed", Light, "stores test_printed_restores.py"),
    ("backup/settings", Light, "stores test_settings.py"),
    ("backup/users", Light, "stores test_restored_users.py"),
    ("backup/clocks", Light, "stores test_clocks.py -n 4 --old @last"),
    ("backup/sources", Light, "stores test_restores.py"),

    ("containers/all", Heavy, "containers --old @last"),
    ("containers/ipv6", Heavy, "containers test_upgrades.py -k rolled_back --ipv6"),

    ("deploy/slow", Light, "deploy --all -m slow"),

    ("installation/git", Heavy, "installation git"),

    ("milvus/tutorial", Light, "manual test_pages.py --all -k try-milvus"),
    ("milvus/etcd-port", Light, "milvus test_etcd_port.py --count 2000"),
    ("milvus/coordinator", Light, "milvus test_coordinator.py --times 1"),
    ("milvus/stories", Heavy, "milvus test_stories.py --seeds @seeds:2 --count 60"),
    // In some cases hundreds of reads pile up behind a hung node, and need the machine.
    ("milvus/living", Heavy, "milvus test_living.py --old @last"),
    ("milvus/dead-processes", Light,
        "milvus test_dead_processes.py --seeds @seeds:1 --count 4 --seconds 30"),
    ("milvus/stall", Light, "milvus test_stall.py"),
    ("milvus/kills", Light, "milvus test_speed.py -k kills --times 2"),
    ("milvus/loads", Light, "milvus test_speed.py -k loads --times 1 --count 20 --seconds 10"),
    ("milvus/protos", Light, "milvus test_protos.py --seeds @seeds:1"),

    ("moving/milvus", Light, "milvus test_moving.py"),
    ("moving/guards", Light, "milvus test_guards.py --all --old @last"),
    ("moving/slips", Heavy, "milvus test_slips.py"),
    ("moving/files", Heavy, "milvus test_files.py --seeds @seeds:1"),
    ("moving/damage", Light, "etcd test_damage.py --directories 99"),
    ("moving/take-over", Light,
        "LAB_ETCD=3.5.36 etcd test_replay.py test_takeover.py --seeds @seeds:3"),
    ("moving/take-over-large", Heavy, "etcd test_takeover_large.py --rounds 1 --old @last"),
    ("moving/volumes", Light, "LAB_ETCD=3.7.4 etcd test_volumes.py test_move_tenants.py"),
    // Its memory is compared with that for a tenth of the keys, which must fill its buffers.
    ("moving/import", Heavy, "LAB_ETCD=3.5.36 etcd test_import.py --keys 500000"),
    // Ten seeds kill each process at each step.
    ("moving/import-faults", Light, "LAB_ETCD=3.5.36 etcd test_import_faults.py --seeds @seeds:10"),

    ("etcd/compare-3.5", Heavy, "LAB_ETCD=3.5.36 etcd test_compare.py --seeds @seeds:8"),
    ("etcd/compare-3.7", Heavy, "LAB_ETCD=3.7.4 etcd test_compare.py --seeds @seeds:8"),
    // In full size: smaller answers would fit its bound on memory anyway.
    ("etcd/crowd", Heavy, "etcd test_crowd.py --only quorate"),
    ("etcd/scale", Heavy, "etcd test_scale.py --keys 100000 --only quorate"),
    ("etcd/auth", Heavy, "etcd test_auth.py test_tenants.py --seeds @seeds:5"),
    ("etcd/clients", Light, "etcd test_sessions.py test_streams.py test_patroni.py \
        test_kubernetes.py --seconds 60 --only quorate"),
    ("etcd/outages", Light, "etcd test_outages.py --rounds 1 --only quorate"),
    // Seventeen seeds in a row begin with each fault once.
    ("etcd/robustness", Heavy, "etcd test_robustness.py --rounds 17 --old @last"),

    ("group/memory", Heavy, "stores test_memory.py"),
    ("group/costs", Heavy, "stores test_costs.py"),
    // Six seeds in a row have each limit on a group and on a standalone.
    ("group/storm", Heavy, "stores test_storm.py --seeds @seeds:6"),
    ("group/remedies", Light, "stores test_member_remedies.py test_key_remedies.py"),
    ("group/names", Light, "stores test_names.py -n 3"),
    ("group/verdicts", Heavy, "manual test_verdicts.py --all"),
    ("group/simulated", Heavy, "STACK_SEEDS=300 test stack::every_connected"),
    ("group/simulated-deadlines", Heavy, "STACK_SEEDS=100 test stack::a_group_gets_over"),
    ("group/simulated-histories", Heavy, "STACK_SEEDS=100 test stack::every_history"),
    ("group/simulated-volumes", Heavy, "STACK_SEEDS=1000 test stack::lost_volumes"),
    ("group/simulated-channels", Heavy, "SIM_SEEDS=2000 test sim::nothing_forbidden"),
    ("group/simulated-queries", Heavy, "QUERY_SIM_SEEDS=2000 test query_sim::loaded_collections"),
    ("group/large", Heavy, "AT_SCALE=1 test cluster::the_witness rolling_restarts"),
    ("group/slow", Heavy, "test slow::"),
    ("group/timed", Heavy, "timed bench:: drills:: leases:: pauses:: watchers::"),
    ("group/state-machine", Heavy, "AT_SCALE=1 crate state"),
    ("group/planner", Heavy, "AT_SCALE=1 crate planner"),
    ("group/milvus-driver", Heavy, "AT_SCALE=1 crate milvus"),
    ("group/leaders", Heavy, "timed failover:: turnover::"),
    ("group/disks", Heavy, "timed damage:: full_disk:: guards::"),

    ("upgrade/too-low", Light, "stores test_old_members.py --old @last"),
    ("upgrade/may-stop", Light, "deploy test_may_stop.py --old @last"),
    ("upgrade/manual", Light, "manual test_pages.py -k upgrade --old @last"),

    ("page/all", Heavy, "page"),
    ("page/milvus", Heavy, "PAGE_KEEP_PICTURE=1 page pictures"),
    ("page/scale", Heavy, "PAGE_SIZE=10000 PAGE_ROUNDS=3 page scale"),

    ("fuzz/all", Heavy, "fuzz --minutes 1"),
];

/// By area.
pub(super) fn all() -> Vec<Suite> {
    let mut all: Vec<_> =
        TABLE.iter().map(|&(name, load, line)| Suite::new(name, load, line)).collect();
    all.sort_by(|a, b| a.area().cmp(b.area()));
    all
}
