//! When a process counts as dead. Pure. A wrong verdict can make two active coordinators, so each
//! sign is one that the other signs' innocent causes do not produce.

use std::time::Duration;

use tokio::time::Instant;

use super::idle_connection::{Closed, Port};

/// An exit closes all connections at once. This allows for retransmissions and a busy member.
const TOGETHER: Duration = Duration::from_secs(2);
/// From the end of a gRPC server to the exit of its process.
const SHUTDOWN: Duration = Duration::from_secs(30);
/// A process may still listen for so long after its session has ended.
const LINGERS: Duration = Duration::from_secs(10);
/// A hang-up is dated only as exactly as the members answer.
const DATING_MS: u64 = 250;

/// What is known of a query node. A wrong verdict on one costs loads, but no rows.
#[derive(Debug, Clone, Copy)]
pub struct QueryNodeSigns {
    /// It has closed its connection, and has not been heard since.
    pub has_hung_up: bool,
    /// Its address has once accepted a connection from us. A firewall may refuse from the start.
    pub has_answered: bool,
    pub refuses_now: bool,
}

/// Whether the session of our query worker ends at once (`replace_dead_query_nodes`), or the lease
/// of a Milvus query node (`milvus.revoke_dead_nodes`).
#[must_use]
pub const fn has_exited(signs: QueryNodeSigns) -> bool {
    signs.has_hung_up && signs.has_answered && signs.refuses_now
}

/// What is known of a Milvus query node whose last poll has failed.
#[derive(Debug, Clone, Copy)]
pub struct PollSigns {
    /// Another process answers at its address, or has taken it after its session ended.
    pub is_replaced: bool,
    /// Its address refuses connections.
    pub refuses: bool,
    /// Its session key is deleted, or its lease has lost its connection.
    pub has_left: bool,
}

/// Whether its items are placed elsewhere at once. A node that is slow, or that only we cannot
/// reach, keeps them until its silence is accounted.
#[must_use]
pub const fn is_gone(signs: PollSigns) -> bool {
    signs.is_replaced || (signs.refuses && signs.has_left)
}

/// Whether two processes that announce one address may have run at the same time: the older had
/// not hung up when the newer started. What happens at that address says nothing about either.
#[must_use]
pub fn may_have_overlapped(older_hung_up_ms: Option<u64>, newer_started_ms: Option<u64>) -> bool {
    let times = older_hung_up_ms.zip(newer_started_ms);
    times.is_none_or(|(end, start)| end.saturating_sub(start) > DATING_MS)
}

/// What is known of one role of a process.
#[derive(Debug, Clone, Copy, Default)]
pub struct Signs {
    /// Some member has an open connection by which its lease was renewed.
    pub is_connected: bool,
    /// It closed that connection, and no member has heard a renewal since.
    pub hung_up_at: Option<Instant>,
    /// It and its successor connected from the address that they announce, not through a balancer.
    pub was_direct: bool,
    pub port: Port,
    /// A newer session has its role, host name and address.
    pub has_successor: bool,
    /// When two processes that may both have been running last announced its address.
    pub shared_at: Option<Instant>,
}

/// Whether the leases of any Milvus process end at once (`milvus.revoke_dead_processes`).
/// One role's proof counts for the whole process, and so does one role's sign of life.
#[must_use]
pub fn is_dead(roles: &[Signs]) -> bool {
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
    fn one_sign_alone_ends_no_query_node() {
        let signs = |bits: u8| [1, 2, 4].map(|bit| bits & bit != 0);
        let exited = (0..8).filter(|bits| {
            let [has_hung_up, has_answered, refuses_now] = signs(*bits);
            has_exited(QueryNodeSigns { has_hung_up, has_answered, refuses_now })
        });
        assert_eq!(Vec::from_iter(exited), [7]);
        let kept = (0..8).filter(|bits| {
            let [is_replaced, refuses, has_left] = signs(*bits);
            !is_gone(PollSigns { is_replaced, refuses, has_left })
        });
        assert_eq!(Vec::from_iter(kept), [0, 2, 4]);
    }

    #[test]
    fn an_address_is_shared_unless_the_older_process_is_known_to_have_left_first() {
        let ends = [None, Some(900), Some(1_000 + DATING_MS), Some(1_001 + DATING_MS)];
        let verdicts = ends.map(|end| may_have_overlapped(end, Some(1_000)));
        assert_eq!(verdicts, [true, false, false, true]);
        assert!(may_have_overlapped(Some(900), None));
    }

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
