//! Which commands bring new data from callers. Only those wait for snapshots, or are refused on a
//! full disk: deletes are the cure, and sessions, leases and placement keep served what there is.

#![deny(clippy::wildcard_enum_match_arm)]

use state::access::AccessCommand;
use state::auth::AuthChange;
use state::catalog::CatalogChange;
use state::catalog::edit::CollectionEdit;
use state::command::Command;
use state::keys::command::{KeysCommand, Operation};
use state::keys::import::Step;
use state::keys::undo::UndoStep;
use state::overrides::command::BalanceCommand;
use state::overrides::reason::Deed;
use state::serving::command::QueryCommand;

pub(super) fn adds_data(command: &Command) -> bool {
    match command {
        Command::WatchChannels(_) | Command::CommitMeta { .. } => true,
        Command::Keys(command) => of_keys(command),
        Command::Checked(checked) => of_keys(&checked.command),
        Command::Query(command) => of_query(command),
        Command::Balance(command) => of_balance(command),
        Command::Access(command) => match command {
            AccessCommand::AddUser { .. } => true,
            AccessCommand::Auth { change, .. } => of_auth(change),
            AccessCommand::UpdateUser { .. }
            | AccessCommand::RecordLogin(_)
            | AccessCommand::RemoveUser { .. }
            | AccessCommand::RecordAttempts(_) => false,
        },
        Command::LeaderStart { .. }
        | Command::RegisterSession(_)
        | Command::SessionsObserved { .. }
        | Command::SetStopping { .. }
        | Command::UnsetStopping { .. }
        | Command::Revoke { .. }
        | Command::ExpireSession { .. }
        | Command::NodeExited { .. }
        | Command::RecordOutage { .. }
        | Command::SetClock { .. }
        | Command::MarkDropped { .. }
        | Command::RemoveChannel { .. }
        | Command::Release { .. }
        | Command::NodeAck(_)
        | Command::OpTimeout { .. }
        | Command::ExtendDeadline { .. }
        | Command::EffectDone { .. }
        | Command::Place(_)
        | Command::Freeze { .. }
        | Command::Thaw { .. }
        | Command::SetPolicy { .. }
        | Command::SetLevel { .. }
        | Command::RegisterCleaner { .. }
        | Command::DeregisterCleaner { .. }
        | Command::Tick => false,
    }
}

const fn of_auth(change: &AuthChange) -> bool {
    match change {
        AuthChange::AddUser { .. }
        | AuthChange::AddRole { .. }
        | AuthChange::GrantPermission { .. } => true,
        AuthChange::Enable
        | AuthChange::Disable
        | AuthChange::DeleteUser { .. }
        | AuthChange::SetPassword { .. }
        | AuthChange::GrantRole { .. }
        | AuthChange::RevokeRole { .. }
        | AuthChange::DeleteRole { .. }
        | AuthChange::RevokePermission { .. } => false,
    }
}

fn of_keys(command: &KeysCommand) -> bool {
    match command {
        KeysCommand::Transact(transaction) => {
            transaction.operations().any(|operation| matches!(operation, Operation::Put(_)))
        }
        KeysCommand::Grant { .. } => true,
        KeysCommand::Undo { step, .. } => matches!(step, UndoStep::Stage(_)),
        KeysCommand::Import(it) => {
            matches!(&it.step, Step::Copy { changes, .. } if !changes.is_empty())
        }
        KeysCommand::Revoke { .. }
        | KeysCommand::Compact { .. }
        | KeysCommand::LeasesObserved { .. }
        | KeysCommand::ExpireLeases { .. }
        | KeysCommand::Hold { .. }
        | KeysCommand::GiveUp { .. }
        | KeysCommand::MilvusObserved { .. }
        | KeysCommand::AllowNewMilvusAt { .. }
        | KeysCommand::AllowNewMilvus { .. }
        | KeysCommand::AcceptLoss { .. }
        | KeysCommand::SetAlarm { .. } => false,
    }
}

const fn of_catalog(change: &CatalogChange) -> bool {
    match change {
        CatalogChange::Database { .. }
        | CatalogChange::Collection(_)
        | CatalogChange::Metadata { .. }
        | CatalogChange::Partition { .. } => true,
        CatalogChange::Segments { put, grow, .. } => !(put.is_empty() && grow.is_empty()),
        CatalogChange::DropPartition { .. } | CatalogChange::DropCollection { .. } => false,
    }
}

fn of_query(command: &QueryCommand) -> bool {
    match command {
        QueryCommand::PutCatalog { changes } | QueryCommand::ChangeCatalog { changes } => {
            changes.iter().any(of_catalog)
        }
        QueryCommand::EditCollection(edit) => matches!(**edit, CollectionEdit::Create(_)),
        QueryCommand::Publish(_)
        | QueryCommand::ReportStored { .. }
        | QueryCommand::AllocateIds { .. }
        | QueryCommand::Load(_)
        | QueryCommand::CreateGroup { .. } => true,
        QueryCommand::RequestRefresh { .. }
        | QueryCommand::ExcludePartitions { .. }
        | QueryCommand::UpdateGroups { .. }
        | QueryCommand::DropGroup { .. }
        | QueryCommand::TransferNodes { .. }
        | QueryCommand::TransferReplicas { .. }
        | QueryCommand::UpdateLoad(_)
        | QueryCommand::Arrange(_)
        | QueryCommand::Release { .. }
        | QueryCommand::SyncPartition { .. }
        | QueryCommand::RefreshTarget { .. }
        | QueryCommand::Place(_)
        | QueryCommand::Report { .. }
        | QueryCommand::Capacity { .. }
        | QueryCommand::Restart { .. }
        | QueryCommand::Reclaim { .. }
        | QueryCommand::ItemLoads { .. }
        | QueryCommand::RetryQuarantined { .. }
        // Searches must go on while a disk is full, and a load gives back what it takes.
        | QueryCommand::OnDemand(_)
        | QueryCommand::ConfirmGarbage { .. }
        | QueryCommand::Timeout(_)
        | QueryCommand::SetSwitch { .. } => false,
    }
}

fn of_balance(command: &BalanceCommand) -> bool {
    match command {
        BalanceCommand::Pin(_) | BalanceCommand::KeepPlan { .. } => true,
        BalanceCommand::GiveReason { deed, .. } => match deed {
            Deed::Query(command) => of_query(command),
            Deed::SetStopping { .. } | Deed::Freeze { .. } => false,
        },
        BalanceCommand::Unpin { .. }
        | BalanceCommand::Pause(_)
        | BalanceCommand::Resume { .. }
        | BalanceCommand::LoadsObserved { .. }
        | BalanceCommand::FollowPlan { .. }
        | BalanceCommand::Expire => false,
    }
}
