//! Metrics of the query side.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use api::ApiContext;
use state::State;
use state::node::{Node, NodeStatus, Role};

use super::Page;

pub(super) fn render(page: &mut Page, api: &ApiContext) {
    let state = api.core.views.now().state;
    catalogue(page, &state);
    items(page, &state);
    nodes(page, &state);
    workers(page, &state);
    let proxies = api.proxies.load(Ordering::Relaxed);
    page.gauge("quorate_proxies", "Proxies that watch shard leaders here", proxies);
    page.counter(
        "quorate_session_stray_items_total",
        "Items that query nodes said they serve without being told to",
        api.stray_items.load(Ordering::Relaxed),
    );
    page.counter(
        "quorate_capacity_ignored_total",
        "Reports of query nodes with an impossible capacity",
        api.impossible_capacity_reports.load(Ordering::Relaxed),
    );
}

fn number(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}

fn catalogue(page: &mut Page, state: &State) {
    let loads = number(state.load_count());
    let loading = number(state.loads().filter(|load| load.is_loading()).count());
    let all = number(state.collection_count());
    let statuses = [
        ("not_loaded", all.saturating_sub(loads)),
        ("loading", loading),
        ("loaded", loads.saturating_sub(loading)),
    ];
    let help = "Collections of the catalogue by status";
    page.gauges(("quorate_collections", "status"), help, statuses);
    let segments = number(state.segment_count());
    page.gauge("quorate_segments", "Sealed segments of the catalogue and of targets", segments);
}

fn items(page: &mut Page, state: &State) {
    let (mut wanted, mut placed, mut served) = (0_u64, 0_u64, 0_u64);
    let sum = |counts: &[state::items::counts::ShardCounts]| -> u64 {
        counts.iter().map(|shard| u64::from(shard.any)).sum()
    };
    for replica in state.replicas() {
        wanted += sum(state.wanted(replica.collection));
        if let Some(counts) = state.replica_counts(replica.replica) {
            placed += sum(&counts.placed);
            served += sum(&counts.served);
        }
    }
    let states = [
        ("serving", served),
        ("loading", number(state.pending_items().count())),
        ("lacking", wanted.saturating_sub(placed)),
        ("leaving", number(state.leaving_count())),
    ];
    page.gauges(("quorate_items", "state"), "Channels and segments of replicas by state", states);
    let lacking = number(state.lacking().count());
    page.gauge("quorate_replicas_lacking", "Replicas of which something has no place", lacking);
}

fn nodes(page: &mut Page, state: &State) {
    let mut groups: BTreeMap<String, u64> = BTreeMap::new();
    let (mut used, mut overhead, mut capacity) = (0_u64, 0_u64, 0_u64);
    let nodes = state.nodes().filter(|node| node.registration.role == Role::Query);
    for node in nodes.filter(|node| node.status != NodeStatus::Down) {
        let group = state.group_of(node.node).map(ToString::to_string).unwrap_or_default();
        *groups.entry(group).or_default() += 1;
        used += state.node_items(node.node).map_or(0, |items| items.bytes);
        overhead += state.overhead_bytes(node.node);
        capacity += state.capacity(node.node).map_or(0, |capacity| capacity.bytes);
    }
    let help = "Query nodes by resource group; empty: in none";
    page.gauges(("quorate_query_nodes", "group"), help, groups);
    let kinds = [("used", used), ("overhead", overhead), ("capacity", capacity)];
    page.gauges(("quorate_query_memory_bytes", "kind"), "Memory of query nodes", kinds);
}

/// By name, which unlike the node id stays the same over restarts.
fn workers(page: &mut Page, state: &State) {
    let mut series = |name, help, value: &dyn Fn(&Node) -> Option<u64>| {
        let live = state.nodes().filter(|node| node.status != NodeStatus::Down);
        let rows = live.filter_map(|node| Some((&node.registration.name, value(node)?)));
        page.gauges((name, "worker"), help, rows);
    };
    let help = "Silence of a worker, as far as it is in the log";
    series("quorate_worker_silent_milliseconds", help, &|node| Some(node.silent_ms));
    series("quorate_worker_items", "Data channels, or items, that a worker has", &|node| {
        let items = state.node_items(node.node).map_or(0, |it| it.items.len());
        Some(number(items + state.channels_of(node.node).count()))
    });
    series("quorate_worker_memory_bytes", "Memory that a query worker has", &|node| {
        state.capacity(node.node).map(|capacity| capacity.bytes)
    });
    let help = "Memory that a query worker uses, for its items and beside them";
    series("quorate_worker_memory_used_bytes", help, &|node| {
        let used = state.held_bytes(node.node).saturating_add(state.overhead_bytes(node.node));
        (node.registration.role == Role::Query).then_some(used)
    });
}
