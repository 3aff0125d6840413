//! Which members have accepted a heartbeat that was sent after a read began. openraft also counts
//! the answers to appends, but takes an old one for the answer to a later append without entries:
//! it would confirm a leader that was replaced while that answer was under way.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::watch;

/// Orders heartbeats and reads without a clock.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ticket(u64);

#[derive(Default)]
pub(crate) struct Heartbeats {
    tickets: AtomicU64,
    /// By member: the term and the ticket of the last one.
    accepted: watch::Sender<BTreeMap<u64, (u64, Ticket)>>,
}

impl Heartbeats {
    pub(crate) fn ticket(&self) -> Ticket {
        Ticket(self.tickets.fetch_add(1, Ordering::SeqCst))
    }

    pub(crate) fn note_accepted(&self, member: u64, term: u64, sent: Ticket) {
        self.accepted.send_modify(|all| {
            let last = all.entry(member).or_default();
            *last = (term, sent).max(*last);
        });
    }

    /// Waits until those who have accepted a later one in this term are enough.
    pub(super) async fn after(&self, read: Ticket, term: u64, enough: impl Fn(Vec<u64>) -> bool) {
        let mut accepted = self.accepted.subscribe();
        let reached = accepted.wait_for(|all| {
            let later = all.iter().filter(|(_, (of, sent))| *of == term && *sent > read);
            enough(later.map(|(member, _)| *member).collect())
        });
        drop(reached.await);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn neither_a_late_answer_nor_another_term_counts() {
        let beats = Heartbeats::default();
        let [before, read, after] = [(); 3].map(|()| beats.ticket());
        for (member, term, sent) in [(1, 5, before), (2, 4, after), (3, 6, after), (4, 5, after)] {
            beats.note_accepted(member, term, sent);
        }
        beats.note_accepted(4, 5, before);
        assert!(beats.after(read, 5, |members| members == [4]).now_or_never().is_some());
    }
}
