//! What the leader of each shard knows of it: which views are to be fetched, and what is to be said
//! of those that were. Pure. One fetch at a time for each shard, and only of the newest view.
//! Called by duties.rs.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::proto::ViewAck;
use crate::query::item::ItemId;

/// Acknowledgements in one report; the others follow in the next.
const REPORT_VIEWS_MAX: usize = 1_000;
/// A channel's acknowledgement stays open while the shard's deletions are loaded. In a busy group
/// each verdict names a newer revision, so without a pause fetches and reports would chase it.
const OPEN_PAUSE: Duration = Duration::from_millis(250);
/// So many fetches are made without that pause.
const OPEN_AT_ONCE: u32 = 3;

/// A view to be fetched; `serial` comes back with it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Fetch {
    pub(crate) shard: ItemId,
    pub(crate) min_revision: u64,
    pub(crate) serial: u64,
    /// Before it is asked for.
    pub(crate) pause: Duration,
}

#[derive(Debug, Default)]
struct Shard {
    known: u64,
    wanted: u64,
    /// Fetches since the acknowledgement of the channel was left open; none: it is not.
    while_open: Option<u32>,
    /// Serial of the fetch under way, and the revision it asks for.
    fetching: Option<(u64, u64)>,
}

/// The shards whose channels this node serves or loads.
#[derive(Debug, Default)]
pub(crate) struct Views {
    shards: BTreeMap<ItemId, Shard>,
    /// What is to be said, by shard.
    due: BTreeMap<ItemId, u64>,
    serial: u64,
}

impl Views {
    /// A view of at least this revision is wanted. `held`: the channel is served; if it is only
    /// being loaded, its load fetches one.
    pub(crate) fn want(&mut self, shard: &ItemId, revision: u64, held: bool) -> Option<Fetch> {
        let entry = self.shards.entry(shard.clone()).or_default();
        entry.wanted = entry.wanted.max(revision);
        if held { self.fetch(shard) } else { None }
    }

    /// The acknowledgement of the channel was answered: left open, or settled.
    pub(crate) fn judged(&mut self, shard: &ItemId, is_open: bool) {
        if let Some(entry) = self.shards.get_mut(shard) {
            entry.while_open = is_open.then(|| entry.while_open.unwrap_or_default());
        }
    }

    /// The channel was loaded, with a view of this revision if it was fetched for it.
    pub(crate) fn loaded(&mut self, shard: &ItemId, revision: Option<u64>) -> Option<Fetch> {
        let entry = self.shards.entry(shard.clone()).or_default();
        entry.known = entry.known.max(revision.unwrap_or_default());
        self.fetch(shard)
    }

    /// A fetch ended, none: without a view. True if more is known than before.
    pub(crate) fn fetched(
        &mut self,
        shard: &ItemId,
        serial: u64,
        revision: Option<u64>,
    ) -> (bool, Option<Fetch>) {
        let Some(entry) = self.shards.get_mut(shard) else { return (false, None) };
        let Some((_, asked)) = entry.fetching.take_if(|(current, _)| *current == serial) else {
            return (false, None);
        };
        // A failed one is tried again with the next report.
        let Some(revision) = revision else { return (false, None) };
        let more = revision > entry.known;
        entry.known = entry.known.max(revision);
        if entry.wanted <= asked {
            // This was the answer, whatever its own revision: a view may be older than the group.
            entry.wanted = 0;
        }
        self.due.insert(shard.clone(), entry.known);
        (more, self.fetch(shard))
    }

    /// Fetches that failed, and are to be tried again for the channels that are served.
    pub(crate) fn retry(&mut self, held: impl Fn(&ItemId) -> bool) -> Vec<Fetch> {
        let behind = |(shard, entry): &(&ItemId, &Shard)| {
            entry.fetching.is_none() && entry.wanted > entry.known && held(shard)
        };
        let shards = self.shards.iter().filter(behind).map(|(shard, _)| shard.clone());
        let shards: Vec<ItemId> = shards.collect();
        shards.iter().filter_map(|shard| self.fetch(shard)).collect()
    }

    /// The view that is known of a shard; 0: none.
    pub(crate) fn known(&self, shard: &ItemId) -> u64 {
        self.shards.get(shard).map_or(0, |entry| entry.known)
    }

    /// The channel is not served any more.
    pub(crate) fn forget(&mut self, shard: &ItemId) {
        self.shards.remove(shard);
        self.due.remove(shard);
    }

    pub(crate) fn clear(&mut self) {
        self.shards.clear();
        self.due.clear();
    }

    /// Another coordinator may listen now, which heard of none of them.
    pub(crate) fn say_again(&mut self) {
        let known = self.shards.iter().filter(|(_, entry)| entry.known > 0);
        self.due = known.map(|(shard, entry)| (shard.clone(), entry.known)).collect();
    }

    pub(crate) fn has_unsent(&self) -> bool {
        !self.due.is_empty()
    }

    /// What the next report says.
    pub(crate) fn report(&mut self) -> Vec<ViewAck> {
        let mut acks = Vec::new();
        while acks.len() < REPORT_VIEWS_MAX
            && let Some((shard, revision)) = self.due.pop_first()
        {
            let Some(channel) = shard.channel_name() else { continue };
            let (replica_id, channel) = (shard.replica_id, channel.to_owned());
            acks.push(ViewAck { replica_id, channel, revision });
        }
        acks
    }

    fn fetch(&mut self, shard: &ItemId) -> Option<Fetch> {
        let entry = self.shards.get_mut(shard)?;
        if entry.fetching.is_some() || entry.wanted <= entry.known {
            return None;
        }
        self.serial += 1;
        let (min_revision, serial) = (entry.wanted, self.serial);
        entry.fetching = Some((serial, min_revision));
        entry.while_open = entry.while_open.map(|fetches| fetches.saturating_add(1));
        let pause = if entry.while_open > Some(OPEN_AT_ONCE) { OPEN_PAUSE } else { Duration::ZERO };
        Some(Fetch { shard: shard.clone(), min_revision, serial, pause })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shard() -> ItemId {
        ItemId::channel(1, "c")
    }

    fn said(views: &mut Views) -> Vec<u64> {
        views.report().into_iter().map(|ack| ack.revision).collect()
    }

    #[test]
    fn one_fetch_at_a_time_and_then_only_the_newest() {
        let mut views = Views::default();
        let first = views.want(&shard(), 5, true).expect("nothing is known");
        assert_eq!(first.min_revision, 5);
        assert_eq!(views.want(&shard(), 6, true), None);
        assert_eq!(views.want(&shard(), 8, true), None);
        let (more, next) = views.fetched(&shard(), first.serial, Some(7));
        assert!(more);
        let next = next.expect("8 is wanted, 7 is known");
        assert_eq!(next.min_revision, 8);
        assert_eq!(views.fetched(&shard(), next.serial, Some(9)), (true, None));
        assert_eq!(said(&mut views), [9], "only the newest is said");
        assert_eq!(views.want(&shard(), 9, true), None, "known already");
        assert!(!views.has_unsent());
    }

    #[test]
    fn a_channel_that_is_being_loaded_fetches_with_its_load() {
        let mut views = Views::default();
        assert_eq!(views.want(&shard(), 5, false), None);
        assert_eq!(views.loaded(&shard(), Some(6)), None);
        assert_eq!(views.known(&shard()), 6);
        assert_eq!(views.want(&shard(), 9, false), None);
        assert_eq!(views.loaded(&shard(), None).map(|fetch| fetch.min_revision), Some(9));
    }

    #[test]
    fn a_failed_fetch_is_tried_again_and_a_late_one_says_nothing() {
        let mut views = Views::default();
        let first = views.want(&shard(), 5, true).expect("nothing is known");
        assert_eq!(views.fetched(&shard(), first.serial, None), (false, None));
        assert!(views.retry(|_| false).is_empty(), "not served any more");
        let again = views.retry(|_| true).pop().expect("still wanted");
        assert_eq!(views.fetched(&shard(), first.serial, Some(5)), (false, None), "of before");
        views.forget(&shard());
        assert_eq!(views.fetched(&shard(), again.serial, Some(5)), (false, None));
        assert!(!views.has_unsent());
    }

    #[test]
    fn a_view_that_is_older_than_what_was_asked_for_is_an_answer() {
        let mut views = Views::default();
        let first = views.want(&shard(), 9, true).expect("nothing is known");
        assert_eq!(views.fetched(&shard(), first.serial, Some(4)), (true, None));
        let second = views.want(&shard(), 12, true).expect("4 is known");
        views.want(&shard(), 15, true);
        let (more, next) = views.fetched(&shard(), second.serial, Some(4));
        assert!(!more);
        assert_eq!(next.map(|fetch| fetch.min_revision), Some(15), "wanted since");
    }

    #[test]
    fn all_is_said_again_after_a_reconnect() {
        let mut views = Views::default();
        for replica_id in 1..=2 {
            views.loaded(&ItemId::channel(replica_id, "c"), Some(replica_id + 10));
        }
        views.want(&ItemId::channel(3, "c"), 20, true);
        assert!(said(&mut views).is_empty(), "a load is acknowledged by itself");
        views.say_again();
        assert_eq!(said(&mut views), [11, 12], "nothing is known of the third");
    }
}
