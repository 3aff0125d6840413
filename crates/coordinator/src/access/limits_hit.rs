//! The limits that callers of this member keep running into. A client that only logs its refusals,
//! as Milvus does, would otherwise stand still beside a healthy group.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use proto::members::LimitHit;
use state::settings::Setting;
use tokio::time::Instant;
use tonic::Status;

use super::LATELY;
use super::caller::Caller;

/// A caller keeps hitting a limit once it was refused so often, and for so long. A person who tries
/// something once or twice is told so by the answer.
const REFUSALS_MIN: u64 = 3;
const REFUSED_FOR_MIN: Duration = Duration::from_secs(2);
/// For so long after a key has last grown near a limit, that is reported.
const NEAR_FOR: Duration = Duration::from_secs(3_600);
const KEPT_MAX: usize = 32;

/// What a status has as its source if a limit is the cause. It is not sent to the caller.
#[derive(Debug, Clone, Default, thiserror::Error)]
#[error("{detail}")]
pub struct Limit {
    /// What the message of the status does not say; may be empty.
    pub detail: String,
    /// The setting that has the limit, with a value that would be enough.
    pub raise: Option<(Setting, u64)>,
}

impl Limit {
    /// Marks a status as caused by this.
    #[must_use]
    pub fn causes(self, mut status: Status) -> Status {
        status.set_source(Arc::new(self));
        status
    }

    fn hit(&self, text: String, is_only_near: bool) -> LimitHit {
        let (setting, enough) = self.raise.map_or(("", 0), |(it, enough)| (it.name(), enough));
        LimitHit { text, setting: setting.into(), enough, is_only_near }
    }
}

#[derive(Debug, Default)]
pub struct LimitsHit(Mutex<BTreeMap<Subject, Run>>);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Calls { from: IpAddr, call: &'static str },
    Key(String),
}

#[derive(Debug)]
struct Run {
    first: Instant,
    last: Instant,
    count: u64,
    latest: LimitHit,
}

impl Run {
    fn is_over(&self) -> bool {
        self.last.elapsed() >= if self.latest.is_only_near { NEAR_FOR } else { LATELY }
    }
}

impl LimitsHit {
    /// Notes how a call has ended. False: no limit has refused it.
    pub(super) fn note(&self, caller: &Caller, status: &Status) -> bool {
        let source = std::error::Error::source(status);
        let Some(limit) = source.and_then(|it| it.downcast_ref::<Limit>()) else { return false };
        let (who, from, call) = (caller.shown(), caller.address, caller.call);
        let why = if limit.detail.is_empty() { status.message() } else { &limit.detail };
        let text = format!("{who} at {from} keeps being refused the call {call}: {why}");
        self.add(Subject::Calls { from, call }, limit.hit(text, false));
        true
    }

    /// A key has grown to nearly the most that can be written.
    pub fn note_near(&self, key: String, limit: &Limit) {
        self.add(Subject::Key(key), limit.hit(limit.detail.clone(), true));
    }

    fn add(&self, subject: Subject, latest: LimitHit) {
        let (mut runs, now) = (self.0.lock(), Instant::now());
        runs.retain(|_, run| !run.is_over());
        let (first, count) = runs.get(&subject).map_or((now, 0), |run| (run.first, run.count));
        runs.insert(subject, Run { first, last: now, count: count + 1, latest });
        let oldest = runs.iter().min_by_key(|(_, run)| run.last).map(|it| it.0.clone());
        if let Some(oldest) = oldest.filter(|_| runs.len() > KEPT_MAX) {
            runs.remove(&oldest);
        }
    }

    /// Those that are worth a finding.
    #[must_use]
    pub fn lasting(&self) -> Vec<LimitHit> {
        let lasts = |run: &&Run| {
            let is_repeated = run.count >= REFUSALS_MIN && run.last - run.first >= REFUSED_FOR_MIN;
            !run.is_over() && (is_repeated || run.latest.is_only_near)
        };
        self.0.lock().values().filter(lasts).map(|run| run.latest.clone()).collect()
    }
}

impl super::Gate {
    /// Notes the status with which a call has ended that was let in.
    pub(crate) fn note_status(&self, caller: &Caller, status: &Status) {
        if self.limits_hit.note(caller, status) {
            let [.., for_a_limit] = &self.refused;
            for_a_limit.fetch_add(1, Ordering::Relaxed);
        }
    }
}
