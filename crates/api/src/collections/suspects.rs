//! The items that were being loaded when a node died, with the evidence.

use std::cmp::Reverse;

use proto::v1;
use state::State;
use state::ids::CollectionId;
use state::items::Item;
use state::items::suspects::{CollectionItem, Death, Suspect, SuspectStatus};

const LISTED_MAX: usize = 1_000;

/// Those of one collection, or of all; without a header.
#[must_use]
pub fn list(state: &State, collection: Option<CollectionId>) -> v1::ListSuspectsResponse {
    let meant = state.suspects().filter(|(of, _)| collection.is_none_or(|it| it == of.collection));
    let mut all = Vec::from_iter(meant);
    all.sort_by_key(|(_, suspect)| Reverse(suspect.failed_trials));
    let listed = all.iter().take(LISTED_MAX).map(|(of, suspect)| wire(state, **of, suspect));
    let total = u64::try_from(all.len()).unwrap_or(u64::MAX);
    v1::ListSuspectsResponse { header: None, suspects: listed.collect(), total }
}

fn wire(state: &State, of: CollectionItem, suspect: &Suspect) -> v1::Suspect {
    let item = match of.item {
        Item::Segment(segment) => Some(v1::suspect::Item::SegmentId(segment.0)),
        Item::Channel(shard) => {
            let channel = state.collection(of.collection).and_then(|it| it.channel_of(shard));
            channel.map(|name| v1::suspect::Item::Channel(name.to_string()))
        }
    };
    let quarantined_until_ms = match suspect.status {
        SuspectStatus::Quarantined { until } => until.0,
        SuspectStatus::Suspected | SuspectStatus::FailedTrial | SuspectStatus::Excused => 0,
    };
    let death = |Death { worker, at, cause, loads, .. }: &Death| v1::Death {
        worker: worker.to_string(),
        at_ms: at.0,
        cause: cause.to_string(),
        other_loads: loads.saturating_sub(1),
    };
    v1::Suspect {
        collection_id: of.collection.0,
        item,
        quarantined_until_ms,
        failed_trials: suspect.failed_trials,
        deaths: suspect.deaths.iter().map(death).collect(),
    }
}
