//! Counts the connections of each IP address, and keeps all of them away from the last descriptors,
//! which the log and the other members need. Each takes its share of the memory budget here.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::RawFd;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Context;
use std::time::Duration;

use memory::{Account, Budget, Shortage};
use parking_lot::{Mutex, MutexGuard};
use rustix::process::{Resource, getrlimit};
use tokio::time::{Sleep, sleep};
use tracing::warn;

use crate::{Ending, LogThrottle};

/// So many over the limit are accepted, for so long, to tell their caller why it is refused.
const SURPLUS_MAX: u64 = 64;
const SURPLUS_LASTS: Duration = Duration::from_secs(2);
/// Descriptors that are kept in reserve, or a quarter of all.
const RESERVE_MAX: u64 = 512;
/// An address with fewer connections is not the one that leaks them, and may use some of these.
const FEW: u64 = 8;

/// Shared by the listeners that count together. Cheap to clone.
#[derive(Debug, Clone)]
pub struct ConnectionLimit(Arc<Mutex<Counts>>);

#[derive(Debug)]
struct Counts {
    max: u64,
    budget: Budget,
    /// The part of the reserve that may be used, in quarters.
    reserve_quarters: u64,
    /// By address, and by whether they are over the limit.
    open: BTreeMap<(IpAddr, bool), u64>,
    warning: LogThrottle,
}

/// Why the calls of a connection are refused.
#[derive(Debug, Clone, Copy)]
pub enum Excess {
    /// Its address has too many.
    Connections,
    Memory(Shortage),
}

/// One connection counts until this is dropped.
#[derive(Debug)]
pub struct Permit {
    limit: ConnectionLimit,
    address: IpAddr,
    memory: memory::Connection,
    /// Why it is over a limit, and when it is closed.
    surplus: Option<Box<(Excess, Pin<Box<Sleep>>)>>,
    pub(crate) ending: Arc<Ending>,
}

impl ConnectionLimit {
    #[must_use]
    pub fn new(max: u64) -> Self {
        Self::within(max, Budget::default())
    }

    /// The same for the clients of a member.
    #[must_use]
    pub fn within(max: u64, budget: Budget) -> Self {
        Self(Arc::new(Mutex::new(Counts {
            max,
            budget,
            reserve_quarters: 1,
            open: BTreeMap::new(),
            warning: LogThrottle::default(),
        })))
    }

    /// For the peer port, which has room when the ports for clients have none.
    #[must_use]
    pub fn for_members() -> Self {
        let limit = Self::new(u64::MAX);
        limit.counts().reserve_quarters = 2;
        limit
    }

    /// Of the files that this process may open, how many are not kept in reserve, and how many are.
    #[must_use]
    pub fn descriptors() -> (u64, u64) {
        let all = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let reserve = RESERVE_MAX.min(all / 4);
        (all - reserve, reserve)
    }

    /// Connections that are open stay so.
    pub fn set(&self, max: u64) {
        self.counts().max = max;
    }

    /// None: the connection is to be closed at once.
    pub(crate) fn admit(&self, address: IpAddr, port: u16, descriptor: RawFd) -> Option<Permit> {
        let (usable, reserve) = Self::descriptors();
        let Counts { max, budget, reserve_quarters, open, warning } = &mut *self.counts();
        let held = open.get(&(address, false)).copied().unwrap_or(0);
        let lent = if held < FEW { reserve / 4 * *reserve_quarters } else { 0 };
        // The system hands out the lowest free number, so at least that many are open.
        if u64::from(descriptor.unsigned_abs()) >= usable + lent {
            if warning.allows() {
                warn!(%address, held, "near the limit of open files: closing new connections");
            }
            return None;
        }
        let (counted, memory) = if held >= (*max).max(1) {
            if warning.allows() {
                warn!(%address, max, "an address is over limits.connections");
            }
            (address, Err(Excess::Connections))
        } else {
            match budget.connect(address, port) {
                Ok(memory) => (address, Ok(memory)),
                Err(shortage) => {
                    if warning.allows() {
                        warn!(%address, held, "refusing new connections: {shortage}");
                    }
                    // They take memory too, so all addresses count together.
                    (Ipv4Addr::UNSPECIFIED.into(), Err(Excess::Memory(shortage)))
                }
            }
        };
        let count = open.entry((counted, memory.is_err())).or_default();
        if memory.is_err() && *count >= SURPLUS_MAX {
            return None;
        }
        *count += 1;
        let surplus = memory.as_ref().err().map(|it| (*it, Box::pin(sleep(SURPLUS_LASTS))).into());
        let memory = memory.unwrap_or_else(|_| budget.connect_without_share(address, port));
        let (limit, ending) = (self.clone(), Arc::default());
        Some(Permit { limit, address: counted, memory, surplus, ending })
    }

    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.0.lock()
    }
}

impl Permit {
    fn is_surplus(&self) -> bool {
        self.surplus.is_some()
    }

    pub(crate) fn excess(&self) -> Option<Excess> {
        self.surplus.as_deref().map(|(excess, _)| *excess)
    }

    pub(crate) fn account(&self) -> Account {
        self.memory.account()
    }

    /// Wakes the task when that changes.
    pub(crate) fn has_ended(&mut self, cx: &mut Context<'_>) -> bool {
        self.memory.must_close(cx)
            || self.surplus.as_deref_mut().is_some_and(|(_, end)| end.as_mut().poll(cx).is_ready())
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.ending.close();
        let (key, mut counts) = ((self.address, self.is_surplus()), self.limit.counts());
        if let Some(count @ 2..) = counts.open.remove(&key) {
            counts.open.insert(key, count - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_address_holds_a_bounded_number_and_takes_none_from_another() {
        let (limit, [leaking, other]) =
            (ConnectionLimit::new(3), [[1; 4], [2; 4]].map(IpAddr::from));
        let mut held: Vec<_> = (0..1_000).filter_map(|_| limit.admit(leaking, 0, 0)).collect();
        assert_eq!((held.len(), held.iter().position(Permit::is_surplus)), (67, Some(3)));
        assert!(!limit.admit(other, 0, 0).unwrap().is_surplus());
        held.remove(0);
        assert!(!limit.admit(leaking, 0, 0).unwrap().is_surplus());
        held.clear();
        assert!(limit.counts().open.is_empty());
    }
}
