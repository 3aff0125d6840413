//! The moments after the leader's process has exited. An election takes a few milliseconds then. A
//! caller that is sent to the dead leader meanwhile backs off, and comes back long after it.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::options::Timers;
use crate::status::Leadership;

/// The term whose leader this member has lost, and when.
#[derive(Default)]
pub(crate) struct LeaderExit(watch::Sender<Option<(u64, Instant)>>);

impl LeaderExit {
    /// The connection to the leader of this term broke.
    pub(crate) fn begin(&self, term: u64, at: Instant) {
        self.0.send_replace(Some((term, at)));
    }

    /// A leader was reached.
    pub(crate) fn end(&self) {
        self.0.send_replace(None);
    }

    /// Waits for the next leader. The limit counts from the loss, so that a member that is cut off
    /// or has no quorum does not go on keeping callers from the others.
    pub(crate) async fn wait(&self, leadership: &watch::Sender<Leadership>, timers: &Timers) {
        let Some((lost, at)) = *self.0.borrow() else { return };
        let until = at + Duration::from_millis(timers.election_min_ms / 4);
        let (mut leadership, mut vacancy) = (leadership.subscribe(), self.0.subscribe());
        let is_filled = |now: &Leadership| match now {
            Leadership::Leader { term } | Leadership::Follower { term, .. } => *term > lost,
            Leadership::Unknown { .. } => false,
        };
        tokio::select! {
            biased;
            _ = leadership.wait_for(is_filled) => {}
            _ = vacancy.wait_for(Option::is_none) => {}
            () = sleep_until(until) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn callers_wait_until_there_is_a_leader_and_only_just_after_its_loss() {
        let (vacancy, timers) = (LeaderExit::default(), Timers::default());
        let leadership = watch::Sender::new(Leadership::Unknown { term: 4 });
        let waited_ms = async |after_10_ms: &dyn Fn()| {
            let begun = Instant::now();
            let wait = async {
                vacancy.wait(&leadership, &timers).await;
                begun.elapsed().as_millis()
            };
            let act = async {
                tokio::time::sleep(Duration::from_millis(10)).await;
                after_10_ms();
            };
            tokio::join!(wait, act).0
        };
        assert_eq!(waited_ms(&|| vacancy.begin(3, Instant::now())).await, 0);
        assert_eq!(waited_ms(&|| ()).await, 100, "nobody is elected");
        assert_eq!(waited_ms(&|| vacancy.begin(3, Instant::now())).await, 0, "a later caller");
        assert_eq!(waited_ms(&|| vacancy.end()).await, 10, "only the connection was lost");
        vacancy.begin(3, Instant::now());
        let elect = || drop(leadership.send_replace(Leadership::Leader { term: 4 }));
        assert_eq!(waited_ms(&elect).await, 10);
    }
}
