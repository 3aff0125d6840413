//! Who gives way for a need without room. Only marked collections do: the cold ones first, then
//! replicas that were added for load, then a collection with more than half of the group, and the
//! hot ones last. Each release is tried on a fork of the state, so apply accepts it too.

use alloc::collections::BTreeMap;
use alloc::rc::Rc;
use alloc::vec::Vec;

use state::command::{Command, Request};
use state::epoch::Timestamp;
use state::ids::{CollectionId, GroupName, NodeId, ReplicaId, Text};
use state::loads::demand::{Decision, DemandCommand, ReleaseCause, ScaleCause};
use state::loads::replica::ReplicaPhase;
use state::outcome::{Outcome, Rejection};
use state::serving::command::QueryCommand;
use state::{Context, State};

use crate::demand::{self, Heat, Uses};
use crate::view::View;

/// Newcomers that are in use may take this share of the marked memory from hot collections. Further
/// ones wait for them: a fast scan would otherwise push out all that are idle for a moment.
const NEWCOMERS_SHARE: u64 = 8;
/// Fewer than so many newcomers may take twice that share.
const FEW_NEWCOMERS: usize = 4;
/// Nothing in the state tells when a collection has become idle.
const LOOK_AGAIN_MS: u64 = 250;

/// Whom a need may displace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Claim {
    Nothing,
    /// Those that are cold and idle.
    Cold,
    /// Those that are idle, up to the share of newcomers, and all that have more than their share.
    Idle,
    /// The same, while all count as newcomers that are not established. An export that has just
    /// finished with them is about to leave them idle, which is worth a short wait.
    Early,
    /// The same once the newcomers have become idle; only to see whether waiting would help.
    Patient,
    /// Also those that are in use: what has no mark is meant to be served at all times.
    All,
}

/// Memory that a collection needs.
#[derive(Debug, Clone, Copy)]
pub(super) struct Need<'a> {
    pub(super) collection: CollectionId,
    pub(super) group: &'a GroupName,
    pub(super) bytes: u64,
    pub(super) claim: Claim,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Standing {
    Cold,
    /// One replica beyond its default; the newest goes first.
    Extra(core::cmp::Reverse<ReplicaId>),
    /// It has more than half of the group.
    Large,
    Hot,
}

/// What may give way, with its memory in one resource group.
#[derive(Debug, Clone, Copy)]
struct Resident {
    standing: Standing,
    heat: Heat,
    collection: CollectionId,
    bytes: u64,
    is_idle: bool,
    is_new: bool,
}

/// The marked collections of a resource group.
#[derive(Debug)]
struct Residents {
    /// In the order in which they give way.
    ranked: Vec<Resident>,
    /// What collections without the mark leave of the group.
    capacity: u64,
    /// Of those that are hot or in use, and not large.
    working_set: u64,
}

/// The loads and releases on demand of one round. Cheap to copy, to try something out.
#[derive(Debug, Clone)]
pub(super) struct Eviction<'a> {
    uses: &'a Uses,
    context: Context,
    before: &'a State,
    /// After `commands`.
    pub(super) state: State,
    residents: BTreeMap<GroupName, Rc<Residents>>,
    /// The collections that this round has admitted.
    admitted: Vec<CollectionId>,
    /// A need has found no room, and may once a collection is idle.
    awaits_idle: bool,
    pub(super) commands: Vec<DemandCommand>,
}

impl<'a> Eviction<'a> {
    pub(super) fn new(view: &View<'a>, uses: &'a Uses) -> Self {
        let (context, before) = (Context { term: view.term, now: view.time() }, view.state);
        let (residents, admitted, awaits_idle, commands) = Default::default();
        let state = before.clone();
        Self { uses, context, before, state, residents, admitted, awaits_idle, commands }
    }

    /// Later decisions take the command as done.
    pub(super) fn assume(&mut self, command: QueryCommand) -> Result<(), Rejection> {
        let command = Command::Query(command);
        let request = Request { actor: Text::default(), retry: None, command };
        match self.state.apply(&self.context, &request) {
            Outcome::Rejected(rejection) => Err(rejection),
            Outcome::Accepted(_) | Outcome::NoChange(_) => Ok(()),
        }
    }

    pub(super) fn decide(&mut self, command: DemandCommand) -> Result<(), Rejection> {
        let revision = self.state.revision();
        self.assume(QueryCommand::OnDemand(command.clone()))?;
        if let DemandCommand::Decide { collection, decision: Decision::Load { .. } } = command {
            self.admitted.push(collection);
        }
        self.commands.extend((self.state.revision() > revision).then_some(command));
        Ok(())
    }

    /// Whether a decision of this round has given the replica up.
    pub(super) fn has_taken(&self, replica: ReplicaId) -> bool {
        let phase = |state: &State| state.replica(replica).map(|it| it.phase);
        !self.commands.is_empty()
            && phase(&self.state) != phase(self.before)
            && phase(&self.state).is_none_or(|it| it == ReplicaPhase::Retiring)
    }

    /// The bytes that the node is told to release, now or by this round.
    pub(super) fn leaving(&self, node: NodeId) -> u64 {
        self.state.node_items(node).map_or(0, |it| it.leaving)
    }

    pub(super) fn wake_at(&self) -> Option<Timestamp> {
        (self.awaits_idle && !self.uses.is_empty()).then(|| self.context.now.plus_ms(LOOK_AGAIN_MS))
    }

    pub(super) fn idle_ms(&self, collection: CollectionId) -> u64 {
        self.uses.get(&collection).map_or(0, |it| self.context.now.since(it.seen))
    }

    /// One for which a person has asked for more replicas is needed until it has them.
    pub(super) fn is_idle(&self, collection: CollectionId) -> bool {
        let state = self.before;
        let replicas = state.staying_replicas(collection);
        let mut joining = replicas.filter(|it| it.phase == ReplicaPhase::Joining);
        self.idle_ms(collection) >= demand::min_idle_ms(state)
            && !(joining.any(|it| state.has_usable_node(it))
                && state.load(collection).is_some_and(|it| it.user_specified))
    }

    /// Whether it has been idle for too long to stay loaded, even with room to spare.
    pub(super) fn has_idled_out(&self, collection: CollectionId) -> bool {
        let kept_ms = self.uses.get(&collection).map(|it| it.kept_idle_ms(self.before));
        self.is_idle(collection) && kept_ms.is_some_and(|ms| self.idle_ms(collection) >= ms)
    }

    pub(super) fn is_cold(&self, collection: CollectionId) -> bool {
        matches!(self.heat(collection), Heat::Cold(..))
    }

    pub(super) fn is_in_working_set(&self, collection: CollectionId) -> bool {
        self.uses.get(&collection).is_some_and(|it| it.is_in_working_set(self.context.now))
    }

    fn heat(&self, collection: CollectionId) -> Heat {
        let now = self.context.now;
        self.uses.get(&collection).map_or(Heat::Cold(None, now), |it| it.heat(now))
    }

    /// Finds the node on which the first of those that give way free what it lacks, and releases
    /// them. Releases all over the group would leave room in small pieces.
    pub(super) fn clear_node(
        &mut self,
        need: &Need<'_>,
        lacks: &BTreeMap<NodeId, u64>,
    ) -> Option<NodeId> {
        let (residents, state) = (self.residents(need.group), self.before);
        let mut cleared = BTreeMap::<NodeId, (u64, Vec<(Resident, u64)>)>::new();
        let found = self.victims(&residents, need).find_map(|victim| {
            let replicas = state.staying_replicas(victim.collection).map(|it| it.replica);
            let replicas = replicas.filter(|replica| match victim.standing {
                Standing::Extra(extra) => extra.0 == *replica,
                _ => !self.has_taken(*replica),
            });
            let mut copies = replicas.flat_map(|it| state.holders(it).map(move |node| (it, node)));
            copies.find_map(|(replica, node)| {
                let (lack, bytes) = (*lacks.get(&node)?, state.bytes_on(replica, node));
                let (freed, victims) = cleared.entry(node).or_default();
                *freed = freed.saturating_add(bytes);
                victims.push((victim, bytes));
                (*freed >= lack).then(|| (node, lack, core::mem::take(victims)))
            })
        });
        self.awaits_idle |= found.is_none();
        let (node, lack, victims) = found?;
        self.release_enough(need, victims, lack);
        Some(node)
    }

    /// The bytes on the node of cold collections, idle or not, that this round has not released.
    pub(super) fn cold_bytes(&mut self, group: &GroupName, node: NodeId) -> u64 {
        let residents = self.residents(group);
        let cold = residents.ranked.iter().take_while(|it| it.standing == Standing::Cold);
        let replicas = cold.flat_map(|it| self.state.staying_replicas(it.collection));
        replicas.map(|it| self.state.bytes_on(it.replica, node)).fold(0, u64::saturating_add)
    }

    /// Releases so many bytes anywhere in the group; false: nothing, as they would not suffice.
    pub(super) fn clear_group(&mut self, need: &Need<'_>) -> bool {
        let (residents, mut victims, mut freed) = (self.residents(need.group), Vec::new(), 0_u64);
        let suffice = self.victims(&residents, need).any(|victim| {
            victims.push((victim, victim.bytes));
            freed = freed.saturating_add(victim.bytes);
            freed >= need.bytes
        });
        let decided = self.commands.len();
        if suffice {
            self.release_enough(need, victims, need.bytes);
        }
        self.commands.len() > decided
    }

    /// Releases an idle collection that finds no room, unless a colder one may soon leave it some.
    pub(super) fn give_up(&mut self, collection: CollectionId, group: &GroupName) -> bool {
        let residents = self.residents(group);
        let mut colder = residents.ranked.iter().take_while(|it| it.collection != collection);
        let waits = !self.is_cold(collection) && colder.any(|it| it.is_new && !it.is_idle);
        !waits && self.release(collection, ReleaseCause::Idle)
    }

    pub(super) fn release(&mut self, collection: CollectionId, cause: ReleaseCause) -> bool {
        let decision = Decision::Release { cause, idle_ms: self.idle_ms(collection) };
        self.decide(DemandCommand::Decide { collection, decision }).is_ok()
    }

    /// What collections without the mark leave of the group.
    pub(super) fn capacity(&mut self, group: &GroupName) -> u64 {
        self.residents(group).capacity
    }

    /// By how much a collection of this size would have more than its share.
    pub(super) fn excess(&mut self, group: &GroupName, bytes: u64) -> u64 {
        self.residents(group).excess(bytes, 0)
    }

    /// The last of them has to go, and may make those before it needless.
    fn release_enough(&mut self, need: &Need<'_>, victims: Vec<(Resident, u64)>, lack: u64) {
        let freed = victims.iter().map(|(_, bytes)| *bytes).fold(0, u64::saturating_add);
        let mut surplus = freed.saturating_sub(lack);
        for (victim, bytes) in victims.into_iter().rev() {
            match surplus.checked_sub(bytes) {
                Some(left) => surplus = left,
                None => self.displace(&victim, need),
            }
        }
    }

    fn displace(&mut self, victim: &Resident, need: &Need<'_>) {
        let (collection, other) = (victim.collection, need.collection);
        let cause = match victim.standing {
            Standing::Extra(_) => {
                let staying = self.state.staying_replicas(collection);
                let count = staying.filter(|it| it.group == *need.group).count();
                let decision = Decision::Scale {
                    group: need.group.clone(),
                    replicas: count.saturating_sub(1).try_into().unwrap_or(u32::MAX),
                    cause: ScaleCause::RoomFor(other),
                };
                return drop(self.decide(DemandCommand::Decide { collection, decision }));
            }
            Standing::Large if !victim.is_idle => ReleaseCause::OverShare(other),
            _ if self.is_in_working_set(collection) => ReleaseCause::Displaced(other),
            _ => ReleaseCause::RoomFor(other),
        };
        self.release(collection, cause);
    }

    /// Those that the need may displace, in the order in which they give way.
    fn victims<'b>(
        &'b self,
        residents: &'b Residents,
        need: &'b Need<'_>,
    ) -> impl Iterator<Item = Resident> + 'b {
        let own = residents.ranked.iter().filter(|it| it.collection == need.collection);
        let is_over_share = own.map(|it| residents.excess(it.bytes, 0)).any(|excess| excess > 0);
        let claim = match need.claim {
            Claim::Idle | Claim::Early | Claim::Patient if is_over_share => Claim::Cold,
            claim => claim,
        };
        let admitted = self.admitted.iter().flat_map(|it| self.state.staying_replicas(*it));
        let admitted = admitted.filter(|it| it.group == *need.group);
        let (mut count, mut bytes) = admitted.fold((0_usize, 0_u64), |(count, bytes), it| {
            (count.saturating_add(1), bytes.saturating_add(self.state.replica_bytes(it.collection)))
        });
        let share = residents.capacity / NEWCOMERS_SHARE;
        let reached = residents.ranked.iter().take_while(move |it| {
            let is_new = it.is_new || (claim == Claim::Early && matches!(it.heat, Heat::Warm(_)));
            if is_new && !it.is_idle && it.collection != need.collection {
                (count, bytes) = (count.saturating_add(1), bytes.saturating_add(it.bytes));
            }
            let most = if count < FEW_NEWCOMERS { share.saturating_mul(2) } else { share };
            // One that is idle itself displaces only colder ones.
            let is_itself = it.collection == need.collection && it.is_idle;
            match claim {
                Claim::Nothing => false,
                Claim::Cold => it.standing == Standing::Cold,
                Claim::Idle | Claim::Early => {
                    (bytes <= most || it.standing != Standing::Hot) && !is_itself
                }
                Claim::Patient | Claim::All => true,
            }
        });
        reached.copied().filter(move |it| {
            let gives_way = match it.standing {
                Standing::Extra(replica) => !self.has_taken(replica.0),
                Standing::Large if residents.excess(it.bytes, need.bytes) > 0 => true,
                _ => it.is_idle || claim == Claim::All || (it.is_new && claim == Claim::Patient),
            };
            gives_way
                && it.collection != need.collection
                && it.bytes > 0
                && self.state.load(it.collection).is_some()
        })
    }

    fn residents(&mut self, group: &GroupName) -> Rc<Residents> {
        if let Some(known) = self.residents.get(group) {
            return Rc::clone(known);
        }
        let (state, mut ranked) = (self.before, Vec::new());
        for collection in demand::residents(state) {
            let replicas = state.staying_replicas(collection).filter(|it| it.group == *group);
            let replicas = Vec::from_iter(replicas.map(|it| it.replica));
            let extra = usize::try_from(state.extra_replicas(collection, group)).unwrap_or(0);
            let (usual, extra) = replicas.split_at(replicas.len().saturating_sub(extra));
            let (heat, bytes) = (self.heat(collection), state.replica_bytes(collection));
            let resident = Resident {
                standing: if self.is_cold(collection) { Standing::Cold } else { Standing::Hot },
                heat,
                collection,
                bytes: bytes.saturating_mul(usual.len().try_into().unwrap_or(u64::MAX)),
                is_idle: self.is_idle(collection),
                is_new: self.uses.get(&collection).is_some_and(|it| it.is_new(self.context.now)),
            };
            ranked.extend((!usual.is_empty()).then_some(resident));
            ranked.extend(extra.iter().map(|replica| {
                let standing = Standing::Extra(core::cmp::Reverse(*replica));
                Resident { standing, bytes, is_idle: false, is_new: false, ..resident }
            }));
        }
        let residents = Rc::new(Residents::of(state, group, ranked));
        Rc::clone(self.residents.entry(group.clone()).or_insert(residents))
    }
}

impl Residents {
    fn of(state: &State, group: &GroupName, mut ranked: Vec<Resident>) -> Self {
        let marked = ranked.iter().map(|it| it.bytes).fold(0, u64::saturating_add);
        let unmarked = state.promised_bytes(group).saturating_sub(marked);
        let capacity = demand::capacity(state, group).saturating_sub(unmarked);
        let mut working_set = 0_u64;
        for it in ranked.iter_mut().filter(|it| !matches!(it.standing, Standing::Extra(_))) {
            match it.standing {
                Standing::Cold if it.is_idle => {}
                _ if it.bytes > capacity / 2 => it.standing = Standing::Large,
                _ => working_set = working_set.saturating_add(it.bytes),
            }
        }
        ranked.sort_unstable_by_key(|it| (it.standing, it.heat, it.collection));
        Self { ranked, capacity, working_set }
    }

    /// A collection may have half of the group, and more as far as the others leave it that, with
    /// room for their newcomers. `needed`: what one of them lacks now.
    fn excess(&self, bytes: u64, needed: u64) -> u64 {
        let needed = if needed > self.capacity / 2 { 0 } else { needed };
        let others = self.working_set.saturating_add(needed);
        let kept = others.saturating_add(others.min(self.capacity / NEWCOMERS_SHARE));
        bytes.saturating_sub(self.capacity.saturating_sub(kept).max(self.capacity / 2))
    }
}
