//! The service Auth: logins, and what can be read of users and roles.

mod change;

use coordinator::access::{accounts, password};
use net::Remote;
use proto::{authpb, etcdserverpb as pb};
use state::auth::{Access, Permission, ROOT};
use state::ids::{RoleName, UserName};
use state::keys::command::KeyRange;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::Request;

pub(crate) use self::change::change_on_leader;
use crate::response::{self, Header};
use crate::wire::{Incoming, Message, Methods, Served, decode};
use crate::{Etcd, errors};

#[derive(Clone)]
pub(crate) struct Auth;

impl Methods for Auth {
    const NAME: &str = pb::auth_server::SERVICE_NAME;
    const WAITS_FOR_IMPORT: bool = false;

    async fn call(etcd: Etcd, method: &str, request: Request<Body>) -> Served {
        let mut out = etcd.outgoing(request.extensions());
        let port = request.extensions().get::<Remote>().map_or(0, |remote| remote.port);
        let (asked, pace) = (Incoming(request.into_body()).only().await?, &mut out.pace);
        let answer = match method {
            "Authenticate" => etcd.authenticate(decode(asked, pace).await?, port).await?,
            "AuthStatus" => etcd.auth_status().await?,
            "UserGet" => etcd.user(decode(asked, pace).await?).await?,
            "UserList" => etcd.users().await?,
            "RoleGet" => etcd.role(decode(asked, pace).await?).await?,
            "RoleList" => etcd.roles().await?,
            _ => {
                Box::pin(etcd.change_auth(method, asked, pace)).await?;
                // The answers to all changes are nothing but a header.
                Message::of(&pb::AuthEnableResponse { header: etcd.present_header() })
            }
        };
        out.reply(&etcd, answer).await
    }
}

impl Etcd {
    async fn authenticate(
        &self,
        asked: pb::AuthenticateRequest,
        port: u16,
    ) -> Result<Message, Status> {
        let pb::AuthenticateRequest { name, password } = asked;
        let state = self.core.views.now().state;
        let is_known = UserName::new(&name).is_ok_and(|name| state.user(&name).is_some());
        drop(state);
        if !is_known {
            // It may come with the opening.
            self.opened().await?;
        }
        let token = password::log_in_if_needed(&self.core, &name, password, port).await;
        let off = || Status::failed_precondition("etcdserver: authentication is not enabled");
        let token = token.map_err(|refusal| errors::not_admitted(&refusal))?.ok_or_else(off)?;
        Ok(Message::of(&pb::AuthenticateResponse { header: self.present_header(), token }))
    }

    async fn auth_status(&self) -> Result<Message, Status> {
        let auth_revision = self.confirmed().await?.state.auth().status().revision;
        let (header, enabled) = (self.present_header(), self.core.gate.demands_login().await);
        Ok(Message::of(&pb::AuthStatusResponse { header, enabled, auth_revision }))
    }

    async fn user(&self, asked: pb::AuthUserGetRequest) -> Result<Message, Status> {
        let state = self.confirmed().await?.state;
        let is_own = own_name().is_some_and(|name| name.as_str() == asked.name);
        self.check(&state, |rights| rights.is_root || is_own)?;
        let name = UserName::new(&asked.name).ok().filter(|name| state.user(name).is_some());
        let roles = state.auth().roles_of(&name.ok_or_else(errors::user_not_found)?);
        let roles = roles.map(RoleName::to_string).collect();
        Ok(Message::of(&pb::AuthUserGetResponse { header: self.present_header(), roles }))
    }

    async fn users(&self) -> Result<Message, Status> {
        let users = self.confirmed().await?.state.users().map(|it| it.0.to_string()).collect();
        Ok(Message::of(&pb::AuthUserListResponse { header: self.present_header(), users }))
    }

    async fn role(&self, asked: pb::AuthRoleGetRequest) -> Result<Message, Status> {
        let state = self.confirmed().await?.state;
        let is_own = own_name().is_some_and(|name| state.auth().has_role(&name, &asked.role));
        self.check(&state, |rights| rights.is_root || is_own)?;
        let role = RoleName::new(&asked.role).ok().and_then(|name| state.auth().role(&name));
        let granted = role.ok_or_else(errors::role_not_found)?.permissions();
        let keys = KeyRange { end: vec![0].into(), ..KeyRange::default() };
        let all = [Permission { access: Access::ReadWrite, keys }];
        let shown = if asked.role == ROOT { &all } else { granted }.iter().map(|permission| {
            let etcd_file::Permission { kind, key, end } = accounts::exported(permission);
            authpb::Permission { perm_type: kind, key, range_end: end }
        });
        let (header, perm) = (self.present_header(), shown.collect());
        Ok(Message::of(&pb::AuthRoleGetResponse { header, perm }))
    }

    async fn roles(&self) -> Result<Message, Status> {
        let state = self.confirmed().await?.state;
        let roles = state.auth().roles().map(|(name, _)| name.to_string()).collect();
        Ok(Message::of(&pb::AuthRoleListResponse { header: self.present_header(), roles }))
    }

    fn present_header(&self) -> Header {
        self.header(response::header(self.core.views.now().state.keys().revision()))
    }
}

fn own_name() -> Option<UserName> {
    UserName::new(&coordinator::access::caller::name()?).ok()
}
