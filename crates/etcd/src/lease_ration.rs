//! Rations new leases while they come out of the reserve for sessions, so that a client that leaks
//! them leaves enough for a Milvus that starts. Apply cannot do it: it does not know who asks.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use net::Remote;
use parking_lot::Mutex;
use state::State;
use state::limits::LEASES_MAX;
use tokio::time::Instant;
use tonic::Status;

const PERIOD: Duration = Duration::from_mins(1);
/// A Milvus needs one for each of its roles, and one for each log of Woodpecker.
const FOR_CONNECTION: u32 = 128;
/// Several programs can share an address.
const FOR_ADDRESS: u32 = 512;

/// An address, and one of its connections or all of them.
type Caller = (IpAddr, Option<u16>);

#[derive(Debug, Default)]
pub(crate) struct LeaseRation(Mutex<Period>);

#[derive(Debug, Default)]
struct Period {
    began: Option<Instant>,
    granted: BTreeMap<Caller, u32>,
}

impl LeaseRation {
    /// Counts a grant, if that would draw on the reserve.
    pub(crate) fn admit(&self, state: &State, remote: &Remote) -> Result<(), Status> {
        let is_scarce = state.is_room_used_up() || state.keys().lease_count() >= LEASES_MAX;
        if !is_scarce || self.0.lock().take(remote.address, remote.port, Instant::now()) {
            return Ok(());
        }
        Err(Status::resource_exhausted(format!(
            "etcdserver: too many requests: the store is full, so a connection gets \
             {FOR_CONNECTION} leases a minute, and an address {FOR_ADDRESS}"
        )))
    }
}

impl Period {
    fn take(&mut self, address: IpAddr, port: u16, now: Instant) -> bool {
        if self.began.is_none_or(|began| now.duration_since(began) >= PERIOD) {
            *self = Self { began: Some(now), granted: BTreeMap::new() };
        }
        let limits = [((address, Some(port)), FOR_CONNECTION), ((address, None), FOR_ADDRESS)];
        if limits.iter().any(|(caller, most)| self.granted.get(caller) >= Some(most)) {
            return false;
        }
        for (caller, _) in limits {
            *self.granted.entry(caller).or_default() += 1;
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_its_ration_however_often_it_connects_and_gets_another_each_minute() {
        let (mut period, now) = (Period::default(), Instant::now());
        let [leaking, other] = [[1; 4], [2; 4]].map(IpAddr::from);
        assert_eq!((0..1_000).filter(|port| period.take(leaking, *port, now)).count(), 512);
        assert!(period.take(other, 0, now) && !period.take(leaking, 0, now + PERIOD / 2));
        assert!(period.take(leaking, 0, now + PERIOD));
    }
}
