//! What `show` prints about the key space in a script, and what scripts and histories must reach.

use state::State;

pub(crate) fn lines(state: &State) -> Vec<String> {
    let keys = state.keys();
    let entries = keys.with_prefix(b"").map(|(key, entry)| {
        let lease = entry.lease().map(|lease| format!(" with {lease}")).unwrap_or_default();
        let held = if entry.is_held() { " held" } else { "" };
        let (created, modified, version) = (entry.created, entry.modified, entry.version);
        format!(
            "{key} = {} of {created}, {modified}, version {version}{lease}{held}",
            entry.value.to_octets()
        )
    });
    let leases = keys.leases().map(|(lease, found)| {
        format!("{lease} of {} s, silent for {} ms", found.ttl_s, found.silent_ms)
    });
    entries.chain(leases).collect()
}

/// Every command, every event about the key space, and every reason to refuse one.
pub(crate) const MUST_SHOW: [&str; 28] = [
    "Transact accepted",
    "Transact no change",
    "Grant accepted",
    "RevokeLease accepted",
    "Compact accepted",
    "LeasesObserved accepted",
    "ExpireLeases accepted",
    "Hold accepted",
    "GiveUp accepted",
    "KeyPut",
    "KeysDeleted",
    "HistoryCompacted",
    "LeaseGranted",
    "LeaseEnded",
    "LeaseSilenceChanged",
    "LeaseSilenceReported",
    "KEY_EMPTY",
    "KEY_NOT_FOUND",
    "DUPLICATE_KEY",
    "TRANSACTION_PARTS",
    "COMPACTED",
    "FUTURE_REVISION",
    "LEASE_NOT_FOUND",
    "LEASE_EXISTS",
    "LEASE_TTL",
    "PLACE_TAKEN",
    "KEY_HELD",
    "STALE_TERM",
];

/// What random histories must reach, so that they prove something.
pub(crate) const MUST_REACH: [&str; 15] = [
    "KeyPut",
    "KeysDeleted",
    "HistoryCompacted",
    "LeaseGranted",
    "LeaseEnded",
    "LeaseSilenceChanged",
    "KEY_NOT_FOUND",
    "DUPLICATE_KEY",
    "COMPACTED",
    "FUTURE_REVISION",
    "LEASE_NOT_FOUND",
    "LEASE_EXISTS",
    "PLACE_TAKEN",
    "KEY_HELD",
    "a transaction that changed nothing",
];
