//! Forms an empty group, unless there is a backup that should be restored instead.

use std::fmt::Debug;

use coordinator::Core;
use proto::v1;
use tonic::Status;

use super::members;
use crate::{ApiContext, status};

/// Looks into this member's `backup.to`.
#[tonic::async_trait]
pub trait BackupFinder: Debug + Send + Sync {
    /// Answers within seconds, whatever the store does.
    async fn find(&self, core: &Core) -> v1::FindBackupsResponse;
}

pub(super) async fn find_backups(api: &ApiContext) -> v1::FindBackupsResponse {
    match &api.backup_finder {
        Some(finder) => finder.find(&api.core).await,
        None => v1::FindBackupsResponse::default(),
    }
}

pub(crate) async fn check_backups(api: &ApiContext) -> Result<(), Status> {
    let v1::FindBackupsResponse { finding, remedy, .. } = find_backups(api).await;
    if finding.is_empty() {
        return Ok(());
    }
    let text = format!("no empty group was formed, because {finding}: {remedy}");
    Err(status::precondition("BACKUP_FOUND", text))
}

pub(crate) async fn found(
    api: &ApiContext,
    request: v1::BootstrapRequest,
) -> Result<v1::BootstrapResponse, Status> {
    let members = request.members.into_iter().map(members::member).collect();
    let founded = api.core.raft.bootstrap(members).await;
    let cluster_id = founded.map_err(|error| members::bootstrap_error(&error))?.to_string();
    Ok(v1::BootstrapResponse { cluster_id })
}
