//! Items that were being loaded when their node died. Apply records the evidence, and keeps a
//! suspect apart from all other loads; the planner decides who is excused and who is quarantined.

use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use super::candidate::NotItemCandidate;
use super::{Item, ItemKey};
use crate::epoch::{AssignmentEpoch, Revision, Timestamp};
use crate::ids::{CollectionId, NodeId, NodeName, SegmentId, Shard, Text};
use crate::legacy;
use crate::loads::settle::emit;
use crate::node::{DownCause, Node, NodeStatus, Role};
use crate::outcome::Refusal;
use crate::serving::Writer;
use crate::serving::event::QueryEvent;
use crate::serving::reject::QueryRejection;
use crate::settings::Setting;
use crate::state::State;
use crate::tx::{ALREADY, Handled, Tx, Verdict};

/// The label that marks a query node of Milvus.
pub const MILVUS_LABEL: &str = "milvus";
const DEATHS_KEPT: usize = 4;
/// Every trial of a broken item costs a node, so the pauses grow fast.
const PAUSE_GROWTH: u64 = 8;
const PAUSE_MS_MAX: u64 = 6 * 3_600_000;

/// An item in all replicas of its collection: they load the same file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CollectionItem {
    pub collection: CollectionId,
    pub item: Item,
}

impl CollectionItem {
    pub(crate) const fn all_of(collection: CollectionId) -> RangeInclusive<Self> {
        Self { collection, item: Item::Channel(Shard(0)) }..=Self {
            collection,
            item: Item::Segment(SegmentId(u64::MAX)),
        }
    }
}

/// The end of a session that nobody had announced.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Death {
    pub worker: NodeName,
    /// Empty: it had none.
    pub zone: Text,
    pub at: Timestamp,
    pub cause: DownCause,
    /// How many items it was loading, or against how many data channels the death is held.
    pub loads: u32,
}

/// What is held against an item. It ends when a node loads the item and survives.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suspect {
    pub status: SuspectStatus,
    /// The revision that made it a suspect: every load that is decided later is a trial.
    pub since: Revision,
    /// Deaths of nodes that were trying it alone.
    pub failed_trials: u32,
    /// Only one loss of a zone is excused, since a broken item can also kill a whole zone.
    pub was_excused: bool,
    /// The last few, oldest first.
    pub deaths: Vec<Death>,
}

/// Where a suspect stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SuspectStatus {
    /// It may be tried alone.
    Suspected,
    /// Its trial has killed a node, and the planner has yet to choose a pause.
    FailedTrial,
    /// It may be tried alone from then on.
    Quarantined { until: Timestamp },
    /// Its node died with its zone, so it is loaded like any other item.
    Excused,
}

impl State {
    /// All items that may only be loaded alone, or not at all.
    pub fn suspects(&self) -> impl Iterator<Item = (&CollectionItem, &Arc<Suspect>)> {
        self.query().suspects.iter().filter(|(_, suspect)| self.holds_against(suspect))
    }

    /// Those of one collection.
    pub fn suspects_of(
        &self,
        collection: CollectionId,
    ) -> impl Iterator<Item = (&CollectionItem, &Arc<Suspect>)> {
        let all = self.query().suspects.range(CollectionItem::all_of(collection));
        all.filter(|(_, suspect)| self.holds_against(suspect))
    }

    /// What is held against this item; none: it is loaded like any other.
    #[must_use]
    pub fn suspect(&self, key: ItemKey) -> Option<&Arc<Suspect>> {
        if self.query().suspects.is_empty() {
            return None;
        }
        let item =
            CollectionItem { collection: self.replica(key.replica)?.collection, item: key.item };
        self.query().suspects.get(&item).filter(|suspect| self.holds_against(suspect))
    }

    pub(crate) fn holds_against(&self, suspect: &Suspect) -> bool {
        suspect.status != SuspectStatus::Excused && self.setting(Setting::Quarantine) != "off"
    }

    /// How long the pause after so many failed trials is.
    #[must_use]
    pub fn quarantine_pause_ms(&self, failed_trials: u32) -> u64 {
        let first = self.number(Setting::QuarantinePauseMs);
        let growth = PAUSE_GROWTH.saturating_pow(failed_trials.saturating_sub(1));
        first.saturating_mul(growth).min(PAUSE_MS_MAX.max(first))
    }

    /// The item in each replica of its collection.
    pub fn copies_of(&self, of: CollectionItem) -> impl Iterator<Item = ItemKey> {
        let replicas = self.load(of.collection).into_iter().flat_map(|load| &load.replicas);
        replicas.map(move |&replica| ItemKey { replica, item: of.item })
    }

    /// A node that is loading this item, in whichever replica.
    #[must_use]
    pub fn loader_of(&self, item: CollectionItem) -> Option<NodeId> {
        self.copies_of(item).find_map(|key| {
            self.item(key)?.place.loading().filter(|node| !self.is_staged(*node, key))
        })
    }

    /// The suspect that this node is trying.
    #[must_use]
    pub fn trial_on(&self, node: NodeId) -> Option<ItemKey> {
        self.query().trial_on(node).filter(|key| self.suspect(*key).is_some())
    }

    /// All suspects that are being tried, with their nodes.
    pub fn trials(&self) -> impl Iterator<Item = (NodeId, ItemKey)> {
        self.query().trials.keys().filter_map(|&node| Some((node, self.trial_on(node)?)))
    }

    /// The nodes that are gone and still have the record of a trial.
    pub(crate) fn trials_without_node(&self) -> impl Iterator<Item = NodeId> {
        self.query().trials.keys().copied().filter(|node| self.live_id(*node).is_none())
    }

    /// Whether the node may load this item now without mixing a suspect with other loads.
    ///
    /// # Errors
    /// What the item or the node waits for.
    pub fn keeps_suspects_apart(
        &self,
        key: ItemKey,
        node: NodeId,
        now: Timestamp,
    ) -> Result<(), NotItemCandidate> {
        if self.query().suspects.is_empty() {
            return Ok(());
        }
        // A channel is taken over only together with its deletions, so these two count as one load.
        let channel = self.channel_awaiting(key, node);
        let trial = self.trial_on(node);
        if trial.is_some() && trial != channel {
            return Err(NotItemCandidate::OnTrial);
        }
        let Some((suspect, (collection, _))) = self.suspect(key).zip(self.shard_of(key)) else {
            return Ok(());
        };
        match suspect.status {
            SuspectStatus::Quarantined { until } if now < until => {
                return Err(NotItemCandidate::Quarantined { until });
            }
            SuspectStatus::FailedTrial => return Err(NotItemCandidate::AwaitsTurn),
            SuspectStatus::Suspected
            | SuspectStatus::Quarantined { .. }
            | SuspectStatus::Excused => {}
        }
        if self.loader_of(CollectionItem { collection, item: key.item }).is_some() {
            return Err(NotItemCandidate::AwaitsTurn);
        }
        match self.loads_under_way(node).saturating_sub(channel.is_some().into()) {
            0 => Ok(()),
            loading => Err(NotItemCandidate::NotIdle { loading }),
        }
    }

    /// The channel that this node is taking over, if the item holds deletions of its shard.
    #[must_use]
    pub fn channel_awaiting(&self, key: ItemKey, node: NodeId) -> Option<ItemKey> {
        let (_, shard) = self.shard_of(key).filter(|_| self.holds_deletions(key))?;
        let channel = ItemKey::channel(key.replica, shard);
        (self.item(channel)?.place.loading() == Some(node)).then_some(channel)
    }

    /// Why a load that times out could not be completed, if that is a suspect.
    pub(crate) fn quarantine_of(&self, collection: CollectionId) -> Option<Text> {
        let (of, _) = self.suspects_of(collection).find(|(_, it)| it.failed_trials > 0)?;
        Some(Text::cut(&format!("{} is quarantined, because nodes die when they load it", of.item)))
    }
}

impl crate::serving::Serving {
    /// A record of a trial stays after its load has ended, and then means nothing.
    fn trial_on(&self, node: NodeId) -> Option<ItemKey> {
        let &(key, epoch) = self.trials.get(&node)?;
        let item = self.items.get(&key)?;
        (item.epoch == epoch && item.place.loading() == Some(node)).then_some(key)
    }
}

/// Holds the end of a session against what the node was loading. Called before it loses its items.
pub(crate) fn accuse(tx: &mut Tx<'_>, node: NodeId, cause: DownCause) {
    let state = tx.state();
    let Some(session) = state.node(node).filter(|it| is_evidence(state, it, cause)) else { return };
    if session.registration.role == Role::Data {
        let session = Node::clone(session);
        return crate::channels::suspects::accuse(tx, &session, cause);
    }
    let held = state.node_items(node).filter(|it| it.loading > 0);
    let loading = held.into_iter().flat_map(|it| it.items.keys()).filter_map(|&key| {
        let item = state.item(key).filter(|it| it.place.loading() == Some(node))?;
        let collection = state.replica(key.replica)?.collection;
        let was_trial = state.suspect(key).is_some_and(|it| it.since < item.epoch.revision());
        let accused = (CollectionItem { collection, item: key.item }, was_trial);
        (!state.is_staged(node, key)).then_some(accused)
    });
    let items = Vec::from_iter(loading);
    if items.is_empty() {
        return;
    }
    let death = Death::of(tx, session, cause, items.len());
    emit(tx, QueryEvent::ItemsSuspected { death: Arc::new(death), items });
}

impl Death {
    pub(crate) fn of(tx: &Tx<'_>, node: &Node, cause: DownCause, loads: usize) -> Self {
        Self {
            worker: node.registration.name.clone(),
            zone: Text::cut(tx.state().zone_of(node.node)),
            at: tx.now(),
            cause,
            loads: u32::try_from(loads).unwrap_or(u32::MAX),
        }
    }
}

fn is_evidence(state: &State, node: &Node, cause: DownCause) -> bool {
    let is_death = match cause {
        DownCause::Expired | DownCause::Replaced | DownCause::Exited => true,
        DownCause::Revoked => false,
    };
    let is_watched = || match state.setting(Setting::Quarantine) {
        "all" => true,
        "workers" => !node.registration.labels.contains_key(&Text::cut(MILVUS_LABEL)),
        _ => false,
    };
    legacy::deaths_make_suspects(state.level())
        && is_death
        && node.status == NodeStatus::Up
        && is_watched()
}

/// The planner's choice of a pause, if the item has failed exactly that many trials.
pub(crate) fn quarantine(
    state: &State,
    item: CollectionItem,
    failed_trials: u32,
    until: Timestamp,
) -> Result<QueryEvent, Refusal> {
    let suspect = state.query().suspects.get(&item).ok_or(Refusal::Gone)?;
    if (suspect.status, suspect.failed_trials) != (SuspectStatus::FailedTrial, failed_trials) {
        return Err(Refusal::AssignmentChanged);
    }
    Ok(QueryEvent::ItemQuarantined { item, until })
}

pub(crate) fn excuse(state: &State, item: CollectionItem) -> Result<QueryEvent, Refusal> {
    let suspect = state.query().suspects.get(&item).ok_or(Refusal::Gone)?;
    if suspect.status != SuspectStatus::Suspected || suspect.was_excused {
        return Err(Refusal::AssignmentChanged);
    }
    Ok(QueryEvent::ItemExcused { item })
}

/// Ends the pauses of a collection's items. Each is still tried alone.
pub(crate) fn retry(tx: &mut Tx<'_>, collection: CollectionId) -> Handled {
    tx.state().collection(collection).ok_or(QueryRejection::CollectionNotFound { collection })?;
    let now = tx.now();
    let paused = tx.state().suspects_of(collection).filter(|(_, it)| it.is_paused(now));
    let items = Vec::from_iter(paused.map(|(item, _)| *item));
    if !crate::channels::suspects::retry(tx, collection) && items.is_empty() {
        return ALREADY;
    }
    items.into_iter().for_each(|item| emit(tx, QueryEvent::QuarantineLifted { item }));
    Ok(Verdict::Done)
}

impl Suspect {
    pub(crate) const fn new(since: Revision) -> Self {
        let status = SuspectStatus::Suspected;
        Self { status, since, failed_trials: 0, was_excused: false, deaths: Vec::new() }
    }

    pub(crate) fn after(mut self, death: &Death) -> Self {
        self.deaths.push(death.clone());
        self.deaths.drain(..self.deaths.len().saturating_sub(DEATHS_KEPT));
        self
    }

    pub(crate) fn is_paused(&self, now: Timestamp) -> bool {
        match self.status {
            SuspectStatus::Quarantined { until } => now < until,
            SuspectStatus::FailedTrial => true,
            SuspectStatus::Suspected | SuspectStatus::Excused => false,
        }
    }
}

impl Writer<'_> {
    pub(crate) fn suspected(&mut self, death: &Death, items: &[(CollectionItem, bool)]) {
        for (item, was_trial) in items {
            let (status, since) = (SuspectStatus::Suspected, self.revision);
            let mut suspect = match self.query.suspects.get(item).map(|it| Suspect::clone(it)) {
                Some(old) if old.status == SuspectStatus::Excused => {
                    Suspect { status, since, ..old }
                }
                Some(old) => old,
                None => Suspect::new(since),
            };
            if *was_trial {
                suspect.status = SuspectStatus::FailedTrial;
                suspect.failed_trials = suspect.failed_trials.saturating_add(1);
            }
            self.query.put_suspect(self.sum, item, Arc::new(suspect.after(death)));
        }
    }

    pub(crate) fn quarantined(&mut self, item: CollectionItem, until: Timestamp) {
        self.set_suspect_status(item, SuspectStatus::Quarantined { until });
    }

    pub(crate) fn excused(&mut self, item: CollectionItem) {
        self.set_suspect_status(item, SuspectStatus::Excused);
    }

    fn set_suspect_status(&mut self, item: CollectionItem, status: SuspectStatus) {
        let Some(old) = self.query.suspects.get(&item) else { return };
        let was_excused = old.was_excused || status == SuspectStatus::Excused;
        let suspect = Suspect { status, was_excused, ..Suspect::clone(old) };
        self.query.put_suspect(self.sum, &item, Arc::new(suspect));
    }

    pub(crate) fn lift_quarantine(&mut self, item: CollectionItem) {
        if self.query.suspects.get(&item).is_some_and(|it| it.is_paused(self.now)) {
            self.quarantined(item, self.now);
        }
    }

    /// A node has been told to load the item.
    pub(crate) fn begin_trial(&mut self, key: ItemKey, node: NodeId, epoch: AssignmentEpoch) {
        let is_suspect = |key: ItemKey| {
            let suspect = self.collection_item(key).and_then(|it| self.query.suspects.get(&it));
            suspect.is_some_and(|it| it.status != SuspectStatus::Excused)
        };
        if is_suspect(key) && !self.query.trial_on(node).is_some_and(is_suspect) {
            self.query.put_trial(self.sum, &node, (key, epoch));
        }
    }

    /// A node has survived the load of the item.
    pub(crate) fn acquit(&mut self, key: ItemKey) {
        if let Some(item) = self.collection_item(key) {
            self.query.take_suspect(self.sum, &item);
        }
    }

    /// None while there are no suspects, which spares every other load the lookup.
    fn collection_item(&self, key: ItemKey) -> Option<CollectionItem> {
        if self.query.suspects.is_empty() {
            return None;
        }
        let collection = self.query.replicas.get(&key.replica)?.collection;
        Some(CollectionItem { collection, item: key.item })
    }
}
