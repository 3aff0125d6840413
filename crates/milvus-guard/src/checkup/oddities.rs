//! What a Milvus has stored that does not fit together: its clock, and its versions.

use std::collections::BTreeMap;

use super::{Checkup, NAMED_MAX};
use crate::Milvus;
use crate::processes::Process;
use crate::reasons::Reason;
use crate::words::{listed, span};

/// Far more than Milvus reserves ahead, and than synchronised clocks differ.
const AHEAD_MS_MAX: u64 = 5 * 60_000;

const CLOCK_AHEAD: (Reason, &str) = (
    Reason::ClockAhead,
    "correct the clock of Milvus or of the group, whichever is wrong; Milvus' time then stays \
     ahead until the clock has caught up",
);
const VERSIONS_MIXED: (Reason, &str) =
    (Reason::VersionsMixed, "finish the upgrade, or take it back; see `quorate milvus processes`");

impl Checkup {
    pub(super) fn clock(&mut self, milvus: &Milvus<'_>) {
        let ahead_ms = milvus.own_time_ms().saturating_sub(milvus.time_of_day());
        if ahead_ms > AHEAD_MS_MAX {
            let ahead = span(ahead_ms);
            let text = format!("its clock is {ahead} ahead, and flushes can hang for so long");
            self.add(CLOCK_AHEAD, &text);
        }
    }

    pub(super) fn versions(&mut self, roster: &[Process<'_>]) {
        let mut by_version = BTreeMap::<_, Vec<_>>::new();
        let running = roster.iter().filter(|it| it.is_counted() && it.is_alive());
        for it in running.filter(|it| it.lease.is_some() && !it.row.version.is_empty()) {
            by_version.entry(&it.row.version).or_default().push(it.name());
        }
        if by_version.len() > 1 {
            let each = by_version.into_iter().map(|(version, names)| {
                format!("{version} on {}", listed(names.into_iter(), NAMED_MAX))
            });
            let each = Vec::from_iter(each.take(NAMED_MAX)).join("; ");
            self.add(VERSIONS_MIXED, &format!("an upgrade has not ended: it runs {each}"));
        }
    }
}
