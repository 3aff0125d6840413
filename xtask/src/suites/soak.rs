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
    // Each runs several groups side by side.
    ("database/seeds", Heavy, "database test_seeds.py --seeds @seeds:20 -n 3"),
    ("database/outages", Heavy, "database test_outages.py -n 4"),
    ("database/balance", Heavy, "database test_balance.py -n 4"),
    ("database/bad-input", Heavy, "database test_bad_input.py -n 4"),
    ("database/package", Light, "database test_package.py"),
    // Seven seeds in a row have each fault.
    ("database/tenants", Heavy, "database test_tenants.py -k mixed --seeds @seeds:7 -n 2"),
    ("database/one-kind", Heavy, "database test_tenants.py -k one_kind --seeds @seeds:7 -n 2"),
    ("database/silent-health", Light, "database test_tenants.py -k silent_health"),
    ("database/quarantine", Heavy, "database test_quarantine.py -n 2"),
    ("database/garbage", Light, "database test_garbage.py"),
    ("database/restores", Light, "database test_restores.py"),
    ("database/broken-items", Light, "database test_broken_items.py"),
    ("database/commands", Light, "database test_commands.py"),
    ("database/directives", Light, "database test_directives.py"),
    ("database/lock", Light, "database test_lock.py"),
    ("database/names", Light, "database test_names.py"),
    ("database/imports", Light, "database test_imports.py"),
    ("database/moves", Light, "database test_moves.py --seeds @seeds:2"),
    ("database/poison", Heavy, "database test_poison.py"),
    ("database/poisoned-tenants", Heavy, "database test_poisoned_tenants.py"),
    ("database/crowd", Heavy, "database test_crowd_seeds.py --seeds @seeds:10 -n 2"),
    ("database/crowd-operations", Heavy, "database test_crowd_operations.py"),
    ("database/fairness", Heavy, "database test_fairness.py"),
    ("database/replicas", Heavy, "database test_replicas.py"),
    ("database/overload", Heavy, "database test_overload.py"),
    ("database/forks", Light, "database test_forks.py"),
    ("database/memory", Light, "database test_memory.py"),
    ("database/on-demand", Light, "database test_on_demand.py"),
    ("database/operator", Light, "database test_operator.py"),
    ("database/remedies", Light, "database test_remedies.py"),

    ("backup/wipes-of-one", Light, "milvus wipes"),
    ("backup/wipes-of-three", Light, "milvus wipes --members 3 --bucket --seed 2"),
    ("backup/advice", Light, "milvus advice"),
    ("backup/printed", Light, "stores test_printed_restores.py"),
    ("backup/settings", Light, "stores test_settings.py"),
    ("backup/users", Light, "stores test_restored_users.py"),
    ("backup/clocks", Light, "stores test_clocks.py -n 4 --old @last"),
    ("backup/sources", Light, "stores test_restores.py"),
    ("backup/bucket", Light, "milvus bucket"),
    ("backup/restarts", Light, "milvus restarts"),
    ("backup/woodpecker", Light, "milvus woodpecker"),

    // Each starts a Kubernetes cluster.
    ("containers/ipv6", Heavy, "containers test_upgrades.py -k rolled_back --ipv6"),
    ("containers/waiting", Heavy, "containers test_waiting.py"),
    ("containers/rendered", Heavy, "containers test_rendered.py"),
    ("containers/interruptions", Heavy, "containers test_interruptions.py"),
    ("containers/certificates", Heavy, "containers test_certificates.py"),
    ("containers/released", Heavy, "containers test_released.py --old @last"),
    ("containers/members", Heavy, "containers test_members.py"),
    ("containers/repairs", Heavy, "containers test_repairs.py"),
    ("containers/confirmations", Heavy, "containers test_confirmations.py"),
    ("containers/manifests", Heavy, "containers test_manifests.py"),
    ("containers/remedies", Heavy, "containers test_remedies.py"),
    ("containers/power", Heavy, "containers test_power.py"),
    // This one starts a Docker engine instead.
    ("containers/compose", Heavy, "containers test_compose.py"),

    ("deploy/slow", Light, "deploy --all -m slow"),

    ("installation/git", Heavy, "installation git"),

    ("milvus/tutorial", Light, "manual test_pages.py --all -k try-milvus"),
    ("milvus/users", Light, "milvus users --failover"),
    ("milvus/stories", Heavy, "milvus stories --seeds @seeds:2 --steps 60 --jobs 4 --no-shrink"),
    ("milvus/stories-kills", Light,
        "milvus stories --seeds @seeds:1 --steps 50 --kills --no-shrink"),
    ("milvus/compare", Light,
        "milvus compare --rounds 1 --rows 20000 --partitions 4 --collections 20 --idle-for 10"),
    ("milvus/adopt", Light, "milvus adopt"),
    ("milvus/adopt-standalone", Light, "milvus adopt --standalone"),
    ("milvus/faults", Light, "milvus faults --tls --times 1"),
    ("milvus/kills", Light, "milvus kills --kills 2 --only quorate --only both"),
    ("milvus/survivors", Light, "milvus survivors"),
    ("milvus/protos", Light, "milvus protos"),
    ("milvus/failovers", Light,
        "milvus failovers --only quorate --kills 1 --of coordinators datanode standalone"),
    ("milvus/suspects", Light, "milvus suspects --hardest"),
    ("milvus/shutdowns", Light, "milvus shutdowns"),
    // A stopped query node, a restarted proxy, and coordinators that die unseen.
    ("milvus/alarms", Light, "milvus alarms --faults 10,13,23"),
    ("milvus/ordinary", Light, "milvus ordinary --seconds 30"),
    ("milvus/members", Light, "milvus members"),

    ("moving/woodpecker", Light, "milvus migrate-woodpecker --seeds @seeds:2"),
    ("moving/embedded", Light, "milvus standalone --embedded"),
    ("moving/rescue", Light, "milvus rescue"),
    ("moving/salvage", Light, "milvus rescue --without-log"),
    ("moving/restore", Light, "milvus restore"),
    ("moving/cleanup", Light, "milvus cleanup"),
    ("moving/files", Light, "milvus files"),
    ("moving/files-bucket", Light, "milvus files --bucket"),
    ("moving/many-files", Heavy, "milvus many-files"),
    ("moving/slips", Light, "milvus slips"),
    ("moving/early", Light, "milvus early"),
    ("moving/mass-delete", Heavy, "milvus mass-delete"),
    ("moving/damage", Light, "etcd damage --directories 99"),
    ("moving/replay", Light, "LAB_ETCD=3.5.36 etcd replay --seeds @seeds:2"),
    ("moving/takeover", Light, "LAB_ETCD=3.5.36 etcd takeover --seeds @seeds:3"),
    ("moving/takeover-large", Heavy, "etcd takeover-large --rounds 1 --old @last"),
    ("moving/volumes", Light, "LAB_ETCD=3.7.4 etcd volumes"),
    // Its memory is compared with that for a tenth of the keys, which must fill its buffers.
    ("moving/import", Heavy, "LAB_ETCD=3.5.36 etcd import --keys 500000"),
    // Ten seeds kill each process at each step.
    ("moving/import-faults", Light, "LAB_ETCD=3.5.36 etcd import-faults --seeds @seeds:10"),
    ("moving/tenants", Light, "LAB_ETCD=3.7.4 etcd move-tenants"),

    ("etcd/compare-3.5", Heavy, "LAB_ETCD=3.5.36 etcd compare --seeds @seeds:8 --plant"),
    ("etcd/compare-3.7", Heavy, "LAB_ETCD=3.7.4 etcd compare --seeds @seeds:8 --plant"),
    // In full size: smaller answers would fit its bound on memory anyway.
    ("etcd/crowd", Heavy, "etcd crowd --only quorate"),
    ("etcd/scale", Heavy, "etcd scale --keys 100000 --only quorate"),
    ("etcd/sessions", Light, "etcd sessions --seconds 60 --only quorate"),
    ("etcd/auth", Heavy, "etcd auth --seeds @seeds:5 --plant"),
    ("etcd/tenants", Light, "etcd tenants"),
    ("etcd/streams", Light, "etcd streams"),
    ("etcd/patroni", Light, "etcd patroni --only quorate"),
    ("etcd/kubernetes", Light, "etcd kubernetes --only quorate"),
    ("etcd/outages", Light, "etcd outages --rounds 1 --only quorate"),
    // Seventeen seeds in a row begin with each fault once.
    ("etcd/robustness", Heavy,
        "etcd robustness --rounds 17 --jobs 3 --plant --old @last"),

    ("group/memory", Heavy, "stores test_memory.py"),
    ("group/costs", Heavy, "stores test_costs.py"),
    // Six seeds in a row have each limit on a group and on a standalone.
    ("group/storm", Heavy, "stores test_storm.py --seeds @seeds:6"),
    ("group/fences", Light, "milvus fences"),
    ("group/remedies", Light, "stores test_member_remedies.py test_key_remedies.py"),
    ("group/names", Light, "stores test_names.py -n 3"),
    ("group/verdicts", Heavy, "manual test_verdicts.py --all"),
    ("group/leases", Light, "milvus leases --number 2000"),
    ("group/simulated", Heavy, "STACK_SEEDS=300 test stack::every_connected"),
    ("group/simulated-deadlines", Heavy, "STACK_SEEDS=100 test stack::a_group_gets_over"),
    ("group/simulated-histories", Heavy, "STACK_SEEDS=100 test stack::every_history"),
    ("group/simulated-volumes", Heavy, "STACK_SEEDS=1000 test stack::lost_volumes"),
    ("group/simulated-channels", Heavy, "SIM_SEEDS=2000 test sim::nothing_forbidden"),
    ("group/simulated-queries", Heavy, "QUERY_SIM_SEEDS=2000 test query_sim::loaded_collections"),
    ("group/large", Heavy, "AT_SCALE=1 test cluster::the_witness rolling_restarts"),
    ("group/timed", Heavy, "timed"),
    ("group/state-machine", Heavy, "AT_SCALE=1 crate state"),
    ("group/planner", Heavy, "AT_SCALE=1 crate planner"),
    ("group/milvus-driver", Heavy, "AT_SCALE=1 crate milvus"),
    ("group/leader-killed", Light, "example failover kill 5"),
    ("group/leader-stopped", Light, "example failover stop 5"),
    ("group/leader-cut-off", Light, "example failover cut 5"),
    ("group/follower-refused", Heavy, "example failover refuse 10"),
    ("group/turnover", Heavy, "example turnover"),
    ("group/damaged-files", Heavy, "example damage 60"),
    ("group/full-disk", Light, "example full_disk 2"),
    ("group/low-disks", Light, "example guards low 60"),
    ("group/all-disks-full", Heavy, "example guards full"),
    ("group/slow-follower", Heavy, "example guards slow"),
    ("group/readiness", Heavy, "example guards crowd 15"),

    ("upgrade/too-low", Light, "stores test_old_members.py --old @last"),
    ("upgrade/may-stop", Light, "deploy test_may_stop.py --old @last"),
    ("upgrade/manual", Light, "manual test_pages.py -k upgrade --old @last"),
    ("upgrade/under-milvus", Light, "milvus living upgrade --old @last"),
    ("upgrade/guards", Light, "milvus upgraded --old @last"),

    ("page/milvus", Heavy, "PAGE_KEEP_PICTURE=1 page pictures"),
    ("page/scale", Heavy, "PAGE_SIZE=10000 PAGE_ROUNDS=3 page scale"),

    ("fuzz/all", Heavy, "fuzz --minutes 1"),
];

/// The cases of `milvus living`, each a suite, so that a short soak can run some of them.
const LIVING: &str = "growing index balance collected released fresh added unsubscribed reversals \
    reloaded woken returned undone interrupted kills killed short replicas restarts memory \
    differences too-large away-data away-root versions-beside versions-after";

/// By area.
pub(super) fn all() -> Vec<Suite> {
    let mut all: Vec<_> =
        TABLE.iter().map(|&(name, load, line)| Suite::new(name, load, line)).collect();
    for case in LIVING.split(' ') {
        // Hundreds of reads pile up behind the hung node, and need the machine to be worked off.
        let load = if matches!(case, "woken" | "returned") { Heavy } else { Light };
        all.push(Suite::new(format!("living/{case}"), load, format!("milvus living {case}")));
    }
    all.sort_by(|a, b| a.area().cmp(b.area()));
    all
}
