//! `--milvus-is-stopped`: a new group begins without the sessions that it would otherwise copy, for
//! which a restarted Milvus waits a whole lease.

use std::collections::BTreeSet;

use milvus_keys::session::{Session, leased};
use state::command::{Command, Request};
use state::ids::Text;
use state::keys::command::KeysCommand;
use state::outcome::Outcome;
use state::{Context, State};

/// Revokes their leases, and counts them. The same state always gives the same result, so that a
/// restore that is repeated recognises its group.
pub(crate) fn end_sessions(state: &mut State) -> Result<usize, String> {
    if state.keys().is_importing() {
        return Ok(0);
    }
    let context = Context { term: state.leader().term, now: state.now() };
    // Another program may have a folder `session` too.
    let sessions = leased(state.keys(), usize::MAX)
        .filter(|it| Session::read(&it.entry.value).is_some_and(|it| it.server_id.is_some()));
    let leases = BTreeSet::from_iter(sessions.map(|it| it.lease.lease));
    for &lease in &leases {
        let command = Command::Keys(KeysCommand::Revoke { lease });
        let request = Request { actor: Text::cut("milvus-is-stopped"), retry: None, command };
        if let Outcome::Rejected(why) = state.apply(&context, &request) {
            return Err(format!("sessions cannot be ended ({why}): leave out --milvus-is-stopped"));
        }
    }
    Ok(leases.len())
}
