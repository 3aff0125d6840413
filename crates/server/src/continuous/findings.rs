//! What `health` says about the continuous backup. All of it is a warning: the group serves anyway.

use std::time::Duration;

use crate::reasons::Reason;
use backup::{EARLIER_MISSING, split_remedy};
use coordinator::verdict::findings::Verdict;
use proto::members::Backup;
use remedy::{Remedy, command, remedy};
use state::State;

/// Beyond the interval.
const LATE: Duration = Duration::from_millis(4_250);
const REMEDY: &str =
    "check that `backup.to` can be reached and written, and has room for `backup.keep_bytes`";

pub(super) fn add(backup: &Backup, interval: Duration, verdict: &mut Verdict) {
    let Backup { location, timeline, lag_ms, through_ms, error, .. } = backup;
    let is_late = Duration::from_millis(*lag_ms) > interval + LATE;
    if is_late || !error.is_empty() {
        // A new leader that cannot list the backup does not know where that ends.
        let least = if *through_ms == 0 { "at least " } else { "" };
        let how = match lag_ms / 1_000 {
            0 => "is failing".to_owned(),
            seconds => format!("is {least}{seconds} s behind"),
        };
        let ((cause, remedy), colon) =
            (split_remedy(error), if error.is_empty() { "" } else { ": " });
        let text = format!("the continuous backup to {location} {how}{colon}{cause}");
        let remedy = remedy.unwrap_or(REMEDY);
        let remedy = remedy!("{remedy}; the backup then catches up by itself");
        verdict.add(Reason::BackupLate, || (text, remedy));
    }
    let related = "a group with the same ancestor, which a restore may take for the newer one";
    for (names, whose) in [(&backup.strangers, "an unrelated group"), (&backup.rivals, related)] {
        if !names.is_empty() {
            let text = format!("{location} also holds {}, the backup of {whose}", names.join(", "));
            let remedy = remedy!(
                "if that group runs, give it a `backup.to` of its own; then move its folder out of \
                 `continuous`. Until then, restore this group with `--timeline {timeline}`"
            );
            verdict.add(Reason::BackupShared, || (text, remedy));
        }
    }
    if backup.lacks_earlier {
        add_vanished(location, verdict);
    }
}

/// `restore`: how to restore a timeline, in words that follow "stop its clients;".
pub(super) fn add_forks(backup: &Backup, restore: impl Fn(&str) -> Remedy, verdict: &mut Verdict) {
    for fork in &backup.forks {
        verdict.add(Reason::BackupForked, || {
            let text = format!(
                "a copy of this group's disks has run, or it runs on an old copy: it backs up to \
                 timeline {}, and lacks writes that are in {fork}",
                backup.timeline
            );
            let remedy = remedy!(
                "if these disks are the old ones, stop the group's clients; {restore}. Otherwise \
                 stop the copy, and move the folder {fork} out of `continuous`",
                restore = restore(fork)
            );
            (text, remedy)
        });
    }
}

pub(crate) fn add_vanished(location: &str, verdict: &mut Verdict) {
    let text =
        format!("all earlier backups were gone from {location}, and it has begun anew there");
    let remedy = remedy!(
        "if it is on a share, mount that on every member's machine; if you removed the backups \
         yourself, delete {EARLIER_MISSING} there"
    );
    verdict.add(Reason::BackupVanished, || (text, remedy));
}

/// `reach`: how far back these backups go, by their configuration.
pub(crate) fn add_reach(state: &State, whose: &str, reach: Duration, verdict: &mut Verdict) {
    let reach_ms = u64::try_from(reach.as_millis()).unwrap_or(u64::MAX);
    let retention_ms = state.garbage_retention_ms();
    if state.collects_garbage() && reach_ms > retention_ms {
        verdict.add(Reason::BackupOutlastsFiles, || {
            let text = format!(
                "{whose} back {} s, but files are listed for deletion after {} s",
                reach_ms / 1_000,
                retention_ms / 1_000
            );
            (text, command!("quorate settings set garbage_retention_ms={}", reach_ms))
        });
    }
}
