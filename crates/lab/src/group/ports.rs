//! Free ports on loopback for processes that must keep theirs over restarts.

use std::net::{TcpListener, UdpSocket};

use console::Failure;

use super::{MEMBERS, PORTS_EACH};

/// Below the range from which systems take ports for outgoing connections: while a member is down,
/// no such connection may take its place.
const FIRST: u16 = 17_000;
const COUNT: u16 = 14_000;
/// Between the first ports of two members.
const MEMBER_STEP: usize = 10;

/// A port that no other group takes while this lives.
#[derive(Debug)]
pub(super) struct Port {
    pub(super) number: u16,
    /// The TCP port has to stay free for the member, so its UDP twin is held as a lock.
    _lock: UdpSocket,
}

impl Port {
    /// None if it is in use.
    pub(super) fn claim(number: u16) -> Option<Self> {
        let lock = UdpSocket::bind(("127.0.0.1", number)).ok()?;
        TcpListener::bind(("127.0.0.1", number)).is_ok().then_some(Self { number, _lock: lock })
    }
}

/// What the members wish for, `each` ports for each: 7420 to 7422, 7430 to 7432 and so on if
/// `first` is 7420, and nothing if it is 0.
pub(super) fn wishes(first: u16, each: usize) -> Vec<Option<u16>> {
    let wish = |at: usize| {
        let port = usize::from(first) + at / each * MEMBER_STEP + at % each;
        u16::try_from(port).ok().filter(|_| first != 0 && at % each < PORTS_EACH)
    };
    (0..usize::from(MEMBERS) * each).map(wish).collect()
}

/// A port for each wish that nobody listens on now: the one wished for if it is free, else any.
/// Begins at a random one, so that groups started at the same time rarely meet.
pub(super) fn free(wishes: &[Option<u16>]) -> Result<Vec<Port>, Failure> {
    let random = getrandom::u32()
        .map_err(|error| Failure::failed(format!("no random numbers from the system: {error}")))?;
    let start = u16::try_from(random % u32::from(COUNT)).unwrap_or(0);
    let candidates = (0..COUNT).map(|step| FIRST + (start + step) % COUNT);
    let mut others =
        candidates.filter(|port| !wishes.contains(&Some(*port))).filter_map(Port::claim);
    let granted = wishes.iter().map(|wish| wish.and_then(Port::claim).or_else(|| others.next()));
    let none = || Failure::failed(format!("fewer than {} free ports on 127.0.0.1", wishes.len()));
    granted.collect::<Option<Vec<Port>>>().ok_or_else(none)
}

#[cfg(test)]
mod tests {
    use super::{free, wishes};

    #[test]
    fn the_usual_ports_are_wished_for_and_one_that_is_taken_is_replaced() {
        assert_eq!(wishes(7420, 4)[..5], [Some(7420), Some(7421), Some(7422), None, Some(7430)]);
        assert_eq!(wishes(0, 3), [None; 9]);
        let taken = free(&[None]).unwrap();
        let number = taken[0].number;
        assert_ne!(free(&[Some(number)]).unwrap()[0].number, number);
    }
}
