//! The metrics of one coordinator: read from where the numbers already are, when asked. Nothing is
//! counted here, so a quiet coordinator does no work for its metrics.

use std::sync::atomic::Ordering;

use crate::manual::reasons;
use api::ApiContext;
use coordinator::access::{Gate, refusal};
use coordinator::verdict::findings::Verdict;
use prometheus_client::metrics::gauge::ConstGauge;
use state::State;
use state::node::NodeStatus;

use self::page::Page;
use self::table::{clients, group, workers};
use crate::descriptors;

pub(crate) mod etcd_names;
mod milvus;
mod page;
mod query;
pub(crate) mod table;

/// The numbers of this coordinator, as text.
pub(crate) fn render(api: &ApiContext, verdict: &Verdict) -> Result<String, std::fmt::Error> {
    let mut page = Page::default();
    // One view for the whole page, or its series would contradict each other.
    let view = api.core.views.now();
    health(&mut page, verdict);
    access(&mut page, &api.core.gate);
    memory(&mut page, &api.core.budget);
    raft(&mut page, api);
    state(&mut page, api, &view.state);
    latencies(&mut page, api);
    keys(&mut page, &view.state);
    query::render(&mut page, api, &view.state);
    milvus::render(&mut page, api, &view);
    leader(&mut page, api);
    cleanups(&mut page, api, &view.state);
    let (open, allowed) = descriptors::count();
    page.value(clients::OPEN_FILES, open);
    page.value(clients::OPEN_FILES_MAX, allowed);
    let counters = api.core.proposer.counters();
    let load = |value: &std::sync::atomic::AtomicU64| value.load(Ordering::Relaxed);
    page.value(group::PROPOSER_ENTRIES, load(&counters.entries));
    page.value(group::PROPOSER_COMMANDS, load(&counters.commands));
    page.value(group::PROPOSER_FAILED_ENTRIES, load(&counters.failed));
    page.text()
}

fn latencies(page: &mut Page, api: &ApiContext) {
    let syncs = api.core.raft.sync_times().0.clone();
    page.add(group::RAFT_LOG_SYNC_DURATION_SECONDS, syncs);
    let stall = api.core.raft.disk_stall().unwrap_or_default();
    page.value(
        group::RAFT_DISK_STALLED_MILLISECONDS,
        u64::try_from(stall.as_millis()).unwrap_or(u64::MAX),
    );
    let waited_ms = api.core.raft.probed().commit_wait.as_millis().try_into().unwrap_or(u64::MAX);
    page.value(group::RAFT_COMMIT_WAIT_MILLISECONDS, waited_ms);
    let links = api.core.raft.links().into_iter();
    let links =
        links.filter_map(|(to, it)| Some((to, it.round_trip()?.as_micros().try_into().ok()?)));
    page.values(group::RAFT_ROUND_TRIP_MICROSECONDS, links);
    let commits = api.core.proposer.counters().commit_times.0.clone();
    page.add(group::COMMIT_DURATION_SECONDS, commits);
    let calls = api.core.call_times.all().into_iter();
    let calls = calls.map(|(port, method, times)| ([port.to_owned(), method], times.0));
    page.series(group::CALL_DURATION_SECONDS, calls);
}

/// Every reason has its series at all times, so that an alert sees it return to 0.
fn health(page: &mut Page, verdict: &Verdict) {
    let healthy = u64::from(verdict.is_healthy());
    page.value(group::HEALTHY, healthy);
    let findings = reasons().into_iter().map(|reason| {
        let labels = [reason.name, reason.severity.name()].map(String::from);
        (labels, ConstGauge::new(verdict.count(reason)))
    });
    page.series(group::HEALTH_FINDINGS, findings);
    if let Some(backup) = &verdict.backup {
        let lag = ConstGauge::new(std::time::Duration::from_millis(backup.lag_ms).as_secs_f64());
        page.add(group::BACKUP_LAG_SECONDS, lag);
        let is_failing = u64::from(!backup.error.is_empty());
        page.value(group::BACKUP_FAILING, is_failing);
    }
}

fn access(page: &mut Page, gate: &Gate) {
    if let Some(tls) = &gate.tls {
        page.value(clients::TLS_CERTIFICATE_EXPIRY_SECONDS, tls.ends_s());
        page.value(clients::TLS_RENEWAL_OVERDUE_SECONDS, tls.renewal_overdue_s());
    }
    page.value(clients::INSECURE_CALLS, gate.insecure_calls.load(Ordering::Relaxed));
    let counts = gate.refused.iter().map(|count| count.load(Ordering::Relaxed));
    page.values(clients::REFUSED_CALLS, refusal::REASONS.iter().zip(counts));
}

fn memory(page: &mut Page, budget: &memory::Budget) {
    let (limit, usage) = (budget.limit(), budget.usage());
    let bytes = [("used", usage.used_bytes), ("held", usage.held_bytes)];
    page.values(clients::MEMORY_BYTES, limit.map(|it| ("limit", it)).into_iter().chain(bytes));
    let shortages = [
        ("refused", usage.refused),
        ("ended", usage.readers_ended),
        ("closed", usage.connections_closed),
    ];
    page.values(clients::MEMORY_SHORTAGES, shortages);
    page.value(clients::LOG_LINES_DROPPED, crate::dropped_lines::total());
}

fn raft(page: &mut Page, api: &ApiContext) {
    let status = api.core.raft.status();
    let age = api.core.raft.place().leader_age;
    let leads = u64::from(status.state == raft::MemberState::Leader);
    page.value(group::RAFT_IS_LEADER, leads);
    page.value(group::RAFT_HAS_LEADER, u64::from(api.core.readiness().writable));
    page.value(group::RAFT_TERM, status.term);
    let indexes = [
        (group::RAFT_LAST_LOG_INDEX, status.last_log),
        (group::RAFT_COMMITTED_INDEX, status.committed),
        (group::RAFT_APPLIED_INDEX, status.applied),
        (group::RAFT_SNAPSHOT_INDEX, status.snapshot),
        (group::RAFT_PURGED_INDEX, status.purged),
    ];
    for (metric, index) in indexes {
        page.value(metric, index.unwrap_or_default());
    }
    page.value(group::RAFT_LOG_BYTES, status.log_bytes);
    page.value(group::RAFT_DISK_LOW, u64::from(status.disk_low));
    let age = age.map_or(0, |age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX));
    page.value(group::RAFT_LEADER_AGE_MILLISECONDS, age);
    counters(page, &status.counters);
}

fn counters(page: &mut Page, counters: &raft::Counters) {
    let rows = [
        (group::RAFT_APPLIED_ENTRIES, counters.applied_entries),
        (group::RAFT_LOG_SYNCS, counters.log_syncs),
        (group::RAFT_LOG_WRITTEN_BYTES, counters.log_written_bytes),
        (group::RAFT_PROPOSALS, counters.proposals),
        (group::RAFT_PROPOSALS_REFUSED, counters.proposals_refused),
        (group::RAFT_READ_ROUNDS, counters.read_rounds),
        (group::RAFT_READS, counters.reads),
        (group::RAFT_ATTESTATIONS_CHECKED, counters.attestations_checked),
        (group::RAFT_ATTESTATIONS_SKIPPED, counters.attestations_skipped),
        (group::RAFT_SNAPSHOTS_WRITTEN, counters.snapshots_written),
        (group::RAFT_SNAPSHOTS_INSTALLED, counters.snapshots_installed),
        (group::RAFT_FAST_ELECTIONS, counters.fast_elections),
    ];
    for (metric, value) in rows {
        page.value(metric, value);
    }
    page.value(group::RAFT_LOG_SYNC_MAX_MICROSECONDS, counters.sync_max_us);
}

fn state(page: &mut Page, api: &ApiContext, state: &State) {
    page.value(group::STATE_REVISION, state.revision().0);
    let counts = state.counts();
    let phases = [
        ("buffered", counts.buffered),
        ("to_watch", counts.to_watch),
        ("watched", counts.watched),
        ("to_release", counts.to_release),
    ];
    let phases = phases.map(|(phase, count)| (phase, u64::from(count)));
    page.values(workers::CHANNELS, phases);
    let statuses =
        [("up", NodeStatus::Up), ("stopping", NodeStatus::Stopping), ("down", NodeStatus::Down)];
    let nodes = statuses.map(|(name, status)| {
        let count = api.core.history.ended.nodes_with(state, status);
        (name, u64::try_from(count).unwrap_or(u64::MAX))
    });
    page.values(workers::NODES, nodes);
}

fn keys(page: &mut Page, state: &State) {
    let keys = state.keys();
    let number = |count: usize| u64::try_from(count).unwrap_or(u64::MAX);
    page.value(clients::KEYS, number(keys.len()));
    page.value(clients::KEY_BYTES, keys.bytes());
    page.value(clients::KEY_QUOTA_BYTES, state.key_quota());
    page.value(clients::KEY_HISTORY_BYTES, state.keys().history_size().1);
    let revision = u64::try_from(keys.revision().0).unwrap_or_default();
    page.value(clients::KEY_REVISION, revision);
    page.value(clients::LEASES, number(keys.lease_count()));
}

fn leader(page: &mut Page, api: &ApiContext) {
    let totals = &api.core.totals;
    let load = |value: &std::sync::atomic::AtomicU64| value.load(Ordering::Relaxed);
    let streams = api.core.leading().map_or(0, |leader| leader.dispatch.streams());
    let streams = u64::try_from(streams).unwrap_or(u64::MAX);
    page.value(workers::SESSIONS_REPLACED, load(&api.replaced));
    page.value(workers::SESSION_STREAMS, streams);
    page.value(workers::SESSION_STRAYS, load(&api.strays));
    page.value(workers::PLAN_ROUNDS, load(&totals.rounds));
    page.value(workers::PLAN_MICROSECONDS, load(&totals.plan_us));
    page.value(workers::PLAN_MAX_MICROSECONDS, load(&totals.plan_max_us));
    page.value(workers::DECISIONS, load(&totals.decisions));
    page.value(workers::MOVES, load(&totals.moves));
    page.value(workers::DECISION_LAG_REVISIONS, load(&totals.lag_revisions));
    page.values(workers::MOVES_REFUSED, totals.refusals.lock().clone());
}

fn cleanups(page: &mut Page, api: &ApiContext, state: &State) {
    let number = |count: usize| u64::try_from(count).unwrap_or(u64::MAX);
    page.value(workers::CLEANERS, number(state.cleaners().count()));
    let streams = api.core.leading().map_or(0, |leader| leader.cleaners.count());
    page.value(workers::CLEANER_STREAMS, streams);
    let waiting = number(state.effects().count());
    page.value(workers::CLEANUPS_WAITING, waiting);
    let done = [("at_once", &api.core.cleanups.at_once), ("told", &api.core.cleanups.told)];
    let done = done.map(|(how, count)| (how, count.load(Ordering::Relaxed)));
    page.values(workers::CLEANUPS_DONE, done);
}
