//! The query side: what is to be served (catalogue, loads, targets), where it may be served
//! (groups, replicas), and where it is (assignments). Handlers and records; choices come in as
//! decisions.

mod changes;
pub mod command;
pub mod event;
mod evolve;
mod invariants;
mod read;
pub mod reject;
pub(crate) mod tables;

pub use changes::{LoadTables, ShardViews};
pub(crate) use evolve::Writer;
pub(crate) use invariants::{OF_CONSEQUENCES, OF_SERVING};
pub(crate) use tables::{Records, Serving};

use crate::catalog::{edit, publish, put, rewrite};
use crate::garbage;
use crate::groups::{arrange, configure};
use crate::items::{ack, activity, capacity, place, reservation, suspects};
use crate::loads::{demand, request, timeout, update};
use crate::overrides::switch;
use crate::tx::{Handled, Tx};
use command::QueryCommand;

/// Hands a command to the handler of its concern.
pub(crate) fn handle(tx: &mut Tx<'_>, command: &QueryCommand) -> Handled {
    match command {
        QueryCommand::PutCatalog { changes } => put::put_catalog(tx, changes),
        QueryCommand::CreateGroup { name, config } => configure::create_group(tx, name, config),
        QueryCommand::UpdateGroups { configs } => configure::update_groups(tx, configs),
        QueryCommand::DropGroup { name } => configure::drop_group(tx, name),
        QueryCommand::TransferNodes { from, to, count } => {
            configure::transfer_nodes(tx, from, to, *count)
        }
        QueryCommand::TransferReplicas { collection, from, to, count } => {
            update::transfer_replicas(tx, *collection, (from, to), *count)
        }
        QueryCommand::Load(request) => request::load(tx, request),
        QueryCommand::Release { collection, partitions } => {
            request::release(tx, *collection, partitions)
        }
        QueryCommand::UpdateLoad(update) => update::update_load(tx, update),
        QueryCommand::SyncPartition { collection, partition } => {
            request::sync_partition(tx, *collection, *partition)
        }
        QueryCommand::RefreshTarget { collection } => request::refresh(tx, *collection),
        QueryCommand::Arrange(arrangement) => arrange::arrange(tx, arrangement),
        QueryCommand::Place(decision) => place::place(tx, decision),
        QueryCommand::Report { node, acks, views } => ack::report(tx, *node, acks, views),
        QueryCommand::Capacity { node, bytes, cpus } => {
            capacity::observed(tx, *node, *bytes, *cpus)
        }
        QueryCommand::Timeout(what) => timeout::timed_out(tx, *what),
        QueryCommand::SetSwitch { checker, active, reason } => {
            switch::set(tx, *checker, *active, reason)
        }
        QueryCommand::RequestRefresh { collection } => request::request_refresh(tx, *collection),
        QueryCommand::ExcludePartitions { collection, partitions } => {
            request::exclude(tx, *collection, partitions)
        }
        QueryCommand::Publish(publication) => publish::publish(tx, publication),
        QueryCommand::AllocateIds { count } => publish::allocate_ids(tx, *count),
        QueryCommand::Restart { node, within_ms } => reservation::restart(tx, *node, *within_ms),
        QueryCommand::Reclaim { name, kept } => reservation::reclaim(tx, name, kept),
        QueryCommand::ItemLoads { node, loads } => activity::observed(tx, *node, loads),
        QueryCommand::EditCollection(change) => edit::edit(tx, change),
        QueryCommand::RetryQuarantined { collection } => suspects::retry(tx, *collection),
        QueryCommand::ConfirmGarbage { segments, channels } => {
            garbage::confirm(tx, segments, channels)
        }
        QueryCommand::ReportStored { segments } => garbage::report_stored(tx, segments),
        QueryCommand::OnDemand(command) => demand::handle(tx, command),
        QueryCommand::ChangeCatalog { changes } => rewrite::change_catalog(tx, changes),
    }
}
