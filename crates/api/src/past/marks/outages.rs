//! The marks that are spans: a time in which the group had no quorum, and the loss of a Milvus
//! process, from its last sign of life until Milvus had recovered.

use std::collections::VecDeque;

use coordinator::Core;
use input::moments::time;
use milvus_guard::Milvus;
use proto::v1::{MilvusIncident, TimelineMark};
use state::State;
use state::epoch::Timestamp;

const OUTAGES_MAX: usize = 1_000;

/// Those that the records tell, newest first.
#[derive(Debug, Default)]
pub(in crate::past) struct GroupOutages(VecDeque<(Timestamp, Timestamp)>);

impl GroupOutages {
    /// A leader that lacks the record of its predecessor tells the same outage again.
    pub(in crate::past) fn note(&mut self, from: Timestamp, until: Timestamp) {
        match self.0.front_mut().filter(|last| from < last.1) {
            Some(last) => *last = (last.0.min(from), last.1.max(until)),
            None => self.0.push_front((from, until)),
        }
        self.0.truncate(OUTAGES_MAX);
    }

    /// Newest first, and still without their revisions. Nothing can be recorded during an outage,
    /// so the present one is what this member has found itself.
    pub(in crate::past) fn marks(&self, core: &Core, now_ms: u64) -> Vec<TimelineMark> {
        let calendar = core.calendar();
        let mark = |at_ms, until_ms, ongoing, text| TimelineMark {
            at_ms,
            until_ms: Some(until_ms),
            ongoing,
            kind: "leader".into(),
            severity: "error".into(),
            text,
            ..TimelineMark::default()
        };
        let ongoing = core.contact.lost_for_ms().map(|lost_ms| {
            let (member, from) = (core.raft.place().member, now_ms.saturating_sub(lost_ms));
            let since = time(calendar.time_of_day(Timestamp(from)));
            let text = format!("member {member} has reached no quorum since {since}");
            mark(from, now_ms, true, text)
        });
        let over = self.0.iter().map(|(from, until)| {
            let [from_ms, until_ms] = [from, until].map(|at| calendar.time_of_day(*at));
            let lasted = seconds(until_ms.saturating_sub(from_ms));
            let span = format!("from {} until {}", time(from_ms), time(until_ms));
            let text = format!("the group had no quorum for {lasted}, {span}");
            mark(from.0, until.0, false, text)
        });
        ongoing.into_iter().chain(over).collect()
    }
}

/// Newest first, and still without their revisions.
pub(in crate::past) fn outages(state: &State, now_ms: u64) -> Vec<TimelineMark> {
    let mut marks = Vec::new();
    for milvus in Milvus::find(state, Timestamp(now_ms), "") {
        marks.extend(milvus.incidents().iter().map(|it| mark(&milvus.root, it, now_ms)));
    }
    marks.sort_by_key(|mark| std::cmp::Reverse(mark.at_ms));
    marks
}

fn mark(root: &str, incident: &MilvusIncident, now_ms: u64) -> TimelineMark {
    let MilvusIncident { name, why, from_ms, until_ms, .. } = incident;
    let end = until_ms.map(|at| format!("; over after {}", seconds(at.saturating_sub(*from_ms))));
    TimelineMark {
        at_ms: *from_ms,
        until_ms: Some(until_ms.unwrap_or(now_ms)),
        ongoing: until_ms.is_none(),
        kind: "milvus".into(),
        severity: "error".into(),
        text: format!("Milvus {root}: lost {name}: {why}{}", end.unwrap_or_default()),
        ..TimelineMark::default()
    }
}

fn seconds(ms: u64) -> String {
    format!("{}.{} s", ms / 1_000, ms % 1_000 / 100)
}
