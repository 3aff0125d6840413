//! What openraft sees of the machine: it hands batches to the applier's thread, lets the check
//! judge attestations that do not match, and makes and installs snapshots.

use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{OptionalSend, RaftSnapshotBuilder, Snapshot};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::applier::{Applier, Frozen, Progress, Task, Work};
use crate::counters::Meters;
use crate::divergence::diverge::DivergenceCheck;
use crate::error::Fault;
use crate::log::data_dir::DataDir;
use crate::log::disk::is_full;
use crate::log::record::entry_bytes;
use crate::log::store::LogStore;
use crate::machine::{RestoreError, SnapshotError};
use crate::member_status::MemberStatus;
use crate::snapshot::snapshot_file::SnapshotFile;
use crate::snapshot::snapshot_store::SnapshotStore;
use crate::snapshot::yielding::Yielding;
use crate::space::disk::DiskWatch;
use crate::transport::wire::MetaRecord;
use crate::types::{LogId, SnapshotMeta, StoredMembership, TypeConfig};
use net::background;
use net::host;

/// Entries handed to the thread at once.
const BATCH: usize = 512;
const BATCH_BYTES: usize = 4 << 20;
const LOOK_FOR_ROOM: Duration = Duration::from_secs(1);

/// A snapshot with its meta data, as openraft passes it around.
pub(crate) type RaftSnapshot = openraft::alias::SnapshotOf<TypeConfig, SnapshotFile>;

/// See the head of the file; clones share everything.
#[derive(Clone)]
pub(crate) struct StateMachine {
    pub(crate) tasks: mpsc::Sender<Task>,
    pub(crate) applier: Weak<Mutex<Applier>>,
    pub(crate) snapshots: Arc<SnapshotStore>,
    pub(crate) status: Arc<MemberStatus>,
    pub(crate) divergence: Arc<DivergenceCheck>,
    pub(crate) meters: Arc<Meters>,
    pub(crate) dir: Arc<DataDir>,
    pub(crate) log: LogStore,
    pub(crate) disk: Arc<DiskWatch>,
    pub(crate) budget: memory::Budget,
}

impl StateMachine {
    /// Replaces the state by that of a file.
    pub(crate) async fn restore(&self, file: SnapshotFile) -> Result<(), RestoreError> {
        restore(&self.tasks, file).await
    }

    /// Nothing is overtaken by applying in place: openraft waits for each batch.
    async fn advance(&self, work: Vec<Work>) -> Option<Progress> {
        if let Some(mut applier) = self.applier.upgrade()?.try_lock()
            && applier.is_quick(&work)
        {
            return Some(applier.apply(work));
        }
        let (done, progress) = oneshot::channel();
        self.tasks.send(Task::Apply { work, done }).await.ok()?;
        progress.await.ok()
    }

    async fn batch(&self, mut work: Vec<Work>) -> Result<(), io::Error> {
        loop {
            match self.advance(work).await.ok_or_else(ended)? {
                Progress::Done => return Ok(()),
                Progress::Stopped => return Err(self.fault()),
                Progress::Suspicious(suspicion, rest) => {
                    if !self.divergence.resolve(&suspicion).await {
                        return Err(self.fault());
                    }
                    work = rest;
                }
            }
        }
    }

    fn fault(&self) -> io::Error {
        let fault = self.status.fault.borrow().clone();
        io::Error::other(fault.map_or_else(|| "stopped".to_owned(), |fault| fault.to_string()))
    }

    async fn freeze(&self) -> Option<Frozen> {
        let (done, frozen) = oneshot::channel();
        self.tasks.send(Task::Freeze { done }).await.ok()?;
        // What is applied while this one is written belongs to the next.
        self.log.forget_growth();
        let frozen = frozen.await.ok()?;
        let reader = self.budget.essential_reader().into();
        let job = Box::new(Yielding { inner: frozen.job, reader });
        Some(Frozen { job, ..frozen })
    }

    /// To openraft a snapshot that failed is fatal. One that takes long is not, and it may be of a
    /// later state than was asked for.
    async fn write_when_there_is_room(
        &self,
        mut frozen: Frozen,
    ) -> Result<SnapshotFile, SnapshotError> {
        loop {
            let begun = Instant::now();
            let error = match self.write(frozen).await {
                Err(SnapshotError::Io(error)) if is_full(&error) => error,
                Err(SnapshotError::Ended) => {
                    frozen = self.freeze().await.ok_or_else(ended)?;
                    continue;
                }
                written => {
                    self.disk.snapshot_waits.send_replace(false);
                    return written;
                }
            };
            let snapshots = Arc::clone(&self.snapshots);
            if !host::spawn_blocking(move || snapshots.remove_older()).await.unwrap_or(false) {
                if !self.disk.snapshot_waits.send_replace(true) {
                    tracing::error!(%error, "a snapshot waits for room on the disk");
                }
                // Only an attempt shows whether deletes have made the state small enough.
                let pause = LOOK_FOR_ROOM.max(begun.elapsed() * 4);
                if tokio::time::timeout(pause, self.log.closed()).await.is_ok() {
                    return Err(error.into());
                }
            }
            frozen = self.freeze().await.ok_or_else(ended)?;
        }
    }

    async fn write(&self, frozen: Frozen) -> Result<SnapshotFile, SnapshotError> {
        let Frozen { last, membership, job } = frozen;
        let meta = SnapshotMeta { last_log_id: last, last_membership: membership };
        let cluster = self.dir.cluster().map(|id| id.to_string()).unwrap_or_default();
        let snapshots = Arc::clone(&self.snapshots);
        let write = move || snapshots.write(&cluster, MetaRecord::of(&meta), job);
        let written = background::run("raft-snapshot", write).await;
        written.unwrap_or_else(|error| Err(SnapshotError::Encode(error.to_string())))
    }
}

/// Asks the applier's thread to replace the state by that of a file.
pub(crate) async fn restore(
    tasks: &mpsc::Sender<Task>,
    file: SnapshotFile,
) -> Result<(), RestoreError> {
    let (done, restored) = oneshot::channel();
    tasks.send(Task::Restore { file, done }).await.map_err(|_| ended())?;
    restored.await.map_err(|_| ended())?
}

fn ended() -> io::Error {
    io::Error::other("the machine's thread has ended")
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let (done, state) = oneshot::channel();
        self.tasks.send(Task::State { done }).await.map_err(|_| ended())?;
        state.await.map_err(|_| ended())
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let (mut work, mut bytes) = (Vec::new(), 0);
        while let Some(next) = entries.next().await {
            let next = next?;
            self.log.grew(&next.0);
            bytes += entry_bytes(&next.0);
            work.push(next);
            if work.len() == BATCH || bytes >= BATCH_BYTES {
                bytes = 0;
                self.batch(std::mem::take(&mut work)).await?;
            }
        }
        if work.is_empty() { Ok(()) } else { self.batch(work).await }
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Builder> {
        // Before the first entry there is nothing to write; only a forced one must be there.
        let frozen = self.freeze().await.filter(|frozen| force || frozen.last.is_some())?;
        Some(Builder { frozen: Mutex::new(Some(frozen)), machine: self.clone() })
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder { frozen: Mutex::new(self.freeze().await), machine: self.clone() }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotFile,
    ) -> Result<(), io::Error> {
        if snapshot.head.meta != MetaRecord::of(meta) {
            return Err(io::Error::other("the snapshot differs from the one announced"));
        }
        let snapshots = Arc::clone(&self.snapshots);
        let kept = host::spawn_blocking(move || snapshots.keep(snapshot))
            .await
            .map_err(io::Error::other)??;
        let index = kept.info.index;
        if let Err(error) = self.restore(kept).await {
            self.status.raise(Fault::Snapshot(error.to_string()));
            return Err(io::Error::other(error.to_string()));
        }
        self.log.forget_growth();
        self.meters.snapshots_installed.add(1);
        tracing::info!(index, "installed a snapshot from the leader");
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<RaftSnapshot>, io::Error> {
        self.snapshots.newest().map(raft_snapshot).transpose()
    }
}

/// A file as openraft wants it.
pub(crate) fn raft_snapshot(file: SnapshotFile) -> Result<RaftSnapshot, io::Error> {
    let meta = file.head.meta.meta().map_err(|error| io::Error::other(error.to_string()))?;
    Ok(Snapshot { meta, snapshot: file })
}

/// Writes one snapshot in the background.
pub(crate) struct Builder {
    frozen: Mutex<Option<Frozen>>,
    machine: StateMachine,
}

impl RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> Result<RaftSnapshot, io::Error> {
        let frozen =
            self.frozen.get_mut().take().ok_or_else(|| io::Error::other("nothing to write"))?;
        match self.machine.write_when_there_is_room(frozen).await {
            Ok(file) => {
                self.machine.meters.snapshots_written.add(1);
                raft_snapshot(file)
            }
            Err(error) => {
                let fault = match &error {
                    SnapshotError::Inconsistent(detail) => Fault::Machine(detail.clone()),
                    other => Fault::Snapshot(other.to_string()),
                };
                self.machine.status.raise(fault);
                Err(io::Error::other(error.to_string()))
            }
        }
    }
}
