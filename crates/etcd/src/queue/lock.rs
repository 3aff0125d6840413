//! The lock service: whoever is first in the queue holds the lock.

use proto::v3lockpb::lock_server::Lock;
use proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use tonic::{Request, Response, Status};

use super::{always, delete};
use crate::Etcd;

#[tonic::async_trait]
impl Lock for Etcd {
    async fn lock(&self, request: Request<LockRequest>) -> Result<Response<LockResponse>, Status> {
        self.opened().await?;
        let LockRequest { name, lease } = request.into_inner();
        let first = self.queue_up(name, lease, None).await?;
        let (header, place) = first.ok_or_else(|| Status::unknown("mutex: session is expired"))?;
        Ok(Response::new(LockResponse { header, key: place.key }))
    }

    async fn unlock(
        &self,
        request: Request<UnlockRequest>,
    ) -> Result<Response<UnlockResponse>, Status> {
        self.opened().await?;
        let header = self.run(always(delete(request.into_inner().key))).await?.header;
        Ok(Response::new(UnlockResponse { header }))
    }
}
