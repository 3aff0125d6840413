//! Metrics of the query side.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use api::ApiContext;
use coordinator::verdict::survey::ItemCounts;
use prometheus_client::metrics::gauge::ConstGauge;
use state::State;
use state::node::{Node, NodeStatus, Role};

use super::Page;
use super::table::workers;

pub(super) fn render(page: &mut Page, api: &ApiContext, state: &State) {
    catalogue(page, state);
    items(page, api, state);
    nodes(page, state);
    each_worker(page, state);
    demands(page, api, state);
    let proxies = api.proxies.load(Ordering::Relaxed);
    page.value(workers::PROXIES, proxies);
    page.value(workers::SESSION_STRAY_ITEMS, api.stray_items.load(Ordering::Relaxed));
    page.value(workers::CAPACITY_IGNORED, api.impossible_capacity_reports.load(Ordering::Relaxed));
}

fn demands(page: &mut Page, api: &ApiContext, state: &State) {
    let totals = &api.core.totals;
    let events = [
        ("loaded", &totals.demand_loads),
        ("released", &totals.demand_releases),
        ("refused", &totals.demand_refusals),
    ];
    page.values(workers::ON_DEMAND, events.map(|(event, it)| (event, it.load(Ordering::Relaxed))));
    let spare = api.core.leading().map(|leader| leader.spare_bytes(state, api.core.clock.stamp()));
    let rows = spare.into_iter().flatten();
    let rows = rows.map(|(group, bytes)| ([group.to_string()], ConstGauge::new(bytes)));
    page.series(workers::QUERY_MEMORY_SPARE_BYTES, rows);
}

fn number(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}

fn catalogue(page: &mut Page, state: &State) {
    let loads = number(state.load_count());
    let loading = number(state.loading_count());
    let all = number(state.collection_count());
    let statuses = [
        ("not_loaded", all.saturating_sub(loads)),
        ("loading", loading),
        ("loaded", loads.saturating_sub(loading)),
    ];
    page.values(workers::COLLECTIONS, statuses);
    let segments = number(state.segment_count());
    page.value(workers::SEGMENTS, segments);
}

fn items(page: &mut Page, api: &ApiContext, state: &State) {
    let ItemCounts { wanted, placed, served } = api.core.survey.lock().of(state).items;
    let states = [
        ("serving", served),
        ("loading", number(state.pending_items().count())),
        ("lacking", wanted.saturating_sub(placed)),
        ("leaving", number(state.leaving_count())),
    ];
    page.values(workers::ITEMS, states);
    let lacking = number(state.lacking().count());
    page.value(workers::REPLICAS_LACKING, lacking);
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
    page.values(workers::QUERY_NODES, groups);
    let kinds = [("used", used), ("overhead", overhead), ("capacity", capacity)];
    page.values(workers::QUERY_MEMORY_BYTES, kinds);
}

/// By name, which unlike the node id stays the same over restarts.
fn each_worker(page: &mut Page, state: &State) {
    let mut series = |metric, value: &dyn Fn(&Node) -> Option<u64>| {
        let live = state.nodes().filter(|node| node.status != NodeStatus::Down);
        let rows = live.filter_map(|node| Some((&node.registration.name, value(node)?)));
        page.values(metric, rows);
    };
    series(workers::WORKER_SILENT_MILLISECONDS, &|node| Some(node.silent_ms));
    series(workers::WORKER_ITEMS, &|node| {
        let items = state.node_items(node.node).map_or(0, |it| it.items.len());
        Some(number(items + state.channels_of(node.node).count()))
    });
    series(workers::WORKER_MEMORY_BYTES, &|node| {
        state.capacity(node.node).map(|capacity| capacity.bytes)
    });
    series(workers::WORKER_MEMORY_USED_BYTES, &|node| {
        let used = state.held_bytes(node.node).saturating_add(state.overhead_bytes(node.node));
        (node.registration.role == Role::Query).then_some(used)
    });
}
