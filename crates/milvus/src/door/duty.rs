//! The leader's duty: drives the query nodes, passes on the renewals of their leases, and keeps the
//! key by which the cluster finds its query coordinator.

use std::sync::Arc;
use std::time::Duration;

use coordinator::Core;
use coordinator::leader::LeaderTerm;
use parking_lot::Mutex;
use state::command::{Command, Request};
use state::ids::Text;
use state::keys::command::KeysCommand;
use state::octets::Octets;
use state::outcome::Outcome;
use tokio::sync::broadcast::error::RecvError;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tracing::{info, warn};

use super::member::Member;
use crate::{Leader, Place, Unsupported, hand_back};

/// Between two looks at the key.
const LOOK: Duration = Duration::from_millis(200);
/// After a look that led to nothing.
const AGAIN: Duration = Duration::from_secs(1);

/// Where the leader is found while this member leads.
#[derive(Debug, Clone, Default)]
pub(super) struct Seat(Arc<Mutex<Option<Arc<Leader<Member>>>>>);

impl Seat {
    pub(super) fn leader(&self) -> Option<Arc<Leader<Member>>> {
        self.0.lock().clone()
    }
}

/// Vacates the seat however the duty ends.
struct Seated(Seat, Arc<Leader<Member>>);

impl Drop for Seated {
    fn drop(&mut self) {
        // A duty is aborted, not waited for: that of the next leadership may be there already.
        self.0.0.lock().take_if(|seated| Arc::ptr_eq(seated, &self.1));
    }
}

/// Never returns.
pub(super) async fn run(
    core: Arc<Core>,
    term: Arc<LeaderTerm>,
    root: String,
    advertised: String,
    seat: Seat,
) {
    let member = Arc::new(Member { core: Arc::clone(&core) });
    let leader = Arc::new(Leader::new(member, root.clone()));
    *seat.0.lock() = Some(Arc::clone(&leader));
    let _seated = Seated(seat, Arc::clone(&leader));
    tokio::join!(
        leader.run(),
        hear_renewals(&core, &term, &leader),
        keep_place(&core, &leader, &advertised),
        log_versions(&core, &root),
    );
}

/// The duty of a leader without a Milvus port. Never returns.
pub(super) async fn stay_out(core: Arc<Core>, root: String) {
    let (member, mut last_failure) = (Member { core }, None);
    loop {
        let failure = hand_back(&member, &root).await.err();
        if let Some(error) = failure.as_ref().filter(|_| failure != last_failure) {
            warn!(%error, "cannot hand the loads back to Milvus' own query coordinator");
        }
        last_failure = failure;
        sleep(AGAIN).await;
    }
}

/// A node that is too busy to answer is alive while it renews its lease.
async fn hear_renewals(core: &Core, term: &LeaderTerm, leader: &Arc<Leader<Member>>) {
    let (mut renewals, mut hearing) = (term.leases.listen(), JoinSet::new());
    loop {
        let leases = match renewals.recv().await {
            Ok(leases) => leases,
            Err(RecvError::Lagged(_)) => continue,
            Err(RecvError::Closed) => return,
        };
        while hearing.try_join_next().is_some() {}
        let (state, leader) = (core.views.now().state, Arc::clone(leader));
        // A node that comes back from silence waits for the log; the others must not.
        hearing.spawn(async move {
            for key in
                leases.iter().flat_map(|lease| state.keys().keys_of(*lease)).collect::<Vec<_>>()
            {
                leader.renewed(key).await;
            }
        });
    }
}

/// The key says where the leader is reached: proxies that know another member go on asking that.
async fn keep_place(core: &Core, leader: &Leader<Member>, told: &str) {
    let key = Octets::from(leader.place_key());
    let unless_prefix = Octets::from(leader.successor_key());
    let mut last_failure = None;
    loop {
        let (command, done) = match leader.place(told) {
            Place::Left => {
                sleep(LOOK).await;
                continue;
            }
            Place::Claimed(claim) => {
                (KeysCommand::Transact(claim), "claiming the place of Milvus' query coordinator")
            }
            Place::Held(value) => {
                let (key, unless_prefix) = (key.clone(), unless_prefix.clone());
                let hold = KeysCommand::Hold { key, value: value.into(), unless_prefix };
                (hold, "Milvus finds its query coordinator here")
            }
            Place::GivenUp => {
                let give_up = KeysCommand::GiveUp { key: key.clone() };
                (give_up, "stepping down for Milvus' own query coordinator")
            }
        };
        let command = Command::Keys(command);
        let request = Request { actor: Text::cut("milvus"), retry: None, command };
        let proposed = core.proposer.write(vec![request]).await;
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
async fn log_versions(core: &Core, root: &str) {
    let mut said = None;
    loop {
        let found = Unsupported::find(&core.views.now().state, root);
        let text = found.and_then(|found| Some(format!("{found}; {}", found.remedy()?)));
        if let Some(text) = text.as_ref().filter(|_| text != said) {
            warn!("{text}");
        }
        said = text;
        sleep(AGAIN).await;
    }
}
