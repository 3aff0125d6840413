"""Every reason on the manual's page has a test that runs its mending command, or has no such
command. Those tests are long, so this only checks that they exist."""

import re

from harness.paths import ROOT
from harness.remedies import commands

MEMBERS, KEYS = "stores/test_member_remedies.py", "stores/test_key_remedies.py"
ADVICE, COLLECTIONS = "milvus/test_lost_volumes.py", "database/test_remedies.py"

# The reason, a file in tests/, and a function there that causes it and runs what is printed.
TESTED = [
    ("member_shut_out", ADVICE, "test_one_volume_of_three"),
    ("member_shut_out", MEMBERS, "test_a_member_is_empty_for_the_second_time"),
    ("member_shut_out", MEMBERS, "test_a_member_runs_on_an_old_volume"),
    ("member_shut_out", MEMBERS, "test_member_shut_out_has_moved"),
    ("member_shut_out", MEMBERS, "test_member_shut_out_was_removed"),
    ("member_shut_out", MEMBERS, "test_member_shut_out_with_most_others"),
    ("member_shut_out", MEMBERS, "test_member_shut_out_by_a_fence_joins_the_new_group"),
    ("member_shut_out", MEMBERS, "test_member_shut_out_by_a_mistaken_recovery"),
    ("old_member_running", MEMBERS, "test_old_member_running"),
    ("no_group", ADVICE, "test_all_volumes"),
    ("no_group", MEMBERS, "test_no_group_is_founded"),
    ("no_group", MEMBERS, "test_no_group_joins_one"),
    ("no_quorum", ADVICE, "test_the_volumes_of_the_quorum"),
    ("no_quorum", "manual/test_verdicts.py", "test_one_verdict_and_its_remedy"),
    ("quota_full", KEYS, "test_the_quota_is_raised"),
    ("alarm_raised", KEYS, "test_alarm_raised_by_a_freeze"),
    ("alarm_raised", KEYS, "test_alarm_raised_by_a_client"),
    ("switching", KEYS, "test_a_move_is_finished"),
    ("switching", KEYS, "test_a_move_is_given_up"),
    ("collection_unreadable", COLLECTIONS, "test_collection_unreadable_by_a_paused_checker"),
    (
        "replica_without_node",
        "it/verdicts.rs",
        "a_resource_group_loses_the_nodes_of_its_replicas_only_by_force",
    ),
    ("member_away", MEMBERS, "test_member_away_without_its_data"),
    ("member_away", MEMBERS, "test_member_away_has_moved"),
    ("member_away", MEMBERS, "test_a_member_is_empty_for_the_second_time"),
    ("member_away", MEMBERS, "test_a_member_runs_on_an_old_volume"),
    ("quota_low", KEYS, "test_the_quota_is_raised"),
    ("importing", KEYS, "test_a_move_is_finished"),
    ("importing", KEYS, "test_a_move_is_given_up"),
    ("milvus_segments_lost", "milvus/test_slips.py", "slip"),
    ("milvus_segments_lost", "milvus/lab/backup/woodpecker.py", "restore_as_printed"),
    ("milvus_segments_lost", KEYS, "test_milvus_segments_lost_on_purpose"),
    ("milvus_keys_outdated", "milvus/test_guards.py", "test_old_beside_a_silent_backup"),
    ("milvus_keys_outdated", "milvus/lab/files/guarded.py", "old_volumes"),
    (
        "milvus_storage_unseen",
        "it/slow/etcd_keys/guards/files.rs",
        "a_storage_that_is_not_seen_holds_no_start",
    ),
    ("milvus_reserve_unchecked", "milvus/lab/backup/woodpecker.py", "far_behind"),
    ("milvus_start_interrupted", "milvus/lab/backup/woodpecker.py", "interrupted"),
    ("milvus_cleanup_off", KEYS, "test_milvus_cleanup_off"),
    ("learner", MEMBERS, "test_learner"),
    ("two_voters", MEMBERS, "test_two_voters"),
    ("item_quarantined", "database/test_quarantine.py", "test_a_segment_that_kills_every_loader"),
    ("hand_off_stalled", COLLECTIONS, "test_hand_off_stalled_by_a_paused_checker"),
    ("hand_off_stalled", COLLECTIONS, "test_hand_off_stalled_in_a_full_group"),
    ("garbage_held", "database/test_restores.py", "test_restores_within_the_retention"),
    ("garbage_full", "database/test_garbage.py", "test_a_collector_that_never_confirms"),
    (
        "backup_outlasts_files",
        "database/test_commands.py",
        "test_the_list_of_garbage_and_the_reach_of_backups",
    ),
    ("level_too_low", "stores/test_old_members.py", "beside_the_last_release"),
    ("milvus_channel_segment_stale", "milvus/lab/moving/played.py", "stale_assignment"),
    ("level_can_rise", MEMBERS, "test_level_can_rise"),
    ("log_time_off", "stores/test_clocks.py", "test_an_offset_of_the_last_release_is_ended"),
    ("calls_refused", KEYS, "test_a_limit_that_keeps_hitting_is_raised"),
    ("key_near_limit", KEYS, "test_a_key_that_grows_gets_room"),
    ("milvus_needs_consent", KEYS, "test_milvus_needs_consent_and_is_new"),
    ("milvus_needs_consent", KEYS, "test_milvus_needs_consent_and_has_an_etcd"),
    ("milvus_began_empty", KEYS, "test_milvus_began_empty"),
    ("milvus_setting_ignored", KEYS, "test_milvus_setting_ignored"),
]

# No user can cause these: it takes a bug or faulty hardware. Their commands, a replacement and a
# restore, are run for `member_away` and `no_group`.
ONLY_BY_A_BUG = ["members_differ", "invariant_broken"]

# Their remedy is to wait, to look, or to repair something outside of Quorate. Where a load waits,
# `explain` and the other findings about hand-offs give the same advice as `hand_off_stalled`.
WITHOUT_COMMAND = """
    disk_stalled commit_stalled not_caught_up certificate_ended disk_low milvus_unsupported
    milvus_load_waiting channels_without_node worker_contested worker_silent member_disk_stalled
    name_unresolved link_down link_slow member_lags etcd_data_nearby backup_failing backup_forked
    milvus_restart_due milvus_handover milvus_clock_ahead milvus_value_unreadable
    milvus_versions_mixed upgrade_unfinished
    backup_late backup_vanished backup_shared memory_low clock_skew worker_restarting
    replica_incomplete replicas_share_zone load_failing hand_over_stalled garbage_unconfirmed
    catalogue_stale milvus_upgrading worker_dead certificate_ends certificate_unusable insecure
    milvus_process_unregistered milvus_connection_stuck milvus_process_down milvus_session_stale
    milvus_session_unheard milvus_only_standby milvus_role_missing milvus_channel_orphaned
    milvus_channel_stuck milvus_broadcast_stuck milvus_checkpoint_held milvus_checkpoint_stalled
    milvus_recovering hand_off_slow disk_was_stalled caller_turned_away milvus_absent
    milvus_unencrypted on_demand_waiting on_demand_refused leases_low sessions_refused memory_full
    log_lines_dropped
"""

# These change nothing.
LOOKING = re.compile(
    r"quorate (health|status|explain|events|config show|\S+ list|milvus (processes|channels|space))"
    r"( |$)"
)


def explanations() -> dict[str, str]:
    page = (ROOT / "docs/health-reasons.md").read_text()
    return dict(re.findall(r"^### `(\w+)`\n(.*?)(?=^#|\Z)", page, re.M | re.S))


def test_every_reason_is_in_one_of_the_lists() -> None:
    tested = {reason for reason, _, _ in TESTED}
    assert sorted([*tested, *ONLY_BY_A_BUG, *WITHOUT_COMMAND.split()]) == sorted(explanations())


def test_the_named_tests_exist() -> None:
    for reason, file, name in TESTED:
        source = (ROOT / "tests" / file).read_text()
        assert re.search(rf"\b(def|fn) {name}\(", source), f"{reason}: no {name} in {file}"


def test_a_reason_without_a_test_advises_no_command_that_changes_something() -> None:
    explained = explanations()
    for reason in WITHOUT_COMMAND.split():
        advice = explained[reason].split("**What to do:**")[1]
        changing = [it for it in commands(advice) if not LOOKING.match(it)]
        assert not changing, f"{reason} needs a test that runs {changing}"
