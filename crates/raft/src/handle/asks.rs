//! Calls of the server from one member to another.

use std::time::Duration;

use bytes::Bytes;

use super::Handle;
use crate::error::AskError;
use crate::membership::probing;
use crate::transport::ask::{self, Answerer, Patience, Route};

impl Handle {
    /// Has the leader answer a request, from any member; without the network when this one leads.
    /// What was carried out may not be applied here yet when this returns.
    ///
    /// # Errors
    /// See [`AskError`]; only `Unknown` leaves open whether it was carried out. Nothing is ever
    /// given to a leader again after that.
    pub async fn ask(&self, request: Bytes, patience: Patience) -> Result<Bytes, AskError> {
        ask::ask(&self.replica, request, patience, Route::Call).await
    }

    /// The same, much cheaper, for a request whose answer is small. The leader does not notice
    /// when its caller gives up.
    ///
    /// # Errors
    /// As [`Handle::ask`].
    pub async fn ask_small(&self, request: Bytes, patience: Patience) -> Result<Bytes, AskError> {
        ask::ask(&self.replica, request, patience, Route::Shared).await
    }

    /// The same for a request whose outcome need not be applied here. It also reaches a leader
    /// that this member cannot follow, because its stalled disk does not store the new term.
    ///
    /// # Errors
    /// As [`Handle::ask`].
    pub async fn relay(&self, request: Bytes, patience: Patience) -> Result<Bytes, AskError> {
        ask::ask(&self.replica, request, patience, Route::Relayed).await
    }

    /// Whether only [`Handle::relay`] can reach the leader.
    #[must_use]
    pub fn relays(&self) -> bool {
        self.replica.leader().is_none() && probing::leader(&self.replica).is_some()
    }

    /// Hands in what answers [`Handle::ask`] while this member leads. Once: the first one stays,
    /// until the member stops.
    pub fn answer_with(&self, answerer: Answerer) {
        ask::answer_with(&self.replica, &self.replica.asks.as_leader, answerer);
    }

    /// Has this very member answer a request, whoever leads; one try, without the network when it
    /// is this one.
    ///
    /// # Errors
    /// As [`Handle::ask`].
    pub async fn ask_member(
        &self,
        member: u64,
        request: Bytes,
        answer: Duration,
    ) -> Result<Bytes, AskError> {
        ask::ask_member(&self.replica, member, request, answer).await
    }

    /// Hands in what answers [`Handle::ask_member`]. Once, as [`Handle::answer_with`].
    pub fn answer_as_member_with(&self, answerer: Answerer) {
        ask::answer_with(&self.replica, &self.replica.asks.as_member, answerer);
    }
}
