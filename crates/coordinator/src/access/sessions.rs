//! `auth.bind_sessions`: a worker's session belongs to the user who registered it. The user is a
//! label of the session, so every later leader knows it.

use state::access::UserRole;
use state::ids::{NodeId, Text};
use state::node::{Node, NodeStatus, Registration};

use super::Gate;
use super::caller::Caller;
use super::refusal::Refusal;

const LABEL: &str = "quorate.user";

impl Gate {
    /// Makes a registration the current caller's, unless it would resume or replace the session of
    /// another user.
    pub fn bind_session(&self, new: &mut Registration) -> Result<(), Refusal> {
        let Some(caller) = self.bound_caller() else { return Ok(()) };
        for node in self.views.now().state.nodes() {
            if node.registration.name == new.name || node.registration.address == new.address {
                self.check_user(&caller, node)?;
            }
        }
        new.labels.extend(caller.name().map(|user| (Text::cut(LABEL), Text::cut(user))));
        Ok(())
    }

    /// Whether the current caller may write in the name of this session. Its id, epoch and terms
    /// prove nothing: every reader is told them.
    pub fn require_session(&self, node: NodeId) -> Result<(), Refusal> {
        let Some(caller) = self.bound_caller() else { return Ok(()) };
        self.views.now().state.node(node).map_or(Ok(()), |node| self.check_user(&caller, node))
    }

    fn bound_caller(&self) -> Option<Caller> {
        self.config().binds_sessions.then(Caller::current)?
    }

    fn check_user(&self, caller: &Caller, node: &Node) -> Result<(), Refusal> {
        let user = node.registration.labels.get(&Text::cut(LABEL));
        let is_foreign = user.is_some_and(|user| Some(user.as_str()) != caller.name());
        // An operator can revoke the session anyway.
        if !is_foreign || node.status == NodeStatus::Down || caller.role >= UserRole::Operate {
            return Ok(());
        }
        Err(self.refuse(caller, Refusal::Session(node.registration.name.to_string())))
    }
}
