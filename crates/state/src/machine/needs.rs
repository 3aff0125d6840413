//! The level that a command needs before it may be proposed. A member of an older version exits
//! at an entry that it cannot decode, so for these commands a rejection by apply comes too late.
//! Called by the server's proposer, which every command passes.

use crate::command::Command;
use crate::level;
use crate::outcome::Rejection;
use crate::overrides::command::BalanceCommand;
use crate::state::State;

/// What is new about a command, in words, and the level that brought it.
type Need = (&'static str, u32);

impl State {
    /// Refuses a command that is newer than what all members have agreed to understand.
    ///
    /// # Errors
    /// [`Rejection::LevelTooLow`].
    pub fn admits(&self, command: &Command) -> Result<(), Rejection> {
        let (what, needed) = command.needs_level();
        level::need(self, what, needed)
    }
}

impl Command {
    /// The lowest level at which every member decodes this command, and what needs it.
    #[must_use]
    pub fn needs_level(&self) -> Need {
        match self {
            Self::LeaderStart { .. }
            | Self::RegisterSession(_)
            | Self::SessionsObserved { .. }
            | Self::SetStopping { .. }
            | Self::UnsetStopping { .. }
            | Self::Revoke { .. }
            | Self::ExpireSession { .. }
            | Self::WatchChannels(_)
            | Self::MarkDropped { .. }
            | Self::RemoveChannel { .. }
            | Self::Release { .. }
            | Self::NodeAck(_)
            | Self::OpTimeout { .. }
            | Self::ExtendDeadline { .. }
            | Self::CommitMeta { .. }
            | Self::EffectDone { .. }
            | Self::Place(_)
            | Self::Freeze { .. }
            | Self::Thaw { .. }
            | Self::SetPolicy { .. }
            | Self::SetLevel { .. }
            | Self::Tick => ("a command", level::FIRST),
            Self::RegisterCleaner { .. } | Self::DeregisterCleaner { .. } => {
                ("a cleaner", level::CLEANERS)
            }
            Self::Query(_) => ("the query side", level::QUERY),
            Self::Balance(command) => of_balance(command),
            Self::Keys(_) => ("the key space", level::KEYS),
            Self::Access(_) => ("users", level::USERS),
        }
    }
}

fn of_balance(command: &BalanceCommand) -> Need {
    match command {
        BalanceCommand::Pin(_)
        | BalanceCommand::Unpin { .. }
        | BalanceCommand::Pause(_)
        | BalanceCommand::Resume { .. }
        | BalanceCommand::LoadsObserved { .. }
        | BalanceCommand::KeepPlan { .. }
        | BalanceCommand::FollowPlan { .. }
        | BalanceCommand::Expire => ("pins, pauses and plans", level::BALANCE),
        BalanceCommand::GiveReason { .. } => ("a reason", level::REASONS),
    }
}
