//! Whether a write fits into the quota of the key space, and into memory.

use super::command::KeyRange;
use super::reject::KeysRejection;
use super::tables::Keys;
use crate::growth::{Growth, kept_for_sessions};
use crate::settings::Setting;
use crate::state::State;
use crate::tx::Tx;
use crate::{legacy, level, limits, weight};

/// Keys that exist may grow by this share of the quota beyond it: Milvus drops a collection by
/// first writing a mark into its record.
const RESERVE_SHARE: u64 = 32;
/// No key weighs more than so many times what the quota counts.
const WEIGHT_FACTOR_MAX: u64 = 6;

impl State {
    /// The most bytes that keys and values may take: the setting, or what memory has left for them.
    #[must_use]
    pub fn key_quota(&self) -> u64 {
        let beside = self.weight().saturating_sub(self.keys().bytes());
        self.number(Setting::EtcdQuotaBytes).min(self.room().saturating_sub(beside))
    }

    /// Whether new keys are refused, or at least the large ones.
    #[must_use]
    pub fn is_key_quota_used_up(&self) -> bool {
        let quota = self.number(Setting::EtcdQuotaBytes);
        let large = self.number(Setting::EtcdRequestMaxBytes).min(quota / 8);
        self.keys().bytes().saturating_add(large) > quota || self.is_room_used_up()
    }

    /// Whether memory is the cause of that. Then nothing else can grow much either.
    #[must_use]
    pub fn is_room_used_up(&self) -> bool {
        let (room, large) = (self.room(), self.number(Setting::EtcdRequestMaxBytes));
        let large = if self.level() < level::WHOLE_STATE { large } else { weight::at_most(large) };
        self.weight().saturating_add(large.min(room / 8)) > room
    }
}

/// Does a write, unless it is too large or makes the key space so. `written` is the size of what it
/// puts; near a limit only the result shows what it replaces and deletes.
pub(super) fn within<T>(
    tx: &mut Tx<'_>,
    written: u64,
    write: impl FnOnce(&mut Tx<'_>) -> T,
) -> Result<T, KeysRejection> {
    let state = tx.state();
    let is_net = legacy::quota_counts_net_growth(state.level());
    let max = if is_net { limits::KEY_LARGE_WRITE_BYTES_MAX } else { limits::KEY_WRITE_BYTES_MAX };
    if written > max {
        return Err(KeysRejection::TooLarge { bytes: written, max });
    }
    let (bytes, max) = (state.keys().bytes().saturating_add(written), state.key_quota());
    let is_weighed = state.level() >= level::WHOLE_STATE;
    let heaviest = written.saturating_mul(if is_weighed { WEIGHT_FACTOR_MAX } else { 1 });
    if written == 0 || state.keys().bytes().saturating_add(heaviest) <= max {
        return Ok(write(tx));
    }
    let is_allowed = |before: &State, after: &State| {
        let adds_keys = after.keys().len() > before.keys().len();
        if is_weighed {
            fits(before, after, adds_keys)
        } else {
            is_net && fits_quota(before, after, adds_keys, max)
        }
    };
    tx.attempt(
        |tx| Ok(write(tx)),
        |before, after| {
            is_allowed(before, after).then_some(()).ok_or(KeysRejection::NoSpace { bytes, max })
        },
    )
}

/// Refuses deletes whose changes would take more than so many bytes beside the keys, which stay in
/// the history until the next write.
pub(super) fn check_deletes(
    keys: &Keys,
    ranges: &[&KeyRange],
    free: u64,
) -> Result<(), KeysRejection> {
    let first_beyond = |bytes: u64| {
        let mut left = Some(bytes);
        let found = ranges.iter().flat_map(|range| keys.of_range(range));
        // A key with a lease has paid for its delete.
        found.filter(|(_, entry)| entry.lease().is_none()).enumerate().find(|(_, (key, _))| {
            left = left.and_then(|it| it.checked_sub(weight::of_delete(key)));
            left.is_none()
        })
    };
    // The part that is named still has to fit when its delete arrives.
    match first_beyond(free).and_then(|_| first_beyond((free / 4).saturating_mul(3))) {
        Some((fitting, (end, _))) => {
            Err(KeysRejection::DeleteTooLarge { fitting, end: end.clone() })
        }
        None => Ok(()),
    }
}

fn fits_quota(before: &State, after: &State, adds_keys: bool, quota: u64) -> bool {
    let reserve = if adds_keys { 0 } else { quota / RESERVE_SHARE };
    after.keys().bytes() <= before.keys().bytes().max(quota.saturating_add(reserve))
}

fn fits(before: &State, after: &State, adds_keys: bool) -> bool {
    let (quota, room) = (before.number(Setting::EtcdQuotaBytes), before.room());
    let (old, new) = (before.keys(), after.keys());
    let [others_before, others] =
        [old, new].map(|it| it.bytes().saturating_sub(it.session_bytes()));
    let is_session = others <= others_before && new.session_bytes() > old.session_bytes();
    if is_session && new.session_bytes() <= kept_for_sessions(room.min(quota)) {
        return true;
    }
    let growth = match (is_session, adds_keys) {
        (true, _) => Growth::Session,
        (false, false) => Growth::Overwrite,
        (false, true) => Growth::New,
    };
    fits_quota(before, after, growth == Growth::New, quota)
        && (new.weight() <= old.weight() || after.weight() <= growth.limit(room))
}
