//! Lets the news of a commit travel with the next entry. Sent by itself, it doubles the messages of
//! a busy group. A follower whose own clients wait for it gets it at once. Used by `network.rs`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, Stream, StreamExt};
use parking_lot::Mutex;
use proto::raft::v1::AppendResponse;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::replica::Replica;
use crate::transport::wire;
use crate::types::AppendResult;

/// How long the news waits for an entry.
const HOLD: Duration = Duration::from_millis(3);
/// For so long after a follower has asked the leader, its clients count as waiting.
const URGENT_FOR: Duration = Duration::from_secs(1);

/// While this lives, its member hears of each commit at once.
#[derive(Debug)]
pub struct Watcher {
    pub(crate) _counted: Arc<()>,
}

/// A follower's answer to an append or a heartbeat.
pub(crate) fn response(replica: &Replica, result: &AppendResult) -> AppendResponse {
    let is_watched = Arc::strong_count(&replica.watchers) > 1;
    let log_samples = wire::encode_hint(result);
    let headroom_bytes = replica.options.budget.headroom();
    let record = wire::encode_append_result(result);
    AppendResponse { record, is_watched, log_samples, headroom_bytes }
}

/// When each follower last asked the leader for a read or a write, or said that it is watched.
#[derive(Default)]
pub(crate) struct Askers {
    asked: Mutex<BTreeMap<u64, Instant>>,
    begins_to_wait: Notify,
}

impl Askers {
    pub(crate) fn note(&self, member: u64) {
        let now = Instant::now();
        if self.asked.lock().insert(member, now).is_none_or(|at| now - at >= URGENT_FOR) {
            self.begins_to_wait.notify_waiters();
        }
    }

    pub(crate) fn is_waiting(&self, member: u64) -> bool {
        self.asked.lock().get(&member).is_some_and(|at| at.elapsed() < URGENT_FOR)
    }

    pub(super) async fn until_waiting(&self, member: u64) {
        loop {
            let begins = self.begins_to_wait.notified();
            if self.is_waiting(member) {
                return;
            }
            begins.await;
        }
    }
}

/// Holds back a message that may wait, and leaves it out if another follows in time: each append
/// says all that an empty one before it did. openraft matches answers by position, not by count.
pub(crate) fn merged<T>(
    messages: impl Stream<Item = T> + Unpin,
    may_wait: impl Fn(&T) -> bool,
) -> impl Stream<Item = T> {
    stream::unfold((messages.fuse(), may_wait), |(mut messages, may_wait)| async move {
        let mut message = messages.next().await?;
        let until = Instant::now() + HOLD;
        while may_wait(&message) {
            let Ok(Some(next)) = timeout_at(until, messages.next()).await else { break };
            message = next;
        }
        Some((message, (messages, may_wait)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn news_is_left_out_only_when_another_message_follows() {
        let (messages, is_news) = (stream::iter([1, -1, -2, 2, 3, -3]), |one: &i32| *one < 0);
        let ending: Vec<i32> = merged(messages.clone(), is_news).collect().await;
        assert_eq!(ending, [1, 2, 3, -3]);
        let idle = merged(messages.chain(stream::pending()), is_news).take(4);
        assert_eq!(idle.collect::<Vec<i32>>().await, ending);
    }
}
