//! MaintenanceService: changes of the members, backups, and new groups from backups.

pub(super) mod backup;
pub(super) mod bootstrap;
pub(super) mod members;
mod restore;

use std::sync::Arc;

use proto::v1;
use proto::v1::maintenance_service_server::{MaintenanceService, MaintenanceServiceServer};
use raft::UnfenceError;
use tonic::{Request, Response, Status, Streaming};

use super::{ApiContext, status};

/// Holds the largest section of a snapshot.
const MESSAGE_BYTES_MAX: usize = 65 << 20;

/// Serves MaintenanceService.
#[derive(Debug)]
pub struct Maintenance(Arc<ApiContext>);

/// The service, for the client port.
pub(crate) fn service(api: Arc<ApiContext>) -> MaintenanceServiceServer<Maintenance> {
    MaintenanceServiceServer::new(Maintenance(api)).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

#[tonic::async_trait]
impl MaintenanceService for Maintenance {
    type BackupStream = backup::Pieces;

    async fn identify(
        &self,
        _request: Request<v1::IdentifyRequest>,
    ) -> Result<Response<v1::IdentifyResponse>, Status> {
        let place = self.0.core.raft.place();
        Ok(Response::new(v1::IdentifyResponse {
            member: place.member,
            cluster_id: place.cluster_id.map(|id| id.to_string()).unwrap_or_default(),
            generation: self.0.core.views.now().state.revision().generation().into(),
            memory_bytes: self.0.core.raft.memory_bytes().unwrap_or_default(),
        }))
    }

    async fn change_members(
        &self,
        request: Request<v1::ChangeMembersRequest>,
    ) -> Result<Response<v1::ChangeMembersResponse>, Status> {
        members::change(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn locate_members(
        &self,
        request: Request<v1::LocateMembersRequest>,
    ) -> Result<Response<v1::LocateMembersResponse>, Status> {
        members::locate(&self.0, request.into_inner().members).await?;
        Ok(Response::new(v1::LocateMembersResponse {}))
    }

    async fn backup(
        &self,
        request: Request<v1::BackupRequest>,
    ) -> Result<Response<Self::BackupStream>, Status> {
        backup::open(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn find_backups(
        &self,
        _request: Request<v1::FindBackupsRequest>,
    ) -> Result<Response<v1::FindBackupsResponse>, Status> {
        Ok(Response::new(bootstrap::find_backups(&self.0).await))
    }

    async fn bootstrap_beside_backup(
        &self,
        request: Request<v1::BootstrapRequest>,
    ) -> Result<Response<v1::BootstrapResponse>, Status> {
        bootstrap::found(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn get_origin(
        &self,
        _request: Request<v1::GetOriginRequest>,
    ) -> Result<Response<v1::GetOriginResponse>, Status> {
        Ok(Response::new(restore::origin(&self.0).unwrap_or_default()))
    }

    async fn unfence(
        &self,
        _request: Request<v1::UnfenceRequest>,
    ) -> Result<Response<v1::UnfenceResponse>, Status> {
        let changed = self.0.core.raft.unfence().await.map_err(|error| match error {
            UnfenceError::SuccessorRuns(_) => {
                status::precondition("GROUP_RUNNING", error.to_string())
            }
            UnfenceError::Io(_) => status::internal(error.to_string()),
        })?;
        Ok(Response::new(v1::UnfenceResponse { changed }))
    }

    async fn restore(
        &self,
        request: Request<Streaming<v1::RestoreRequest>>,
    ) -> Result<Response<v1::RestoreResponse>, Status> {
        restore::found(&self.0, request.into_inner()).await.map(Response::new)
    }
}
