//! Handlers of leases: grant, revoke, silence, expiry. A lease expires only
//! when silence for all its time is accounted here: so a change of leader ends none early.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::answer::KeysAnswer;
use super::events::{KeysEvent, LeaseEnd};
use super::milvus::diary_writer;
use super::record::{Lease, LeaseId, LeaseRef};
use super::reject::KeysRejection;
use super::tables::Keys;
use super::transact::{delete, next_change};
use crate::epoch::Term;
use crate::event::Event;
use crate::outcome::limit_len;
use crate::session::check_leader;
use crate::tx::{ALREADY, Handled, Tx, Verdict};
use crate::{level, limits};

impl Keys {
    /// Exactly this life of a lease, if it goes on.
    #[must_use]
    pub fn live_lease(&self, lease: LeaseRef) -> Option<&Lease> {
        self.lease(lease.lease).filter(|found| found.granted == lease.granted)
    }
}

pub(super) fn grant(tx: &mut Tx<'_>, wanted: LeaseId, ttl_s: i64) -> Handled {
    let max_s = limits::LEASE_TTL_S_MAX;
    let asked_s = u64::try_from(ttl_s).unwrap_or_default();
    if asked_s > max_s {
        return Err(KeysRejection::TtlTooLarge { ttl_s, max_s }.into());
    }
    let keys = tx.state().keys();
    let has_reserve = limits::is_short_lease(ttl_s) && tx.state().level() >= level::WHOLE_STATE;
    let max = if has_reserve { limits::ALL_LEASES_MAX } else { limits::LEASES_MAX };
    limit_len("leases", keys.lease_count().saturating_add(1), max)?;
    let lease = match wanted {
        LeaseId(0) => unused(tx),
        wanted if keys.lease(wanted).is_some() => {
            return Err(KeysRejection::LeaseExists { lease: wanted }.into());
        }
        wanted => wanted,
    };
    let (ttl_s, revision) = (asked_s.max(limits::LEASE_TTL_S_MIN), keys.revision());
    let granted = LeaseRef { lease, granted: tx.revision() };
    tx.emit(Event::Keys(KeysEvent::LeaseGranted { lease: granted, ttl_s }));
    Ok(Verdict::DoneKeys(KeysAnswer::Granted { lease, ttl_s, revision }))
}

/// A number that no lease has: the revision of the command, which no earlier one was given, or the
/// next that no client chose.
fn unused(tx: &Tx<'_>) -> LeaseId {
    let keys = tx.state().keys();
    let mut lease = LeaseId(i64::try_from(tx.revision().0).unwrap_or(i64::MAX).max(1));
    while keys.lease(lease).is_some() {
        lease = LeaseId(lease.0.checked_add(1).unwrap_or(1));
    }
    lease
}

pub(super) fn revoke(tx: &mut Tx<'_>, lease: LeaseId) -> Handled {
    let Some(found) = tx.state().keys().lease(lease) else {
        return Err(KeysRejection::LeaseNotFound { lease }.into());
    };
    let granted = found.granted;
    end(tx, LeaseRef { lease, granted }, LeaseEnd::Revoked);
    Ok(Verdict::DoneKeys(KeysAnswer::Done(tx.state().keys().revision())))
}

/// The keys of each lease go in a write of their own, as when its client revokes it.
pub(super) fn end(tx: &mut Tx<'_>, lease: LeaseRef, cause: LeaseEnd) {
    let keys = tx.state().keys();
    let (mut at, leased) = (next_change(keys), Vec::from_iter(keys.keys_of(lease.lease).cloned()));
    let noted = diary_writer::deleted(tx, &leased, Some(cause));
    delete(tx, &mut at, leased);
    tx.emit(Event::Keys(KeysEvent::LeaseEnded { lease, cause }));
    noted.into_iter().for_each(|what| diary_writer::note(tx, what));
}

pub(super) fn observed(
    tx: &mut Tx<'_>,
    leader_term: Term,
    seq: u64,
    silent: &[(LeaseRef, u64)],
    renewed: &[LeaseRef],
) -> Handled {
    limit_len("silent leases", silent.len(), limits::ALL_LEASES_MAX)?;
    limit_len("renewed leases", renewed.len(), limits::ALL_LEASES_MAX)?;
    check_leader(tx, leader_term)?;
    let keys = tx.state().keys();
    if (leader_term.0, seq) <= keys.last_report() {
        return ALREADY;
    }
    // A lease named twice counts once, and one that came back is not silent.
    let mut found: BTreeMap<LeaseId, u64> = BTreeMap::new();
    for (lease, added_ms) in silent {
        if let Some(live) = keys.live_lease(*lease) {
            found.entry(lease.lease).or_insert(live.silent_ms.saturating_add(*added_ms));
        }
    }
    let back = renewed.iter().filter(|lease| keys.live_lease(**lease).is_some());
    found.extend(back.map(|lease| (lease.lease, 0)));
    let changed = |(lease, silent_ms): &(LeaseId, u64)| {
        keys.lease(*lease).is_some_and(|live| live.silent_ms != *silent_ms)
    };
    let leases: Vec<(LeaseId, u64)> = found.into_iter().filter(changed).collect();
    if leases.is_empty() {
        return ALREADY;
    }
    tx.emit(Event::Keys(KeysEvent::LeaseSilenceChanged { leases }));
    tx.emit(Event::Keys(KeysEvent::LeaseSilenceReported { term: leader_term, seq }));
    Ok(Verdict::Done)
}

/// Those that came back meanwhile, or were not silent for long enough, go on.
pub(super) fn expire(tx: &mut Tx<'_>, leader_term: Term, leases: &[LeaseRef]) -> Handled {
    limit_len("leases to expire", leases.len(), limits::ALL_LEASES_MAX)?;
    check_leader(tx, leader_term)?;
    for lease in leases {
        let live = tx.state().keys().live_lease(*lease);
        if live.is_some_and(|live| live.silent_ms >= live.ttl_ms()) {
            end(tx, *lease, LeaseEnd::Expired);
        }
    }
    if tx.is_empty() { ALREADY } else { Ok(Verdict::Done) }
}
