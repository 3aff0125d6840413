//! Witness (running hash of what was decided) and digest (hash of the records as they are).
//! The digest is incremental: per record one 128-bit hash, summed mod 2^128.
//! `state::tables` keeps the sum; `apply` extends the witness; `snapshot` recomputes.

use core::fmt;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{Xxh3Default, xxh3_128};

use crate::codec;
use crate::epoch::{Revision, Timestamp};
use crate::event::Event;
use crate::legacy;
use crate::maps::Change;
use crate::weight::Weights;

macro_rules! hash {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
        pub struct $name(pub [u8; 16]);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
            }
        }
    };
}

hash!(
    /// Running hash over revision, log time and events of every accepted command.
    Witness
);
hash!(
    /// Hash of all records and scalars of a state.
    Digest
);

/// Witness and digest find faults, not forgeries, so they need no cryptographic hash.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Algorithm {
    #[default]
    Blake3,
    Xxh3,
}

impl Algorithm {
    const fn at_level(level: u32) -> Self {
        if legacy::hashes_with_xxh3(level) { Self::Xxh3 } else { Self::Blake3 }
    }

    fn hash(self, value: &impl Serialize) -> u128 {
        codec::with_encoded(value, |bytes| match self {
            Self::Blake3 => u128::from_le_bytes(hash128(bytes)),
            Self::Xxh3 => xxh3_128(bytes),
        })
    }
}

impl Witness {
    /// The witness after one more accepted command, which has left the state at this level.
    pub(crate) fn next(
        self,
        level: u32,
        revision: Revision,
        now: Timestamp,
        events: &[Event],
    ) -> Self {
        Self(Algorithm::at_level(level).hash(&(self, revision, now, events)).to_le_bytes())
    }
}

/// Which table a record is in; part of its hash, so that equal bytes in two tables differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Table {
    Scalars,
    Nodes,
    Frozen,
    Channels,
    Drops,
    Requests,
    Choices,
    Cleaners,
    Marks,
    KeyEntries,
    KeyChanges,
    Leases,
    KeyCounters,
    Users,
    Notes,
    StagedKeys,
    LostKeys,
    AuthStatus,
    Accounts,
    Roles,
    /// One of the query side, with the tag that its row in `serving::tables` gives it.
    Serving(u8),
}

impl Table {
    const fn tag(self) -> u8 {
        match self {
            Self::Scalars => 0,
            Self::Nodes => 1,
            Self::Frozen => 2,
            Self::Channels => 3,
            Self::Drops => 4,
            Self::Requests => 5,
            Self::Choices => 6,
            Self::Cleaners => 7,
            Self::Marks => 8,
            Self::KeyEntries => 30,
            Self::KeyChanges => 31,
            Self::Leases => 32,
            Self::KeyCounters => 33,
            Self::Users => 34,
            Self::Notes => 35,
            Self::StagedKeys => 42,
            Self::LostKeys => 43,
            Self::AuthStatus => 44,
            Self::Accounts => 45,
            Self::Roles => 46,
            Self::Serving(tag) => tag,
        }
    }
}

/// Sum of record hashes; order of records does not matter, each counts once.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Sum {
    total: u128,
    algorithm: Algorithm,
    /// No part of the digest, but every record passes here.
    pub(crate) weights: Weights,
}

impl Sum {
    /// Of no records, in a state of this level.
    pub(crate) fn at_level(level: u32) -> Self {
        Self { algorithm: Algorithm::at_level(level), ..Self::default() }
    }

    pub(crate) fn add<T: Serialize>(&mut self, table: Table, record: &T) {
        self.total = self.total.wrapping_add(self.hash(table, record));
        self.weights.count(table, record, Change::Add);
    }

    /// Adds a record that is encoded already, without weighing it.
    pub(crate) fn add_encoded(&mut self, table: Table, record: &[u8]) {
        self.total = self.total.wrapping_add(self.hash_encoded(table, record));
    }

    pub(crate) fn add_all<T: Serialize>(&mut self, table: Table, records: impl Iterator<Item = T>) {
        records.for_each(|record| self.add(table, &record));
    }

    pub(crate) fn take<T: Serialize>(&mut self, table: Table, record: &T) {
        self.total = self.total.wrapping_sub(self.hash(table, record));
        self.weights.count(table, record, Change::Remove);
    }

    /// The digest of the records summed up so far with these scalars.
    pub(crate) fn with_scalars<T: Serialize>(mut self, scalars: &T) -> Digest {
        self.add(Table::Scalars, scalars);
        Digest(self.total.to_le_bytes())
    }

    /// A long record is hashed where it is. While memory is short, each copy would need fresh
    /// pages, and a delete of many large values would hold up apply for seconds.
    fn hash(&self, table: Table, record: &impl Serialize) -> u128 {
        if self.algorithm == Algorithm::Blake3 {
            return codec::with_encoded(record, |bytes| self.hash_encoded(table, bytes));
        }
        let (mut short, mut long) = ([0; codec::SHORT_BYTES], None);
        let whole = codec::encode_or_spill(record, &mut short, &mut |piece| {
            long.get_or_insert_with(Xxh3Default::new).update(piece);
        });
        match &long {
            Some(hasher) => tagged(table, hasher.digest128()),
            None => self.hash_encoded(table, whole.unwrap_or_default()),
        }
    }

    fn hash_encoded(&self, table: Table, record: &[u8]) -> u128 {
        match self.algorithm {
            Algorithm::Blake3 => {
                let hash = blake3::Hasher::new().update(&[table.tag()]).update(record).finalize();
                u128::from_le_bytes(first_half(hash))
            }
            Algorithm::Xxh3 => tagged(table, xxh3_128(record)),
        }
    }
}

/// The tag is no seed, since XXH3 only adds a seed to the bytes of a short input.
fn tagged(table: Table, hash: u128) -> u128 {
    let mut tagged = [table.tag(); 17];
    let [_, inner @ ..] = &mut tagged;
    *inner = hash.to_le_bytes();
    xxh3_128(&tagged)
}

/// The first 16 bytes of blake3.
pub(crate) fn hash128(bytes: &[u8]) -> [u8; 16] {
    first_half(blake3::hash(bytes))
}

fn first_half(hash: blake3::Hash) -> [u8; 16] {
    let [a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, ..] = *hash.as_bytes();
    [a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p]
}
