//! Receives the state of a backup and founds a group with it. No member is changed before all of
//! it has arrived and was found sound.

use std::time::Duration;

use coordinator::ancestry;
use coordinator::replay::seed;
use net::host::spawn_blocking;
use proto::v1;
use state::State;
use state::codec::CodecError;
use state::epoch::Revision;
use state::keys::memory::{Memory, Shortage};
use state::snapshot::Restore;
use tokio::time::timeout;
use tonic::{Status, Streaming};
use tracing::info;

use super::members::{bootstrap_error, checked};
use crate::{ApiContext, status};

const STALL: Duration = Duration::from_secs(30);
/// Far above the largest state that the limits on records allow in practice.
const STATE_BYTES_MAX: u64 = 16 << 30;
/// Until a majority has the state and a leader.
const FIRST_LEADER: Duration = Duration::from_secs(300);

type Upload = Streaming<v1::RestoreRequest>;

pub(super) async fn found(
    api: &ApiContext,
    mut upload: Upload,
) -> Result<v1::RestoreResponse, Status> {
    let v1::RestoreRequest { members, generation, .. } =
        next(&mut upload).await?.unwrap_or_default();
    let members = members.into_iter().map(checked).collect::<Result<Vec<_>, _>>()?;
    let least = api.core.raft.check_founders(&members).await;
    let least = least.map_err(|error| bootstrap_error(&error))?.map(Memory);
    let _turn = api.forecast_turn().await?;
    let (state, groups) = receive(upload, least).await?;
    least.map_or(Ok(()), |it| it.covers(state.needed_memory())).map_err(too_small)?;
    let backup = state.revision();
    let seed = spawn_blocking(move || seed(state, generation.try_into().ok()?, groups));
    let seed = seed.await.map_err(|_| status::stopping())?.ok_or_else(|| {
        let allowed =
            format!("above {}, and at most {}", backup.generation(), Revision::GENERATION_MAX);
        status::bad_field("generation", generation, &allowed)
    })?;
    let (raft, term) = (api.core.raft.clone(), seed.term);
    // A caller that leaves must not leave half a group behind.
    let founded = net::host::spawn(async move { raft.restore(members, seed).await }).await;
    let cluster =
        founded.map_err(|_| status::stopping())?.map_err(|error| bootstrap_error(&error))?;
    info!(%cluster, %backup, generation, "a group was restored from a backup");
    let led = api.core.views.wait_for(FIRST_LEADER, |view| view.state.leader().term.0 > term).await;
    let state = led.map_err(|error| status::wait(&error, "the start of a leader"))?.state;
    // Only now is there a history to write it in.
    api.core.gate.audit_current();
    Ok(described(&cluster, &state))
}

/// None: this group was not restored or recovered, or does not know from what.
pub(super) fn origin(api: &ApiContext) -> Option<v1::GetOriginResponse> {
    let lineage = api.core.raft.lineage()?;
    Some(v1::GetOriginResponse {
        backup_cluster_id: lineage.predecessors.first()?.clone(),
        backup_witness: lineage.witness.to_vec().into(),
        generation: lineage.generation.into(),
        group: Some(described(&api.core.raft.place().cluster_id?, &api.core.views.now().state)),
    })
}

fn described(cluster: &raft::ClusterId, state: &State) -> v1::RestoreResponse {
    v1::RestoreResponse {
        cluster_id: cluster.to_string(),
        revision: state.revision().0,
        key_revision: state.keys().revision().0,
    }
}

async fn next(upload: &mut Upload) -> Result<Option<v1::RestoreRequest>, Status> {
    let next = timeout(STALL, upload.message()).await;
    next.map_err(|_| status::bad_field("section", "none", "each has to arrive within 30 s"))?
}

/// The state, and the groups that have had it.
async fn receive(
    mut upload: Upload,
    memory: Option<Memory>,
) -> Result<(State, Vec<String>), Status> {
    let unsound = |why: &dyn ToString| status::bad_field("section", "the backup", &why.to_string());
    let (mut restore, mut bytes, mut groups) = (Restore::within(memory), 0_u64, Vec::new());
    while let Some(v1::RestoreRequest { section_kind, section, .. }) = next(&mut upload).await? {
        bytes = bytes.saturating_add(u64::try_from(section.len()).unwrap_or(u64::MAX));
        if bytes > STATE_BYTES_MAX {
            return Err(unsound(&"at most 16 GiB in all"));
        }
        let kind = u16::try_from(section_kind).map_err(|error| unsound(&error))?;
        groups = ancestry::read(kind, &section).unwrap_or(groups);
        let taken = spawn_blocking(move || restore.section(kind, &section).map(|()| restore));
        restore = taken.await.map_err(|_| status::stopping())?.map_err(|error| unsound(&error))?;
    }
    let state = spawn_blocking(move || restore.finish()).await;
    match state.map_err(|_| status::stopping())? {
        Ok(state) => Ok((state, groups)),
        Err(CodecError::Memory(shortage)) => Err(too_small(shortage)),
        Err(error) => Err(unsound(&error)),
    }
}

fn too_small(shortage: Shortage) -> Status {
    status::precondition("MEMBER_REFUSED", format!("{shortage}: give every member that much"))
}
