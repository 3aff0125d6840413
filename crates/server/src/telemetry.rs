//! The metrics of one coordinator: read from where the numbers already are, when asked. Nothing is
//! counted here, so a quiet coordinator does no work for its metrics.

use std::sync::atomic::Ordering;

use api::ApiContext;
use coordinator::access::{Gate, refusal};
use coordinator::verdict::findings::{Reason, Verdict};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use state::node::NodeStatus;

use self::page::{Page, Series};
use crate::descriptors;

pub(crate) mod etcd_names;
mod milvus;
mod page;
mod query;

/// The numbers of this coordinator, as text.
pub(crate) fn render(api: &ApiContext, verdict: &Verdict) -> Result<String, std::fmt::Error> {
    let mut page = Page::default();
    health(&mut page, verdict);
    access(&mut page, &api.core.gate);
    raft(&mut page, api);
    state(&mut page, api);
    latencies(&mut page, api);
    keys(&mut page, api);
    query::render(&mut page, api);
    milvus::render(&mut page, api);
    leader(&mut page, api);
    cleanups(&mut page, api);
    let (open, allowed) = descriptors::count();
    page.gauge("quorate_open_files", "Descriptors in use, connections among them", open);
    page.gauge("quorate_open_files_max", "Descriptors that this process may use", allowed);
    let counters = api.core.proposer.counters();
    let load = |value: &std::sync::atomic::AtomicU64| value.load(Ordering::Relaxed);
    page.counter("quorate_proposer_entries_total", "Log entries proposed", load(&counters.entries));
    page.counter("quorate_proposer_commands_total", "Commands proposed", load(&counters.commands));
    page.counter(
        "quorate_proposer_failed_entries_total",
        "Log entries proposed without an outcome",
        load(&counters.failed),
    );
    page.text()
}

fn latencies(page: &mut Page, api: &ApiContext) {
    let syncs = api.core.raft.sync_times().0.clone();
    page.add("quorate_raft_log_sync_duration_seconds", "Time of one sync of the log", syncs);
    let stall = api.core.raft.disk_stall().unwrap_or_default();
    page.gauge(
        "quorate_raft_disk_stalled_milliseconds",
        "For how long the log has been waiting for the disk; 0 below 2 s",
        u64::try_from(stall.as_millis()).unwrap_or(u64::MAX),
    );
    let waited_ms = api.core.raft.probed().commit_wait.as_millis().try_into().unwrap_or(u64::MAX);
    let help = "For how long entries of the leader have waited to be committed";
    page.gauge("quorate_raft_commit_wait_milliseconds", help, waited_ms);
    let links = api.core.raft.links().into_iter();
    let links =
        links.filter_map(|(to, it)| Some((to, it.round_trip()?.as_micros().try_into().ok()?)));
    let help = "Round trip to each member that answers";
    page.gauges(("quorate_raft_round_trip_microseconds", "member"), help, links);
    let commits = api.core.proposer.counters().commit_times.0.clone();
    let help = "Time from proposing a log entry here until it is applied here";
    page.add("quorate_commit_duration_seconds", help, commits);
    let calls = api.core.call_times.all().into_iter();
    let calls = calls.map(|(port, method, times)| {
        (vec![("port", port.to_owned()), ("method", method)], times.0)
    });
    let help = "Time until a gRPC call that is no stream was answered";
    page.add("quorate_call_duration_seconds", help, Series(MetricType::Histogram, calls.collect()));
}

/// Every reason has its series at all times, so that an alert sees it return to 0.
fn health(page: &mut Page, verdict: &Verdict) {
    let healthy = u64::from(verdict.is_healthy());
    page.gauge("quorate_healthy", "1 while nothing graver than a warning is found", healthy);
    let findings = Reason::ALL.iter().map(|reason| {
        let labels = [("reason", reason.name()), ("severity", reason.severity().name())];
        let labels = labels.map(|(label, value)| (label, value.to_owned()));
        (labels.to_vec(), ConstGauge::new(verdict.count(*reason)))
    });
    let findings = Series(MetricType::Gauge, findings.collect());
    page.add("quorate_health_findings", "What the command health finds, by reason", findings);
    if let Some(backup) = &verdict.backup {
        let lag = ConstGauge::new(std::time::Duration::from_millis(backup.lag_ms).as_secs_f64());
        page.add("quorate_backup_lag_seconds", "Age of the oldest write not yet backed up", lag);
        let is_failing = u64::from(!backup.error.is_empty());
        page.gauge("quorate_backup_failing", "1 while the continuous backup fails", is_failing);
    }
}

fn access(page: &mut Page, gate: &Gate) {
    if let Some(tls) = &gate.tls {
        let help = "Unix time at which this member's certificate or its CA expires";
        page.gauge("quorate_tls_certificate_expiry_seconds", help, tls.ends_s());
    }
    let help = "Calls and messages that were served without TLS or without a known caller";
    page.counter("quorate_insecure_calls_total", help, gate.insecure_calls.load(Ordering::Relaxed));
    let counts = gate.refused.iter().map(|count| count.load(Ordering::Relaxed));
    let help = "Calls refused for who made them, or for a caller's limit";
    page.counters(
        ("quorate_refused_calls_total", "reason"),
        help,
        refusal::REASONS.iter().zip(counts),
    );
}

fn raft(page: &mut Page, api: &ApiContext) {
    let status = api.core.raft.status();
    let age = api.core.raft.place().leader_age;
    let leads = u64::from(status.state == raft::MemberState::Leader);
    page.gauge("quorate_raft_is_leader", "1 while this member leads", leads);
    page.gauge(
        "quorate_raft_has_leader",
        "1 while this member knows a leader that a quorum answers",
        u64::from(api.core.readiness().writable),
    );
    page.gauge("quorate_raft_term", "Newest Raft term seen", status.term);
    let indexes = [
        ("quorate_raft_last_log_index", "Newest entry in the log", status.last_log),
        ("quorate_raft_committed_index", "Newest entry known to be committed", status.committed),
        ("quorate_raft_applied_index", "Newest entry applied", status.applied),
        ("quorate_raft_snapshot_index", "Newest entry inside a snapshot", status.snapshot),
        ("quorate_raft_purged_index", "Newest entry no longer in the log", status.purged),
    ];
    for (name, help, index) in indexes {
        page.gauge(name, help, index.unwrap_or_default());
    }
    page.gauge("quorate_raft_log_bytes", "Bytes of the log on disk", status.log_bytes);
    page.gauge(
        "quorate_raft_disk_low",
        "1 while writes are refused because the disk is nearly full",
        u64::from(status.disk_low),
    );
    let age = age.map_or(0, |age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX));
    page.gauge("quorate_raft_leader_age_milliseconds", "Time since the leader was heard", age);
    counters(page, &status.counters);
}

fn counters(page: &mut Page, counters: &raft::Counters) {
    let rows = [
        ("quorate_raft_applied_entries_total", "Entries applied", counters.applied_entries),
        ("quorate_raft_log_syncs_total", "Syncs of the log", counters.log_syncs),
        (
            "quorate_raft_log_written_bytes_total",
            "Bytes written to the log",
            counters.log_written_bytes,
        ),
        ("quorate_raft_proposals_total", "Proposals made here", counters.proposals),
        (
            "quorate_raft_proposals_refused_total",
            "Proposals refused here",
            counters.proposals_refused,
        ),
        ("quorate_raft_read_rounds_total", "Rounds that confirmed reads", counters.read_rounds),
        ("quorate_raft_reads_total", "Linearizable reads", counters.reads),
        (
            "quorate_raft_attestations_checked_total",
            "Attestations compared",
            counters.attestations_checked,
        ),
        (
            "quorate_raft_attestations_skipped_total",
            "Attestations too old to compare",
            counters.attestations_skipped,
        ),
        ("quorate_raft_snapshots_written_total", "Snapshots written", counters.snapshots_written),
        (
            "quorate_raft_snapshots_installed_total",
            "Snapshots received and installed",
            counters.snapshots_installed,
        ),
        (
            "quorate_raft_fast_elections_total",
            "Elections called because the leader's process was gone",
            counters.fast_elections,
        ),
    ];
    for (name, help, value) in rows {
        page.counter(name, help, value);
    }
    page.gauge(
        "quorate_raft_log_sync_max_microseconds",
        "Longest sync of the log",
        counters.sync_max_us,
    );
}

fn state(page: &mut Page, api: &ApiContext) {
    let view = api.core.views.now();
    page.gauge("quorate_state_revision", "Accepted commands", view.state.revision().0);
    let counts = view.state.counts();
    let phases = [
        ("buffered", counts.buffered),
        ("to_watch", counts.to_watch),
        ("watched", counts.watched),
        ("to_release", counts.to_release),
    ];
    let phases = phases.map(|(phase, count)| (phase, u64::from(count)));
    page.gauges(("quorate_channels", "phase"), "Channels by phase", phases);
    let statuses =
        [("up", NodeStatus::Up), ("stopping", NodeStatus::Stopping), ("down", NodeStatus::Down)];
    let nodes = statuses.map(|(name, status)| {
        let count = api.core.history.ended.nodes_with(&view.state, status);
        (name, u64::try_from(count).unwrap_or(u64::MAX))
    });
    page.gauges(("quorate_nodes", "status"), "Worker nodes by status", nodes);
}

fn keys(page: &mut Page, api: &ApiContext) {
    let state = api.core.views.now().state;
    let keys = state.keys();
    let number = |count: usize| u64::try_from(count).unwrap_or(u64::MAX);
    page.gauge("quorate_keys", "Keys kept for etcd clients", number(keys.len()));
    page.gauge("quorate_key_bytes", "Bytes that these keys and their values take", keys.bytes());
    page.gauge("quorate_key_quota_bytes", "Bytes that they may take", state.key_quota());
    page.gauge(
        "quorate_key_history_bytes",
        "Bytes of their history",
        state.keys().history_size().1,
    );
    let revision = u64::try_from(keys.revision().0).unwrap_or_default();
    page.gauge("quorate_key_revision", "Revision of the key space", revision);
    page.gauge("quorate_leases", "Leases of etcd clients", number(keys.lease_count()));
}

fn leader(page: &mut Page, api: &ApiContext) {
    let totals = &api.core.totals;
    let load = |value: &std::sync::atomic::AtomicU64| value.load(Ordering::Relaxed);
    let streams = api.core.leading().map_or(0, |leader| leader.dispatch.streams());
    let streams = u64::try_from(streams).unwrap_or(u64::MAX);
    page.counter(
        "quorate_sessions_replaced_total",
        "Sessions ended because another process registered under the name or address",
        load(&api.replaced),
    );
    page.gauge("quorate_session_streams", "Streams of workers open here", streams);
    page.counter(
        "quorate_session_strays_total",
        "Channels that workers said they run without being told to",
        load(&api.strays),
    );
    page.counter("quorate_plan_rounds_total", "Rounds of planning", load(&totals.rounds));
    page.counter("quorate_plan_microseconds_total", "Time spent planning", load(&totals.plan_us));
    page.gauge(
        "quorate_plan_max_microseconds",
        "Longest plan of this process",
        load(&totals.plan_max_us),
    );
    page.counter("quorate_decisions_total", "Decisions proposed", load(&totals.decisions));
    page.counter("quorate_moves_total", "Moves taken", load(&totals.moves));
    page.counter(
        "quorate_decision_lag_revisions_total",
        "Revisions applied between planning and judging a decision",
        load(&totals.lag_revisions),
    );
    let help = "Moves refused by apply, by reason";
    page.counters(("quorate_moves_refused_total", "reason"), help, totals.refusals.lock().clone());
}

fn cleanups(page: &mut Page, api: &ApiContext) {
    let state = api.core.views.now().state;
    let number = |count: usize| u64::try_from(count).unwrap_or(u64::MAX);
    page.gauge("quorate_cleaners", "Cleaners registered", number(state.cleaners().count()));
    let streams = api.core.leading().map_or(0, |leader| leader.cleaners.count());
    page.gauge("quorate_cleaner_streams", "Streams of cleaners open here", streams);
    let waiting = number(state.effects().count());
    page.gauge("quorate_cleanups_waiting", "Former owners that wait for clean-up", waiting);
    let done = [("at_once", &api.core.cleanups.at_once), ("told", &api.core.cleanups.told)];
    let done = done.map(|(how, count)| (how, count.load(Ordering::Relaxed)));
    let help = "Clean-ups completed here: at once without a cleaner, or as told";
    page.counters(("quorate_cleanups_done_total", "how"), help, done);
}
