//! Drives the query nodes of a cluster for as long as this member leads: asks each what it has,
//! decides, calls, reports. What it keeps in memory is what is under way; a new leader begins with
//! nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use state::State;
use state::command::Command;
use state::epoch::Revision;
use state::ids::{ChannelName, CollectionId, NodeId};
use state::serving::command::QueryCommand;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep_until};
use tracing::{debug, info, warn};

use crate::cluster::Cluster;
use crate::decide::{Call, Decided, Departures, Report, Seen, Slot, decide, strays};
use crate::error::Error;
use crate::found::Found;
use crate::host::Host;
use crate::outcomes::outcome;
use crate::readers::offered;
use crate::watching::{Polled, Watching};

/// Sessions are looked at this often.
const TICK: Duration = Duration::from_millis(100);
/// What waits for time alone is decided this often.
const IDLE: Duration = Duration::from_millis(200);
/// After a call that led to nothing, the next one about the same waits; twice as long each time.
const PAUSE: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));
/// What a node has is no longer known if it has not answered for this long after a call.
const SETTLED: Duration = Duration::from_secs(3);

/// What the driver last saw, for those who wait for nodes or report on them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Published {
    /// Of the state that it compared them with.
    revision: Revision,
    untold: BTreeSet<CollectionId>,
    pub(crate) found: BTreeMap<NodeId, Arc<Found>>,
}

impl Published {
    /// Whether every node that has anything of a collection searches the partitions that were
    /// loaded at this revision, or later.
    pub(crate) fn has_told(&self, state: &State, collection: CollectionId, of: Revision) -> bool {
        let replicas = state.load(collection).into_iter().flat_map(|load| &load.replicas);
        let mut holders = replicas.flat_map(|replica| state.holders(*replica));
        self.revision >= of
            && !self.untold.contains(&collection)
            && holders.all(|node| self.found.contains_key(&node))
    }
}

/// A call that is under way, or whose effect no node has shown yet.
#[derive(Debug)]
struct Open {
    call: Call,
    /// Set while it runs.
    running: Option<AbortHandle>,
    succeeded: bool,
    /// When it ended, and who has not answered since.
    ended: Instant,
    waits_for: BTreeSet<NodeId>,
}

struct Ended {
    slot: Slot,
    result: Result<(), Error>,
}

pub(crate) struct Driver<H> {
    cluster: Arc<Cluster<H>>,
    watching: Watching<H>,
    seen: Seen,
    /// Of the catalogue's memory, when `seen.dropped` was copied from it.
    generation: u64,
    calls: JoinSet<Ended>,
    open: BTreeMap<Slot, Open>,
    paused: BTreeMap<Slot, (Instant, Duration)>,
    /// The state of the last decision and its time, unless something was seen since.
    decided: Option<(Arc<State>, Instant)>,
    /// How many collections that we do not know nodes have, as last said.
    strays: usize,
}

impl<H: Host> Driver<H> {
    pub(crate) fn new(cluster: Arc<Cluster<H>>) -> Self {
        Self {
            watching: Watching::new(Arc::clone(&cluster)),
            seen: Seen { departures: Departures::since(cluster.host.now()), ..Seen::default() },
            cluster,
            generation: 0,
            calls: JoinSet::new(),
            open: BTreeMap::new(),
            paused: BTreeMap::new(),
            decided: None,
            strays: 0,
        }
    }

    pub(crate) async fn run(mut self) {
        let mut next = Instant::now();
        loop {
            if Instant::now() >= next {
                next = Instant::now() + TICK;
                let state = self.cluster.host.state();
                let commands = self.watching.follow(&state);
                self.note_exiting(&state);
                self.forget(&state);
                self.record(commands).await;
            }
            let seen = self.turn().await;
            tokio::select! {
                // Whatever has happened is taken in before anything is decided again.
                biased;
                Some(ended) = self.calls.join_next() => match ended {
                    Ok(ended) => self.ended(ended).await,
                    Err(error) => self.aborted(&error),
                },
                polled = self.watching.next() => self.polled(polled).await,
                () = self.cluster.host.changed(seen) => {}
                () = sleep_until(next) => {}
            }
            while let Some(ended) = self.calls.try_join_next() {
                match ended {
                    Ok(ended) => self.ended(ended).await,
                    Err(error) => self.aborted(&error),
                }
            }
        }
    }

    fn note_exiting(&mut self, state: &State) {
        let (now, before) = (self.cluster.host.now(), std::mem::take(&mut self.seen.exiting));
        for node in self.watching.exiting(state) {
            let mut channels = self.seen.found.get(&node).into_iter().flat_map(|it| &it.channels);
            let is_offered = channels.any(|(name, _)| {
                let shard = ChannelName::new(name).ok().and_then(|it| state.shard_named(&it));
                let of_load = shard.and_then(|(of, shard)| Some((state.load(of)?, shard)));
                of_load.is_some_and(|(load, shard)| offered(state, load, shard).contains(&node))
            });
            let last = before.get(&node).copied().filter(|_| !is_offered);
            self.seen.exiting.insert(node, last.unwrap_or(now));
        }
    }

    /// Decides and acts; the revision that it went by.
    async fn turn(&mut self) -> Revision {
        let mut state = self.cluster.host.state();
        // Most revisions are writes of Milvus to the key space.
        let is_same = |(last, at): &(Arc<State>, Instant)| {
            last.same_query_side(&state) && at.elapsed() < IDLE
        };
        if self.decided.as_ref().is_some_and(is_same) {
            return state.revision();
        }
        let mut decided = self.decide(&state);
        if self.record(reports(&state, &mut decided)).await {
            state = self.cluster.host.state();
            decided = self.decide(&state);
        }
        let (revision, found) = (state.revision(), self.seen.found.clone());
        self.cluster.published.send_replace(Published { revision, untold: decided.untold, found });
        self.decided = Some((state, Instant::now()));
        self.begin(decided.calls).await;
        revision
    }

    fn decide(&mut self, state: &State) -> Decided {
        let memory = self.cluster.memory();
        if memory.generation != self.generation {
            (self.generation, self.seen.dropped) = (memory.generation, memory.dropped.clone());
        }
        drop(memory);
        let busy = self.open.keys().cloned().collect();
        decide(state, &self.seen, &busy, self.cluster.host.now())
    }

    /// False: there was nothing to record, or the group did not take it. It is found again.
    async fn record(&self, commands: Vec<Command>) -> bool {
        if commands.is_empty() {
            return false;
        }
        let recorded = self.cluster.host.submit(commands).await;
        recorded.inspect_err(|error| debug!(%error, "what Milvus did was not recorded")).is_ok()
    }

    async fn begin(&mut self, mut calls: Vec<Call>) {
        let now = Instant::now();
        calls.retain(|call| self.paused.get(&call.slot()).is_none_or(|(until, _)| now >= *until));
        if calls.is_empty() || !self.cluster.host.leads().await {
            return;
        }
        for call in calls {
            let slot = call.slot();
            if self.open.contains_key(&slot) {
                continue;
            }
            debug!(?call, "call to Milvus");
            self.seen.partitions.begun(&call);
            let (cluster, asked, about) = (Arc::clone(&self.cluster), call.clone(), slot.clone());
            let running = self
                .calls
                .spawn(async move { Ended { slot: about, result: cluster.call(asked).await } });
            let (running, waits_for) = (Some(running), call.nodes());
            self.open.insert(slot, Open { call, running, succeeded: false, ended: now, waits_for });
        }
    }

    /// A node has said what it has.
    async fn polled(&mut self, polled: Polled) {
        let state = self.cluster.host.state();
        let Polled { asked, node, result, mut commands } = polled;
        if let (Some(node), Ok(found)) = (node, result) {
            let mut is_shown = |_: &Slot, open: &mut Open| {
                if open.running.is_none() && open.ended <= asked {
                    open.waits_for.remove(&node);
                }
                open.running.is_none() && open.waits_for.is_empty()
            };
            for (_, open) in self.open.extract_if(.., &mut is_shown) {
                // Not earlier: the catalogue would find the index missing, and have it loaded anew.
                let done = outcome(&state, &open.call, None).filter(|_| open.succeeded);
                commands.extend(done.map(Command::Query));
                self.decided = None;
            }
            if self.seen.observe(node, found, self.cluster.host.now()) {
                self.decided = None;
                self.count_strays(&state);
            }
        }
        self.record(commands).await;
    }

    fn count_strays(&mut self, state: &State) {
        let strays = strays(state, &self.seen.found).len();
        if strays != std::mem::replace(&mut self.strays, strays) && strays > 0 {
            warn!(strays, "Milvus nodes have collections that this group was never told of");
        }
    }

    async fn ended(&mut self, ended: Ended) {
        let Ended { slot, result } = ended;
        let Some(open) = self.open.get_mut(&slot) else { return };
        (open.running, open.succeeded, open.ended) = (None, result.is_ok(), Instant::now());
        self.seen.partitions.ended(&open.call, open.succeeded);
        self.watching.hurry(&open.waits_for);
        let Err(error) = result else {
            self.paused.remove(&slot);
            return;
        };
        info!(call = ?open.call, %error, "a call to Milvus failed");
        let failed = outcome(&self.cluster.host.state(), &open.call, Some(&error));
        let before = self.paused.get(&slot).map_or(PAUSE.0, |(_, pause)| (*pause * 2).min(PAUSE.1));
        self.paused.insert(slot, (Instant::now() + before, before));
        self.record(failed.map(Command::Query).into_iter().collect()).await;
    }

    /// A call was given up, or panicked. It may have arrived all the same.
    fn aborted(&mut self, error: &tokio::task::JoinError) {
        if error.is_panic() {
            warn!(%error, "a call to Milvus panicked");
        }
        let is_it =
            |open: &&mut Open| open.running.as_ref().is_some_and(|it| it.id() == error.id());
        let Some(open) = self.open.values_mut().find(is_it) else { return };
        (open.running, open.ended) = (None, Instant::now());
        self.seen.partitions.ended(&open.call, false);
        self.watching.hurry(&open.waits_for);
    }

    /// Nobody waits for nodes that are gone, and nothing is concluded from an outdated answer.
    fn forget(&mut self, state: &State) {
        let is_live = |node: &NodeId| state.live_id(*node).is_some();
        let (now, found) = (Instant::now(), &mut self.seen.found);
        found.retain(|node, _| is_live(node));
        self.seen.partitions.keep(|node| is_live(&node));
        self.paused.retain(|_, (until, _)| now < *until + PAUSE.1);
        self.open.retain(|_, open| {
            if let Some(task) = &open.running {
                if !open.call.nodes().iter().all(is_live) {
                    task.abort();
                }
                return true;
            }
            open.waits_for.retain(is_live);
            if now >= open.ended + SETTLED {
                std::mem::take(&mut open.waits_for).iter().for_each(|it| drop(found.remove(it)));
            }
            !open.waits_for.is_empty()
        });
    }
}

/// What is to be recorded of what was found.
fn reports(state: &State, decided: &mut Decided) -> Vec<Command> {
    let report = |(node, Report { acks, views })| {
        Some(QueryCommand::Report { node: state.node_ref(node)?, acks, views })
    };
    let reports = std::mem::take(&mut decided.reports).into_iter().filter_map(report);
    let targets = decided.retarget.iter().map(|it| QueryCommand::RefreshTarget { collection: *it });
    reports.chain(targets).map(Command::Query).collect()
}
