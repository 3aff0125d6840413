//! Which commands are refused once the state has used up its room in memory. Only what callers add
//! can be refused: what the group derives, such as placements after a failover, always goes on.

use crate::access::AccessCommand;
use crate::catalog::edit::CollectionEdit;
use crate::catalog::{CatalogChange, SegmentKey};
use crate::command::Command;
use crate::ids::SegmentId;
use crate::keys::command::KeysCommand;
use crate::level;
use crate::limits;
use crate::loads::demand::DemandCommand;
use crate::outcome::Rejection;
use crate::overrides::command::BalanceCommand;
use crate::serving::command::QueryCommand;
use crate::state::State;
use crate::tx::{Handled, Tx};
use crate::weight::{COPY_BYTES, Share};

/// The reserve beyond the room has four steps of this share.
const STEPS_IN_ROOM: u64 = 128;
const STEP_BYTES_MIN: u64 = 256 << 10;
/// More than a position or a lease can add.
const SMALL_BYTES: u64 = 1 << 20;

/// How far into the reserve a write may go. Each kind has some of it that the ones before cannot
/// take.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Growth {
    New,
    Overwrite,
    ShortLease,
    Session,
}

impl Growth {
    /// The most that the state may weigh afterwards.
    pub(crate) fn limit(self, room: u64) -> u64 {
        let steps = match self {
            Self::New => 0,
            Self::Overwrite => 2,
            Self::ShortLease => 3,
            Self::Session => 4,
        };
        room.saturating_add((room / STEPS_IN_ROOM).saturating_mul(steps))
    }
}

/// So much the sessions of each kind may take in any case, even in a state that is far too large.
pub(crate) fn kept_for_sessions(room: u64) -> u64 {
    (room / STEPS_IN_ROOM).max(STEP_BYTES_MIN)
}

impl State {
    /// Whether a worker or a client of etcd would be refused a session for lack of memory.
    #[must_use]
    pub fn refuses_sessions(&self) -> bool {
        let weight = self.weight().saturating_add(4 << 10);
        self.level() >= level::WHOLE_STATE
            && [Growth::ShortLease, Growth::Session].into_iter().any(|it| !self.allows(it, weight))
    }

    fn allows(&self, growth: Growth, weight: u64) -> bool {
        let is_kept = |share| self.weight_of(share) < kept_for_sessions(self.room());
        weight <= growth.limit(self.room())
            || growth == Growth::ShortLease && is_kept(Share::Leases)
            || growth == Growth::Session && is_kept(Share::Sessions)
    }

    /// What the copies will weigh that the replicas still lack.
    fn awaited_copies(&self) -> u64 {
        let query = self.query();
        let segments = query.replicas.values().map(|replica| {
            let collection = replica.collection;
            let [first, last] =
                [0, u64::MAX].map(|id| SegmentKey { collection, segment: SegmentId(id) });
            query.segments.count(first..=last)
        });
        let lacking = segments.fold(0, usize::saturating_add).saturating_sub(query.items.len());
        u64::try_from(lacking).unwrap_or(u64::MAX).saturating_mul(COPY_BYTES)
    }
}

/// Handles a command, and takes it back if the state has grown too far by it. Writes of keys have
/// a quota too, and are judged with that.
pub(crate) fn within_room(
    tx: &mut Tx<'_>,
    command: &Command,
    handle: impl FnOnce(&mut Tx<'_>) -> Handled,
) -> Handled {
    let state = tx.state();
    let Some(growth) = growth_of(command).filter(|_| state.level() >= level::WHOLE_STATE) else {
        return handle(tx);
    };
    let (max, is_small) = (state.room(), matches!(command, Command::CommitMeta { .. }));
    if max == u64::MAX || is_small && state.weight().saturating_add(SMALL_BYTES) <= max {
        return handle(tx);
    }
    tx.attempt(handle, |before, after| {
        let loads_more = after.query().replicas.len() > before.query().replicas.len();
        let awaited = if loads_more && growth == Growth::New { after.awaited_copies() } else { 0 };
        let bytes = after.weight().saturating_add(awaited);
        // 1. A worker restarts. Its old session stays on record until its channels are cleaned.
        // 2. The new one is no growth that anybody could avoid.
        let returns = matches!(command, Command::RegisterSession(it)
            if before.node_by_name(&it.name).is_some_and(|old| old.registration.labels == it.labels)
                && after.node_count() <= before.index().by_name.len().saturating_mul(2));
        let loads_less = after.query().replicas.len() < before.query().replicas.len();
        if bytes <= before.weight() || returns || loads_less || after.allows(growth, bytes) {
            return Ok(());
        }
        Err(Rejection::Full { bytes, max, most: before.heaviest() })
    })
}

/// None: it is never refused here.
fn growth_of(command: &Command) -> Option<Growth> {
    match command {
        Command::WatchChannels(_) => Some(Growth::New),
        Command::CommitMeta { .. } | Command::Freeze { .. } => Some(Growth::Overwrite),
        Command::RegisterSession(_) => Some(Growth::Session),
        Command::Query(command) => growth_of_query(command),
        Command::Balance(BalanceCommand::Pin(_) | BalanceCommand::KeepPlan { .. })
        | Command::Access(AccessCommand::AddUser { .. } | AccessCommand::Auth { .. }) => {
            Some(Growth::Overwrite)
        }
        Command::Keys(command) => growth_of_keys(command),
        Command::Checked(checked) => growth_of_keys(&checked.command),
        Command::LeaderStart { .. }
        | Command::SessionsObserved { .. }
        | Command::SetStopping { .. }
        | Command::UnsetStopping { .. }
        | Command::Revoke { .. }
        | Command::ExpireSession { .. }
        | Command::MarkDropped { .. }
        | Command::RemoveChannel { .. }
        | Command::Release { .. }
        | Command::NodeAck(_)
        | Command::OpTimeout { .. }
        | Command::ExtendDeadline { .. }
        | Command::EffectDone { .. }
        | Command::Place(_)
        | Command::Thaw { .. }
        | Command::SetPolicy { .. }
        | Command::SetLevel { .. }
        | Command::Tick
        | Command::RegisterCleaner { .. }
        | Command::DeregisterCleaner { .. }
        | Command::Balance(_)
        | Command::Access(_)
        | Command::RecordOutage { .. }
        | Command::SetClock { .. }
        | Command::NodeExited { .. } => None,
    }
}

const fn growth_of_keys(command: &KeysCommand) -> Option<Growth> {
    let KeysCommand::Grant { ttl_s, .. } = command else { return None };
    Some(if limits::is_short_lease(*ttl_s) { Growth::ShortLease } else { Growth::New })
}

fn growth_of_query(command: &QueryCommand) -> Option<Growth> {
    match command {
        QueryCommand::PutCatalog { changes } | QueryCommand::ChangeCatalog { changes } => {
            of_segments(changes.iter().any(adds), changes.iter().any(removes))
        }
        QueryCommand::Publish(it) => {
            let adds = !(it.put.is_empty() && it.grow.is_empty() && it.metadata.is_empty());
            of_segments(adds, !it.remove.is_empty())
        }
        QueryCommand::EditCollection(edit) => {
            (!matches!(**edit, CollectionEdit::Drop { .. })).then_some(Growth::New)
        }
        QueryCommand::CreateGroup { .. }
        | QueryCommand::Load(_)
        | QueryCommand::SyncPartition { .. }
        | QueryCommand::ReportStored { .. }
        | QueryCommand::UpdateLoad(_)
        | QueryCommand::OnDemand(DemandCommand::Mark { .. }) => Some(Growth::New),
        QueryCommand::UpdateGroups { .. } => Some(Growth::Overwrite),
        QueryCommand::DropGroup { .. }
        | QueryCommand::TransferNodes { .. }
        | QueryCommand::TransferReplicas { .. }
        | QueryCommand::Release { .. }
        | QueryCommand::RefreshTarget { .. }
        | QueryCommand::Arrange(_)
        | QueryCommand::Place(_)
        | QueryCommand::Report { .. }
        | QueryCommand::Capacity { .. }
        | QueryCommand::Timeout(_)
        | QueryCommand::SetSwitch { .. }
        | QueryCommand::RequestRefresh { .. }
        | QueryCommand::ExcludePartitions { .. }
        | QueryCommand::AllocateIds { .. }
        | QueryCommand::Restart { .. }
        | QueryCommand::Reclaim { .. }
        | QueryCommand::ItemLoads { .. }
        | QueryCommand::RetryQuarantined { .. }
        | QueryCommand::ConfirmGarbage { .. }
        | QueryCommand::OnDemand(_) => None,
    }
}

/// What is removed stays on record for a while, so a compaction grows the state before it shrinks.
const fn of_segments(adds: bool, removes: bool) -> Option<Growth> {
    match (adds, removes) {
        (true, false) => Some(Growth::New),
        (false, true) => None,
        (true, true) | (false, false) => Some(Growth::Overwrite),
    }
}

const fn adds(change: &CatalogChange) -> bool {
    match change {
        CatalogChange::Segments { put, grow, .. } => !(put.is_empty() && grow.is_empty()),
        other => !removes(other),
    }
}

const fn removes(change: &CatalogChange) -> bool {
    match change {
        CatalogChange::Segments { remove, .. } => !remove.is_empty(),
        CatalogChange::DropPartition { .. } | CatalogChange::DropCollection { .. } => true,
        CatalogChange::Database { .. }
        | CatalogChange::Collection(_)
        | CatalogChange::Partition { .. }
        | CatalogChange::Metadata { .. } => false,
    }
}
