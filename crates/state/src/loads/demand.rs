//! Collections that are loaded when searched, and released when they are cold: their marks,
//! and what the leader has decided about them. Which of them are cold is not known here.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};

use super::replica::Priority;
use super::settle::emit;
use super::wanted::{self, Wanted};
use super::{LoadRequest, request, scale};
use crate::epoch::Timestamp;
use crate::ids::{CollectionId, GroupName, Text};
use crate::outcome::{Rejection, limit_len};
use crate::serving::Writer;
use crate::serving::event::QueryEvent;
use crate::serving::reject::{QueryRejection, parameter};
use crate::state::State;
use crate::tx::{ALREADY, Handled, Tx, Verdict};
use crate::{level, limits};

/// What can have a mark. That of a collection overrides that of its database.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Marked {
    Collection(CollectionId),
    Database(Text),
}

/// Why the leader releases a collection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReleaseCause {
    /// This other collection needs its memory.
    RoomFor(CollectionId),
    /// The setting `on_demand_release_after_ms`.
    Idle,
    /// As `RoomFor`, although it was searched repeatedly of late: the group is short of memory.
    Displaced(CollectionId),
    /// It has more than its share of the group, and this other collection needs some.
    OverShare(CollectionId),
}

/// Why the leader changes the number of replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScaleCause {
    /// Its searches would keep so many busy.
    Hot,
    /// They no longer do.
    Cooled,
    /// This other collection needs the memory of one that was added.
    RoomFor(CollectionId),
    /// Nodes have come or gone, and each replica needs one of its own.
    Nodes,
}

/// What the leader has decided about a marked collection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Decision {
    /// It is loaded, because this caller searches it.
    Load { caller: Text },
    /// It is released, and had not been searched for this long.
    Release { cause: ReleaseCause, idle_ms: u64 },
    /// It stays loaded, with so many replicas in this resource group.
    Scale { group: GroupName, replicas: u32, cause: ScaleCause },
}

/// The last decision about a collection, unless it was loaded or released otherwise since.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decided {
    pub decision: Decision,
    pub at: Timestamp,
}

/// A command about loading on demand; level 9.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum DemandCommand {
    /// None: the mark is removed.
    Mark { what: Marked, on_demand: Option<bool> },
    /// A marked collection is loaded as its defaults say, or released.
    Decide { collection: CollectionId, decision: Decision },
    /// These were searched repeatedly while they were loaded, which a new leader has to know.
    NoteHot { collections: Vec<CollectionId> },
}

impl DemandCommand {
    /// The lowest level at which every member decodes it.
    pub(crate) const fn needs_level(&self) -> u32 {
        let Self::Decide { decision, .. } = self else { return level::ON_DEMAND };
        match decision {
            Decision::Load { .. }
            | Decision::Release { cause: ReleaseCause::RoomFor(_) | ReleaseCause::Idle, .. } => {
                level::ON_DEMAND
            }
            Decision::Release { .. } | Decision::Scale { .. } => level::SCALING,
        }
    }
}

pub(crate) fn handle(tx: &mut Tx<'_>, command: &DemandCommand) -> Handled {
    match command {
        DemandCommand::Mark { what, on_demand } => mark(tx, what, *on_demand),
        DemandCommand::Decide { collection, decision } => decide(tx, *collection, decision),
        DemandCommand::NoteHot { collections } => note_hot(tx, collections),
    }
}

fn mark(tx: &mut Tx<'_>, what: &Marked, on_demand: Option<bool>) -> Handled {
    let query = tx.state().query();
    let on_demand = match what {
        Marked::Collection(collection) if !query.collections.contains_key(collection) => {
            return Err(QueryRejection::CollectionNotFound { collection: *collection }.into());
        }
        Marked::Collection(_) => on_demand,
        Marked::Database(_) => on_demand.filter(|it| *it),
    };
    if query.demand_marks.get(what).copied() == on_demand {
        return ALREADY;
    }
    // A database may be marked before it has a collection, so nothing else bounds its marks.
    if matches!(what, Marked::Database(_)) && on_demand.is_some() {
        let count = tx.state().on_demand_databases().count().saturating_add(1);
        limit_len("marked databases", count, limits::MARKED_DATABASES_MAX)?;
    }
    let scaled = if on_demand == Some(true) { Vec::new() } else { scale::scaled(tx.state()) };
    emit(tx, QueryEvent::OnDemandSet { what: what.clone(), on_demand });
    // Without the mark, nobody would take added replicas away again.
    for (load, usual) in scaled {
        if !tx.state().is_on_demand(load.collection) {
            // Fewer replicas in the same groups are never refused.
            let _ = super::update::reload(tx, &load, &usual, false);
        }
    }
    Ok(Verdict::Done)
}

fn decide(tx: &mut Tx<'_>, collection: CollectionId, decision: &Decision) -> Handled {
    let state = tx.state();
    state.collection(collection).ok_or(QueryRejection::CollectionNotFound { collection })?;
    if !state.is_on_demand(collection) {
        return Err(parameter("collection", collection, "it is not loaded on demand"));
    }
    match (decision, state.load(collection).is_some()) {
        (Decision::Load { .. }, true)
        | (Decision::Release { .. } | Decision::Scale { .. }, false) => return ALREADY,
        (Decision::Load { .. }, false) => {
            request::load_with(tx, &by_default(collection), |it| it.replicas_on_demand(collection))?
        }
        (Decision::Scale { group, replicas, .. }, true) => {
            match scale::scale(tx, collection, group, *replicas)? {
                Verdict::Done => Verdict::Done,
                unchanged => return Ok(unchanged),
            }
        }
        (Decision::Release { .. }, true) => release(tx, collection)?,
    };
    emit(tx, QueryEvent::DemandDecided { collection, decision: decision.clone() });
    Ok(Verdict::Done)
}

fn release(tx: &mut Tx<'_>, collection: CollectionId) -> Handled {
    let state = tx.state();
    let replicas =
        || state.staying_replicas(collection).filter(|_| state.level() >= level::SCALING);
    let never_served = state.load(collection).is_some_and(|it| it.current.is_none());
    let trouble = replicas().filter(|_| never_served).find_map(|it| state.trouble_of(it.replica));
    // A node that has run out of memory gets some back. One that does not answer is left out still.
    let relieved =
        Vec::from_iter(replicas().flat_map(|it| state.holders(it.replica)).filter(|node| {
            state.exhausted_until(*node).is_some_and(|it| it > tx.now())
                && !state.is_unanswered(*node)
        }));
    let verdict = request::release(tx, collection, &[])?;
    for node in relieved {
        emit(tx, QueryEvent::NodeExhausted { node, until: tx.now() });
    }
    trouble.into_iter().for_each(|reason| emit(tx, QueryEvent::LoadFailed { collection, reason }));
    Ok(verdict)
}

pub(super) fn by_default(collection: CollectionId) -> LoadRequest {
    let (partitions, groups, fields) = (Vec::new(), Vec::new(), Vec::new());
    LoadRequest {
        collection,
        partitions,
        replica_number: 0,
        groups,
        priority: Priority::High,
        fields,
    }
}

fn note_hot(tx: &mut Tx<'_>, collections: &[CollectionId]) -> Handled {
    limit_len("collections", collections.len(), limits::UPDATE_LOADS_MAX)?;
    let is_news = |it: &CollectionId| tx.state().load(*it).is_some() && !tx.state().is_hot(*it);
    let collections = Vec::from_iter(collections.iter().copied().filter(is_news));
    if collections.is_empty() {
        return ALREADY;
    }
    emit(tx, QueryEvent::CollectionsHot { collections });
    Ok(Verdict::Done)
}

impl Writer<'_> {
    pub(crate) fn on_demand_set(&mut self, what: &Marked, on_demand: Option<bool>) {
        match on_demand {
            Some(on_demand) => self.query.put_demand_mark(self.sum, what, on_demand),
            None => self.query.take_demand_mark(self.sum, what),
        }
    }

    pub(crate) fn demand_decided(&mut self, collection: CollectionId, decision: &Decision) {
        let decided = Arc::new(Decided { decision: decision.clone(), at: self.now });
        self.query.put_decided(self.sum, &collection, decided);
    }

    pub(crate) fn collections_hot(&mut self, collections: &[CollectionId]) {
        collections.iter().for_each(|it| self.query.put_hot(self.sum, it, self.now));
    }

    /// When a load begins or ends, for whatever reason.
    pub(crate) fn forget_demand(&mut self, collection: CollectionId) {
        self.query.take_decided(self.sum, &collection);
        self.query.take_hot(self.sum, &collection);
    }
}

impl State {
    /// Whether any collection or database has a mark.
    #[must_use]
    pub fn has_demand_marks(&self) -> bool {
        !self.query().demand_marks.is_empty()
    }

    /// Whether the collection is loaded on demand, by its own mark or that of its database.
    #[must_use]
    pub fn is_on_demand(&self, collection: CollectionId) -> bool {
        let marks = &self.query().demand_marks;
        let inherited =
            || marks.get(&Marked::Database(self.collection(collection)?.database.clone()));
        !marks.is_empty()
            && marks.get(&Marked::Collection(collection)).or_else(inherited) == Some(&true)
    }

    /// The databases whose collections are loaded on demand, ascending.
    pub fn on_demand_databases(&self) -> impl Iterator<Item = &Text> {
        let marks = self.query().demand_marks.range(Marked::Database(Text::default())..);
        marks.filter_map(|(what, _)| match what {
            Marked::Database(name) => Some(name),
            Marked::Collection(_) => None,
        })
    }

    /// See [`Decided`].
    #[must_use]
    pub fn demand_decision(&self, collection: CollectionId) -> Option<&Decided> {
        self.query().decided.get(&collection).map(AsRef::as_ref)
    }

    /// The same of all collections, ascending.
    pub fn demand_decisions(&self) -> impl Iterator<Item = (CollectionId, &Decided)> {
        self.query().decided.iter().map(|(collection, it)| (*collection, it.as_ref()))
    }

    /// The replicas that a load on demand gets in each resource group: the default, but no more
    /// than there are nodes, so that a collection is served while one of them restarts.
    ///
    /// # Errors
    /// Why its defaults cannot be followed.
    pub fn replicas_on_demand(&self, collection: CollectionId) -> Result<Wanted, Rejection> {
        let mut wanted = wanted::of_load(self, &by_default(collection), None)?;
        for (group, count) in wanted.iter_mut().filter(|_| self.level() >= level::SCALING) {
            let nodes = u32::try_from(self.accepted_in(group).len()).unwrap_or(u32::MAX);
            *count = nodes.clamp(1, (*count).max(1));
        }
        Ok(wanted)
    }

    /// Whether it was searched repeatedly since it was loaded.
    #[must_use]
    pub fn is_hot(&self, collection: CollectionId) -> bool {
        self.query().hot.contains_key(&collection)
    }

    /// The memory that all loads of a resource group need, be they served or not.
    #[must_use]
    pub fn promised_bytes(&self, group: &GroupName) -> u64 {
        self.query().counts.promised.get(group).copied().unwrap_or_default()
    }

    /// The memory that a collection needs in each resource group, without replicas that were
    /// added for its load.
    ///
    /// # Errors
    /// Why its defaults cannot be followed.
    pub fn demanded_bytes(
        &self,
        collection: CollectionId,
    ) -> Result<Vec<(GroupName, u64)>, Rejection> {
        let (replicas, bytes) = match self.load(collection) {
            Some(load) => (wanted::present(self, load), self.replica_bytes(collection)),
            None => {
                let present = self.segments_of(collection).filter(|(_, it)| it.is_present());
                let sizes = present.map(|(_, it)| it.bytes);
                let replicas = wanted::of_load(self, &by_default(collection), None)?;
                (replicas, sizes.fold(0, u64::saturating_add))
            }
        };
        let each = |(group, count): (GroupName, u32)| {
            let count = count.saturating_sub(self.extra_replicas(collection, &group));
            (group, bytes.saturating_mul(count.into()))
        };
        Ok(replicas.into_iter().map(each).collect())
    }
}

impl fmt::Display for Marked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Collection(collection) => collection.fmt(f),
            Self::Database(name) => write!(f, "database {:?}", name.as_str()),
        }
    }
}

impl fmt::Display for Decision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Load { caller } => write!(f, "loaded for a search by {:?}", caller.as_str()),
            Self::Release { cause: ReleaseCause::Idle, idle_ms } => {
                write!(f, "released after {idle_ms} ms without a search")
            }
            Self::Release {
                cause: ReleaseCause::RoomFor(other) | ReleaseCause::Displaced(other),
                idle_ms,
            } => {
                write!(f, "released to make room for {other}, after {idle_ms} ms without a search")
            }
            Self::Release { cause: ReleaseCause::OverShare(other), .. } => {
                write!(f, "released to make room for {other}, as it had most of its resource group")
            }
            Self::Scale { group, replicas, cause } => {
                let noun = if *replicas == 1 { "replica" } else { "replicas" };
                write!(f, "set to {replicas} {noun} in {group}, ")?;
                match cause {
                    ScaleCause::Hot => f.write_str("because its searches keep that many busy"),
                    ScaleCause::Cooled => f.write_str("because it is searched less"),
                    ScaleCause::RoomFor(other) => write!(f, "to make room for {other}"),
                    ScaleCause::Nodes => f.write_str("because the number of nodes has changed"),
                }
            }
        }
    }
}

impl fmt::Display for DemandCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Mark { what, on_demand } => write!(f, "SetOnDemand {what} {}", word(*on_demand)),
            Self::Decide { collection, decision } => write!(f, "Demand {collection} {decision}"),
            Self::NoteHot { collections } => write!(f, "NoteHot {}", collections.len()),
        }
    }
}

pub(crate) const fn word(on_demand: Option<bool>) -> &'static str {
    match on_demand {
        Some(true) => "on",
        Some(false) => "off",
        None => "unset",
    }
}
