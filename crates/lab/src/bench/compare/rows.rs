//! What can be compared with etcd.

use clap::ValueEnum;

use crate::bench::etcd::{Access, At};

/// In the order of the output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::bench) enum Row {
    #[value(name = "puts-1")]
    Puts1,
    #[value(name = "puts-16")]
    Puts16,
    #[value(name = "puts-64")]
    Puts64,
    #[value(name = "puts-256")]
    Puts256,
    #[value(name = "puts-1024")]
    Puts1024,
    /// Commits of positions by 64 clients, against etcd's puts.
    Commits,
    /// Acknowledgements of 64 workers, against etcd's puts.
    Acks,
    #[value(name = "gets-64")]
    Gets64,
    #[value(name = "puts-1-follower")]
    Puts1Follower,
    #[value(name = "puts-64-all")]
    Puts64All,
    #[value(name = "gets-1-follower")]
    Gets1Follower,
    #[value(name = "gets-64-all")]
    Gets64All,
    /// From a put to its event at 100 watchers on another member.
    Watch,
    /// What 1,000 idle sessions cost.
    Quiet,
    /// The longest put of 1,024 clients.
    Longest,
    /// Memory of a member of an empty group.
    Idle,
    /// Memory of a member with many keys.
    Memory,
    /// The longest put, memory and disk writes with many keys and 1,000 overwrites a second; only
    /// if it is named.
    Steady,
}

/// A row that is measured in every round.
#[derive(Debug, Clone, Copy)]
pub(super) struct Load {
    pub(super) row: Row,
    pub(super) access: Access,
    pub(super) clients: u32,
    pub(super) at: At,
}

impl Load {
    /// Many clients share their syncs, so the bare write is a limit only for a lone one.
    pub(super) fn is_lone_put(self) -> bool {
        matches!(self.row, Row::Puts1 | Row::Puts1Follower)
    }
}

impl Row {
    pub(super) fn chosen(asked: &[Self], is_short: bool) -> Vec<Self> {
        use Row::{Acks, Commits, Gets64, Puts16, Puts64, Puts256, Quiet};
        let is_extra =
            |row| matches!(row, Puts16 | Puts64 | Puts256 | Commits | Acks | Gets64 | Quiet);
        let is_chosen = |row: &Self| match asked {
            [] => *row != Self::Steady && !(is_short && is_extra(*row)),
            _ => asked.contains(row),
        };
        Self::value_variants().iter().copied().filter(is_chosen).collect()
    }

    pub(super) fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    pub(super) fn load(self) -> Option<Load> {
        let (access, clients, at) = match self {
            Self::Puts1 => (Access::Put, 1, At::Leader),
            Self::Puts16 => (Access::Put, 16, At::Leader),
            Self::Puts64 | Self::Commits | Self::Acks => (Access::Put, 64, At::Leader),
            Self::Puts256 => (Access::Put, 256, At::Leader),
            Self::Puts1024 => (Access::Put, 1_024, At::Leader),
            Self::Gets64 => (Access::Get, 64, At::Leader),
            Self::Puts1Follower => (Access::Put, 1, At::Follower),
            Self::Puts64All => (Access::Put, 64, At::All),
            Self::Gets1Follower => (Access::Get, 1, At::Follower),
            Self::Gets64All => (Access::Get, 64, At::All),
            Self::Watch => (Access::Put, 100, At::Follower),
            Self::Quiet | Self::Longest | Self::Idle | Self::Memory | Self::Steady => return None,
        };
        Some(Load { row: self, access, clients, at })
    }
}
