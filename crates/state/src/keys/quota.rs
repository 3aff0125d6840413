//! Whether a write fits into the quota of the key space.

use super::reject::KeysRejection;
use crate::legacy;
use crate::limits;
use crate::settings::Setting;
use crate::state::State;
use crate::tx::Tx;

/// Keys that exist may grow by this share of the quota beyond it: Milvus drops a collection by
/// first writing a mark into its record.
const RESERVE_SHARE: u64 = 32;

impl State {
    /// The most bytes that keys and values may take: the setting, or what fits into memory.
    #[must_use]
    pub fn key_quota(&self) -> u64 {
        let beside = self.weight().saturating_sub(self.keys().bytes());
        self.number(Setting::EtcdQuotaBytes).min(self.room().saturating_sub(beside))
    }

    /// Whether new keys are refused, or at least the large ones.
    #[must_use]
    pub fn is_key_quota_used_up(&self) -> bool {
        self.keys_use_up(self.key_quota())
    }

    /// The same under another quota.
    #[must_use]
    pub fn keys_use_up(&self, quota: u64) -> bool {
        let large = self.number(Setting::EtcdRequestMaxBytes).min(quota / 8);
        self.keys().bytes().saturating_add(large) > quota
    }
}

/// Refuses what would make one write or the key space too large. `written` is the size of what it
/// puts; near the quota `write` is tried on a copy, to see what it replaces and deletes.
pub(super) fn check(
    tx: &Tx<'_>,
    written: u64,
    write: impl FnOnce(&mut Tx<'_>),
) -> Result<(), KeysRejection> {
    let (state, before) = (tx.state(), tx.state().keys());
    let is_net = legacy::quota_counts_net_growth(state.level());
    let max = if is_net { limits::KEY_LARGE_WRITE_BYTES_MAX } else { limits::KEY_WRITE_BYTES_MAX };
    if written > max {
        return Err(KeysRejection::TooLarge { bytes: written, max });
    }
    let (bytes, max) = (before.bytes().saturating_add(written), state.key_quota());
    if written == 0 || bytes <= max {
        return Ok(());
    }
    if is_net {
        let mut copy = state.clone();
        write(&mut tx.on(&mut copy));
        let reserve = if copy.keys().len() <= before.len() { max / RESERVE_SHARE } else { 0 };
        if copy.keys().bytes() <= before.bytes().max(max.saturating_add(reserve)) {
            return Ok(());
        }
    }
    Err(KeysRejection::NoSpace { bytes, max })
}
