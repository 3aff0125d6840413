//! UserService. Secrets end here: what is proposed is their hash.

use std::sync::Arc;

use coordinator::access::caller::{self, Caller};
use coordinator::access::{accounts, password};
use proto::v1;
use proto::v1::put_user_request::Credential as Given;
use proto::v1::user_service_server::UserService;
use state::access::{AccessCommand, Credential, TokenHash, UserRole};
use state::command::Command;
use state::ids::UserName;
use tonic::{Request, Response, Status};

use super::{ApiContext, status};

const ROLES: [UserRole; 7] = [
    UserRole::Keys,
    UserRole::Metrics,
    UserRole::Route,
    UserRole::Read,
    UserRole::Worker,
    UserRole::Operate,
    UserRole::Administer,
];
const ROLES_ALLOWED: &str = "keys, metrics, route, read, worker, operate or administer";

/// Serves UserService.
#[derive(Debug)]
pub(crate) struct Users(pub(crate) Arc<ApiContext>);

#[tonic::async_trait]
impl UserService for Users {
    async fn put_user(
        &self,
        request: Request<v1::PutUserRequest>,
    ) -> Result<Response<v1::PutUserResponse>, Status> {
        let request = request.into_inner();
        let name = name(&request.name)?;
        let role = ROLES.into_iter().find(|role| wire(*role) == request.role);
        let credential = credential(&self.0, &name, request.credential).await?;
        let command = match (request.is_new, role, credential) {
            (is_new, None, _) if is_new || request.role != 0 => {
                return Err(status::bad_field("role", request.role, ROLES_ALLOWED));
            }
            (true, Some(role), Some(credential)) => {
                AccessCommand::AddUser { name, role, credential }
            }
            (true, ..) => return Err(status::bad_field("credential", "none", "one is needed")),
            (false, ..) => AccessCommand::UpdateUser { name, role, credential },
        };
        let receipt = self.0.writes.write_seen(request.write, Command::Access(command)).await?;
        Ok(Response::new(v1::PutUserResponse { receipt: Some(receipt) }))
    }

    async fn remove_user(
        &self,
        request: Request<v1::RemoveUserRequest>,
    ) -> Result<Response<v1::RemoveUserResponse>, Status> {
        let request = request.into_inner();
        let command = Command::Access(AccessCommand::RemoveUser { name: name(&request.name)? });
        let receipt = self.0.writes.write_seen(request.write, command).await?;
        Ok(Response::new(v1::RemoveUserResponse { receipt: Some(receipt) }))
    }

    async fn list_users(
        &self,
        request: Request<v1::ListUsersRequest>,
    ) -> Result<Response<v1::ListUsersResponse>, Status> {
        let view = self.0.reads.view(request.get_ref().read.as_ref()).await?;
        let users = view.state.users().map(|(name, user)| v1::User {
            name: name.to_string(),
            role: wire(user.role),
            credential: user.credential.to_string(),
            changed_ms: view.state.time_of_day(user.changed_at),
            etcd_roles: view.state.auth().roles_of(name).map(ToString::to_string).collect(),
        });
        let header = Some(self.0.reads.header(&view));
        Ok(Response::new(v1::ListUsersResponse {
            header,
            users: users.collect(),
            auth_enabled: view.state.auth().status().is_enabled,
            export_warnings: accounts::export_warnings(&view.state),
        }))
    }

    async fn log_in(
        &self,
        request: Request<v1::LogInRequest>,
    ) -> Result<Response<v1::LogInResponse>, Status> {
        let port = request.extensions().get::<net::Remote>().map_or(0, |remote| remote.port);
        let v1::LogInRequest { name, password } = request.into_inner();
        let token = password::log_in(&self.0.core, &name, password, port).await;
        let token = token.map_err(|refusal| status::not_admitted(&refusal))?;
        Ok(Response::new(v1::LogInResponse { token }))
    }

    async fn get_caller(
        &self,
        _request: Request<v1::GetCallerRequest>,
    ) -> Result<Response<v1::GetCallerResponse>, Status> {
        let caller = Caller::current().ok_or_else(|| status::internal("a call has no caller"))?;
        let name = caller.name().unwrap_or_default().to_owned();
        Ok(Response::new(v1::GetCallerResponse { name, role: wire(caller.role) }))
    }
}

fn wire(role: UserRole) -> i32 {
    i32::from(match role {
        UserRole::Keys => v1::UserRole::Keys,
        UserRole::Metrics => v1::UserRole::Metrics,
        UserRole::Route => v1::UserRole::Route,
        UserRole::Read => v1::UserRole::Read,
        UserRole::Worker => v1::UserRole::Worker,
        UserRole::Operate => v1::UserRole::Operate,
        UserRole::Administer => v1::UserRole::Administer,
    })
}

fn name(text: &str) -> Result<UserName, Status> {
    let name = UserName::new(text).map_err(|error| status::bad_text("name", &error))?;
    if input::trim(text) != text {
        return Err(status::bad_field("name", text, "no whitespace is allowed around it"));
    }
    caller::check_name(text).map_err(|why| status::bad_field("name", text, why))?;
    Ok(name)
}

async fn credential(
    api: &ApiContext,
    name: &UserName,
    given: Option<Given>,
) -> Result<Option<Credential>, Status> {
    let bad = |field, allowed| Err(status::bad_field(field, "(not shown)", allowed));
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._@-".contains(&byte);
    match given {
        None | Some(Given::Certificate(false)) => Ok(None),
        Some(Given::Certificate(true)) => Ok(Some(Credential::Certificate)),
        // The name is part of the token, which travels in a header.
        Some(_) if !name.as_str().bytes().all(is_plain) => {
            let allowed = "only a-z, A-Z, 0-9 and ._@- are allowed, except with a certificate";
            Err(status::bad_field("name", name, allowed))
        }
        Some(Given::Token(token)) if net::tls::token_user(&token) == Some(name.as_str()) => {
            Ok(Some(Credential::Token(TokenHash::of(&token))))
        }
        Some(Given::Token(_)) => bad("token", "the user's name, a dot and 64 hex digits"),
        Some(Given::Password(text)) if (1..=password::BYTES_MAX).contains(&text.len()) => {
            // Only the leader is sure to have the present credential.
            api.writes.leader_term().await?;
            let present = api.core.views.now().state.user(name).map(|user| user.credential);
            let name = name.clone();
            let made =
                net::host::spawn_blocking(move || password::credential(&name, &text, present))
                    .await;
            let made = made.map_err(|_| status::stopping())?;
            made.map(Some).map_err(|error| status::internal(error.to_string()))
        }
        Some(Given::Password(_)) => bad("password", "1 to 1,024 bytes"),
    }
}
