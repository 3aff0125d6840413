//! One pass over an etcd's keys before they take any memory: whether they fit, and which of etcd's
//! limits they show to have been raised.

use etcd_file::{Key, Sizes, Store};
use state::keys::milvus::woodpecker::Logs;
use state::settings::Setting;
use state::weight;

use crate::Refusal;

/// Where Milvus stores a time up to 3 s ahead of its clock, every few seconds.
const MILVUS_CLOCK: &[u8] = b"/gid/timestamp";
const MILVUS_CLOCK_AHEAD_MS: u64 = 3_000;

#[derive(Default)]
pub(crate) struct Survey {
    /// As the quota counts them.
    pub(super) bytes: u64,
    /// With the leases, as the memory counts them.
    pub(super) weight: u64,
    pub(super) sizes: Sizes,
    pub(crate) logs: Logs,
    /// About the time of the last write, as far as a Milvus has noted it; 0: none has.
    pub(super) written_ms: u64,
    /// Keys that are too large, and are left out on request.
    pub(super) skipped: Vec<String>,
    /// The most keys, and the most bytes, that are left of one revision, and so of one request.
    write_keys: usize,
    write_bytes: usize,
}

impl Survey {
    pub(super) fn of(store: &Store, may_skip: bool) -> Result<Self, Refusal> {
        let (mut survey, mut writes) = (Self::default(), Vec::with_capacity(store.key_count()));
        for found in store.keys() {
            let Key { key, value, modified, lease, .. } = found.map_err(Refusal::of_etcd)?;
            writes.push((modified, key.len() + value.len()));
            if may_skip && !Sizes::fits(&key, value.len()) {
                survey.skipped.push(Sizes::name(&key));
                continue;
            }
            survey.bytes += state::keys::size(&[&key, &value]);
            survey.weight += weight::of_key(&key, &value, lease != 0);
            survey.sizes.add(&key, value.len());
            survey.logs.add(&key, &value);
            if let Some(ns) =
                <[u8; 8]>::try_from(&*value).ok().filter(|_| key.ends_with(MILVUS_CLOCK))
            {
                let ms = (u64::from_be_bytes(ns) / 1_000_000).saturating_sub(MILVUS_CLOCK_AHEAD_MS);
                survey.written_ms = survey.written_ms.max(ms);
            }
        }
        survey.weight += weight::of_leases(store.leases().len());
        writes.sort_unstable_by_key(|(revision, _)| *revision);
        for write in writes.chunk_by(|one, other| one.0 == other.0) {
            survey.write_keys = survey.write_keys.max(write.len());
            survey.write_bytes = survey.write_bytes.max(write.iter().map(|it| it.1).sum());
        }
        Ok(survey)
    }

    /// What shows that etcd allowed more than `limit`.
    pub(super) fn exceeds(&self, setting: Setting, limit: u64) -> Option<String> {
        let is_above = |found: usize| !u64::try_from(found).is_ok_and(|it| it <= limit);
        let (keys, bytes) = (self.write_keys, self.write_bytes);
        match setting {
            Setting::EtcdRequestMaxBytes
                if is_above(bytes) || self.sizes.request_bytes(limit).is_some() =>
            {
                Some(format!("etcd took a write of {bytes} bytes"))
            }
            Setting::EtcdTxnMaxOps if is_above(keys) => {
                Some(format!("etcd took a transaction with {keys} puts"))
            }
            _ => None,
        }
    }
}
