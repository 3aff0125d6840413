//! Calls of UserService, and new tokens.

use crate::call::{Repeat, reads, writes};
use crate::error::Error;
use crate::operator::Operator;
use crate::proto;
use crate::proto::user_service_client::UserServiceClient;

/// A token for this user, to be given to [`Operator::put_user`].
pub fn new_token(user: &str) -> Result<String, Error> {
    let mut secret = [0; 32];
    getrandom::fill(&mut secret).map_err(|error| Error::Randomness(error.to_string()))?;
    Ok(format!("{user}.{}", blake3::Hash::from_bytes(secret)))
}

reads! { UserServiceClient:
    /// All users, by name.
    list_users(ListUsersRequest) -> ListUsersResponse;
}

writes! { UserServiceClient:
    /// Adds or changes a user.
    put_user(PutUserRequest) -> PutUserResponse;
    /// Removes a user; its open streams end.
    remove_user(RemoveUserRequest) -> RemoveUserResponse;
}

impl Operator {
    /// The token for a password. The caller has to check that the connection is safe for one.
    pub async fn log_in(
        &self,
        request: proto::LogInRequest,
    ) -> Result<proto::LogInResponse, Error> {
        self.call(request, Repeat::Read, |channel, request| async move {
            UserServiceClient::new(channel).log_in(request).await
        })
        .await
    }

    /// Whom the group takes this client for.
    pub async fn get_caller(&self) -> Result<proto::GetCallerResponse, Error> {
        self.call(proto::GetCallerRequest {}, Repeat::Read, |channel, request| async move {
            UserServiceClient::new(channel).get_caller(request).await
        })
        .await
    }
}
