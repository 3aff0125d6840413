//! The leases under which routers use their caches. A change of a name waits until each router has
//! confirmed it, or no longer holds a lease from before it. No lease is logged: a new leader waits
//! out those of its predecessors.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use parking_lot::Mutex;
use state::epoch::{Revision, Term};
use state::ids::NodeName;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout, timeout_at};

/// Searches go on through an election, and a change of a name still ends within a call's 10 s.
pub const LEASE: Duration = Duration::from_secs(5);
pub const ROUTERS_MAX: usize = 20_000;
/// For clocks that run at different speeds.
const MARGIN: Duration = Duration::from_millis(100);
const RENEW_AFTER: Duration = Duration::from_secs(1);
/// Of one router whose answers get lost.
const GRANTS_MAX: usize = 8;

/// The routers that this leader has heard of.
#[derive(Debug)]
pub struct Routers {
    all: Mutex<BTreeMap<u64, Router>>,
    /// Until then a router may hold a lease of an earlier leader.
    inherited_until: Instant,
    /// The highest revision that somebody has waited for.
    awaited: watch::Sender<Revision>,
    confirmed: Notify,
}

#[derive(Debug)]
struct Router {
    name: NodeName,
    asked_at: Instant,
    /// Until when it may search knowing no more than each revision; both ascend.
    grants: Vec<(Revision, Instant)>,
}

/// Who may still answer as if a change had not happened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Behind {
    Router(NodeName),
    /// Those that have their lease from an earlier leader.
    Unknown,
}

impl Routers {
    pub(crate) fn new(term: Term, revision: Revision) -> Self {
        let is_first = term.0 <= 1 && revision.generation() == 0;
        Self {
            all: Mutex::default(),
            inherited_until: Instant::now()
                + if is_first { Duration::ZERO } else { LEASE + MARGIN },
            awaited: watch::Sender::default(),
            confirmed: Notify::new(),
        }
    }

    /// A router has acted on all changes up to this revision. False: there are too many routers.
    pub fn confirm(&self, id: u64, name: NodeName, revision: Revision) -> bool {
        let (mut all, now) = (self.all.lock(), Instant::now());
        if !all.contains_key(&id) {
            all.retain(|_, it| {
                now < it.asked_at + LEASE || it.lease_before(Revision(u64::MAX)) > now
            });
            if all.len() >= ROUTERS_MAX {
                return false;
            }
        }
        let router = all.entry(id).or_insert(Router { name, asked_at: now, grants: Vec::new() });
        router.asked_at = now;
        router.grants.iter_mut().for_each(|(known, _)| *known = revision.max(*known));
        self.confirmed.notify_waiters();
        true
    }

    /// Ends when it is time to answer a router that knows this revision; at once without a lease.
    pub async fn hold_back(&self, id: u64, revision: Revision) {
        let is_leased = |it: &Router| it.lease_before(Revision(u64::MAX)) > Instant::now();
        if self.all.lock().get(&id).is_some_and(is_leased) {
            let mut awaited = self.awaited.subscribe();
            drop(timeout(RENEW_AFTER, awaited.wait_for(|awaited| *awaited > revision)).await);
        }
    }

    /// Grants a lease together with the state that `now` gives; none: the router has left. That is
    /// read under the lock, so that whoever makes a later change finds this lease.
    pub fn grant<S>(&self, id: u64, now: impl FnOnce() -> (Revision, S)) -> Option<S> {
        let mut all = self.all.lock();
        let (grants, (revision, state)) = (&mut all.get_mut(&id)?.grants, now());
        let at = Instant::now();
        grants.retain(|(_, until)| *until > at);
        grants.dedup_by(|later, earlier| {
            let is_same = later.0 == earlier.0;
            earlier.1 = if is_same { later.1 } else { earlier.1 };
            is_same
        });
        let is_full = grants.len() >= GRANTS_MAX;
        match grants.last_mut().filter(|_| is_full) {
            Some((_, until)) => *until = at + LEASE + MARGIN,
            None => grants.push((revision, at + LEASE + MARGIN)),
        }
        Some(state)
    }

    /// Nobody waits for this router any more.
    pub fn leave(&self, id: u64) {
        self.all.lock().remove(&id);
        self.confirmed.notify_waiters();
    }

    /// Waits until no router can search without knowing this revision, which is applied here.
    ///
    /// # Errors
    /// One that still could at the deadline.
    pub async fn know(&self, revision: Revision, deadline: Instant) -> Result<(), Behind> {
        self.awaited.send_modify(|awaited| *awaited = revision.max(*awaited));
        loop {
            let mut confirmed = pin!(self.confirmed.notified());
            confirmed.as_mut().enable();
            let (until, behind) = self.last_to_know(revision);
            let now = Instant::now();
            if until <= now {
                return Ok(());
            }
            if deadline <= now {
                return Err(behind);
            }
            let _lapsed = timeout_at(until.min(deadline), confirmed).await;
        }
    }

    fn last_to_know(&self, revision: Revision) -> (Instant, Behind) {
        let all = self.all.lock();
        let leases = all.values().map(|it| (it.lease_before(revision), &it.name));
        match leases.max().filter(|(until, _)| *until > self.inherited_until) {
            Some((until, name)) => (until, Behind::Router(name.clone())),
            None => (self.inherited_until, Behind::Unknown),
        }
    }
}

impl Router {
    /// When its last lease ends that does not come with this revision; without one, a past time.
    fn lease_before(&self, revision: Revision) -> Instant {
        let last = self.grants.iter().rfind(|(known, _)| *known < revision);
        last.map_or(self.asked_at, |(_, until)| *until)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    fn renew(routers: &Routers, id: u64, knows: u64, gets: u64) {
        assert!(routers.confirm(id, NodeName::new("r").unwrap(), Revision(knows)));
        routers.grant(id, || (Revision(gets), ())).unwrap();
    }

    async fn waits(routers: &Routers, revision: u64, meanwhile: impl Future) -> Duration {
        let begun = Instant::now();
        let known = async {
            routers.know(Revision(revision), begun + LEASE * 9).await.unwrap();
            begun.elapsed()
        };
        futures::future::join(known, meanwhile).await.0
    }

    #[tokio::test(start_paused = true)]
    async fn a_change_waits_for_a_confirmation_or_for_one_lease_at_most() {
        let (routers, second) = (Routers::new(Term(1), Revision(1)), Duration::from_secs(1));
        renew(&routers, 1, 0, 5);
        assert_eq!(waits(&routers, 5, async {}).await, Duration::ZERO);
        let confirms = async {
            sleep(second).await;
            renew(&routers, 1, 6, 6);
        };
        assert_eq!(waits(&routers, 6, confirms).await, second);
        let loses_every_answer = async {
            for revision in 7..100 {
                renew(&routers, 1, 6, revision);
                sleep(second / 5).await;
            }
        };
        assert_eq!(waits(&routers, 7, loses_every_answer).await, LEASE + MARGIN);
        renew(&routers, 1, 99, 100);
        assert_eq!(waits(&routers, 101, async { routers.leave(1) }).await, Duration::ZERO);
        assert!(routers.grant(1, || (Revision(101), ())).is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn a_leader_waits_out_the_leases_of_an_earlier_one() {
        for (term, revision) in [(2, Revision(9)), (1, Revision::first(1))] {
            let routers = Routers::new(Term(term), revision);
            assert_eq!(routers.know(revision, Instant::now()).await, Err(Behind::Unknown));
            assert_eq!(waits(&routers, revision.0, async {}).await, LEASE + MARGIN);
        }
    }
}
