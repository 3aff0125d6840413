//! Which keys of an etcd are too large to be stored, or to be written again. Every way in asks
//! here, so that all take the same keys.

use remedy::command;

use crate::wide;

/// What a request has beside its key and value, at most.
const ENVELOPE_BYTES: u64 = 64;
/// No limit of a request is lower.
const REQUEST_BYTES_MIN: u64 = 64 << 10;
const NAMED_MAX: usize = 5;
const NAME_BYTES_MAX: usize = 200;

/// The largest of the keys that were added.
#[derive(Debug, Clone, Default)]
pub struct Sizes {
    /// Bytes and name, descending. One more than are named, to tell that there are others.
    largest: Vec<(u64, String)>,
}

impl Sizes {
    /// A key with its value. It must fit beside 1 MiB of others into a message of an import, and
    /// into a section of a snapshot.
    pub const PAIR_BYTES_MAX: u64 = 14 << 20;
    /// The highest value of the setting `etcd_request_max_bytes`.
    pub const REQUEST_BYTES_MAX: u64 = 10 << 20;

    /// Whether such a key can be stored.
    #[must_use]
    pub fn fits(key: &[u8], value_bytes: usize) -> bool {
        wide(key.len().saturating_add(value_bytes)) <= Self::PAIR_BYTES_MAX
    }

    /// A key as a message names it.
    #[must_use]
    pub fn name(key: &[u8]) -> String {
        let (shown, rest) = key.split_at(key.len().min(NAME_BYTES_MAX));
        let shown = str::from_utf8(shown)
            .map_or_else(|_| shown.escape_ascii().to_string(), |it| it.escape_debug().to_string());
        if rest.is_empty() { shown } else { shown + "..." }
    }

    pub fn add(&mut self, key: &[u8], value_bytes: usize) {
        let bytes = wide(key.len().saturating_add(value_bytes));
        let place = self.largest.partition_point(|(larger, _)| *larger >= bytes);
        if bytes > REQUEST_BYTES_MIN - ENVELOPE_BYTES && place <= NAMED_MAX {
            self.largest.insert(place, (bytes, Self::name(key)));
            self.largest.truncate(NAMED_MAX + 1);
        }
    }

    /// # Errors
    /// Names the keys that cannot be stored.
    pub fn check(&self) -> Result<(), String> {
        let Some(keys) = self.above(Self::PAIR_BYTES_MAX) else { return Ok(()) };
        let mib = Self::PAIR_BYTES_MAX >> 20;
        Err(format!("{keys} cannot be stored: a key with its value may have {mib} MiB"))
    }

    /// What `etcd_request_max_bytes` should be, if `limit` is too low. How far etcd's was raised
    /// is unknown, and such values tend to grow.
    #[must_use]
    pub fn request_bytes(&self, limit: u64) -> Option<u64> {
        let is_low = self.unwritable(limit).is_some() && limit < Self::REQUEST_BYTES_MAX;
        is_low.then_some(Self::REQUEST_BYTES_MAX)
    }

    /// Sentences about the keys that no request within `limit` can write again.
    #[must_use]
    pub fn warnings(&self, limit: u64) -> Vec<String> {
        let raise = self.unwritable(limit).zip(self.request_bytes(limit)).map(|(keys, bytes)| {
            let set = command!("quorate settings set etcd_request_max_bytes={}", bytes);
            format!(
                "{keys} cannot be written again while requests are limited to {limit} bytes: run \
                 {set}"
            )
        });
        let never = self.unwritable(Self::REQUEST_BYTES_MAX).map(|keys| {
            format!(
                "{keys} can be read and deleted, but not written again at that size: \
                 etcd_request_max_bytes is at most {} MiB",
                Self::REQUEST_BYTES_MAX >> 20
            )
        });
        raise.into_iter().chain(never).collect()
    }

    fn unwritable(&self, limit: u64) -> Option<String> {
        self.above(limit.saturating_sub(ENVELOPE_BYTES))
    }

    fn above(&self, limit: u64) -> Option<String> {
        let found = self.largest.iter().take_while(|(bytes, _)| *bytes > limit);
        let names = Vec::from_iter(found.map(|(bytes, name)| format!("{name} ({bytes} bytes)")));
        match names.len() {
            0 => None,
            1 => Some(format!("the key {}", names.concat())),
            2..=NAMED_MAX => Some(format!("the keys {}", names.join(", "))),
            _ => Some(format!("the keys {} and others", names[..NAMED_MAX].join(", "))),
        }
    }
}
