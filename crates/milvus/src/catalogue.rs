//! Keeps the catalogue of a collection what the root and data coordinators of Milvus say. One
//! answer after the other: an older one must not undo a newer one. When to ask is in `keeper`.

mod changes;
mod fetch;
mod growth;
mod indexes;
mod keeper;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::MutexGuard;
use proto::milvus::data::VchannelInfo;
use state::command::Command;
use state::epoch::Revision;
use state::ids::CollectionId;
use state::outcome::Outcome;
use state::serving::command::QueryCommand;
use tokio::time::Instant;

pub use self::changes::is_ours;
use self::indexes::Finished;
use crate::cluster::Cluster;
use crate::decide::Dropped;
use crate::error::Error;
use crate::host::Host;

/// What Milvus said of a collection, and the catalogue that says the same.
#[derive(Debug)]
pub(crate) struct Current {
    /// Version of the catalogue.
    pub(crate) version: Revision,
    pub(crate) about: About,
    /// By name, with the segments as the catalogue has them.
    channels: BTreeMap<String, VchannelInfo>,
    finished: Finished,
}

/// What a node needs to know of a collection to serve anything of it.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct About {
    /// As the root coordinator wrote it.
    pub(crate) schema: Bytes,
    /// As the data coordinator wrote them.
    pub(crate) indexes: Vec<Bytes>,
    /// Of its vectors; nodes refuse to load without one.
    pub(crate) metric_type: String,
}

impl Current {
    pub(crate) fn channel(&self, name: &str) -> Result<&VchannelInfo, Error> {
        let found = self.channels.get(name);
        found.ok_or_else(|| Error::Missing(format!("the data coordinator has no channel {name}")))
    }
}

/// How closely a refresh looks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Depth {
    /// A segment that is growing stays so until its index is finished, and is then loaded once.
    Changes,
    /// A caller waits for all rows: whatever is flushed is loaded, with or without its index.
    Flushed,
}

/// What is remembered of collections; a new leader asks again.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    collections: BTreeMap<CollectionId, Remembered>,
    /// For the driver, which takes a copy whenever `generation` has changed.
    pub(crate) dropped: BTreeMap<CollectionId, Arc<Dropped>>,
    pub(crate) generation: u64,
}

#[derive(Debug, Default)]
struct Remembered {
    /// Held while Milvus is asked and the catalogue is changed.
    turn: Arc<tokio::sync::Mutex<Option<Attempt>>>,
    /// The last answer.
    current: Option<Arc<Current>>,
    /// When Milvus was last asked.
    asked: Option<Instant>,
    /// When something was last seen to have changed, unless Milvus has answered since.
    doubted: Option<Instant>,
    /// Since when Milvus gives no answer that can be used, and the last reason.
    failing: Option<(Instant, Error)>,
}

#[derive(Debug)]
struct Attempt {
    began: Instant,
    depth: Depth,
    result: Result<Arc<Current>, Error>,
}

impl Memory {
    fn of(&mut self, collection: CollectionId) -> &mut Remembered {
        self.collections.entry(collection).or_default()
    }

    fn set_dropped(&mut self, collection: CollectionId, dropped: Option<Dropped>) {
        match dropped {
            Some(dropped) => self.dropped.insert(collection, Arc::new(dropped)),
            None => self.dropped.remove(&collection),
        };
        self.generation = self.generation.wrapping_add(1);
    }

    /// Collections whose catalogue cannot be refreshed, since when, and why.
    pub(crate) fn failing(&self) -> impl Iterator<Item = (CollectionId, Instant, &Error)> {
        let all = self.collections.iter();
        all.filter_map(|(id, it)| it.failing.as_ref().map(|(since, error)| (*id, *since, error)))
    }
}

impl<H: Host> Cluster<H> {
    pub(crate) fn memory(&self) -> MutexGuard<'_, Memory> {
        self.memory.lock()
    }

    /// Brings the catalogue up to what Milvus says after this call began. Callers that wait
    /// together share one answer.
    ///
    /// # Errors
    /// [`Error`]; nothing changed then, or not all of it.
    pub(crate) async fn refresh(
        &self,
        collection: CollectionId,
        depth: Depth,
    ) -> Result<Arc<Current>, Error> {
        let wanted = Instant::now();
        let turn = Arc::clone(&self.memory().of(collection).turn);
        let mut last = turn.lock().await;
        if let Some(last) = last.as_ref().filter(|it| it.began > wanted && it.depth >= depth) {
            return last.result.clone();
        }
        let began = Instant::now();
        let before = {
            let mut memory = self.memory();
            let remembered = memory.of(collection);
            // It stays in doubt if this fails, or if the caller gives up half-way.
            remembered.doubted.get_or_insert(began);
            remembered.asked = Some(began);
            remembered.current.clone()
        };
        let result = self.fetch(collection, depth, before.as_deref()).await.map(Arc::new);
        let mut memory = self.memory();
        let remembered = memory.of(collection);
        match &result {
            Ok(current) => {
                (remembered.current, remembered.failing) = (Some(Arc::clone(current)), None);
                remembered.doubted.take_if(|doubted| *doubted <= began);
            }
            Err(error) => {
                let since = remembered.failing.take().map_or(began, |(since, _)| since);
                remembered.failing = Some((since, error.clone()));
            }
        }
        *last = Some(Attempt { began, depth, result: result.clone() });
        result
    }

    /// The last answer. Every load and every new shard leader begins with a refresh, so schema and
    /// indexes are never those of an earlier load.
    ///
    /// # Errors
    /// As [`Self::refresh`], if there is none yet.
    pub(crate) async fn latest(&self, collection: CollectionId) -> Result<Arc<Current>, Error> {
        let known = self.memory().of(collection).current.clone();
        match known {
            Some(current) => Ok(current),
            None => self.refresh(collection, Depth::Changes).await,
        }
    }

    /// The catalogue may no longer say what Milvus says.
    pub(crate) fn doubt(&self, collection: CollectionId) {
        self.memory().of(collection).doubted = Some(Instant::now());
    }

    /// Has a target made that is not older than the catalogue, where there is none.
    ///
    /// # Errors
    /// As [`Self::record`].
    pub(crate) async fn retarget(&self, id: CollectionId, version: Revision) -> Result<(), Error> {
        let state = self.host.state();
        let Some(load) = state.load(id) else { return Ok(()) };
        let mut targets = load.current.iter().chain(&load.next);
        if targets.any(|target| target.version >= version) {
            return Ok(());
        }
        self.record(QueryCommand::RefreshTarget { collection: id }).await
    }

    /// Puts a command into the log.
    ///
    /// # Errors
    /// [`Error::NotRecorded`], also if it was rejected: another command may have come first.
    pub(crate) async fn record(&self, command: QueryCommand) -> Result<(), Error> {
        let outcomes = self.host.submit(vec![Command::Query(command)]).await?;
        match outcomes.into_iter().next() {
            Some(Outcome::Rejected(rejection)) => Err(Error::NotRecorded(rejection.to_string())),
            Some(Outcome::Accepted(_) | Outcome::NoChange(_)) => Ok(()),
            None => Err(Error::NotRecorded("the command has no outcome".to_owned())),
        }
    }
}
