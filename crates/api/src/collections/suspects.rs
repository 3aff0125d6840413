//! The items that were being loaded when a node died, with the evidence.

use std::cmp::Reverse;

use proto::v1;
use state::State;
use state::epoch::Timestamp;
use state::ids::CollectionId;
use state::items::Item;
use state::items::suspects::{CollectionItem, Death, Suspect, SuspectStatus};

const LISTED_MAX: usize = 1_000;

use crate::dated::Dated;

/// Those of one collection, or of all; without a header.
#[must_use]
pub fn list(
    state: &State,
    collection: Option<CollectionId>,
    now: Timestamp,
) -> v1::ListSuspectsResponse {
    let items = state.suspects().map(|(of, suspect)| (of.collection, item(state, *of), suspect));
    let channels = state.suspect_channels(now).map(|(channel, suspect)| {
        let item = v1::suspect::Item::Channel(channel.spec.name.to_string());
        (channel.spec.collection, Some(item), suspect)
    });
    let meant = items.chain(channels).filter(|(of, ..)| collection.is_none_or(|it| it == *of));
    let mut all = Vec::from_iter(meant);
    all.sort_by_key(|(.., suspect)| Reverse(suspect.failed_trials));
    let total = u64::try_from(all.len()).unwrap_or(u64::MAX);
    let listed =
        all.into_iter().take(LISTED_MAX).map(|(of, item, suspect)| wire(of, item, suspect));
    v1::ListSuspectsResponse {
        header: None,
        suspects: Vec::from_iter(listed).dated(&state.calendar()),
        total,
    }
}

fn item(state: &State, of: CollectionItem) -> Option<v1::suspect::Item> {
    match of.item {
        Item::Segment(segment) => Some(v1::suspect::Item::SegmentId(segment.0)),
        Item::Channel(shard) => {
            let channel = state.collection(of.collection).and_then(|it| it.channel_of(shard));
            channel.map(|name| v1::suspect::Item::Channel(name.to_string()))
        }
    }
}

fn wire(of: CollectionId, item: Option<v1::suspect::Item>, suspect: &Suspect) -> v1::Suspect {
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
        collection_id: of.0,
        item,
        quarantined_until_ms,
        failed_trials: suspect.failed_trials,
        deaths: suspect.deaths.iter().map(death).collect(),
    }
}
