//! `--milvus-is-stopped`: a new group begins without the sessions that it would otherwise copy, for
//! which a restarted Milvus waits a whole lease.

use std::collections::BTreeSet;

use milvus_keys::session::leased;
use state::command::{Command, Request};
use state::ids::Text;
use state::keys::command::KeysCommand;
use state::outcome::Outcome;
use state::{Context, State};

/// Revokes their leases. The same state always gives the same result, so that a restore that is
/// repeated recognises its group.
pub(crate) fn end_sessions(state: &mut State) -> Result<(), String> {
    if state.keys().is_importing() {
        return Ok(());
    }
    let context = Context { term: state.leader().term, now: state.now() };
    for lease in BTreeSet::from_iter(leased(state.keys(), usize::MAX).map(|it| it.lease.lease)) {
        let command = Command::Keys(KeysCommand::Revoke { lease });
        let request = Request { actor: Text::cut("milvus-is-stopped"), retry: None, command };
        if let Outcome::Rejected(why) = state.apply(&context, &request) {
            return Err(format!("sessions cannot be ended ({why}): leave out --milvus-is-stopped"));
        }
    }
    Ok(())
}
