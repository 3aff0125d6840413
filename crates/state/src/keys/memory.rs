//! What a member's memory has room for. Apply follows these shares, so other ones need a new level.

use crate::settings::Setting;
use crate::state::State;

const MIB: u64 = 1 << 20;

/// The bytes of memory that a member may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Memory(pub u64);

impl Memory {
    /// The most that keys may take, as the quota counts them. They are there twice while a member
    /// installs a snapshot, and the allocator and the tables take a quarter more.
    #[must_use]
    pub fn key_bytes(self) -> u64 {
        let program_history_and_buffers = (self.0 / 4).saturating_add(96 * MIB).min(1_024 * MIB);
        (self.0.saturating_sub(program_history_and_buffers).saturating_mul(2) / 5).max(self.0 / 10)
    }

    /// The most that their history may take.
    #[must_use]
    pub const fn history_bytes(self) -> u64 {
        self.0 / 16
    }

    /// Whether it has less room than the settings allow.
    #[must_use]
    pub fn limits(self, state: &State) -> bool {
        self.key_bytes() < state.number(Setting::EtcdQuotaBytes)
            || self.history_bytes() < state.number(Setting::EtcdHistoryMaxBytes)
    }
}

impl State {
    /// The least memory of a member, as the leader has logged it; none: it limits nothing.
    #[must_use]
    pub fn member_memory(&self) -> Option<Memory> {
        Some(Memory(self.number(Setting::MemberMemoryBytes))).filter(|it| it.0 > 0)
    }
}
