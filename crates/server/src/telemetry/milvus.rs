//! Metrics of every Milvus that has keys here. No label names a channel or a collection: there may
//! be tens of thousands.

use api::ApiContext;
use coordinator::view::View;
use milvus_guard::Milvus;
use prometheus_client::metrics::gauge::ConstGauge;
use proto::v1::MilvusOverview;

use super::Page;
use super::table::clients;

pub(super) fn render(page: &mut Page, api: &ApiContext, view: &View) {
    let found = Milvus::find(&view.state, api.core.time(view), "");
    let heard = found.into_iter().map(|milvus| milvus.heard(Some(api.core.hearing())));
    let mut all = Vec::from_iter(heard.map(|milvus| milvus.checkup().overview));
    // Two roots may be shown alike, and a series must not appear twice.
    all.dedup_by(|one, other| one.root == other.root);
    let mut processes = Vec::new();
    for (root, role) in all.iter().flat_map(|it| it.roles.iter().map(|role| (&it.root, role))) {
        for (state, count) in [("alive", role.alive), ("down", role.down)] {
            let labels = [root.as_str(), &role.role, state].map(String::from);
            processes.push((labels, ConstGauge::new(count)));
        }
    }
    page.series(clients::MILVUS_PROCESSES, processes);
    let mut gauge = |metric, value: fn(&MilvusOverview) -> u64| {
        page.values(metric, all.iter().map(|it| (&it.root, value(it))));
    };
    gauge(clients::MILVUS_COLLECTIONS, |it| it.collections);
    gauge(clients::MILVUS_CHANNELS, |it| it.channels);
    gauge(clients::MILVUS_CHANNELS_ORPHANED, |it| it.channels_orphaned);
    gauge(clients::MILVUS_CHANNELS_STALLED, |it| it.channels_stalled);
    gauge(clients::MILVUS_CHECKPOINT_AGE_SECONDS, |it| {
        it.oldest_checkpoint_age_ms.unwrap_or_default() / 1_000
    });
}
