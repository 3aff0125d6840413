//! The appends of one stream that a follower has taken in, and has no result for yet. openraft
//! would take 64 of any size, and a leader sends a backlog faster than a disk writes it.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub(crate) struct Unanswered {
    /// For each, whether it is only the news of a commit. Its answer would repeat the one before
    /// it, and wake the leader for nothing.
    appends: Mutex<VecDeque<(bool, Option<OwnedSemaphorePermit>)>>,
    room: Arc<Semaphore>,
    bytes_max: u32,
}

impl Unanswered {
    pub(crate) fn new(bytes_max: usize) -> Self {
        let room = Arc::new(Semaphore::new(bytes_max));
        Self { appends: Mutex::default(), room, bytes_max: narrow(bytes_max) }
    }

    /// Waits until there is room for the append. One that is larger than all room passes alone.
    pub(crate) async fn push(&self, is_news: bool, bytes: usize) {
        let room = Arc::clone(&self.room).acquire_many_owned(narrow(bytes).min(self.bytes_max));
        let room = room.await.ok();
        self.appends.lock().push_back((is_news, room));
    }

    /// Whether the leader expects the next result.
    pub(crate) fn is_expected(&self, is_accepted: bool) -> bool {
        self.appends.lock().pop_front().is_none_or(|(is_news, _)| !is_news) || !is_accepted
    }
}

fn narrow(bytes: usize) -> u32 {
    bytes.try_into().unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn a_backlog_is_taken_in_only_as_fast_as_it_is_answered() {
        let unanswered = Unanswered::new(100);
        let takes = |is_news, bytes| unanswered.push(is_news, bytes).now_or_never().is_some();
        assert!(takes(false, 60) && takes(true, 40) && !takes(false, 1));
        assert!(unanswered.is_expected(true) && !takes(false, 1_000));
        assert!(!unanswered.is_expected(true) && takes(false, 1_000) && !takes(false, 1));
    }
}
