//! A consent is for one root.

use super::*;

fn with_two() -> Group {
    let mut group = Group::alone();
    for root in ["a", "b c"] {
        let refusal = run(&mut group, root, 1).refusal();
        shell(&group, &printed(&refusal, "milvus new"), 0, "may start");
        assert_eq!(run(&mut group, root, 1), Answer::Collects);
    }
    group
}

#[test]
fn a_milvus_that_has_data_cannot_take_the_consent_for_a_new_one() {
    let group = &mut Group::alone();
    group.must("milvus new --root new/");
    for other in [ROOT, "newer", "old/new"] {
        run(group, other, 1).refusal();
    }
    assert_eq!(run(group, "new", 1), Answer::Collects);
    // As by a script that is run again, before the keys are lost.
    assert_eq!(group.must("milvus new --root new")["allows_new_milvus"], false);
    delete(group, "new/");
    run(group, "new", 1).refusal();
}

#[test]
fn the_commands_for_one_milvus_leave_the_other_guarded() {
    let group = &mut with_two();
    for root in ["a", "b c"] {
        delete(group, &format!("{root}/meta/datacoord-meta/"));
    }
    shell(group, "q milvus accept-loss", 4, "--root a or --root 'b c'");
    shell(group, "q milvus allow-cleanup", 4, "--root");
    let refusal = run(group, "b c", 1).refusal();
    shell(group, &printed(&refusal, "milvus accept-loss"), 0, "");
    shell(
        group,
        &printed(&findings(group, "milvus_cleanup_off")[1], "milvus allow-cleanup"),
        0,
        "",
    );
    assert_eq!(run(group, "b c", 1), Answer::Collects);
    run(group, "a", 1).refusal();
    group.must("milvus accept-loss");
    assert_eq!(run(group, "a", 1), Answer::Paused);
}

#[test]
fn a_new_milvus_gives_up_only_the_deleted_one_in_its_place() {
    let group = &mut with_two();
    ["a/", "b c/"].into_iter().for_each(|root| delete(group, root));
    shell(group, "q milvus new", 4, "--root a or");
    shell(group, "q milvus new --root a", 0, "Accepted this loss: Milvus a/meta");
    assert_eq!(run(group, "a", 1), Answer::Collects);
    assert!(run(group, "b c", 1).refusal().contains("lost"));
}

#[test]
fn a_standing_consent_covers_no_loss() {
    let group = &mut backed_up("serve", &[1], &["--milvus-require-consent=false".into()]);
    assert_eq!(run(group, ROOT, 1), Answer::Collects);
    assert_eq!(findings(group, "milvus_began_empty").len(), 1);
    delete(group, "by-dev/");
    run(group, ROOT, 1).refusal();
}
