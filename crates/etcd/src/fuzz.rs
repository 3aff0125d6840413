//! A transaction from its message to its answer, without a group. Called by `tests/fuzz` only.

use proto::etcdserverpb::TxnRequest;
use state::keys::KeysAnswer;
use state::keys::command::KeysCommand;
use state::outcome::{Facts, Outcome};

pub use crate::port::gateway::fuzz::{from_json, to_json};
use crate::{errors, request, response};

/// False: the message is refused before it would be proposed.
pub fn transaction(asked: &TxnRequest, apply: impl FnOnce(KeysCommand) -> Outcome) -> bool {
    let Ok(transaction) = request::transaction(asked) else { return false };
    let answer = match apply(KeysCommand::Transact(transaction)) {
        Outcome::Accepted(receipt) => receipt.keys,
        Outcome::NoChange(Facts::Keys(answer)) => Some(answer),
        Outcome::NoChange(_) => None,
        Outcome::Rejected(rejection) => {
            drop(errors::rejected(&rejection));
            None
        }
    };
    if let Some(KeysAnswer::Transaction(answer)) = answer.as_deref() {
        drop(response::transaction(asked, answer, None));
    }
    true
}
