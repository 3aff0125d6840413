//! Batches the entries for a spare follower: one that acknowledges them only after the others have
//! committed them. A message and a sync for each would cost as much as on the follower that counts.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, Stream, StreamExt};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::piggyback::Askers;

/// Between two messages. A commit that needs this follower after all is late by at most so much.
const PAUSE: Duration = Duration::from_millis(8);
/// Slower answers wait for a disk or a link. The faster of two then gains more than a pause saves.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(2);
/// No pause follows a message of this size: it is a batch already, or the follower is catching up.
const BATCH_BYTES: usize = 16 << 10;

/// Of one stream.
#[derive(Default)]
pub(super) struct Spare {
    seen: Mutex<Seen>,
    needed: Notify,
}

#[derive(Default)]
struct Seen {
    held: u64,
    is_spare: bool,
    sent_at: Option<Instant>,
}

impl Spare {
    /// `committed` is where the leader was when this acknowledgement arrived. Each commit follows
    /// the acknowledgements that it needed, so enough followers always go without pauses.
    pub(super) fn acknowledged(&self, index: u64, committed: u64, round_trip: Duration) {
        let mut seen = self.seen.lock();
        if index <= seen.held {
            return;
        }
        seen.held = index;
        let is_spare = index <= committed && round_trip < ROUND_TRIP_MAX;
        if std::mem::replace(&mut seen.is_spare, is_spare) && !is_spare {
            self.needed.notify_waiters();
        }
    }

    /// Pauses between the messages to a member. openraft puts all entries that have arrived by
    /// then into the next one.
    pub(super) fn batched<T>(
        self: Arc<Self>,
        messages: impl Stream<Item = T> + Unpin,
        entry_bytes: fn(&T) -> usize,
        (askers, member): (Arc<Askers>, u64),
    ) -> impl Stream<Item = T> {
        stream::unfold((self, messages, askers, false), move |state| async move {
            let (spare, mut messages, askers, may_pause) = state;
            if may_pause {
                spare.pause(askers.until_waiting(member)).await;
            }
            let message = messages.next().await?;
            let may_pause = (1..BATCH_BYTES).contains(&entry_bytes(&message)) && spare.is_busy();
            Some((message, (spare, messages, askers, may_pause)))
        })
    }

    /// Notes a message with entries. Behind an occasional one there is nothing to batch.
    fn is_busy(&self) -> bool {
        let now = Instant::now();
        self.seen.lock().sent_at.replace(now).is_some_and(|before| now - before < PAUSE * 2)
    }

    async fn pause(&self, client_waits: impl Future<Output = ()>) {
        let needed = self.needed.notified();
        if self.seen.lock().is_spare {
            tokio::select! {
                biased;
                () = client_waits => {}
                () = needed => {}
                () = sleep(PAUSE) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NONE: Duration = Duration::ZERO;
    const SOON: Duration = Duration::from_millis(1);

    /// The pause behind two messages, if `meanwhile` happens soon after them.
    async fn pause(
        (bytes, gap): (usize, Duration),
        (committed, round_trip): (u64, Duration),
        meanwhile: fn(&Spare, &Askers),
    ) -> Duration {
        let (spare, askers) = <(Arc<Spare>, Arc<Askers>)>::default();
        let messages = spare.clone().batched(stream::repeat(bytes), |it| *it, (askers.clone(), 2));
        let mut messages = Box::pin(messages);
        messages.next().await;
        spare.acknowledged(10, committed, round_trip);
        sleep(gap).await;
        messages.next().await;
        let begun = Instant::now();
        tokio::spawn(async move {
            sleep(SOON).await;
            meanwhile(&spare, &askers);
        });
        messages.next().await;
        begun.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn only_frequent_small_entries_wait_and_only_for_a_fast_follower_that_is_not_needed() {
        for (sent, acknowledged, expected) in [
            ((300, SOON), (10, SOON), PAUSE),
            ((300, SOON), (9, SOON), NONE),
            ((300, SOON), (10, ROUND_TRIP_MAX), NONE),
            ((300, PAUSE * 2), (10, SOON), NONE),
            ((BATCH_BYTES, SOON), (10, SOON), NONE),
            ((0, SOON), (10, SOON), NONE),
        ] {
            let paused = pause(sent, acknowledged, |_, _| {}).await;
            assert_eq!(paused, expected, "{sent:?} {acknowledged:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_ends_once_a_commit_or_a_client_needs_that_follower() {
        let with = |meanwhile| pause((300, SOON), (10, SOON), meanwhile);
        assert_eq!(with(|spare, _| spare.acknowledged(11, 10, SOON)).await, SOON);
        assert_eq!(with(|spare, _| spare.acknowledged(11, 11, SOON)).await, PAUSE);
        assert_eq!(with(|_, askers| askers.note(2)).await, SOON);
        assert_eq!(with(|_, askers| askers.note(3)).await, PAUSE);
    }
}
