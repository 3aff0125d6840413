//! Whether a worker may register with this group. One that has served another group may only if
//! the numbers handed out here are above all of that one: else they would fence nothing.

use std::sync::atomic::Ordering;

use coordinator::leader::LeaderTerm;
use proto::v1;
use state::epoch::Revision;
use tonic::Status;
use tracing::warn;

use crate::{ApiContext, status};

/// The id of this group, if the worker may.
pub(super) fn check(
    api: &ApiContext,
    leader: &LeaderTerm,
    register: &v1::Register,
) -> Result<String, Status> {
    let cluster = api.core.raft.place().cluster_id.map(|id| id.to_string()).unwrap_or_default();
    let ours = u32::from(api.core.views.now().state.revision().generation());
    let running = register.running.iter().map(|one| u32::from(Revision(one.term).generation()));
    let seen = running.fold(register.generation, u32::max);
    let is_foreign = !register.cluster_id.is_empty() && register.cluster_id != cluster;
    if seen < ours || (seen == ours && !is_foreign) {
        return Ok(cluster);
    }
    if seen == 0 {
        let message = format!("this is group {cluster}; the worker's session is with another one");
        return Err(status::foreign_worker("OTHER_GROUP", message));
    }
    let message = format!(
        "group {cluster} is of generation {ours}, and a worker has served another group of \
         generation {seen}: if this one is to replace it, restore it again with \
         `--generation {}`; if the other group was a mistake, restart the worker",
        seen.saturating_add(1)
    );
    if leader.refused_generation.fetch_max(seen, Ordering::Relaxed) < seen {
        warn!("{message}");
    }
    Err(status::foreign_worker("GENERATION_TOO_LOW", message))
}
