//! The login of a client that has a user and a password.

use proto::etcdserverpb::auth_server::Auth;
use proto::etcdserverpb::{
    AuthStatusRequest, AuthStatusResponse, AuthenticateRequest, AuthenticateResponse,
};
use tonic::{Request, Response, Status};

use super::{Etcd, errors, response};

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

    async fn auth_status(
        &self,
        _request: Request<AuthStatusRequest>,
    ) -> Result<Response<AuthStatusResponse>, Status> {
        let header = self.header(response::header(self.confirmed().await?.state.keys().revision()));
        let enabled = self.core.gate.demands_login().await;
        // In etcd a token is outdated by a newer revision. Here none is, so it stays the first.
        Ok(Response::new(AuthStatusResponse { header, enabled, auth_revision: 1 }))
    }
}
