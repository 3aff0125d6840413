//! The login of a client that has a user and a password.

use proto::etcdserverpb::auth_server::Auth;
use proto::etcdserverpb::{AuthenticateRequest, AuthenticateResponse};
use tonic::{Request, Response, Status};

use super::{Etcd, errors};

#[tonic::async_trait]
impl Auth for Etcd {
    async fn authenticate(
        &self,
        request: Request<AuthenticateRequest>,
    ) -> Result<Response<AuthenticateResponse>, Status> {
        let port = request.extensions().get::<net::Remote>().map_or(0, |remote| remote.port);
        let AuthenticateRequest { name, password } = request.into_inner();
        let token = self.core.gate.log_in(&name, password, port).await;
        let off = || Status::failed_precondition("etcdserver: authentication is not enabled");
        let token = token.map_err(|refusal| errors::not_admitted(&refusal))?.ok_or_else(off)?;
        Ok(Response::new(AuthenticateResponse { header: self.header(None), token }))
    }
}
