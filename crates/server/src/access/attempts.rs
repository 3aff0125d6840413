//! Brings refused calls into the log of the group. Anybody can cause them, so they are counted and
//! written less often while they go on: they must not push the real history out.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use proto::members::asked::Call;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};
use tracing::{info, warn};

use super::caller::Caller;
use super::refusal::Refusal;
use crate::api::ApiContext;
use crate::asked::ask_as;
use crate::leader::lock;

/// Kinds of attempts that are told apart at a time; further ones are counted by their actor.
const KINDS_MAX: usize = 16;
/// In the long run one record is written in this time, ...
const RECORD_EVERY: Duration = Duration::from_secs(4);
/// ... and after a quiet while, those of so much time at once.
const BURST: Duration = Duration::from_secs(400);

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Attempt {
    actor: String,
    call: &'static str,
    from: String,
    /// Empty: it was let in.
    refusal: String,
}

/// Attempts that are not written yet.
#[derive(Debug, Default)]
pub(crate) struct Attempts {
    counts: Mutex<BTreeMap<Attempt, u64>>,
    more: Notify,
}

impl Attempts {
    pub(super) fn note(&self, caller: &Caller, refusal: Option<&Refusal>) {
        let mut attempt = Attempt {
            actor: caller.shown().to_owned(),
            call: caller.call,
            from: caller.address.to_string(),
            refusal: refusal.map(ToString::to_string).unwrap_or_default(),
        };
        let mut counts = lock(&self.counts);
        // What was let in is never summed up: it is of few calls, and of operators only.
        if refusal.is_some() && counts.len() >= KINDS_MAX && !counts.contains_key(&attempt) {
            attempt.call = "other calls";
            attempt.from = String::from("any address");
            attempt.refusal = String::from("too many kinds to list");
        }
        *counts.entry(attempt).or_default() += 1;
        self.more.notify_one();
    }

    /// Never ends. Without a leader, an attempt is in this member's own log lines only.
    pub(crate) async fn record(&self, api: &ApiContext) {
        let mut paid = Instant::now();
        loop {
            self.more.notified().await;
            let counts = std::mem::take(&mut *lock(&self.counts));
            let (now, records) = (Instant::now(), u32::try_from(counts.len()).unwrap_or(u32::MAX));
            paid = paid.max(now) + RECORD_EVERY * records;
            let written = counts.into_iter().map(|(attempt, count)| write(api, attempt, count));
            futures::future::join_all(written).await;
            sleep_until(now + (paid - now).saturating_sub(BURST)).await;
        }
    }
}

async fn write(api: &ApiContext, attempt: Attempt, count: u64) {
    let Attempt { actor, call, from, refusal } = attempt;
    if refusal.is_empty() {
        info!(actor, call, from, count, "a call was let in");
    } else {
        warn!(actor, call, from, count, refusal, "a call was refused");
    }
    if api.views.now().state.level() >= state::level::USERS {
        let attempts = proto::members::Attempts { call: call.to_owned(), from, refusal, count };
        if let Err(status) = ask_as(api, actor, Call::Attempts(attempts)).await {
            warn!(call, why = status.message(), "the call may be missing from the audit");
        }
    }
}
