//! Each hold and pause that the last release has stored is in force, at its level and at today's.
//! `data/recorder/holds.py` has named each root path after its state.

use state::level::KNOWN;

use super::*;
use crate::slow::released::Stored;

/// The root path of each Milvus that is held, and the command that its refusal gives.
const HELD: [(&str, &str); 4] = [
    ("lost", "quorate undo"),
    ("outdated", "quorate backup restore"),
    ("milvus-10", "quorate milvus reserve"),
    ("stranger", "quorate milvus new"),
];

#[test]
fn of_a_group() {
    is_in_force("held-group-10");
}

#[test]
fn of_a_standalone() {
    is_in_force("held-standalone-10");
}

fn is_in_force(archive: &str) {
    let stored = Stored::unpack(archive);
    let _turn = stored.await_turn();
    let group = &mut stored.members();
    // Without the backup, only what is stored can hold a Milvus.
    shell(group, "mv backups away && touch backups", 0, "");
    start(group);
    group.agreed();
    stored.has_checksums(group);
    let awaits = |it: &String| it.contains("awaiting") && it.contains("ends by itself");
    assert!(findings(group, "milvus_cleanup_off").iter().any(awaits));
    are_held(group);

    shell(group, "ln -sfT away backups", 0, "");
    wait_for("the pause to end", || !findings(group, "milvus_cleanup_off").iter().any(awaits));
    are_paused(group);
    group.must(&format!("member raise-level {KNOWN}"));
    are_held(group);
    are_paused(group);
    // The consent stands, but the backup has writes that these disks lack.
    assert_eq!(run(group, "consented", 1), Answer::Paused);
}

fn are_held(group: &mut Group) {
    for (root, command) in HELD {
        let refusal = run(group, root, 2).refusal();
        assert!(refusal.contains(command), "{root}: {refusal}");
    }
}

fn are_paused(group: &mut Group) {
    for root in ["repaired", "forked"] {
        assert_eq!(run(group, root, 2), Answer::Paused, "{root}");
    }
    for root in ["sound", "awaiting"] {
        assert_eq!(run(group, root, 2), Answer::Collects, "{root}");
    }
}
