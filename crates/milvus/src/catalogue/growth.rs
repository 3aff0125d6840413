//! The rows of growing segments, which balancers count for the leader of their shard. A leader
//! only says how many the shard has, so its segments get equal shares. Other rows make no target.

use state::catalog::{CatalogChange, GrowingSpec, PRESENT};
use state::ids::{CollectionId, Shard};
use state::limits::{CATALOG_SEGMENTS_MAX, SEGMENT_ROWS_MAX};
use state::serving::command::QueryCommand;

use crate::cluster::Cluster;
use crate::error::Error;
use crate::host::Host;

/// A shard's rows are recorded when they differ by more than this, and by more than a quarter.
const NOISE_ROWS: u64 = 1_000;

impl<H: Host> Cluster<H> {
    /// Only within a refresh: beside one, it could bring back a segment that was just removed.
    pub(super) async fn record_growth(&self, collection: CollectionId) -> Result<(), Error> {
        for grow in self.growth(collection).chunks(CATALOG_SEGMENTS_MAX) {
            let (put, grow, remove) = (Vec::new(), grow.to_vec(), Vec::new());
            let changes = vec![CatalogChange::Segments { collection, put, grow, remove }];
            self.record(QueryCommand::PutCatalog { changes }).await?;
        }
        Ok(())
    }

    fn growth(&self, collection: CollectionId) -> Vec<GrowingSpec> {
        let (state, found) = (self.host.state(), self.published.borrow().found.clone());
        let channels = state.collection(collection).into_iter().flat_map(|it| &it.channels);
        let mut grow = Vec::new();
        for (shard, channel) in (0_u16..).map(Shard).zip(channels) {
            let own = Vec::from_iter(state.growing_of(collection).filter(|it| it.1.shard == shard));
            // During a hand-off the leader still has the rows of what was sealed.
            if own.iter().any(|(_, growing)| growing.until != PRESENT) {
                continue;
            }
            let views = found.values().filter_map(|has| has.views.get(channel.name.as_str()));
            let said = views.map(|view| view.growing_rows).max();
            let recorded = own.iter().map(|(_, it)| it.rows).fold(0, u64::saturating_add);
            let Some(rows) = said.and_then(|said| new_share(recorded, said, own.len())) else {
                continue;
            };
            grow.extend(own.into_iter().map(|(segment, growing)| GrowingSpec {
                segment,
                partition: growing.partition,
                channel: channel.name.clone(),
                rows,
            }));
        }
        grow
    }
}

/// The rows of each segment, unless their sum would stay within the noise band.
fn new_share(recorded: u64, said: u64, segments: usize) -> Option<u64> {
    let segments = u64::try_from(segments).ok()?;
    let share = said.checked_div(segments)?.min(SEGMENT_ROWS_MAX);
    let difference = share.saturating_mul(segments).abs_diff(recorded);
    (difference > NOISE_ROWS.max(recorded / 4)).then_some(share)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steady_inserts_are_recorded_ever_more_rarely() {
        let (mut recorded, mut writes) = (0, 0);
        for said in (0..=1_000_000).step_by(100) {
            if let Some(share) = new_share(recorded, said, 3) {
                (recorded, writes) = (3 * share, writes + 1);
            }
        }
        assert!(recorded >= 800_000 && writes <= 30, "{recorded} rows by {writes} writes");
    }

    #[test]
    fn what_cannot_be_recorded_exactly_is_not_recorded_again() {
        assert_eq!(new_share(SEGMENT_ROWS_MAX, u64::MAX, 1), None);
        assert_eq!(new_share(0, 3_000, 4_000), None);
        assert_eq!(new_share(0, 3_000, 0), None);
    }
}
