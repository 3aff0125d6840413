//! A sum over keys or leases that a copier can also keep of its source, change by change.

use super::tables::{Keys, size};

/// How many records there are, what they count for in the quota, and the sum of their hashes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Fingerprint {
    pub count: u64,
    pub bytes: u64,
    pub sum: u128,
}

impl Fingerprint {
    /// `numbers`: create and mod revision, version and lease.
    #[must_use]
    pub fn of_key(key: &[u8], value: &[u8], numbers: [i64; 4]) -> Self {
        let mut hasher = blake3::Hasher::new();
        hasher.update(numbers.map(i64::to_le_bytes).as_flattened());
        hasher.update(&size(&[key]).to_le_bytes()).update(key).update(value);
        let sum = hasher.finalize().as_bytes().first_chunk().copied().unwrap_or_default();
        Self { count: 1, bytes: size(&[key, value]), sum: u128::from_le_bytes(sum) }
    }

    /// By its id and its granted seconds.
    #[must_use]
    pub fn of_lease(id: i64, ttl_s: u64) -> Self {
        Self::of_key(&[], &ttl_s.to_le_bytes(), [0, 0, 0, id])
    }

    /// With the other's records.
    #[must_use]
    pub const fn with(self, other: Self) -> Self {
        Self {
            count: self.count.wrapping_add(other.count),
            bytes: self.bytes.wrapping_add(other.bytes),
            sum: self.sum.wrapping_add(other.sum),
        }
    }

    /// Without the other's records.
    #[must_use]
    pub const fn without(self, other: Self) -> Self {
        Self {
            count: self.count.wrapping_sub(other.count),
            bytes: self.bytes.wrapping_sub(other.bytes),
            sum: self.sum.wrapping_sub(other.sum),
        }
    }
}

impl Keys {
    /// Reads every key.
    #[must_use]
    pub fn key_fingerprint(&self) -> Fingerprint {
        let each = self.entries().map(|(key, it)| {
            let lease = it.lease().map_or(0, |lease| lease.0);
            Fingerprint::of_key(key, &it.value, [it.created.0, it.modified.0, it.version, lease])
        });
        each.fold(Fingerprint::default(), Fingerprint::with)
    }

    /// Reads every lease.
    #[must_use]
    pub fn lease_fingerprint(&self) -> Fingerprint {
        let each = self.leases().map(|(id, lease)| Fingerprint::of_lease(id.0, lease.ttl_s));
        each.fold(Fingerprint::default(), Fingerprint::with)
    }
}
