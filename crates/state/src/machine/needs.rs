//! The level that a command needs. Apply asks before every handler. So does the proposer: a member
//! of an older version exits at an entry that it cannot decode, and apply's rejection comes too
//! late for that.

#![deny(clippy::wildcard_enum_match_arm)]

use core::cmp::max_by_key;

use crate::catalog::CatalogChange;
use crate::command::Command;
use crate::groups::GroupConfig;
use crate::ids::GroupName;
use crate::items::decision::Step;
use crate::keys::command::KeysCommand;
use crate::keys::import::{self, ImportCommand};
use crate::level;
use crate::limits;
use crate::loads::timeout::QueryTimeout;
use crate::outcome::Rejection;
use crate::overrides::command::BalanceCommand;
use crate::overrides::reason::Deed;
use crate::serving::command::QueryCommand;
use crate::state::State;

/// What is new about a command, in words, and the level that brought it.
type Need = (&'static str, u32);

const QUARANTINE: Need = ("the quarantine of items", level::QUARANTINE);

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
            Self::Query(command) => of_query(command),
            Self::Balance(command) => of_balance(command),
            Self::Keys(command) => of_keys(command),
            Self::Access(command) => command.needs_level(),
            Self::Checked(_) => ("etcd's access control", level::ETCD_AUTH),
            Self::NodeExited { .. } => ("the exit of a worker", level::EXITS),
            Self::SetClock { .. } => ("the time of day", level::TIME_OF_DAY),
            Self::RecordOutage { .. } => ("the record of an outage", level::OUTAGES),
        }
    }
}

const fn of_keys(command: &KeysCommand) -> Need {
    match command {
        KeysCommand::Transact(_)
        | KeysCommand::Grant { .. }
        | KeysCommand::Revoke { .. }
        | KeysCommand::Compact { .. }
        | KeysCommand::LeasesObserved { .. }
        | KeysCommand::ExpireLeases { .. }
        | KeysCommand::Hold { .. }
        | KeysCommand::GiveUp { .. } => ("the key space", level::KEYS),
        KeysCommand::Undo { .. } => ("an undo", level::UNDO),
        KeysCommand::AcceptLoss { .. } => ("accepting a loss", level::UNDO),
        KeysCommand::SetAlarm { .. } => ("an alarm", level::WHOLE_ETCD),
        KeysCommand::Import(ImportCommand {
            step: import::Step::OpenWithAccounts { .. }, ..
        }) => ("etcd's access control", level::ETCD_AUTH),
        KeysCommand::Import(_) => ("an import", level::WHOLE_ETCD),
        KeysCommand::MilvusObserved { .. } => ("observations of Milvus", level::WHOLE_ETCD),
        KeysCommand::AllowNewMilvus { .. } => ("consent for a new Milvus", level::WHOLE_ETCD),
        KeysCommand::AllowNewMilvusAt { .. } => ("consent for one root path", level::ROOT_CONSENT),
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
        BalanceCommand::GiveReason { deed, .. } => {
            let reason = ("a reason", level::REASONS);
            match deed {
                Deed::SetStopping { .. } | Deed::Freeze { .. } => reason,
                Deed::Query(command) => max_by_key(of_query(command), reason, |need| need.1),
            }
        }
    }
}

fn of_query(command: &QueryCommand) -> Need {
    let long = match command {
        QueryCommand::RequestRefresh { .. } => {
            return ("a refresh that is waited for", level::MILVUS_LOADS);
        }
        QueryCommand::ExcludePartitions { .. } => {
            return ("excluded partitions", level::MILVUS_LOADS);
        }
        QueryCommand::Publish(_) => return ("publishing segments", level::PUBLISHING),
        QueryCommand::AllocateIds { .. } => return ("allocating ids", level::PUBLISHING),
        QueryCommand::Restart { .. } => return ("an announced restart", level::RETURNS),
        QueryCommand::Reclaim { .. } => return ("kept segments", level::RETURNS),
        QueryCommand::ItemLoads { .. } => return ("loads of items", level::REPORTS),
        QueryCommand::EditCollection(_) => {
            return ("this change of a collection", level::COLLECTION_EDITS);
        }
        QueryCommand::ChangeCatalog { .. } => return ("a checked put", level::REWRITES),
        QueryCommand::RetryQuarantined { .. } => return QUARANTINE,
        QueryCommand::OnDemand(it) => return ("loading on demand", it.needs_level()),
        QueryCommand::Arrange(it) if it.steps.iter().any(is_about_a_suspect) => return QUARANTINE,
        QueryCommand::ConfirmGarbage { .. }
        | QueryCommand::ReportStored { .. }
        | QueryCommand::Timeout(QueryTimeout::Garbage) => {
            return ("the list of garbage", level::GARBAGE);
        }
        QueryCommand::PutCatalog { changes }
            if changes.iter().any(|it| matches!(it, CatalogChange::Metadata { .. })) =>
        {
            return ("metadata of segments", level::PUBLISHING);
        }
        QueryCommand::PutCatalog { changes } => changes.iter().any(change_has_long),
        QueryCommand::CreateGroup { name, config } => group_has_long(name, config),
        QueryCommand::UpdateGroups { configs } => {
            configs.iter().any(|(name, config)| group_has_long(name, config))
        }
        QueryCommand::DropGroup { name } => is_long(name),
        QueryCommand::TransferNodes { from, to, .. }
        | QueryCommand::TransferReplicas { from, to, .. } => is_long(from) || is_long(to),
        QueryCommand::Load(request) => request.groups.iter().any(is_long),
        QueryCommand::UpdateLoad(update) => update.groups.iter().any(is_long),
        QueryCommand::Arrange(arrangement) => arrangement.steps.iter().any(|step| match step {
            Step::JoinGroup { from, to, .. } => from.iter().chain([to]).any(is_long),
            Step::SetMembers { .. }
            | Step::SetStreaming { .. }
            | Step::Quarantine { .. }
            | Step::Excuse { .. } => false,
        }),
        QueryCommand::Release { .. }
        | QueryCommand::SyncPartition { .. }
        | QueryCommand::RefreshTarget { .. }
        | QueryCommand::Place(_)
        | QueryCommand::Report { .. }
        | QueryCommand::Capacity { .. }
        | QueryCommand::Timeout(_)
        | QueryCommand::SetSwitch { .. } => false,
    };
    if long {
        return ("a resource group name of more than 128 bytes", level::LONG_GROUP_NAMES);
    }
    ("the query side", level::QUERY)
}

const fn is_about_a_suspect(step: &Step) -> bool {
    matches!(step, Step::Quarantine { .. } | Step::Excuse { .. })
}

/// Older members check the length of a name while they decode it.
fn is_long(name: &GroupName) -> bool {
    name.as_str().len() > limits::SHORT_GROUP_NAME_BYTES_MAX
}

fn group_has_long(name: &GroupName, config: &GroupConfig) -> bool {
    config.transfer_from.iter().chain(&config.transfer_to).chain([name]).any(is_long)
}

fn change_has_long(change: &CatalogChange) -> bool {
    match change {
        CatalogChange::Database { properties, .. } => properties.groups.iter().any(is_long),
        CatalogChange::Collection(spec) => spec.groups.iter().any(is_long),
        CatalogChange::Partition { .. }
        | CatalogChange::DropPartition { .. }
        | CatalogChange::Segments { .. }
        | CatalogChange::Metadata { .. }
        | CatalogChange::DropCollection { .. } => false,
    }
}
