//! Every suite of `ci full`, in a size that tests behaviour and measures nothing.
//! A test here fails when a folder of tests/ has a suite that no tier runs.

use anyhow::ensure;

use self::Load::{Heavy, Light};
use crate::upgrade;

pub(super) struct Suite {
    /// AREA/NAME.
    pub(super) name: String,
    pub(super) load: Load,
    /// Variables, then a command of xtask, or `example` and a program of tests/examples.
    /// `timed` is tests/timed, and `crate NAME` the tests in crates/NAME/tests/it.
    /// `@COMMIT` is the binary of that release, and `@new` the one under test.
    pub(super) line: String,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Load {
    /// It mostly waits for timers, so another one can run beside it.
    Light,
    /// It fills the processors or the disk, or cannot bear a neighbour that does.
    Heavy,
}

#[rustfmt::skip]
const TABLE: &[(&str, Load, &str)] = &[
    ("backup/seeds", Heavy, "BACKUP_SEEDS=200 test tests::seeds::whatever_goes_wrong"),
    ("backup/store-seeds", Heavy, "STORE_SEEDS=300 test tests::store_seeds::in_a_shared_store"),
    ("backup/stores", Light, "stores test_stores.py"),
    ("backup/times", Light, "BACKUP_TIMES=20 test continuous::restores_to_drawn"),
    // Each runs several groups side by side.
    ("database/seeds", Heavy, "database test_seeds.py -n 3"),
    ("database/outages", Heavy, "database test_outages.py -n 4"),
    ("database/balance", Heavy, "database test_balance.py -n 4"),
    ("database/bad-input", Heavy, "database test_bad_input.py -n 4"),
    ("database/package", Light, "database test_package.py"),
    // One seed at a time. Beside a second one, a load on demand outlasts the search that asked.
    ("database/tenants", Heavy, "database test_tenants.py -k mixed --seeds 1-30"),
    // Seven seeds in a row have each fault.
    ("database/one-kind", Heavy, "database test_tenants.py -k one_kind --seeds 1-7"),
    ("database/quarantine", Heavy, "database test_quarantine.py -n 2"),
    ("database/garbage", Light, "database test_garbage.py"),
    ("database/restores", Light, "database test_restores.py"),
    ("database/broken-items", Light, "database test_broken_items.py"),
    ("database/commands", Light, "database test_commands.py"),
    ("database/directives", Light, "database test_directives.py"),
    ("database/lock", Light, "database test_lock.py"),
    ("database/names", Light, "database test_names.py"),
    ("database/imports", Light, "database test_imports.py"),
    ("database/moves", Light, "database test_moves.py --seeds 1-2"),
    ("database/poison", Heavy, "database test_poison.py"),
    ("database/poisoned-tenants", Heavy, "database test_poisoned_tenants.py"),
    ("database/crowd", Heavy, "database test_crowd_seeds.py --seeds 1-30 -n 2"),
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
    ("backup/clocks", Light, "stores test_clocks.py -n 4 --old @677f44a2"),
    ("backup/sources", Light, "stores test_restores.py"),
    ("backup/bucket", Light, "milvus bucket"),
    ("backup/restarts", Light, "milvus restarts"),
    ("backup/woodpecker", Light, "milvus woodpecker"),

    // Each starts a Kubernetes cluster.
    ("containers/install", Heavy, "containers test_install.py"),
    ("containers/ipv6", Heavy, "containers test_upgrades.py -k rolled_back --ipv6"),
    ("containers/waiting", Heavy, "containers test_waiting.py"),
    ("containers/rendered", Heavy, "containers test_rendered.py"),
    ("containers/interruptions", Heavy, "containers test_interruptions.py"),
    ("containers/certificates", Heavy, "containers test_certificates.py"),
    ("containers/upgrades", Heavy, "containers test_upgrades.py"),
    ("containers/released", Heavy, "containers test_released.py --old @677f44a2"),
    ("containers/members", Heavy, "containers test_members.py"),
    ("containers/repairs", Heavy, "containers test_repairs.py"),
    ("containers/confirmations", Heavy, "containers test_confirmations.py"),
    ("containers/total-loss", Heavy, "containers test_total_loss.py"),
    ("containers/manifests", Heavy, "containers test_manifests.py"),
    ("containers/remedies", Heavy, "containers test_remedies.py"),
    ("containers/power", Heavy, "containers test_power.py"),
    // This one starts a Docker engine instead.
    ("containers/compose", Heavy, "containers test_compose.py"),

    ("deploy/slow", Light, "deploy --all -m slow"),

    ("installation/archive", Heavy, "installation archive"),
    ("installation/git", Heavy, "installation git"),

    ("milvus/tutorial", Light, "manual test_pages.py --all -k try-milvus"),
    ("milvus/users", Light, "milvus users --failover"),
    ("milvus/stories", Heavy, "milvus stories --seeds 3-4 --steps 60 --jobs 4 --no-shrink"),
    ("milvus/stories-kills", Light, "milvus stories --seeds 1 --steps 50 --kills --no-shrink"),
    ("milvus/compare", Light,
        "milvus compare --rounds 1 --rows 20000 --partitions 4 --collections 20 --idle-for 10"),
    ("milvus/collections", Light, "milvus collections --rounds 1 --collections 20"),
    ("milvus/adopt", Light, "milvus adopt"),
    ("milvus/adopt-standalone", Light, "milvus adopt --standalone"),
    ("milvus/faults", Light, "milvus faults --tls --times 1"),
    ("milvus/kills", Light, "milvus kills --kills 2 --only quorate --only both"),
    ("milvus/survivors", Light, "milvus survivors"),
    ("milvus/roles", Light, "milvus roles"),
    ("milvus/protos", Light, "milvus protos"),
    ("milvus/failovers", Light,
        "milvus failovers --only quorate --kills 1 --of coordinators datanode standalone"),
    ("milvus/suspects", Light, "milvus suspects --hardest"),
    ("milvus/shutdowns", Light, "milvus shutdowns"),
    // A stopped query node, a restarted proxy, and coordinators that die unseen.
    ("milvus/alarms", Light, "milvus alarms --faults 10,13,23"),
    ("milvus/ordinary", Light, "milvus ordinary --seconds 30"),
    ("milvus/members", Light, "milvus members"),
    ("milvus/stall", Light, "milvus stall --on quorate-1 quorate-3"),

    ("moving/migrate", Light, "milvus migrate --rounds 1 --separate"),
    ("moving/woodpecker", Light, "milvus migrate-woodpecker --seeds 1-2"),
    ("moving/standalone", Light, "milvus standalone --stopped"),
    ("moving/embedded", Light, "milvus standalone --embedded"),
    ("moving/rescue", Light, "milvus rescue"),
    ("moving/salvage", Light, "milvus rescue --without-log"),
    ("moving/restore", Light, "milvus restore"),
    ("moving/cleanup", Light, "milvus cleanup"),
    ("moving/guards", Light, "milvus guards"),
    ("moving/files", Light, "milvus files"),
    ("moving/files-bucket", Light, "milvus files --bucket"),
    ("moving/many-files", Heavy, "milvus many-files"),
    ("moving/guards-standalone", Light, "milvus guards --on standalone"),
    ("moving/slips", Light, "milvus slips"),
    ("moving/early", Light, "milvus early"),
    ("moving/mass-delete", Heavy, "milvus mass-delete"),
    ("moving/damage", Light, "etcd damage --directories 99"),
    ("moving/replay", Light, "LAB_ETCD=3.5.36 etcd replay --seeds 1-2"),
    ("moving/takeover", Light, "LAB_ETCD=3.5.36 etcd takeover --seeds 1-3"),
    ("moving/takeover-large", Heavy, "etcd takeover-large --rounds 1 --old @677f44a2"),
    ("moving/volumes", Light, "LAB_ETCD=3.7.4 etcd volumes"),
    // Its memory is compared with that for a tenth of the keys, which must fill its buffers.
    ("moving/import", Heavy, "LAB_ETCD=3.5.36 etcd import --keys 500000"),
    // Ten seeds kill each process at each step.
    ("moving/import-faults", Light, "LAB_ETCD=3.5.36 etcd import-faults --seeds 1-10"),
    ("moving/tenants", Light, "LAB_ETCD=3.7.4 etcd move-tenants"),

    ("etcd/compare-3.5", Heavy, "LAB_ETCD=3.5.36 etcd compare --seeds 1-8 --plant"),
    ("etcd/compare-3.7", Heavy, "LAB_ETCD=3.7.4 etcd compare --seeds 9-16 --plant"),
    // In full size: smaller answers would fit its bound on memory anyway.
    ("etcd/crowd", Heavy, "etcd crowd --only quorate"),
    ("etcd/scale", Heavy, "etcd scale --keys 100000 --only quorate"),
    ("etcd/sessions", Light, "etcd sessions --seconds 60 --only quorate"),
    ("etcd/auth", Heavy, "etcd auth --seeds 0-5 --plant"),
    ("etcd/tenants", Light, "etcd tenants"),
    ("etcd/auth-speed", Heavy, "etcd auth-speed --rounds 1"),
    ("etcd/streams", Light, "etcd streams"),
    ("etcd/patroni", Light, "etcd patroni --only quorate"),
    ("etcd/kubernetes", Light, "etcd kubernetes --only quorate"),
    ("etcd/bench", Heavy, "LAB_ETCD=3.7.4 etcd bench --all"),
    ("etcd/figures", Heavy, "LAB_ETCD=3.7.4 etcd figures --trial"),
    ("etcd/outages", Light, "etcd outages --rounds 1 --only quorate"),
    // Seventeen seeds in a row begin with each fault once.
    ("etcd/robustness", Heavy,
        "etcd robustness --rounds 17 --seed 1 --jobs 3 --plant --old @677f44a2"),

    ("group/memory", Heavy, "stores test_memory.py"),
    ("group/costs", Heavy, "stores test_costs.py"),
    // Six seeds in a row have each limit on a group and on a standalone.
    ("group/storm", Heavy, "stores test_storm.py --seeds 0-5"),
    ("group/storm-on-etcd", Heavy, "LAB_ETCD=3.7.4 stores test_storm.py --seeds 4"),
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

    ("upgrade/in-turn", Heavy, "example upgrade @new @677f44a2"),
    ("upgrade/too-low", Light, "stores test_old_members.py --old @677f44a2"),
    ("upgrade/database", Light, "database test_upgrade.py --old @677f44a2"),
    ("upgrade/clients", Light, "database test_releases.py --old @677f44a2"),
    ("upgrade/may-stop", Light, "deploy test_may_stop.py --old @677f44a2"),
    ("upgrade/manual", Light, "manual test_pages.py -k upgrade --old @677f44a2"),
    ("upgrade/under-milvus", Light, "milvus living upgrade --old @677f44a2"),
    ("upgrade/guards", Light, "milvus upgraded --old @677f44a2"),

    ("page/milvus", Heavy, "PAGE_KEEP_PICTURE=1 page pictures"),
    ("page/scale", Heavy, "PAGE_SIZE=10000 PAGE_ROUNDS=3 page scale"),

    ("fuzz/all", Heavy, "fuzz --minutes 1"),
];

/// The cases of `milvus living`, each a suite, so that a run can resume between them.
const LIVING: &str = "growing index balance collected released fresh added unsubscribed reversals \
    reloaded woken returned undone interrupted kills killed short replicas restarts memory \
    differences too-large away-data away-root versions-beside versions-after";

impl Suite {
    pub(super) fn new(name: impl Into<String>, load: Load, line: impl Into<String>) -> Self {
        Self { name: name.into(), load, line: line.into() }
    }

    fn area(&self) -> &str {
        self.name.split('/').next().unwrap_or_default()
    }
}

/// By area.
pub(super) fn all() -> Vec<Suite> {
    let mut all: Vec<_> =
        TABLE.iter().map(|&(name, load, line)| Suite::new(name, load, line)).collect();
    for case in LIVING.split(' ') {
        // Hundreds of reads pile up behind the hung node, and need the machine to be worked off.
        let load = if matches!(case, "woken" | "returned") { Heavy } else { Light };
        all.push(Suite::new(format!("living/{case}"), load, format!("milvus living {case}")));
    }
    all.push(Suite::new("upgrade/stored", Light, format!("test {}", upgrade::STORED.join(" "))));
    all.sort_by(|a, b| a.area().cmp(b.area()));
    all
}

/// The suites with these names or areas; all, if none is named.
pub(super) fn select(mut all: Vec<Suite>, names: &[String]) -> anyhow::Result<Vec<Suite>> {
    let fits = |suite: &Suite, name: &str| suite.name == name || suite.area() == name;
    let mut areas: Vec<&str> = all.iter().map(Suite::area).collect();
    areas.dedup();
    for name in names {
        ensure!(
            all.iter().any(|suite| fits(suite, name)),
            "there is no area or suite `{name}`; the areas are {}, and --list shows their suites",
            areas.join(", ")
        );
    }
    all.retain(|suite| names.is_empty() || names.iter().any(|name| fits(suite, name)));
    Ok(all)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::workspace::{Workspace, output};
    use crate::{etcd, milvus};

    /// Tools and benchmarks, which judge nothing.
    const NO_TESTS: [&str; 5] = [
        "milvus tell",
        "example surface",
        "example balancers",
        "example query_speed",
        "example backup_speed",
    ];

    #[test]
    fn every_suite_is_run_by_the_gate_or_by_ci_full() {
        let workspace = Workspace::find().unwrap();
        let mut exist = Vec::new();
        for (prefix, arguments) in [
            ("milvus", &["-m", "lab", "--help"][..]),
            ("etcd", &["tests/etcd/run.py", "--help"]),
            ("milvus living", &["-c", "from lab.living import CASES; print(set(CASES))"]),
        ] {
            let tests = prefix.split(' ').next().unwrap();
            let mut python = milvus::with_harness(&workspace, "python3".as_ref(), tests);
            let help = output(python.args(arguments)).unwrap();
            let names = help.split(['{', '}']).nth(1).unwrap().split(',');
            exist.extend(names.map(|name| format!("{prefix} {}", name.trim_matches([' ', '\'']))));
        }
        for file in workspace.root.join("tests/examples").read_dir().unwrap() {
            exist.push(format!("example {}", file.unwrap().path().file_stem().unwrap().display()));
        }
        for tests in ["containers", "database"] {
            for file in workspace.root.join("tests").join(tests).read_dir().unwrap() {
                let suite = format!("{tests} {}", file.unwrap().file_name().display());
                exist.extend(suite.contains(" test_").then_some(suite));
            }
        }
        assert!(exist.len() > 60, "{exist:?}");
        let mut lines: Vec<_> = all().into_iter().map(|it| it.line).collect();
        lines.extend(milvus::GATE.concat().iter().map(|line| format!("milvus {line}")));
        lines.extend(etcd::GATE.map(|line| format!("etcd {line}")));
        lines.extend(NO_TESTS.map(String::from));
        let text = format!(" {} ", lines.join(" ; "));
        exist.retain(|suite| !text.contains(&format!(" {suite} ")));
        assert_eq!(exist, [""; 0], "nothing runs these");
    }

    #[test]
    fn names_are_unique_and_an_unknown_one_is_refused() {
        let names: BTreeSet<_> = all().into_iter().map(|it| it.name).collect();
        assert_eq!(names.len(), select(all(), &[]).unwrap().len());
        let chosen = select(all(), &["page".into(), "living/kills".into()]).unwrap();
        let chosen = Vec::from_iter(chosen.iter().map(|it| &it.name));
        assert_eq!(chosen, ["living/kills", "page/milvus", "page/scale"]);
        assert!(select(all(), &["page".into(), "liv".into()]).is_err());
    }
}
