//! The leader watches over the sessions of every Milvus, whoever its query coordinator is. It logs
//! who has hung up and what trouble the group had, and may end the lease of a dead query node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use coordinator::Core;
use coordinator::greeting::Greeting;
use coordinator::leader::LeaderTerm;
use coordinator::leases::attendance::Census;
use futures::future::join_all;
use state::command::{Command, Request};
use state::epoch::Timestamp;
use state::ids::Text;
use state::keys::command::KeysCommand;
use state::keys::diary::{Trouble, TroubleKind};
use state::keys::record::{Entry, LeaseRef};
use state::keys::{AlarmKind, Keys, Observation};
use state::{State, level};
use tokio::time::sleep;
use tracing::{info, warn};

use crate::session::Session;

const EVERY: Duration = Duration::from_millis(250);
/// Keys that are looked at in one round; further sessions only have their leases.
const SESSIONS_MAX: usize = 20_000;
/// Query nodes that are connected to at a time.
const CONNECTS_MAX: usize = 128;
const SESSION_BYTES_MAX: usize = 4_096;

/// By lease, with the value if it is a query node's.
type Sessions = BTreeMap<LeaseRef, Option<Arc<Entry>>>;

struct Vigil {
    core: Arc<Core>,
    term: Arc<LeaderTerm>,
    query_nodes: BTreeMap<LeaseRef, Greeting>,
}

/// Never returns. Without `ends_dead_leases` it connects to no Milvus.
pub(super) async fn keep(core: Arc<Core>, term: Arc<LeaderTerm>, ends_dead_leases: bool) {
    let mut vigil = Vigil { core, term, query_nodes: BTreeMap::new() };
    let mut elected_at = Some(vigil.now());
    loop {
        let sessions = sessions(&vigil.core.views.now().state);
        if ends_dead_leases {
            vigil.greet(&sessions);
        }
        if sessions.is_empty() {
            elected_at = None;
        } else {
            let census =
                vigil.term.leases.roll_call(&Vec::from_iter(sessions.keys().copied())).await;
            let (view, now) = (vigil.core.views.now(), vigil.now());
            let mut found = connections(view.state.keys(), &sessions, &census, now);
            found.extend(stalls(view.state.keys(), &census, now).map(Observation::Trouble));
            drop(view);
            if let Some(lasted_ms) = vigil.term.leases.outage_ms()
                && let Some(until) = elected_at.take()
            {
                let (kind, member) = (TroubleKind::LeaderChange, vigil.core.raft.place().member);
                found.push(Observation::Trouble(Trouble { kind, member, until, lasted_ms }));
            }
            vigil.record(found).await;
            vigil.record(vigil.dead(&census).await).await;
        }
        sleep(EVERY).await;
    }
}

fn sessions(state: &State) -> Sessions {
    let (keys, mut found, mut left) = (state.keys(), Sessions::new(), SESSIONS_MAX);
    if state.level() < level::WHOLE_ETCD || keys.is_importing() {
        return found;
    }
    for root in keys.milvus_roots().take(SESSIONS_MAX) {
        let prefix = [root, b"/session/"].concat();
        for (key, entry) in keys.with_prefix(&prefix).take(left) {
            left -= 1;
            let named = |lease| Some(LeaseRef { lease, granted: keys.lease(lease)?.granted });
            let Some(lease) = entry.lease().and_then(named) else { continue };
            let value = found.entry(lease).or_default();
            if key[prefix.len()..].starts_with(b"querynode-")
                && entry.value.len() <= SESSION_BYTES_MAX
            {
                *value = Some(Arc::clone(entry));
            }
        }
    }
    found
}

fn connections(
    keys: &Keys,
    sessions: &Sessions,
    census: &Census,
    now: Timestamp,
) -> Vec<Observation> {
    let changed = sessions.keys().filter_map(|it| match keys.disconnected_at(it.lease) {
        Some(_) => census.connected.contains(&it.lease).then_some(Observation::Reconnected(*it)),
        None => {
            let at = now.0.saturating_sub(*census.hung_up.get(&it.lease)?);
            Some(Observation::Disconnected(*it, Timestamp(at)))
        }
    });
    changed.collect()
}

/// Those that the diary lacks. Two readings of one stall differ a little in its end, but not in its
/// length.
fn stalls(keys: &Keys, census: &Census, now: Timestamp) -> impl Iterator<Item = Trouble> {
    census.rolls.iter().filter(|(_, roll)| roll.stall_ms > 0).filter_map(move |(member, roll)| {
        let (kind, member, lasted_ms) = (TroubleKind::DiskStall, *member, roll.stall_ms);
        let until = Timestamp(now.0.saturating_sub(roll.stall_ended_ago_ms));
        let last = keys.troubles().rfind(|it| (it.kind, it.member) == (kind, member));
        let is_same = |it: Trouble| {
            it.lasted_ms == lasted_ms && until.0.saturating_sub(it.until.0) < lasted_ms
        };
        (!last.is_some_and(is_same)).then_some(Trouble { kind, member, until, lasted_ms })
    })
}

impl Vigil {
    fn now(&self) -> Timestamp {
        self.core.time(&self.core.views.now())
    }

    fn greet(&mut self, sessions: &Sessions) {
        let mut known = std::mem::take(&mut self.query_nodes);
        let mut waiting = known.values().filter(|it| !it.was_answered()).count();
        for (lease, entry) in sessions {
            let session = entry.as_ref().and_then(|it| Session::read(&[], &it.value));
            let Some(Session { address, .. }) = session else { continue };
            if let Some(known) = known.remove(lease).filter(|it| it.address == address) {
                self.query_nodes.insert(*lease, known);
            } else if waiting < CONNECTS_MAX {
                waiting += 1;
                self.query_nodes.insert(*lease, Greeting::begin(address));
            }
        }
    }

    /// A wrong verdict kills a living process, so it takes three signs: it hung up, no member has
    /// heard it since, and its address, which once answered, refuses.
    async fn dead(&self, census: &Census) -> Vec<Observation> {
        if !census.is_complete || self.core.views.now().state.keys().has_alarm(AlarmKind::Corrupt) {
            return Vec::new();
        }
        let mut knocks = Vec::new();
        for (lease, node) in &self.query_nodes {
            if census.hung_up.contains_key(&lease.lease) && node.was_answered() {
                knocks.push(async move { node.is_refused_now().await.then_some(*lease) });
            }
        }
        knocks.truncate(CONNECTS_MAX);
        let mut refusing = Vec::from_iter(join_all(knocks).await.into_iter().flatten());
        if refusing.is_empty() {
            return Vec::new();
        }
        // The first roll call is as old as the write after it took.
        let again = self.term.leases.roll_call(&refusing).await;
        refusing.retain(|it| again.is_complete && again.hung_up.contains_key(&it.lease));
        for node in refusing.iter().filter_map(|it| self.query_nodes.get(it)) {
            info!(address = node.address, "a Milvus query node is dead; revoking its lease");
        }
        refusing.into_iter().map(Observation::Dead).collect()
    }

    /// What fails is found again by the next round.
    async fn record(&self, found: Vec<Observation>) {
        let (leader_term, member) = (self.term.term, self.core.raft.place().member);
        for batch in found.chunks(coordinator::limits::DUTIES_BATCH_MAX) {
            let requests = Vec::from_iter(batch.iter().map(|&observation| Request {
                actor: Text::cut(&format!("leases:{member}")),
                retry: None,
                command: Command::Keys(KeysCommand::MilvusObserved { leader_term, observation }),
            }));
            if let Err(error) = self.core.proposer.record_duty(requests).await {
                warn!(%error, "observations of Milvus were not recorded");
            }
        }
    }
}
