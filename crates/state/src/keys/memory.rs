//! What a member's memory has room for. Apply follows these shares, so other ones need a new level.

use crate::level;
use crate::settings::Setting;
use crate::state::State;
use crate::weight::{self, Share};

const MIB: u64 = 1 << 20;
/// The program itself, and the fixed part of what is kept free for callers.
const FIXED_BYTES: u64 = 61 * MIB;
/// A member needs so much beside its state to serve at all.
const BARE_BYTES: u64 = 40 * MIB;
/// The most that the cache of the log holds.
const LOG_CACHE_BYTES_MAX: u64 = 16 * MIB;
const DEFAULT_QUOTA_BYTES: u64 = 4_096 * MIB;

/// The bytes of memory that a member may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Memory(pub u64);

/// A member has too little memory for a state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the data needs at least {} MiB of memory, and the limit is {} MiB",
    .needed.0 / MIB, .present.0 / MIB
)]
pub struct Shortage {
    pub needed: Memory,
    pub present: Memory,
}

impl Memory {
    /// The least with which a state of this [weight](State::weight) can still grow.
    #[must_use]
    pub fn to_grow(weight: u64, level: u32) -> Self {
        let wanted = weight.saturating_add((weight / 7).min(2 * MIB));
        Self::least(|memory| memory.room(level) > wanted)
    }

    /// The least that keeps its room for callers beside such a state. A member of a group that is
    /// full has that, so that one like it can take its place.
    #[must_use]
    pub fn to_hold(weight: u64, level: u32) -> Self {
        Self::least(|it| it.room(level).saturating_add(it.room(level) / 32) >= weight)
    }

    /// # Errors
    /// When it is less than that.
    pub const fn covers(self, needed: Self) -> Result<(), Shortage> {
        // A limit need not be whole MiB.
        if self.0.div_ceil(MIB) < needed.0 / MIB {
            return Err(Shortage { needed, present: self });
        }
        Ok(())
    }

    /// Whether a state with its history can be in it at all. One that is only too large to grow
    /// has to be served, so that its owner can make it smaller.
    pub(crate) fn loads(self, weight: u64, history_bytes: u64) -> Result<(), Shortage> {
        let bytes = weight.saturating_add(history_bytes);
        let loads = |memory: Self| bytes <= memory.0.saturating_sub(BARE_BYTES).max(memory.0 / 2);
        if loads(self) {
            return Ok(());
        }
        let needed = Self::least(loads).max(Self::to_hold(weight, level::KNOWN));
        Err(Shortage { needed, present: self })
    }

    /// In whole MiB.
    fn least(suffices: impl Fn(Self) -> bool) -> Self {
        let mib = (0..40).rev().fold(0_u64, |too_few, bit| {
            let more = too_few | 1_u64.wrapping_shl(bit);
            if suffices(Self(more.saturating_mul(MIB))) { too_few } else { more }
        });
        Self(mib.saturating_add(1).saturating_mul(MIB))
    }

    /// The [weight](State::weight) up to which a state of this level may grow.
    #[must_use]
    pub fn room(self, level: u32) -> u64 {
        if level < level::WHOLE_STATE {
            return self.room_for_keys_held_twice();
        }
        let with_reserve =
            self.for_state().saturating_sub(weight::at_most(self.history_bytes_min()));
        (with_reserve / 33).saturating_mul(32).max(self.0 / 8)
    }

    /// Whether it has to be logged, because it can soon limit this state.
    #[must_use]
    pub fn limits(self, state: &State) -> bool {
        let quota = state.number(Setting::EtcdQuotaBytes);
        // Not only keys grow, and a key can weigh a multiple of what the quota counts.
        let wanted = quota.max(state.weight()).max(DEFAULT_QUOTA_BYTES).saturating_mul(3);
        self.room(state.level()) < wanted
            || self.history_bytes_max() < state.number(Setting::EtcdHistoryMaxBytes)
    }

    /// Whether a quota is what level 9 derived from this memory, at a bootstrap or in its advice.
    /// A round one is somebody's choice, even if it happens to be the same.
    pub(crate) fn explains(self, quota: u64) -> bool {
        let is_same = quota / MIB == self.room_for_keys_held_twice() / MIB;
        is_same && quota < DEFAULT_QUOTA_BYTES && !quota.is_multiple_of(256 * MIB)
    }

    /// For the state and its history on the heap. The rest is for the program and its callers.
    fn for_state(self) -> u64 {
        let callers = (self.0 / 32).saturating_mul(5);
        let others = [FIXED_BYTES, callers, (self.0 / 32).min(LOG_CACHE_BYTES_MAX)];
        others.into_iter().fold(self.0, u64::saturating_sub)
    }

    fn room_for_keys_held_twice(self) -> u64 {
        let program_history_and_buffers = (self.0 / 4).saturating_add(96 * MIB).min(1_024 * MIB);
        (self.0.saturating_sub(program_history_and_buffers).saturating_mul(2) / 5).max(self.0 / 10)
    }

    const fn history_bytes_min(self) -> u64 {
        self.0 / 64
    }

    const fn history_bytes_max(self) -> u64 {
        self.0 / 16
    }
}

impl State {
    /// The least memory of a member, as the leader has logged it; none: it limits nothing.
    #[must_use]
    pub fn member_memory(&self) -> Option<Memory> {
        Some(Memory(self.number(Setting::MemberMemoryBytes))).filter(|it| it.0 > 0)
    }

    /// The bytes that count towards the [room](Memory::room). The history is not among them.
    #[must_use]
    pub fn weight(&self) -> u64 {
        if self.level() < level::WHOLE_STATE { self.keys().bytes() } else { self.whole_weight() }
    }

    /// The same as it is counted at the newest level.
    #[must_use]
    pub fn whole_weight(&self) -> u64 {
        self.keys().weight().saturating_add(self.weights().total())
    }

    /// One part of that.
    #[must_use]
    pub fn weight_of(&self, share: Share) -> u64 {
        if share == Share::Keys { self.keys().weight() } else { self.weights().of(share) }
    }

    /// The largest part.
    #[must_use]
    pub fn heaviest(&self) -> Share {
        Share::ALL.into_iter().max_by_key(|it| self.weight_of(*it)).unwrap_or(Share::Keys)
    }

    /// The least memory of a member that is to be given this state.
    #[must_use]
    pub fn needed_memory(&self) -> Memory {
        let held = Memory::to_hold(self.whole_weight(), level::KNOWN);
        self.fits(held).map_or_else(|shortage| shortage.needed, |()| held)
    }

    /// Whether it can be in so much memory at all.
    ///
    /// # Errors
    /// With the memory that it should have.
    pub fn fits(&self, memory: Memory) -> Result<(), Shortage> {
        memory.loads(self.whole_weight(), self.keys().history_size().1)
    }

    /// What the deletes of one write may allocate; none: any amount.
    pub(super) fn free_for_deletes(&self) -> Option<u64> {
        let memory = self.member_memory().filter(|_| self.level() >= level::WHOLE_STATE)?;
        let taken = self.weight().saturating_add(self.keys().history_size().1);
        // A full store must be able to shrink, for which it borrows from the callers.
        Some(memory.for_state().saturating_sub(taken).saturating_add(memory.0 / 16))
    }

    /// The [room](Memory::room) in the smallest member.
    #[must_use]
    pub fn room(&self) -> u64 {
        self.member_memory().map_or(u64::MAX, |memory| memory.room(self.level()))
    }

    /// The most that the history may take in the smallest member. It gives way to the state.
    #[must_use]
    pub fn history_room(&self) -> u64 {
        let Some(memory) = self.member_memory() else { return u64::MAX };
        if self.level() < level::WHOLE_STATE {
            return memory.history_bytes_max();
        }
        let left = (memory.for_state().saturating_sub(self.weight()) / 4).saturating_mul(3);
        left.clamp(memory.history_bytes_min(), memory.history_bytes_max())
    }
}
