//! Two workers that tell one address. Each would end the other's session in turn, and neither would
//! serve, so the one that was displaced stays out for as long as the other is connected.

use coordinator::history::ended::{RIVAL_CALL, RIVAL_RECORDED_EVERY_MS};
use coordinator::leader::LeaderTerm;
use state::access::{AccessCommand, Attempts};
use state::command::{Command, Request};
use state::ids::Text;
use state::node::{NodeStatus, Registration};
use tonic::Status;

use crate::{ApiContext, status};

pub(super) async fn check(
    api: &ApiContext,
    leader: &LeaderTerm,
    new: &Registration,
    actor: &Text,
) -> Result<(), Status> {
    let Registration { name, address, .. } = new;
    let (state, ended) = (api.core.views.now().state, &api.core.history.ended);
    let last = ended.find(|ended| ended.registration.name == *name);
    let was_displaced =
        last.is_some_and(|it| it.is_taken_over() && it.registration.address == *address);
    if !was_displaced || state.node_by_name(name).is_some() {
        return Ok(());
    }
    let mut live = state.nodes().filter(|node| node.status != NodeStatus::Down);
    let holder = live.find(|node| node.registration.address == *address);
    let Some(holder) = holder.filter(|it| leader.dispatch.is_open(it.node)) else { return Ok(()) };
    let holder = &holder.registration.name;
    let message = format!("worker {name} is refused: worker {holder} has its address {address}");
    let text = Text::cut(&message);
    if !ended.rivals(api.core.clock.stamp(), RIVAL_RECORDED_EVERY_MS).contains(&text) {
        let [call, from] = [RIVAL_CALL, address.as_str()].map(Text::cut);
        let attempts = Attempts { call, from, refusal: Some(text), count: 1 };
        let command = Command::Access(AccessCommand::RecordAttempts(attempts));
        let request = Request { actor: actor.clone(), retry: None, command };
        let recorded = api.core.proposer.record(vec![request]).await;
        recorded.map_err(|error| status::record(&error, "the refusal"))?;
    }
    Err(status::foreign_worker("ADDRESS_IN_USE", message))
}
