//! What a member shows of itself to its own tasks: the ring, the applied position, the members,
//! and whether it is suspected. The applier writes, everybody reads; nobody waits on a lock here.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use crate::divergence::witness::Ring;
use crate::error::Fault;
use crate::log::record::Position;
use crate::member::Member;
use crate::membership::incarnation::{Node, Tenure};
use crate::types::{Membership, StoredMembership};

/// A member of the group and whether it votes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Seat {
    pub(crate) member: Member,
    pub(crate) voter: bool,
    pub(crate) tenure: Tenure,
}

/// The members, by the newer of two sources.
#[derive(Default)]
struct Seats {
    present: BTreeMap<u64, Seat>,
    /// The last change that was applied, with its index.
    applied: Option<(u64, BTreeMap<u64, Seat>)>,
    /// Index of the change that raft goes by.
    adopted: Option<u64>,
}

/// See the head of the file.
pub(crate) struct MemberStatus {
    ring: Mutex<Ring>,
    seats: Mutex<Seats>,
    pub(crate) applied: watch::Sender<Option<Position>>,
    /// Index of the last change of members that was applied.
    pub(crate) members_changed_at: watch::Sender<u64>,
    pub(crate) fault: watch::Sender<Option<Fault>>,
    pub(crate) suspect: AtomicBool,
    /// It has let go of its state, and loads that of a snapshot.
    pub(crate) is_installing: AtomicBool,
}

impl Default for MemberStatus {
    fn default() -> Self {
        Self {
            ring: Mutex::default(),
            seats: Mutex::default(),
            applied: watch::Sender::new(None),
            members_changed_at: watch::Sender::new(0),
            fault: watch::Sender::new(None),
            suspect: AtomicBool::new(false),
            is_installing: AtomicBool::new(false),
        }
    }
}

impl MemberStatus {
    pub(crate) fn ring(&self) -> MutexGuard<'_, Ring> {
        self.ring.lock()
    }

    /// Newest applied entry.
    pub(crate) fn applied(&self) -> Option<Position> {
        *self.applied.borrow()
    }

    /// Makes this member stop. The first reason stays.
    pub(crate) fn raise(&self, fault: Fault) {
        self.fault.send_if_modified(|present| {
            if present.is_some() {
                return false;
            }
            tracing::error!(%fault, "this member must stop");
            *present = Some(fault);
            true
        });
    }

    /// True once the member must stop.
    pub(crate) fn is_faulted(&self) -> bool {
        self.fault.borrow().is_some()
    }

    pub(crate) fn is_suspect(&self) -> bool {
        self.suspect.load(Ordering::Relaxed)
    }

    /// Takes over members that were applied, unless newer ones are known.
    pub(crate) fn learn(&self, stored: &StoredMembership) {
        let index = stored.log_id().map_or(0, |at| at.index);
        let applied = seats_of(stored.membership());
        let mut seats = self.seats.lock();
        if Some(index) >= seats.adopted {
            seats.present = applied.clone();
        }
        seats.applied = Some((index, applied));
        self.members_changed_at.send_replace(index);
    }

    /// Takes over the members that raft goes by. They may be older than those known: a change that
    /// was not committed is lost with its leader.
    pub(crate) fn adopt(&self, stored: &StoredMembership) {
        let at = stored.log_id().as_ref().map(Position::of);
        let mut seats = self.seats.lock();
        // What raft tells may also be late; what is applied is never taken back.
        let is_late = at.map(|at| at.index) < seats.applied.as_ref().map(|(index, _)| *index);
        seats.present = match &seats.applied {
            Some((_, applied)) if is_late => applied.clone(),
            _ => seats_of(stored.membership()),
        };
        seats.adopted = at.map(|at| at.index);
    }

    /// All members.
    pub(crate) fn seats(&self) -> Vec<Seat> {
        let seats = self.seats.lock();
        seats.present.values().cloned().collect()
    }

    pub(crate) fn has_member(&self, member: u64) -> bool {
        self.seats.lock().present.contains_key(&member)
    }

    /// The directory that holds this number, by what this member knows.
    pub(crate) fn incarnation(&self, member: u64) -> u64 {
        self.seats.lock().present.get(&member).map_or(0, |seat| seat.tenure.incarnation)
    }

    /// The same by what is known to be committed.
    pub(crate) fn applied_incarnation(&self, member: u64) -> u64 {
        let seats = self.seats.lock();
        let seat = seats.applied.as_ref().and_then(|(_, applied)| applied.get(&member));
        seat.map_or(0, |seat| seat.tenure.incarnation)
    }

    /// One member.
    pub(crate) fn member(&self, member: u64) -> Option<Member> {
        let seats = self.seats.lock();
        seats.present.get(&member).map(|seat| seat.member.clone())
    }
}

fn seats_of(membership: &Membership) -> BTreeMap<u64, Seat> {
    let voters: Vec<u64> = membership.voter_ids().collect();
    let seat = |(id, node): (&u64, &Node)| {
        let member = Member { member: *id, ..node.member.clone() };
        (*id, Seat { member, voter: voters.contains(id), tenure: node.tenure })
    };
    membership.nodes().map(seat).collect()
}
