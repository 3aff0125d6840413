//! Walks each applied change once, and wakes only the streams that it concerns. It also keeps those
//! changes for a while, so that no compaction takes them from a watch that keeps up.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use coordinator::view::{Applied, Views};
use memory::Budget;
use parking_lot::Mutex;
use state::event::Event;
use state::keys::command::KeyRange;
use state::keys::record::{Change, ChangeId, KeyRevision};
use state::keys::{ChangeLog, KeysEvent};
use state::outcome::Outcome;
use tokio::sync::{Notify, broadcast, watch};
use tokio::time::{Instant, interval};
use tokio_util::sync::CancellationToken;

use super::index::Index;
use super::latest::Latest;
use crate::wire::SLICE;

/// Recent changes are kept for the longer time, or for the shorter while they are too large. Nearly
/// always the history has them too, and they share its memory.
const KEPT: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(30));
/// Beyond so many buffers of the member they are not kept at all.
const BUFFERS_MAX: usize = 2;
/// So many watches send an event within a few milliseconds. More have to take turns.
const FEW_WATCHES: usize = 256;

#[derive(Debug)]
pub(crate) struct Hub {
    shared: Mutex<Shared>,
    /// Up to where the streams have been told; it changes under the lock.
    announced: watch::Sender<KeyRevision>,
}

#[derive(Debug)]
struct Shared {
    /// Of streams and their watches.
    index: Index<(u64, i64)>,
    inboxes: BTreeMap<u64, Inbox>,
    streams: u64,
    /// From this revision on `recent` has what concerned a watch that was there at the time.
    recent_from: KeyRevision,
    recent: ChangeLog,
}

#[derive(Debug)]
struct Inbox {
    news: News,
    wake: Arc<Notify>,
}

/// What a stream has not taken yet.
#[derive(Debug, Default)]
pub(super) struct News {
    /// Watches, each with a revision before which nothing new concerns it.
    pub(super) concerned: BTreeMap<i64, KeyRevision>,
    /// There is news, and all of it concerned few watches of this member.
    pub(super) is_for_few: bool,
    /// What made the last of this news. Nothing later concerns the watches that were there then.
    pub(super) latest: Option<Arc<Latest>>,
}

/// The watches of one stream, for as long as this lives.
pub(crate) struct Subscription {
    hub: Arc<Hub>,
    stream: u64,
    ranges: BTreeMap<i64, KeyRange>,
    pub(crate) wake: Arc<Notify>,
}

impl Hub {
    pub(crate) fn start(views: &Views, budget: Budget, stop: CancellationToken) -> Arc<Self> {
        let applied = views.follow();
        let revision = views.now().state.keys().revision();
        let (index, inboxes, recent) = Default::default();
        let shared = Shared { index, inboxes, streams: 0, recent_from: revision.next(), recent };
        let hub = Arc::new(Self { shared: shared.into(), announced: watch::Sender::new(revision) });
        net::host::spawn(stop.run_until_cancelled_owned(Arc::clone(&hub).run(applied, budget)));
        hub
    }

    pub(crate) fn subscribe(self: &Arc<Self>) -> Subscription {
        let (mut shared, wake) = (self.shared.lock(), Arc::new(Notify::new()));
        shared.streams += 1;
        let stream = shared.streams;
        shared.inboxes.insert(stream, Inbox { news: News::default(), wake: Arc::clone(&wake) });
        Subscription { hub: Arc::clone(self), stream, ranges: BTreeMap::new(), wake }
    }

    /// Waits until the streams have been told of all up to a revision that some view has had.
    pub(super) async fn reach(&self, revision: KeyRevision) {
        drop(self.announced.subscribe().wait_for(|announced| *announced >= revision).await);
    }

    /// See [`Shared::recent_from`].
    pub(super) fn recent(&self, from: KeyRevision) -> Option<ChangeLog> {
        let shared = self.shared.lock();
        (from >= shared.recent_from).then(|| shared.recent.clone())
    }

    async fn run(self: Arc<Self>, mut all: broadcast::Receiver<Arc<Applied>>, budget: Budget) {
        let (mut ages, mut bytes, mut has_gap) = (VecDeque::new(), 0, false);
        let mut look = interval(KEPT.0 / 2);
        loop {
            let (large, most) = (budget.buffer_bytes(), budget.buffer_bytes() * BUFFERS_MAX);
            tokio::select! {
                biased;
                _ = look.tick(), if !ages.is_empty() => {}
                applied = all.recv() => match applied {
                    Ok(applied) => {
                        let has_gap = std::mem::take(&mut has_gap) || applied.entries.is_empty();
                        let kept = self.announce(&applied, has_gap).await;
                        if kept > 0 {
                            ages.push_back((Instant::now(), applied.key_revision, kept));
                        }
                        bytes += kept;
                        if bytes <= most {
                            continue;
                        }
                    }
                    Err(broadcast::error::RecvError::Lagged(_)) => has_gap = true,
                    Err(broadcast::error::RecvError::Closed) => return,
                }
            }
            look.reset();
            let mut last = None;
            while let Some(&(at, revision, kept)) = ages.front()
                && (bytes > most || at.elapsed() > if bytes > large { KEPT.0 } else { KEPT.1 })
            {
                ages.pop_front();
                (last, bytes) = (Some(revision), bytes - kept);
            }
            last.inspect(|last| self.forget_before(last.next()));
        }
    }

    /// Returns how many bytes it has kept. `has_gap`: it has not seen all that came before.
    async fn announce(&self, applied: &Applied, has_gap: bool) -> usize {
        let first = self.announced.borrow().next();
        let has_gap = has_gap || imports(applied);
        if applied.key_revision < first && !has_gap {
            return 0;
        }
        let (mut concerned, mut bytes) = (BTreeSet::new(), 0);
        let mut changes = Vec::new();
        if has_gap {
            self.forget_before(first.max(applied.key_revision.next()));
            self.shared.lock().recent_from = applied.key_revision.next();
            concerned.extend(self.shared.lock().index.all());
        } else if !self.shared.lock().inboxes.is_empty() {
            changes.extend(changes_of(applied).filter(|(at, _)| at.revision >= first));
        }
        for slice in changes.chunks(SLICE) {
            let mut keys: Vec<&[u8]> = slice.iter().map(|(_, change)| &*change.key).collect();
            keys.sort_unstable();
            let mut found = BTreeSet::new();
            {
                let mut shared = self.shared.lock();
                shared.index.find(&keys, &mut found);
                for (at, change) in slice.iter().take_while(|_| !found.is_empty()) {
                    bytes += super::events::size(change, true);
                    shared.recent.push(*at, Arc::clone(change));
                }
            }
            concerned.append(&mut found);
            if slice.len() == SLICE {
                tokio::task::yield_now().await;
            }
        }
        let is_shared = !has_gap && !concerned.is_empty();
        let latest = is_shared.then(|| Latest::of(first, &changes)).flatten().map(Arc::new);
        let (mut shared, is_for_few) = (self.shared.lock(), concerned.len() <= FEW_WATCHES);
        for (stream, watch) in concerned {
            let Some(Inbox { news, wake }) = shared.inboxes.get_mut(&stream) else { continue };
            news.is_for_few = is_for_few && (news.is_for_few || news.concerned.is_empty());
            news.concerned.entry(watch).or_insert(first);
            news.latest.clone_from(&latest);
            wake.notify_one();
        }
        self.announced.send_replace(applied.key_revision);
        bytes
    }

    fn forget_before(&self, revision: KeyRevision) {
        let _freed_outside_the_lock = self.shared.lock().recent.clone();
        let mut shared = self.shared.lock();
        shared.recent.forget_before(revision);
        shared.recent_from = shared.recent_from.max(revision);
    }
}

impl Subscription {
    /// It is told of every change that no view has yet.
    pub(crate) fn add(&mut self, watch: i64, keys: &KeyRange) {
        self.hub.shared.lock().index.insert((self.stream, watch), keys);
        self.ranges.insert(watch, keys.clone());
    }

    pub(super) fn remove(&mut self, watch: i64) {
        if let Some(keys) = self.ranges.remove(&watch) {
            self.hub.shared.lock().index.remove((self.stream, watch), &keys);
        }
    }

    pub(super) fn len(&self) -> usize {
        self.ranges.len()
    }

    /// A revision, and the news up to it.
    pub(super) fn take(&self) -> (KeyRevision, News) {
        let mut shared = self.hub.shared.lock();
        let inbox = shared.inboxes.get_mut(&self.stream);
        let news = inbox.map(|inbox| std::mem::take(&mut inbox.news));
        (*self.hub.announced.borrow(), news.unwrap_or_default())
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.hub.shared.lock().inboxes.remove(&self.stream);
        while let Some((&watch, _)) = self.ranges.first_key_value() {
            self.remove(watch);
        }
    }
}

/// An import writes keys without changes, and its revisions may be lower than those before it.
fn imports(applied: &Applied) -> bool {
    let is_import = |event: &Event| {
        matches!(event, Event::Keys(KeysEvent::ImportAdvanced(_) | KeysEvent::KeySpaceEmptied))
    };
    let mut outcomes = applied.entries.iter().flat_map(|(_, outcomes)| &outcomes.0);
    outcomes.any(|it| matches!(it, Outcome::Accepted(it) if it.record.events.iter().any(is_import)))
}

fn changes_of(applied: &Applied) -> impl Iterator<Item = &(ChangeId, Arc<Change>)> {
    let outcomes = applied.entries.iter().flat_map(|(_, outcomes)| &outcomes.0);
    outcomes.flat_map(|outcome| match outcome {
        Outcome::Accepted(receipt) => &*receipt.key_changes,
        Outcome::NoChange(_) | Outcome::Rejected(_) => &[],
    })
}

#[cfg(test)]
mod tests {
    use coordinator::machine::Outcomes;
    use coordinator::view::Publisher;

    use super::*;

    #[tokio::test]
    async fn after_a_snapshot_or_a_lag_every_watch_has_to_ask_the_history() {
        let (_publisher, views) = Publisher::new(state::State::new(0));
        let hub = Hub::start(&views, Budget::default(), CancellationToken::new());
        let (applied, followed) = broadcast::channel(1);
        tokio::spawn(Arc::clone(&hub).run(followed, Budget::default()));
        let mut subscription = hub.subscribe();
        subscription.add(7, &KeyRange::one(b"k"));
        for (revisions, entries, is_gap) in [(2..=2, 1, false), (3..=3, 0, true), (4..=5, 1, true)]
        {
            let [first, last] = [*revisions.start(), *revisions.end()].map(KeyRevision);
            for key_revision in revisions.map(KeyRevision) {
                let entries =
                    Vec::from_iter((0..entries).map(|it| (it, Outcomes(Vec::new()).into())));
                applied.send(Applied { entries, key_revision }.into()).unwrap();
            }
            hub.reach(last).await;
            assert_eq!(subscription.take().1.concerned.get(&7), is_gap.then_some(&first));
            assert_eq!(hub.recent(first).is_none(), is_gap);
        }
    }

    #[tokio::test]
    async fn news_is_for_few_only_if_all_of_it_is() {
        let (_publisher, views) = Publisher::new(state::State::new(0));
        let hub = Hub::start(&views, Budget::default(), CancellationToken::new());
        let for_all = Applied { entries: Vec::new(), key_revision: KeyRevision(2) };
        let mut subscription = hub.subscribe();
        subscription.add(0, &KeyRange::one(b"k"));
        for (others, is_for_few) in
            [(&[FEW_WATCHES - 1, 0][..], true), (&[], false), (&[0, FEW_WATCHES, 0], false)]
        {
            for others in others {
                let mut crowd = hub.subscribe();
                (0..).take(*others).for_each(|watch| crowd.add(watch, &KeyRange::one(b"k")));
                hub.announce(&for_all, true).await;
            }
            assert_eq!(subscription.take().1.is_for_few, is_for_few, "{others:?}");
        }
    }
}
