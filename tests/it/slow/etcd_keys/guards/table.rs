//! Every way to run against every state of the store.

use tests::processes::Dev;

use super::*;

const DEPLOY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy");

fn empty(group: &mut Group) {
    let refusal = run(group, ROOT, 1).refusal();
    assert!(refusal.contains("quorate etcd import --from"), "{refusal}");
    assert_eq!(group.must("etcd status")["keys"], 0);
    shell(group, "q health --milvus", 6, "quorate etcd import --from");
    shell(group, &printed(&refusal, "milvus new"), 0, "under by-dev");
    assert_eq!(run(group, ROOT, 1), Answer::Collects);
}

fn partly_deleted(group: &mut Group) {
    delete(group, "by-dev/meta/datacoord-meta/");
    let refusal = run(group, ROOT, 1).refusal();
    shell(group, "q health --milvus", 6, &printed(&refusal, "milvus accept-loss")[2..]);
    shell(group, &printed(&refusal, "undo"), 0, "");
    assert!(has_segment(group, 1));
    paused_until_allowed(group);
}

fn paused_until_allowed(group: &mut Group) {
    delete(group, "by-dev/config/");
    wait_for("the pause to be back", || !findings(group, "milvus_cleanup_off").is_empty());
    assert_eq!(run(group, ROOT, 1), Answer::Paused);
    shell(
        group,
        &printed(&findings(group, "milvus_cleanup_off")[0], "milvus allow-cleanup"),
        0,
        "",
    );
    assert_eq!(run(group, ROOT, 1), Answer::Collects);
}

fn left_behind(group: &mut Group) {
    group.must("etcd freeze");
    run(group, ROOT, 1).refusal();
    group.must("etcd unfreeze");
}

/// Leaves the members stopped, with a backup that alone has this segment.
fn roll_back(group: &mut Group, segment: u32) {
    while_stopped(group, COPY);
    assert_eq!(run(group, ROOT, segment), Answer::Collects);
    stop(group);
    shell(group, ROLL_BACK, 0, "");
}

/// Follows this advice as it is printed. Only the backup has that segment.
fn restore(group: &mut Group, advice: &str, segment: u32) {
    group.running().into_iter().for_each(|member| group.member(member).kill());
    if group.member(1).command == "serve" {
        assert!(advice.contains("move their data directories aside, start them empty"), "{advice}");
        while_empty(group);
    }
    shell(group, &printed(advice, "backup restore"), 0, "");
    if group.running().is_empty() {
        start(group);
    }
    group.agreed();
    assert!(has_segment(group, segment));
    assert_eq!(findings(group, "milvus_keys_outdated"), [""; 0]);
    paused_until_allowed(group);
}

fn while_empty(group: &mut Group) {
    shell(group, "rm -r [123]", 0, "");
    start(group);
}

fn old_beside_its_backup(group: &mut Group) {
    roll_back(group, 2);
    let refusal = if group.member(1).command == "serve" {
        start(group);
        let refusal = run(group, ROOT, 9).refusal();
        shell(group, "q health --milvus", 6, "runs on old disks");
        assert!(!findings(group, "milvus_role_missing")[0].contains("start it"));
        refusal
    } else {
        // It knows before it opens its port, so it holds its other clients too.
        group.member(1).start();
        wait_for("the refusal", || group.member(1).ended().is_some());
        group.member(1).log().lines().last().unwrap().to_owned()
    };
    restore(group, &refusal, 2);
}

fn old_beside_a_silent_backup(group: &mut Group) {
    roll_back(group, 3);
    shell(group, SILENCE, 0, "");
    start(group);
    assert_eq!(run(group, ROOT, 9), Answer::Paused);
    bring_back_share(group);
    wait_for("the fork to be found", || !findings(group, "milvus_keys_outdated").is_empty());
    assert_eq!(run(group, ROOT, 9), Answer::Paused, "it has written here since");
    shell(group, "q milvus allow-cleanup", 4, "accept-loss --root by-dev");
    let advice = findings(group, "milvus_keys_outdated").remove(0);
    restore(group, &advice, 3);
}

fn every_state(command: &'static str, members: &[u8], flags: &[String]) {
    let group = &mut backed_up(command, members, flags);
    empty(group);
    partly_deleted(group);
    left_behind(group);
    old_beside_its_backup(group);
    old_beside_a_silent_backup(group);
}

#[test]
fn a_group() {
    every_state("serve", &[1, 2, 3], &[]);
}

#[test]
fn a_standalone() {
    every_state("standalone", &[1], &[]);
}

/// Each distinct pair of a command and all that its file says about Milvus.
#[test]
fn the_settings_of_each_sample() {
    let files = [
        "chart/templates/members.yaml",
        "kubernetes/quorate.yaml",
        "compose/compose.yaml",
        "systemd/quorate.toml",
    ];
    let settings = files.map(|file| {
        let text = std::fs::read_to_string(format!("{DEPLOY}/{file}")).unwrap();
        let lines = || text.lines().map(str::trim);
        let command = if lines().any(|it| it == "- standalone") { "standalone" } else { "serve" };
        // The chart has the wider of its two ways to revoke first, and by default.
        let flags = lines()
            .filter_map(|it| it.strip_prefix("- --milvus-"))
            .filter(|it| *it != "revoke-dead-nodes");
        let section = lines()
            .skip_while(|it| *it != "[milvus]")
            .skip(1)
            .take_while(|it| !it.starts_with('['));
        let keys = section.filter(|it| !it.is_empty() && !it.starts_with('#'));
        let keys = keys.map(|it| it.replace('_', "-").replace(" = true", "").replace(" = ", "="));
        (
            command,
            Vec::from_iter(flags.map(String::from).chain(keys).map(|it| format!("--milvus-{it}"))),
        )
    });
    std::thread::scope(|threads| {
        for (command, flags) in std::collections::BTreeSet::from(settings) {
            assert!(!flags.is_empty(), "no settings were found for `{command}`");
            threads.spawn(move || every_state(command, &[1], &flags));
        }
    });
}

/// It has no backups, and keeps its data only until it exits.
#[test]
fn the_demo() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    for flags in [&[][..], &["--milvus"]] {
        let dev = Dev::start(flags);
        let settings = std::fs::read_to_string(dev.directory.path().join("group/milvus.yaml"));
        let named = |begins| {
            let text = settings.as_ref().ok()?;
            text.lines().find_map(|it| it.strip_prefix(begins)).map(String::from)
        };
        let address = named("    - ").unwrap_or_else(|| dev.etcd());
        let refusal = run_at(&runtime, &address, ROOT, 1).refusal();
        let root = named("  rootPath: ").unwrap_or_else(|| {
            let consent = printed(&refusal, "milvus new");
            assert!(dev.ask(&Vec::from_iter(consent.split(' ').skip(1))).status.success());
            ROOT.to_owned()
        });
        assert_eq!(run_at(&runtime, &address, &root, 1), Answer::Collects);
        let key = format!("{root}/meta/datacoord-meta/s/7/8/1").into();
        runtime.block_on(async {
            let mut keys = KvClient::connect(format!("http://{address}")).await.unwrap();
            keys.delete_range(pb::DeleteRangeRequest { key, ..Default::default() }).await.unwrap();
        });
        assert!(run_at(&runtime, &address, &root, 1).refusal().contains("quorate undo"));
    }
}
