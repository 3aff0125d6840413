//! What `show` prints about balance in a script, and what the scripts must have shown.

use state::State;

pub(crate) fn lines(state: &State) -> Vec<String> {
    let query = state::internals::query_records(state);
    let pins = query.pins.iter().map(|(key, pin)| format!("{key} is to {pin}"));
    let pauses = query.pauses.iter();
    let pauses = pauses.map(|(checker, pause)| format!("{checker} paused {pause}"));
    let plans = query.plans.iter().map(|(_, kept)| format!("plan {}", kept.plan));
    let usages = query.usages.iter().map(|(node, usage)| {
        format!("{node} uses {} bytes, {} beside its items", usage.used, usage.overhead())
    });
    pins.chain(pauses).chain(plans).chain(usages).collect()
}

/// Every command and every event about balance, and every reason to refuse one.
pub(crate) const MUST_SHOW: [&str; 19] = [
    "Pin accepted",
    "Unpin accepted",
    "Pause accepted",
    "Resume accepted",
    "LoadsObserved accepted",
    "KeepPlan accepted",
    "FollowPlan accepted",
    "Expire accepted",
    "ItemsPinned",
    "ItemsUnpinned",
    "CheckerPaused",
    "CheckerResumed",
    "LoadsChanged",
    "PlanKept",
    "PlanFollowed",
    "PlanForgotten",
    "PIN_REFUSED",
    "PLAN_GONE",
    "PLAN_STALE",
];
