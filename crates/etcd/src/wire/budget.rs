//! Bytes of answers that are made and not yet sent, for each caller and for the member. Each
//! connection has a little besides, so that those who do not read cannot stop those who do.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock, Weak};

use coordinator::access::caller;
use net::Remote;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// So many callers can use up the member's budget.
const CALLERS: usize = 4;
/// What is sent at a time, and what a connection can always have under way.
pub(super) const CHUNK_BYTES: usize = 64 << 10;

/// So much a call may keep beside its chunks without asking.
const FREE_BYTES: usize = 16 << 10;
/// The watches of one caller may take so many of the member's budgets.
const WATCHES_BUDGETS: usize = 3;
/// What each watch takes beside its keys.
const WATCH_BYTES: usize = 1_024;

/// Each has a budget of its own, and a call takes from them in this order, so that none waits for
/// itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Purpose {
    Requests,
    Sorting,
    Chunks,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Owner {
    Member(Purpose),
    Caller(Purpose, IpAddr, Option<String>),
    Connection(IpAddr, u16),
    Watcher(IpAddr, Option<String>),
}

#[derive(Debug)]
pub(crate) struct Budgets {
    /// For each purpose.
    member_bytes: usize,
    /// With how many were left by the last sweep.
    owners: Mutex<(BTreeMap<Owner, Weak<Semaphore>>, usize)>,
}

/// What one call draws on.
#[derive(Debug)]
pub(crate) struct Budget {
    budgets: Arc<Budgets>,
    address: IpAddr,
    port: u16,
    user: Option<String>,
    /// The caller's and the member's, kept so that a stream does not look them up for each event.
    chunks: OnceLock<[Arc<Semaphore>; 2]>,
}

/// Bytes that count until this is dropped.
pub(crate) type Held = [Option<OwnedSemaphorePermit>; 2];

impl Budgets {
    pub(crate) fn new(memory_bytes: Option<u64>) -> Arc<Self> {
        let member_bytes = coordinator::memory::buffer_bytes(memory_bytes);
        Arc::new(Self { member_bytes, owners: Mutex::default() })
    }

    const fn caller_bytes(&self) -> usize {
        self.member_bytes / CALLERS
    }

    /// For the current caller.
    pub(crate) fn of(self: &Arc<Self>, remote: &Remote) -> Budget {
        let Remote { address, port, .. } = *remote;
        let (budgets, user) = (Arc::clone(self), caller::name());
        Budget { budgets, address, port, user, chunks: OnceLock::new() }
    }

    fn open(&self, owner: Owner, bytes: usize) -> Arc<Semaphore> {
        let (owners, swept) = &mut *self.owners.lock();
        if owners.len() > *swept * 2 + 64 {
            owners.retain(|_, it| it.strong_count() > 0);
            *swept = owners.len();
        }
        let known = owners.entry(owner).or_default();
        let open = known.upgrade().unwrap_or_else(|| Semaphore::new(bytes).into());
        *known = Arc::downgrade(&open);
        open
    }
}

impl Budget {
    /// Waits for room for bytes that are about to be sent.
    pub(super) async fn for_chunk(&self, bytes: usize) -> Held {
        let bytes = bytes.min(CHUNK_BYTES);
        let connection = Owner::Connection(self.address, self.port);
        tokio::select! {
            biased;
            held = self.shared(Purpose::Chunks, bytes) => held,
            held = self.take(connection, CHUNK_BYTES, bytes) => [held, None],
        }
    }

    /// The same without a wait, if the caller and the member both have room.
    pub(super) fn try_for_chunk(&self, bytes: usize) -> Option<Held> {
        let bytes = bytes.min(CHUNK_BYTES).try_into().ok()?;
        let [caller, member] = self.chunks.get_or_init(|| {
            self.owners(Purpose::Chunks).map(|(owner, size)| self.budgets.open(owner, size))
        });
        let take = |from: &Arc<Semaphore>| Arc::clone(from).try_acquire_many_owned(bytes).ok();
        Some([Some(take(caller)?), Some(take(member)?)])
    }

    /// Waits for room for what is kept while chunks are sent.
    pub(super) async fn beside_chunks(&self, purpose: Purpose, bytes: usize) -> Held {
        if bytes <= FREE_BYTES { [None, None] } else { Box::pin(self.shared(purpose, bytes)).await }
    }

    /// Room for a watch whose keys have so many bytes. Watches stay, so a wait would not help.
    pub(crate) fn for_watch(&self, bytes: usize) -> Option<Held> {
        let size = self.budgets.member_bytes * WATCHES_BUDGETS;
        let all = self.budgets.open(Owner::Watcher(self.address, self.user.clone()), size);
        Some([Some(all.try_acquire_many_owned((bytes + WATCH_BYTES).try_into().ok()?).ok()?), None])
    }

    async fn shared(&self, purpose: Purpose, bytes: usize) -> Held {
        let bytes = bytes.min(self.budgets.caller_bytes() / 2);
        let [caller, member] = self.owners(purpose);
        [self.take(caller.0, caller.1, bytes).await, self.take(member.0, member.1, bytes).await]
    }

    /// Whose budgets a call takes from, with their sizes.
    fn owners(&self, purpose: Purpose) -> [(Owner, usize); 2] {
        let caller = Owner::Caller(purpose, self.address, self.user.clone());
        [(caller, self.budgets.caller_bytes()), (Owner::Member(purpose), self.budgets.member_bytes)]
    }

    async fn take(&self, owner: Owner, size: usize, bytes: usize) -> Option<OwnedSemaphorePermit> {
        self.budgets.open(owner, size).acquire_many_owned(bytes.try_into().ok()?).await.ok()
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    const MEMBER_BYTES: usize = 128 << 20;
    const CALLER_BYTES: usize = 32 << 20;

    #[test]
    fn those_who_do_not_read_are_bounded_and_leave_every_connection_a_chunk() {
        let (budgets, mut held) = (Budgets::new(None), Vec::new());
        let mut hoard = |host: u32, port| {
            let remote = Remote { address: IpAddr::V4(host.into()), port, ..Remote::UNKNOWN };
            let (budget, before) = (budgets.of(&remote), held.len());
            // Both ways draw on the same budgets, whichever comes first.
            let at_once = std::iter::from_fn(|| budget.try_for_chunk(CHUNK_BYTES));
            held.extend(at_once.take(if host % 2 == 1 { usize::MAX } else { 3 }));
            held.extend(std::iter::from_fn(|| budget.for_chunk(CHUNK_BYTES).now_or_never()));
            (held.len() - before) * CHUNK_BYTES
        };
        assert_eq!(hoard(1, 1), CALLER_BYTES + CHUNK_BYTES);
        assert_eq!([hoard(1, 1), hoard(1, 2)], [0, CHUNK_BYTES]);
        let others: usize = (2..12).map(|host| hoard(host, 1)).sum();
        assert_eq!(others, MEMBER_BYTES - CALLER_BYTES + 10 * CHUNK_BYTES);
        held.clear();
        assert_eq!(budgets.open(Owner::Member(Purpose::Chunks), 7).available_permits(), 7);
    }
}
