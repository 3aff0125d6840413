//! Writers that were just answered are likely to write again. Where a commit takes longer than they
//! need for that, the next entry waits for them, and the group has fewer entries to pay for.

use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

/// The shortest that a timer can wait.
const LINGER: Duration = Duration::from_millis(1);
/// Fewer do not keep a group busy.
const WRITERS_MIN: usize = 8;

/// An entry that was committed.
#[derive(Clone, Copy, Default)]
pub(super) struct Answered {
    pub(super) writers: usize,
    pub(super) took: Duration,
}

/// Who is expected in the next entry.
pub(super) struct BatchDelay {
    writers: usize,
    until: Instant,
}

impl BatchDelay {
    /// `queued` others wait already. None: waiting would cost more than it saves.
    pub(super) fn after(Answered { writers, took }: Answered, queued: usize) -> Option<Self> {
        (writers >= WRITERS_MIN && took >= LINGER)
            .then(|| Self { writers: writers + queued, until: Instant::now() + LINGER })
    }

    /// None: those `present` are all, or the time is up.
    pub(super) async fn next<T>(&self, present: usize, queue: &mut mpsc::Receiver<T>) -> Option<T> {
        if present >= self.writers || Instant::now() >= self.until {
            return None;
        }
        timeout_at(self.until, queue.recv()).await.ok().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_crowd_behind_a_slow_commit_is_waited_for_and_only_briefly() {
        let after = |writers, took| BatchDelay::after(Answered { writers, took }, 2);
        assert!(after(1, LINGER * 100).is_none() && after(100, LINGER / 2).is_none());
        let (batch_delay, begun) = (after(8, LINGER * 100).unwrap(), Instant::now());
        let (writer, mut queue) = mpsc::channel(1);
        writer.send(()).await.unwrap();
        assert_eq!(batch_delay.next(10, &mut queue).await, None);
        assert_eq!(batch_delay.next(8, &mut queue).await, Some(()));
        assert_eq!(batch_delay.next(9, &mut queue).await, None);
        assert_eq!(begun.elapsed(), LINGER);
    }
}
