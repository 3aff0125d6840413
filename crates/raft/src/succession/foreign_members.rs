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

const FOREIGN_MEMBERS_MAX: usize = 64;
const ADDRESS_CHARS_MAX: usize = 300;

/// By their group and their number.
pub(crate) type ForeignMembers = Mutex<BTreeMap<(ClusterId, u64), ForeignMember>>;

pub(crate) struct ForeignMember {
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
        let (key, seen, mut foreign_members) =
            ((cluster, member), Instant::now(), self.foreign_members());
        if foreign_members.len() >= FOREIGN_MEMBERS_MAX && !foreign_members.contains_key(&key) {
            return;
        }
        let new = ForeignMember {
            seen,
            address: String::new(),
            has_leader: true,
            is_replaced,
            is_successor: false,
        };
        let foreign = foreign_members.entry(key).or_insert(new);
        foreign.seen = seen;
        foreign.is_replaced |= is_replaced;
        if let Some(prober) = prober {
            let plain = prober.peer_address.chars().filter(char::is_ascii_graphic);
            foreign.address = plain.take(ADDRESS_CHARS_MAX).collect();
            foreign.is_successor = is_successor;
            foreign.has_leader = prober.has_leader;
        }
    }

    /// A group with a leader that has a member at this address, of whatever number; empty: none.
    pub(crate) fn claimed_by(&self) -> String {
        let foreign_members = self.foreign_members();
        let led = foreign_members.iter().find(|(_, foreign)| foreign.has_leader);
        led.map(|((cluster, _), _)| cluster.to_string()).unwrap_or_default()
    }

    /// Those who say that they have replaced this group, and look for a member at this address.
    pub(crate) fn visiting_successors(&self) -> Vec<Member> {
        let foreign_members = self.foreign_members();
        let successors = foreign_members.iter().filter(|(_, foreign)| foreign.is_successor);
        let member = |((_, member), foreign): (&(_, u64), &ForeignMember)| Member {
            member: *member,
            peer_address: foreign.address.clone(),
            client_address: String::new(),
        };
        successors.map(member).collect()
    }

    /// Those of groups that this one has replaced.
    pub(crate) fn old_members(&self) -> Vec<OldMember> {
        let foreign_members = self.foreign_members();
        let old = foreign_members.iter().filter(|(_, foreign)| foreign.is_replaced);
        old.map(|((cluster, member), foreign)| OldMember {
            cluster_id: cluster.to_string(),
            member: *member,
            peer_address: foreign.address.clone(),
        })
        .collect()
    }

    fn foreign_members(&self) -> MutexGuard<'_, BTreeMap<(ClusterId, u64), ForeignMember>> {
        let mut foreign_members = self.foreign_members.lock();
        foreign_members.retain(|_, foreign| foreign.seen.elapsed() <= self.visit_lasts());
        foreign_members
    }
}
