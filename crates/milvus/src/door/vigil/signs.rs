//! When a process counts as dead. Pure. A wrong verdict can make two active coordinators, so each
//! sign is one that the other signs' innocent causes do not produce.

use std::time::Duration;

use tokio::time::Instant;

use super::tether::{Closed, Port};

/// An exit closes all connections at once. This allows for retransmissions and a busy member.
const TOGETHER: Duration = Duration::from_secs(2);
/// From the end of a gRPC server to the exit of its process.
const SHUTDOWN: Duration = Duration::from_secs(30);
/// A process may still listen for so long after its session has ended.
const LINGERS: Duration = Duration::from_secs(10);

/// What is known of one role of a process.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Signs {
    /// Some member has an open connection by which its lease was renewed.
    pub(super) is_connected: bool,
    /// It closed that connection, and no member has heard a renewal since.
    pub(super) hung_up_at: Option<Instant>,
    /// It and its successor connected from the address that they announce, not through a balancer.
    pub(super) was_direct: bool,
    pub(super) port: Port,
    /// A newer session has its role, host name and address.
    pub(super) has_successor: bool,
    /// When two processes that may both have been running last announced its address.
    pub(super) shared_at: Option<Instant>,
}

/// One role's proof counts for the whole process, and so does one role's sign of life.
pub(super) fn is_dead(roles: &[Signs]) -> bool {
    let Some(hung_up_at) = roles.iter().filter_map(|it| it.hung_up_at).max() else { return false };
    let lives = |it: &Signs| it.is_connected || (it.port.is_held && it.exit(hung_up_at).is_none());
    !roles.iter().any(lives) && roles.iter().any(Signs::is_proof)
}

impl Signs {
    fn exit(&self, hung_up_at: Instant) -> Option<Closed> {
        self.port.closed.filter(|it| {
            let apart = it.at.max(hung_up_at) - it.at.min(hung_up_at);
            // Without a successor, a process that is still shutting down would look the same.
            apart <= if it.was_announced && self.has_successor { SHUTDOWN } else { TOGETHER }
        })
    }

    fn is_proof(&self) -> bool {
        let Some(hung_up_at) = self.hung_up_at else { return false };
        let is_alone = |at: Instant| self.shared_at.is_none_or(|shared| shared + LINGERS < at);
        match self.exit(hung_up_at) {
            Some(exit) => is_alone(exit.at) && (exit.then_refused || self.has_successor),
            None => {
                let is_unreachable = self.port.was_reached == Some(false);
                is_unreachable && is_alone(hung_up_at) && self.was_direct && self.has_successor
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_sign_of_each_rule_is_needed() {
        let at = Instant::now();
        let closed = |then_refused| Some(Closed { at, was_announced: false, then_refused });
        let reached = Port { was_reached: Some(true), ..Port::default() };
        let hung_up = Signs { hung_up_at: Some(at), port: reached, ..Signs::default() };
        let killed = Signs { port: Port { closed: closed(true), ..reached }, ..hung_up };
        let port = Port { closed: closed(false), is_held: true, ..reached };
        let restarted = Signs { port, has_successor: true, ..hung_up };
        let port = Port { was_reached: Some(false), ..reached };
        let unreachable = Signs { port, was_direct: true, ..restarted };
        let listens = Signs { port: Port { is_held: true, ..reached }, ..unreachable };
        for dead in [killed, restarted, unreachable] {
            assert!(is_dead(&[dead]) && is_dead(&[hung_up, dead]), "{dead:?}");
            assert!(!is_dead(&[Signs { hung_up_at: None, ..dead }]));
            assert!(!is_dead(&[Signs { shared_at: Some(at), ..dead }]));
            assert!(!is_dead(&[dead, Signs { is_connected: true, ..Signs::default() }]));
            assert!(!is_dead(&[dead, listens]));
        }
        let mut later = Signs { hung_up_at: Some(at + 2 * TOGETHER), ..killed };
        for living in [
            later,
            Signs { has_successor: false, ..restarted },
            Signs { has_successor: false, ..unreachable },
            Signs { was_direct: false, ..unreachable },
            Signs { port: reached, ..unreachable },
            Signs { port: Port::default(), ..unreachable },
        ] {
            assert!(!is_dead(&[living]), "{living:?}");
        }
        later.port.closed.as_mut().unwrap().was_announced = true;
        assert!(!is_dead(&[later]) && is_dead(&[Signs { has_successor: true, ..later }]));
    }
}
