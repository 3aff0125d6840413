//! Drives the query nodes of a Milvus cluster while this member leads, and keeps the key by which
//! the cluster finds its query coordinator. What is driven how is in the crate milvus.

use std::sync::Arc;
use std::time::Duration;

use milvus::{Place, Unsupported};
use state::command::{Command, Request};
use state::ids::Text;
use state::keys::command::KeysCommand;
use state::octets::Octets;
use state::outcome::Outcome;
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::{info, warn};

use super::Phase;
use crate::api::ApiContext;
use crate::querycoord::Member;

/// Between two looks at the key.
const LOOK: Duration = Duration::from_millis(200);
/// After a look that led to nothing.
const AGAIN: Duration = Duration::from_secs(1);

/// Follows the leadership. `(root, told)`: where the cluster has its keys, and where it reaches
/// this member.
pub(crate) async fn follow(
    api: Arc<ApiContext>,
    mut phase: watch::Receiver<Phase>,
    (root, told): (String, String),
) {
    loop {
        let leads = phase.wait_for(|phase| matches!(phase, Phase::Leading(_))).await;
        let Ok(Phase::Leading(leading)) = leads.map(|phase| phase.clone()) else { return };
        let member = Arc::new(Member { api: Arc::clone(&api) });
        let leader = Arc::new(milvus::Leader::new(member, root.clone()));
        let _seat = Seat::take(&api, &leader);
        let duties = async {
            tokio::join!(leader.run(), keep_place(&api, &leader, &told), log_versions(&api, &root))
        };
        tokio::select! {
            () = leading.over.cancelled() => {}
            _ = duties => {}
        }
        if phase.wait_for(|phase| !matches!(phase, Phase::Leading(_))).await.is_err() {
            return;
        }
    }
}

/// While it lives, other members' requests are answered here.
struct Seat<'a>(&'a ApiContext);

impl<'a> Seat<'a> {
    fn take(api: &'a ApiContext, leader: &Arc<milvus::Leader<Member>>) -> Self {
        api.milvus.seat(Some(Arc::clone(leader)));
        Self(api)
    }
}

impl Drop for Seat<'_> {
    fn drop(&mut self) {
        self.0.milvus.seat(None);
    }
}

/// The key says where the leader is reached: proxies that know another member go on asking that.
async fn keep_place(api: &ApiContext, leader: &milvus::Leader<Member>, told: &str) {
    let key = Octets::from(leader.place_key());
    let unless_prefix = Octets::from(leader.successor_key());
    let mut last_failure = None;
    loop {
        let (command, done) = match leader.place(told) {
            Place::Left => {
                sleep(LOOK).await;
                continue;
            }
            Place::Held(value) => {
                let (key, unless_prefix) = (key.clone(), unless_prefix.clone());
                let hold = KeysCommand::Hold { key, value: value.into(), unless_prefix };
                (hold, "Milvus finds its query coordinator here")
            }
            Place::GivenUp => {
                let give_up = KeysCommand::GiveUp { key: key.clone() };
                (give_up, "the place of the query coordinator is given up to Milvus' own")
            }
        };
        let command = Command::Keys(command);
        let request = Request { actor: Text::cut("milvus"), retry: None, command };
        let proposed = api.writes.propose(vec![request]).await;
        let failure = match proposed.map(|done| done.outcomes.into_iter().next()) {
            Ok(Some(Outcome::Rejected(rejection))) => Some(rejection.to_string()),
            Ok(Some(Outcome::Accepted(_) | Outcome::NoChange(_)) | None) => None,
            Err(error) => Some(error.to_string()),
        };
        match &failure {
            None => info!(told, "{done}"),
            // A level that is too low lasts until an operator raises it.
            Some(_) if failure == last_failure => {}
            Some(error) => warn!(error, "the key of the query coordinator stays as it is"),
        }
        last_failure = failure;
        sleep(AGAIN).await;
    }
}

/// Says what an upgrade of Milvus asks of the operator, whenever that changes.
async fn log_versions(api: &ApiContext, root: &str) {
    let mut said = None;
    loop {
        let found = Unsupported::find(&api.views.now().state, root);
        let text = found.and_then(|found| Some(format!("{found}; {}", found.remedy()?)));
        if let Some(text) = text.as_ref().filter(|_| text != said) {
            warn!("{text}");
        }
        said = text;
        sleep(AGAIN).await;
    }
}
