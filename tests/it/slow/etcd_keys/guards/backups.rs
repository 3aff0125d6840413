//! A backup that is silent, or has a fork, beside keys that are sound; and a rollback that was
//! meant.

use std::time::{Duration, Instant};

use super::*;

const SWITCH: &str = "by-dev/config/dataCoord.enableGarbageCollection";

fn with_milvus(members: &[u8]) -> Group {
    let mut group = backed_up("serve", members, &[]);
    group.must("milvus new");
    assert_eq!(run(&mut group, ROOT, 1), Answer::Collects);
    group
}

fn switch(group: &mut Group) -> Option<Vec<u8>> {
    let (mut keys, key) = (group.keys(1), SWITCH.into());
    let found = group.runtime.block_on(keys.range(pb::RangeRequest { key, ..Default::default() }));
    found.unwrap().into_inner().kvs.pop().map(|it| it.value.into())
}

#[test]
fn a_sound_group_lets_milvus_start_whatever_its_backup_does() {
    let group = &mut with_milvus(&[1, 2, 3]);
    let (mut keys, own) =
        (group.keys(1), pb::PutRequest { value: "true".into(), ..put(SWITCH, 0) });
    group.runtime.block_on(keys.put(own)).unwrap();
    while_stopped(group, "true");
    assert_eq!(run(group, ROOT, 2), Answer::Collects);

    // The second is a share that is not mounted.
    for silence in [SILENCE, "mv share away && mkdir share"] {
        while_stopped(group, silence);
        group.agreed();
        let (address, begun) = (group.member(2).addresses.etcd.clone(), Instant::now());
        let (milvus, collects) = group.runtime.block_on(Process::start(&address, ROOT)).unwrap();
        assert!(!collects && begun.elapsed() >= Duration::from_secs(5), "{silence}");
        assert!(findings(group, "milvus_cleanup_off")[0].contains("ends by itself"));
        bring_back_share(group);
        // Or the next look at a share that answers would come after most of a minute.
        group.must("member transfer-leader");
        wait_for("the pause to end", || findings(group, "milvus_cleanup_off").is_empty());
        assert_eq!(switch(group).unwrap(), b"true");
        assert_eq!(findings(group, "milvus_restart_due").len(), 1);
        group.runtime.block_on(milvus.stop());
        assert_eq!(findings(group, "milvus_restart_due").len(), 0);
        assert_eq!(run(group, ROOT, 2), Answer::Collects);
    }

    // Its members have seen the backup, and their disks cannot have become older since.
    shell(group, SILENCE, 0, "");
    group.must("member transfer-leader");
    assert_eq!(run(group, ROOT, 2), Answer::Collects);
}

#[test]
fn the_backup_ends_no_pause_that_a_loss_has_asked_for_meanwhile() {
    let group = &mut with_milvus(&[1]);
    while_stopped(group, SILENCE);
    assert_eq!(run(group, ROOT, 2), Answer::Paused);
    delete(group, "by-dev/meta/datacoord-meta/s/7/8/1");
    group.must("milvus accept-loss");
    bring_back_share(group);
    wait_for("the backup", || findings(group, "backup_late").is_empty());
    assert_eq!(run(group, ROOT, 2), Answer::Paused);
    group.must("milvus allow-cleanup");
    assert_eq!(run(group, ROOT, 2), Answer::Collects);
    assert_eq!(switch(group), None);
}

#[test]
fn a_rollback_stays_known_without_the_backup_until_it_is_accepted() {
    let group = &mut with_milvus(&[1]);
    while_stopped(group, COPY);
    assert_eq!(run(group, ROOT, 2), Answer::Collects);
    while_stopped(group, ROLL_BACK);
    run(group, ROOT, 3).refusal();
    while_stopped(group, SILENCE);
    let refusal = run(group, ROOT, 3).refusal();
    shell(group, &printed(&refusal, "milvus accept-loss"), 0, "the writes in timeline");
    stop(group);
    bring_back_share(group);
    start(group);
    assert_eq!(run(group, ROOT, 3), Answer::Paused);
    group.must("milvus allow-cleanup");
    assert_eq!(run(group, ROOT, 3), Answer::Collects);
}

#[test]
fn old_disks_of_a_group_that_was_restored_since_hold_milvus() {
    let group = &mut with_milvus(&[1]);
    while_stopped(group, &format!("{COPY} && rm -r 1"));
    shell(group, "q backup restore share --same-members", 0, "");
    assert_eq!(run(group, ROOT, 2), Answer::Paused);
    while_stopped(group, ROLL_BACK);
    assert!(run(group, ROOT, 3).refusal().contains("--timeline g1-"));

    // Their timeline now ends later, and people run the first command.
    while_stopped(group, "rm -r 1");
    let mut advice = Vec::new();
    wait_for("the advice", || {
        advice = findings(group, "no_group");
        advice.concat().contains("--timeline g0-")
    });
    assert!(advice[0].split('`').nth(1).unwrap().contains("--timeline g1-"), "{advice:?}");
}

#[test]
fn a_copy_of_the_disks_keeps_no_milvus_down_that_has_gone_on() {
    let group = &mut with_milvus(&[1]);
    while_stopped(group, COPY);
    assert_eq!(run(group, ROOT, 2), Answer::Collects);
    while_stopped(group, "mv 1 real && cp -a old/1 1");
    let forked = Instant::now();
    wait_for("the copy's timeline", || !findings(group, "backup_forked").is_empty());
    // The real group does not see the fork while its Milvus goes on.
    while_stopped(group, &format!("rm -r 1 && mv real 1 && {SILENCE}"));
    assert_eq!(run(group, ROOT, 3), Answer::Paused);
    assert!(forked.elapsed() > Duration::from_secs(5));
    stop(group);
    bring_back_share(group);
    start(group);
    wait_for("the backup's answer", || !findings(group, "milvus_keys_outdated").is_empty());
    assert_eq!(run(group, ROOT, 4), Answer::Paused);
    let finding = findings(group, "milvus_keys_outdated").remove(0);
    shell(group, &printed(&finding, "milvus accept-loss"), 0, "");
    group.must("milvus allow-cleanup");
    assert_eq!(run(group, ROOT, 4), Answer::Collects);
}

#[test]
fn a_process_that_missed_the_pause_does_not_collect_beside_one_that_read_it() {
    let group = &mut with_milvus(&[1]);
    delete(group, "by-dev/meta/datacoord-meta/");
    group.must("milvus accept-loss");
    let address = group.member(1).addresses.etcd.clone();
    group.runtime.block_on(async {
        let mut early = Process::early(&address, ROOT).await;
        let mut proxy = Process::launch(&address, ROOT).await;
        proxy.take_id().await.unwrap();
        early.take_id().await.unwrap();
        let refusal = early.become_collector().await.unwrap_err();
        assert!(refusal.message().contains("restart it"), "{refusal}");
        assert!(!Process::start(&address, ROOT).await.unwrap().1);
    });
}
