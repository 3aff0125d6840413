//! How a limit is divided. The state stays below `tight` by its own rules, in `state`.

use crate::MIB;

/// In bytes, from the lowest to the highest.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Marks {
    /// Above it, stalled readers and the connections of the greediest callers are ended.
    pub(crate) tight: usize,
    /// Up to here anybody gets a share. Writes slow down on the way to it.
    pub(crate) common: usize,
    /// Up to here a caller that holds little does. Above it, any reader but Raft's may be ended.
    pub(crate) ceiling: usize,
    /// Up to here sessions and the smallest calls do. The rest is for Raft, the program's own
    /// file, and what the kernel counts beside the heap.
    pub(crate) last: usize,
    pub(crate) limit: usize,
}

impl Marks {
    pub(crate) fn of(limit: usize) -> Self {
        // The fixed parts must leave something of a very small limit.
        let reserve = (24 * MIB + limit / 32).min(limit / 6);
        let ceiling = limit - reserve;
        Self {
            tight: limit - (36 * MIB + limit / 32 * 3).min(limit / 3),
            common: ceiling - reserve / 2,
            ceiling,
            last: ceiling + reserve / 2,
            limit,
        }
    }

    /// What the state always leaves to callers, so no connection is closed while they hold less.
    pub(crate) const fn kept(self) -> usize {
        self.limit / 16
    }

    /// From here on, freed memory has to come back at once.
    pub(crate) const fn scarce(self) -> usize {
        self.tight - self.kept() * 2
    }

    /// Above it, no write adds data. The rest is for the kernel's tables and the program's code.
    pub(crate) fn full(self) -> usize {
        self.limit.saturating_sub(12 * MIB + self.limit / 256).max(self.last)
    }

    /// An amount that matters at this limit, and is still small against its reserve.
    pub(crate) const fn step(self) -> usize {
        (self.limit - self.ceiling) / 4
    }
}
