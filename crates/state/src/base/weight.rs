//! What records take on the heap, as apply counts it: from their lengths alone, so that all members
//! agree whatever their allocator does. Other figures need a new level.

mod scale;

use core::fmt;

use serde::Serialize;

use crate::digest::Table;
use crate::maps::Change;
use crate::serving::tables::TAGS;

/// What a copy of a segment on a node weighs, about.
pub(crate) const COPY_BYTES: u64 = 256;

const KIB: u64 = 1 << 10;
/// The counts of an `Arc`.
const SHARED_BYTES: u64 = 16;
/// An entry, and its place in a leaf that is half full.
const ENTRY_BYTES: u64 = 64 + 40;
/// The lease of an entry, and its place among the keys of that lease.
const LEASED_BYTES: u64 = 32 + 64;
/// What the delete of a key allocates beside the key's encoding: its change, and all lists of it.
const DELETE_BYTES: u64 = 256;

/// A part of the state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Share {
    Keys,
    Leases,
    Channels,
    Catalogue,
    Placement,
    Sessions,
    Users,
    Other,
}

impl Share {
    pub const ALL: [Self; 8] = [
        Self::Keys,
        Self::Leases,
        Self::Channels,
        Self::Catalogue,
        Self::Placement,
        Self::Sessions,
        Self::Users,
        Self::Other,
    ];

    /// With what each record takes beside its fields: its place in the table and in indexes, and
    /// what the leader keeps about it. None: the key space weighs these itself.
    fn of(table: Table) -> Option<(Self, u64)> {
        Some(match table {
            Table::Scalars
            | Table::KeyEntries
            | Table::KeyChanges
            | Table::KeyCounters
            | Table::StagedKeys => return None,
            Table::Leases => (Self::Leases, 256),
            Table::Channels | Table::Drops => (Self::Channels, 384),
            Table::Nodes | Table::Frozen | Table::Cleaners => (Self::Sessions, 768),
            Table::Users | Table::AuthStatus | Table::Accounts | Table::Roles => (Self::Users, 256),
            Table::Requests | Table::Choices | Table::Marks | Table::Notes | Table::LostKeys => {
                (Self::Other, 160)
            }
            _ if table == TAGS.segments => (Self::Catalogue, 48),
            _ if TAGS.of_catalogue().contains(&table) => (Self::Catalogue, 256),
            Table::Serving(_) => (Self::Placement, 192),
        })
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Keys => "keys",
            Self::Leases => "leases",
            Self::Channels => "channels",
            Self::Catalogue => "segments and collections",
            Self::Placement => "loads and their copies",
            Self::Sessions => "sessions",
            Self::Users => "users and roles",
            Self::Other => "other records",
        })
    }
}

/// Of all records but the keys. The sums wrap, as that of the digest does.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Weights([u64; Share::ALL.len()]);

impl Weights {
    pub(crate) fn count(&mut self, table: Table, record: &impl Serialize, change: Change) {
        let Some((share, beside)) = Share::of(table) else { return };
        let bytes = scale::weigh(record).saturating_add(beside);
        let bytes = if change == Change::Add { bytes } else { bytes.wrapping_neg() };
        if let Some((sum, _)) = self.0.iter_mut().zip(Share::ALL).find(|it| it.1 == share) {
            *sum = sum.wrapping_add(bytes);
        }
    }

    pub(crate) fn of(&self, share: Share) -> u64 {
        self.0.into_iter().zip(Share::ALL).find(|it| it.1 == share).map_or(0, |it| it.0)
    }

    pub(crate) fn total(&self) -> u64 {
        self.0.into_iter().fold(0, u64::saturating_add)
    }
}

/// Of a key and its value, and no less than the quota counts. The end of a lease cannot be refused,
/// so its keys pay for it beforehand.
#[must_use]
pub fn of_key(key: &[u8], value: &[u8], is_leased: bool) -> u64 {
    let [key_block, value_block] =
        [key, value].map(|it| block(length(it).saturating_add(SHARED_BYTES)));
    let leased = if is_leased { LEASED_BYTES.saturating_add(of_delete(key)) } else { 0 };
    [key_block, value_block, leased].into_iter().fold(ENTRY_BYTES, u64::saturating_add)
}

/// Of so many leases.
#[must_use]
pub fn of_leases(count: usize) -> u64 {
    let mut one = Weights::default();
    one.count(Table::Leases, &[0_u64; 4], Change::Add);
    one.total().saturating_mul(u64::try_from(count).unwrap_or(u64::MAX))
}

/// The most that the allocator takes for so many bytes.
#[must_use]
pub const fn at_most(bytes: u64) -> u64 {
    bytes.saturating_add(bytes / 3)
}

/// What apply allocates to delete this key.
pub(crate) fn of_delete(key: &[u8]) -> u64 {
    length(key).saturating_mul(2).saturating_add(DELETE_BYTES)
}

fn length(bytes: &[u8]) -> u64 {
    u64::try_from(bytes.len()).unwrap_or(u64::MAX)
}

/// mimalloc has four sizes of blocks for each power of two, and the blocks of one size share pages
/// whose ends stay unused. That makes up to a third more than was asked for.
fn block(bytes: u64) -> u64 {
    let power = 1_u64.wrapping_shl(bytes.max(64).ilog2());
    let rounded = |step: u64| bytes.saturating_add(step.wrapping_sub(1)) & step.wrapping_neg();
    let size = rounded(power / 4);
    let page = match size {
        ..=1_024 => return size,
        1_025..=10_240 => 64 * KIB,
        10_241..=81_920 => 512 * KIB,
        81_921..=524_288 => 4_096 * KIB,
        _ => return rounded(power / 8),
    };
    page.saturating_sub(1).checked_div(size).and_then(|fit| page.checked_div(fit)).unwrap_or(size)
}
