//! `/metrics` of the etcd port: the series that etcd's alerts and dashboard read. One that has no
//! counterpart here is left out, and not made up.

use std::sync::atomic::{AtomicUsize, Ordering};

use coordinator::Core;
use etcd::Traffic;
use prometheus_client::metrics::counter::ConstCounter;
use tonic::Code;

use super::page::Page;
use super::table::etcd_port;
use crate::descriptors;

pub(crate) fn render(core: &Core, traffic: &Traffic) -> Result<String, std::fmt::Error> {
    let mut page = Page::default();
    server(&mut page, core, traffic);
    keys(&mut page, core);
    network(&mut page, core, traffic);
    calls(&mut page, traffic);
    process(&mut page);
    page.text()
}

fn server(page: &mut Page, core: &Core, traffic: &Traffic) {
    let status = core.raft.status();
    let is = |state| u64::from(status.state == state);
    let has_leader = core.readiness().writable.into();
    page.value(etcd_port::SERVER_HAS_LEADER, has_leader);
    page.value(etcd_port::SERVER_IS_LEADER, is(raft::MemberState::Leader));
    page.value(etcd_port::SERVER_IS_LEARNER, is(raft::MemberState::Learner));
    let changes = traffic.leader_changes.load(Ordering::Relaxed);
    page.value(etcd_port::SERVER_LEADER_CHANGES_SEEN, changes);
    let id = [(format!("{:x}", status.member), 1)];
    page.values(etcd_port::SERVER_ID, id);
    let [last, committed, applied] =
        [status.last_log, status.committed, status.applied].map(Option::unwrap_or_default);
    page.value(etcd_port::SERVER_PROPOSALS_COMMITTED, committed);
    page.value(etcd_port::SERVER_PROPOSALS_APPLIED, applied);
    let pending = last.saturating_sub(committed);
    page.value(etcd_port::SERVER_PROPOSALS_PENDING, pending);
    let failed = core.proposer.counters().failed.load(Ordering::Relaxed);
    page.value(etcd_port::SERVER_PROPOSALS_FAILED, failed);
    let syncs = core.raft.sync_times().0.clone();
    page.add(etcd_port::DISK_WAL_FSYNC_DURATION_SECONDS, syncs);
}

fn keys(page: &mut Page, core: &Core) {
    let state = core.views.now().state;
    let (keys, quota) = (state.keys(), state.key_quota());
    page.value(etcd_port::SERVER_QUOTA_BACKEND_BYTES, quota);
    for metric in
        [etcd_port::MVCC_DB_TOTAL_SIZE_IN_BYTES, etcd_port::MVCC_DB_TOTAL_SIZE_IN_USE_IN_BYTES]
    {
        page.value(metric, keys.bytes());
    }
    let (count, revision) = (keys.len().try_into().unwrap_or(u64::MAX), keys.revision().0);
    page.value(etcd_port::DEBUGGING_MVCC_KEYS, count);
    page.value(etcd_port::DEBUGGING_MVCC_CURRENT_REVISION, revision.unsigned_abs());
}

fn network(page: &mut Page, core: &Core, traffic: &Traffic) {
    let load = |bytes: &AtomicUsize| bytes.load(Ordering::Relaxed).try_into().unwrap_or(u64::MAX);
    let (received, sent) = (load(&traffic.received_bytes), load(&traffic.sent_bytes));
    page.value(etcd_port::NETWORK_CLIENT_GRPC_RECEIVED_BYTES, received);
    page.value(etcd_port::NETWORK_CLIENT_GRPC_SENT_BYTES, sent);
    let links = core.raft.links();
    let links = links.iter().map(|(member, link)| (format!("{member:x}"), link));
    let failures = links.clone().map(|(to, link)| (to, link.failures));
    page.values(etcd_port::NETWORK_PEER_SENT_FAILURES, failures);
    let bytes = |of: fn(&raft::Link) -> usize| {
        links.clone().map(move |(peer, link)| (peer, u64::try_from(of(link)).unwrap_or(u64::MAX)))
    };
    let (sent, received) = (bytes(|link| link.sent_bytes), bytes(|link| link.received_bytes));
    page.values(etcd_port::NETWORK_PEER_SENT_BYTES, sent);
    page.values(etcd_port::NETWORK_PEER_RECEIVED_BYTES, received);
    let times = links.map(|(to, link)| ([to], link.round_trips.0.clone()));
    page.series(etcd_port::NETWORK_PEER_ROUND_TRIP_TIME_SECONDS, times);
}

fn calls(page: &mut Page, traffic: &Traffic) {
    let (mut started, mut handled, mut times) = (Vec::new(), Vec::new(), Vec::new());
    for (values, mut calls) in traffic.calls() {
        let labels = values.map(String::from);
        // The dashboard takes open streams as started less handled, which needs both series.
        calls.handled.entry(Code::Ok.into()).or_default();
        for (code, count) in calls.handled {
            let code = match Code::from_i32(code) {
                Code::Ok => String::from("OK"),
                Code::Cancelled => String::from("Canceled"),
                code => format!("{code:?}"),
            };
            let [service, method, kind] = labels.clone();
            handled.push(([code, service, method, kind], ConstCounter::new(count)));
        }
        times.extend((calls.started > 0).then(|| (labels.clone(), calls.times.0)));
        started.push((labels, ConstCounter::new(calls.started)));
    }
    page.series(etcd_port::GRPC_SERVER_STARTED, started);
    page.series(etcd_port::GRPC_SERVER_HANDLED, handled);
    page.series(etcd_port::GRPC_SERVER_HANDLING_SECONDS, times);
}

fn process(page: &mut Page) {
    let (open, allowed) = descriptors::count();
    page.value(etcd_port::PROCESS_OPEN_FDS, open);
    page.value(etcd_port::PROCESS_MAX_FDS, allowed);
    if let Some(bytes) = memory::system::resident_bytes() {
        page.value(etcd_port::PROCESS_RESIDENT_MEMORY_BYTES, bytes);
    }
}
