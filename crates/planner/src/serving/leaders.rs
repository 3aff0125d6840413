//! Reports what the leaders of shards do not know yet. Nothing is decided here: they are told by
//! directives, which are derived.

use state::ids::Shard;
use state::items::ShardKey;

use super::report::{QueryReport, QueryStage, QueryWaiting, QueryWhy};
use super::unsettled::{self, Unsettled};
use crate::view::View;

/// Loads that are looked at in one plan.
const LOADS_MAX: usize = 1_000;

pub(super) fn report(view: &View<'_>, unsettled: &Unsettled, report: &mut QueryReport) {
    let state = view.state;
    let loads = unsettled::loads(state, &unsettled.preparing);
    let waiting = loads.filter(|load| load.is_loading() || load.next.is_some());
    for load in waiting.take(LOADS_MAX) {
        for replica in &load.replicas {
            for (shard, _) in (0_u16..).map(Shard).zip(state.wanted(load.collection)) {
                let shard = ShardKey { replica: *replica, shard };
                let Some(leader) = state.shard_leader(shard) else { continue };
                let known = state.shard_view(shard);
                if known.acked < known.must.max(known.prepared) {
                    let why = QueryWhy::NotKnown { shard, leader };
                    report.waits(QueryWaiting {
                        collection: Some(load.collection),
                        replica: Some(*replica),
                        ..QueryWaiting::new(QueryStage::Leaders, why)
                    });
                }
            }
        }
    }
}
