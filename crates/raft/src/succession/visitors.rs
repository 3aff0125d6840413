//! Members of other groups that have called lately, looking for one of their own. They show whether
//! the group of a wiped member still lives, and which members of a replaced group still run.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use proto::raft::v1::{OldMember, Prober};
use tokio::time::Instant;

use crate::member::{ClusterId, Member};
use crate::replica::Replica;
use crate::succession::lineage::Lineage;

const VISITORS_MAX: usize = 64;
const ADDRESS_CHARS_MAX: usize = 300;

/// By their group and their number.
pub(crate) type Visitors = Mutex<BTreeMap<(ClusterId, u64), Visitor>>;

pub(crate) struct Visitor {
    seen: Instant,
    /// Empty until it has told it.
    address: String,
    /// One that does not tell may have one.
    has_leader: bool,
    is_replaced: bool,
    /// It says that its group has replaced this one.
    is_successor: bool,
}

impl Replica {
    /// A member without a leader calls once in every election; one that stops calling is gone.
    pub(crate) fn visit_lasts(&self) -> Duration {
        self.options.timers.lease() * 4
    }

    /// Takes in a call, which is a probe if there is a `prober`.
    pub(crate) fn note_visitor(&self, cluster: &str, member: u64, prober: Option<&Prober>) {
        let cluster = ClusterId::parse(cluster);
        let Some(cluster) = cluster.filter(|it| self.dir.cluster().as_ref() != Some(it)) else {
            return;
        };
        let its = prober.and_then(|prober| Lineage::decode(&prober.lineage));
        let is_replaced =
            self.lineage().is_some_and(|ours| ours.replaces(cluster.as_str(), its.as_ref()));
        let is_successor = its
            .zip(self.dir.cluster())
            .is_some_and(|(its, ours)| its.replaces(ours.as_str(), self.lineage().as_ref()));
        let (key, seen, mut visitors) = ((cluster, member), Instant::now(), self.visitors());
        if visitors.len() >= VISITORS_MAX && !visitors.contains_key(&key) {
            return;
        }
        let new = Visitor {
            seen,
            address: String::new(),
            has_leader: true,
            is_replaced,
            is_successor: false,
        };
        let visitor = visitors.entry(key).or_insert(new);
        visitor.seen = seen;
        visitor.is_replaced |= is_replaced;
        if let Some(prober) = prober {
            let plain = prober.peer_address.chars().filter(char::is_ascii_graphic);
            visitor.address = plain.take(ADDRESS_CHARS_MAX).collect();
            visitor.is_successor = is_successor;
            visitor.has_leader = prober.has_leader;
        }
    }

    /// A group with a leader that has a member at this address, of whatever number; empty: none.
    pub(crate) fn claimed_by(&self) -> String {
        let visitors = self.visitors();
        let led = visitors.iter().find(|(_, visitor)| visitor.has_leader);
        led.map(|((cluster, _), _)| cluster.to_string()).unwrap_or_default()
    }

    /// Those who say that they have replaced this group, and look for a member at this address.
    pub(crate) fn visiting_successors(&self) -> Vec<Member> {
        let visitors = self.visitors();
        let successors = visitors.iter().filter(|(_, visitor)| visitor.is_successor);
        let member = |((_, member), visitor): (&(_, u64), &Visitor)| Member {
            member: *member,
            peer_address: visitor.address.clone(),
            client_address: String::new(),
        };
        successors.map(member).collect()
    }

    /// Those of groups that this one has replaced.
    pub(crate) fn old_members(&self) -> Vec<OldMember> {
        let visitors = self.visitors();
        let old = visitors.iter().filter(|(_, visitor)| visitor.is_replaced);
        old.map(|((cluster, member), visitor)| OldMember {
            cluster_id: cluster.to_string(),
            member: *member,
            peer_address: visitor.address.clone(),
        })
        .collect()
    }

    fn visitors(&self) -> MutexGuard<'_, BTreeMap<(ClusterId, u64), Visitor>> {
        let mut visitors = self.visitors.lock();
        visitors.retain(|_, visitor| visitor.seen.elapsed() <= self.visit_lasts());
        visitors
    }
}
