//! Keeps the catalogue of a collection what the root and data coordinators of Milvus say. One
//! collection at a time, and one answer after the other: an older one must not undo a newer one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use prost::Message as _;
use proto::milvus::data::VchannelInfo;
use state::State;
use state::catalog::{CatalogChange, PRESENT};
use state::command::Command;
use state::epoch::Revision;
use state::ids::{CollectionId, SegmentId};
use state::outcome::Outcome;
use state::serving::command::QueryCommand;

use crate::changes::{Listed, changes};
use crate::cluster::Cluster;
use crate::database;
use crate::error::Error;
use crate::found::id;
use crate::host::Host;

/// An answer without segments is believed if another one says so this much later.
const EMPTY_AGAIN: Duration = Duration::from_secs(10);

/// What the data coordinator said of a collection, and the catalogue that says the same.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Current {
    /// Version of the catalogue.
    pub(crate) version: Revision,
    /// By name.
    channels: BTreeMap<String, Vchannel>,
}

/// A channel as the data coordinator has it.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Vchannel {
    /// As it was written.
    pub(crate) raw: Bytes,
    /// What is read of it.
    pub(crate) info: VchannelInfo,
}

impl Current {
    pub(crate) fn channel(&self, name: &str) -> Result<&Vchannel, Error> {
        let found = self.channels.get(name);
        found.ok_or_else(|| Error::Missing(format!("the data coordinator has no channel {name}")))
    }
}

pub(crate) type Refreshing = Shared<BoxFuture<'static, Result<Arc<Current>, Error>>>;

/// What is remembered of collections; a new leader asks again.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    /// Answers on their way.
    refreshing: BTreeMap<CollectionId, Refreshing>,
    /// The last answers.
    current: BTreeMap<CollectionId, Arc<Current>>,
    /// Collections that lost all their segments, as one answer said.
    emptied: BTreeMap<CollectionId, Instant>,
}

impl<H: Host> Cluster<H> {
    /// Brings the catalogue up to date. Calls at the same time share one answer.
    ///
    /// # Errors
    /// [`Error`]; nothing changed then, or not all of it.
    pub(crate) async fn refresh(
        self: &Arc<Self>,
        collection: CollectionId,
    ) -> Result<Arc<Current>, Error> {
        let refreshing = {
            let mut memory = self.memory.lock().unwrap_or_else(PoisonError::into_inner);
            let begin = || {
                let cluster = Arc::clone(self);
                async move { cluster.fetch(collection).await.map(Arc::new) }.boxed().shared()
            };
            memory.refreshing.entry(collection).or_insert_with(begin).clone()
        };
        let found = refreshing.clone().await;
        let mut memory = self.memory.lock().unwrap_or_else(PoisonError::into_inner);
        // Somebody else may have begun another one since.
        if memory.refreshing.get(&collection).is_some_and(|kept| kept.ptr_eq(&refreshing)) {
            memory.refreshing.remove(&collection);
        }
        if let Ok(current) = &found {
            memory.current.insert(collection, Arc::clone(current));
        }
        found
    }

    /// The last answer, if it is not newer than this catalogue.
    pub(crate) fn known(&self, id: CollectionId, catalogue: Revision) -> Option<Arc<Current>> {
        let memory = self.memory.lock().unwrap_or_else(PoisonError::into_inner);
        memory.current.get(&id).filter(|current| current.version <= catalogue).cloned()
    }

    /// Has a target made that is not older than the catalogue, where there is none.
    ///
    /// # Errors
    /// [`Error::NotRecorded`].
    pub(crate) async fn retarget(&self, id: CollectionId, version: Revision) -> Result<(), Error> {
        let state = self.host.state();
        let Some(load) = state.load(id) else { return Ok(()) };
        let mut targets = load.current.iter().chain(&load.next);
        if targets.any(|target| target.version >= version) {
            return Ok(());
        }
        self.record(QueryCommand::RefreshTarget { collection: id }).await
    }

    async fn fetch(&self, collection: CollectionId) -> Result<Current, Error> {
        let (mut described, partitions, recovery) = tokio::try_join!(
            self.describe(collection),
            self.partitions(collection),
            self.recovery(collection)
        )?;
        if described.db_name.is_empty() {
            // Otherwise namesakes in two databases would take the name from each other for ever.
            let database = database::of(&self.host.state(), &self.root, collection);
            described.db_name = database.unwrap_or_default();
        }
        let mut channels = BTreeMap::new();
        for raw in recovery.channels {
            let info = VchannelInfo::decode(raw.clone())
                .map_err(|error| Error::Missing(format!("GetRecoveryInfoV2: {error}")))?;
            channels.insert(info.channel_name.clone(), Vchannel { raw, info });
        }
        let growing = channels.values().flat_map(|channel| &channel.info.unflushed_segment_ids);
        let growing: BTreeSet<SegmentId> = growing.map(|segment| SegmentId(id(*segment))).collect();
        let sealed = recovery.segments.iter().filter(|segment| !segment.is_invisible);
        let sealed: BTreeSet<SegmentId> = sealed.map(|segment| SegmentId(id(segment.id))).collect();
        self.believe(collection, &sealed)?;
        let fresh = fresh(&self.host.state(), collection, &sealed, &growing)?;
        let fresh = self.segments(&fresh).await?;
        let listed = Listed { described, partitions, sealed, growing, fresh };
        for changes in changes(&self.host.state(), collection, &listed)? {
            self.record(QueryCommand::PutCatalog { changes }).await?;
        }
        let state = self.host.state();
        let version = state.collection(collection).map(|found| found.version);
        let version = version.ok_or_else(|| Error::Missing(format!("{collection} is gone")))?;
        Ok(Current { version, channels })
    }

    /// A data coordinator that has just started may know nothing yet: a collection loses all its
    /// segments only if a second answer says so.
    fn believe(&self, collection: CollectionId, sealed: &BTreeSet<SegmentId>) -> Result<(), Error> {
        let state = self.host.state();
        let had = state.segments_of(collection).any(|(_, segment)| segment.is_present());
        let mut memory = self.memory.lock().unwrap_or_else(PoisonError::into_inner);
        if !had || !sealed.is_empty() {
            memory.emptied.remove(&collection);
            return Ok(());
        }
        let since = *memory.emptied.entry(collection).or_insert_with(Instant::now);
        if since.elapsed() >= EMPTY_AGAIN {
            return Ok(());
        }
        let told = format!("{collection} is said to have no segments any more; asking again");
        Err(Error::Missing(told))
    }

    /// Puts a command into the log.
    ///
    /// # Errors
    /// [`Error::NotRecorded`], also if it was judged to be impossible.
    pub(crate) async fn record(&self, command: QueryCommand) -> Result<(), Error> {
        let outcomes = self.host.submit(vec![Command::Query(command)]).await?;
        match outcomes.into_iter().next() {
            Some(Outcome::Rejected(rejection)) => Err(Error::NotRecorded(rejection.to_string())),
            Some(Outcome::Accepted(_) | Outcome::NoChange(_)) => Ok(()),
            None => Err(Error::NotRecorded("the command has no outcome".to_owned())),
        }
    }

    /// Forgets collections that Milvus has dropped, once no node has anything of them.
    ///
    /// # Errors
    /// [`Error`].
    pub(crate) async fn forget(&self, collection: CollectionId) -> Result<(), Error> {
        match self.describe(collection).await {
            Err(Error::Refused { .. }) => {}
            Err(error) => return Err(error),
            Ok(_) => return Ok(()),
        }
        let changes = vec![CatalogChange::DropCollection { collection }];
        self.record(QueryCommand::PutCatalog { changes }).await
    }
}

/// Segments of which the catalogue does not know enough.
///
/// The data coordinator names segments again that it had replaced, for as long as the result of a
/// compaction has no index. While a target has their old records they can't come back.
fn fresh(
    state: &State,
    collection: CollectionId,
    sealed: &BTreeSet<SegmentId>,
    growing: &BTreeSet<SegmentId>,
) -> Result<Vec<SegmentId>, Error> {
    let mut fresh = Vec::new();
    for segment in sealed {
        match state.segment(collection, *segment) {
            None => fresh.push(*segment),
            Some(known) if known.is_present() => {}
            Some(_) => return Err(Error::Missing(format!("{segment} is back; asking again"))),
        }
    }
    let grows = |segment: &&SegmentId| {
        let mut known = state.growing_of(collection);
        !known.any(|(known, growing)| known == **segment && growing.until == PRESENT)
    };
    fresh.extend(growing.iter().filter(grows));
    Ok(fresh)
}
