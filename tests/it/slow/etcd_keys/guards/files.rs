//! Milvus' files as evidence, in a group that has no backup.

use std::time::UNIX_EPOCH;

use super::*;

const LATER: &str = "storage/insert_log/7/8/2/100/20";

/// Whose Milvus has flushed segment 1, and is stopped.
fn with_storage(members: &[u8]) -> Group {
    let mut group = Group::default();
    let storage = format!("--milvus-storage={}", group.folder.path().join("storage").display());
    members.iter().for_each(|_| group.add(None).flags.push(storage.clone()));
    group.start(members);
    let found = format!("member bootstrap {}", group.listed(members));
    wait_for("the group to be founded", || group.run(&found).status.success());
    group.agreed();
    group.must("milvus new");
    assert_eq!(run(&mut group, ROOT, 1), Answer::Collects);
    store(&mut group, 1, 0);
    group
}

/// The insert log of a segment and its key. Its last row is so far ahead of the present.
fn store(group: &mut Group, segment: u8, ahead_ms: u64) {
    let file = group.folder.path().join(format!("storage/insert_log/7/8/{segment}/100/{segment}0"));
    std::fs::create_dir_all(file.parent().unwrap()).unwrap();
    std::fs::write(&file, "").unwrap();
    let now = file.metadata().unwrap().modified().unwrap().duration_since(UNIX_EPOCH).unwrap();
    let mut head = [0; 69];
    head[..4].copy_from_slice(&[0xbc, 0xfa, 0xff, 0]);
    head[37] = segment;
    head[61..].copy_from_slice(
        &((u64::try_from(now.as_millis()).unwrap() + ahead_ms) << 18).to_le_bytes(),
    );
    std::fs::write(file, head).unwrap();
    let key = format!("{ROOT}/meta/datacoord-meta/binlog/7/8/{segment}/100");
    let asked =
        pb::PutRequest { value: vec![8, 100, 18, 2, 48, segment * 10].into(), ..put(&key, 0) };
    let mut keys = group.keys(1);
    group.runtime.block_on(keys.put(asked)).unwrap();
}

fn restart(group: &mut Group, line: &str) {
    group.running().into_iter().for_each(|member| group.member(member).kill());
    shell(group, line, 0, "");
    start(group);
    group.agreed();
}

/// Leaves the group on disks that lack segment 2. The folder `saved` has a backup with it.
fn roll_back(group: &mut Group, then: &str) {
    restart(group, COPY);
    assert_eq!(run(group, ROOT, 2), Answer::Collects);
    // Within the seconds by which Milvus' clock is ahead, a write leaves no evidence.
    store(group, 2, 3_000);
    shell(group, "mkdir saved && q backup save --dir saved", 0, "");
    restart(group, &format!("{ROLL_BACK} && {then}"));
}

#[test]
fn old_disks_are_held_without_a_backup_until_the_printed_consents_are_given() {
    let group = &mut with_storage(&[1, 2, 3]);
    shell(group, "q milvus verify", 0, "sound: all 1 file");
    roll_back(group, "true");
    let refusal = run(group, ROOT, 3).refusal();
    assert_eq!(findings(group, "milvus_keys_outdated").len(), 1);
    let verify = printed(&refusal, "milvus verify");
    shell(group, &verify, 4, "No backup was found");
    shell(group, &format!("{verify} --backups-in saved"), 4, "1 of 1 files");
    shell(group, "q milvus verify storage --backup saved/*", 0, "all 2 files");

    // The record outlasts the storage.
    restart(group, "mv storage away");
    run(group, ROOT, 3).refusal();
    shell(group, &printed(&refusal, "milvus accept-loss"), 0, "the files that it wrote after");
    restart(group, "mv away storage");
    assert_eq!(run(group, ROOT, 1), Answer::Paused);
    let refused = group.run("milvus allow-cleanup");
    let advice = String::from_utf8(refused.stderr).unwrap();
    assert!(refused.status.code() == Some(4) && advice.contains("would delete 1 file"), "{advice}");
    shell(group, &printed(&advice, "milvus verify"), 4, "books");
    shell(group, &printed(&advice, "milvus allow-cleanup"), 0, "no longer overridden");
    assert_eq!(run(group, ROOT, 1), Answer::Collects);
    assert!(group.folder.path().join(LATER).exists());
}

#[test]
fn a_storage_that_is_not_seen_holds_no_start() {
    let group = &mut with_storage(&[1]);
    restart(group, "mv storage away && mkdir storage");
    assert_eq!(run(group, ROOT, 1), Answer::Paused);
    let finding = findings(group, "milvus_storage_unseen").remove(0);
    shell(group, &printed(&finding, "milvus verify"), 3, "no file of any Milvus");
    // Nor does a file that is missing.
    shell(
        group,
        "mv away/insert_log/7/8/1/100/10 away/insert_log/7/8/1/100/9 && mv -T away storage",
        0,
        "",
    );
    wait_for("the pause to end", || findings(group, "milvus_cleanup_off").is_empty());
    assert_eq!(run(group, ROOT, 1), Answer::Collects);
    shell(group, "q milvus verify", 7, "missing: insert_log/7/8/1/100/10");
}

#[test]
fn a_start_before_the_storage_has_answered_hides_no_old_disk() {
    let group = &mut with_storage(&[1]);
    roll_back(group, "mv storage away && touch storage");
    assert_eq!(run(group, ROOT, 1), Answer::Paused);
    restart(group, "rm storage && mv away storage");
    wait_for("the finding", || !findings(group, "milvus_keys_outdated").is_empty());
    assert!(findings(group, "milvus_cleanup_off")[0].contains("allow-cleanup"));
}

#[test]
fn files_contradict_every_form_of_consent_to_a_new_milvus() {
    let group = &mut with_storage(&[1]);
    // They are those of the Milvus that the group has.
    group.must("milvus new --root second");
    group.member(1).kill();
    shell(group, "rm -r 1", 0, "");
    group.start(&[1]);
    let found = format!("member bootstrap {}", group.listed(&[1]));
    wait_for("the group to be founded", || group.run(&found).status.success());
    let consent = printed(&run(group, ROOT, 2).refusal(), "milvus new");
    for line in [&*consent, "q milvus new", "q milvus new --another"] {
        shell(group, line, 4, "has 1 file of a Milvus");
    }
    shell(group, "mv storage away && touch storage && q milvus new", 4, "cannot be read");
    run(group, ROOT, 2).refusal();
    shell(group, &format!("{consent} --accept-loss"), 0, "may start");
    assert_eq!(run(group, ROOT, 2), Answer::Collects);
}
