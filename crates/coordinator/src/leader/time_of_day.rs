//! Records a step of the leader's clock while nothing is written. The proposer does that for every
//! entry, so this only has to give it one.

use std::time::Duration;

use state::command::Command;

use super::Parts;
use crate::contact::LOOK_MS;

/// An idle group writes nothing for less.
const STEP_MS: u64 = 500;

pub(super) async fn run(parts: Parts) {
    loop {
        tokio::time::sleep(Duration::from_millis(LOOK_MS)).await;
        if parts.clock.correction(&parts.views.now().state, STEP_MS).is_some() {
            let _tried_again = parts.record(vec![parts.request("leader", Command::Tick)]).await;
        }
    }
}
