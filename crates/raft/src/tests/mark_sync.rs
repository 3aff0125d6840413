//! The periodic sync of the high-water mark: appends and votes pass it, truncations do not.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::storage::{RaftLogStorage, RaftLogStorageExt};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use crate::log::backend::{LogError, Mark, MarkStore, MarkSync};
use crate::log::memory::MemoryDisk;
use crate::log::open::open_log;
use crate::log::store::LogStore;
use crate::types::{Body, Entry, Payload, log_id, vote};

const DEADLINE: Duration = Duration::from_secs(20);
/// What has not ended after this counts as waiting.
const WAITING: Duration = Duration::from_millis(300);

/// Marks whose first periodic sync ends when, and as, the test says.
struct Held(Arc<Mutex<Option<MarkSync>>>);

impl MarkStore for Held {
    fn read(&mut self) -> Result<Option<Mark>, LogError> {
        Ok(None)
    }

    fn note(&mut self, _: &Mark) -> Result<(), LogError> {
        Ok(())
    }

    fn write(&mut self, _: &Mark) -> Result<(), LogError> {
        Ok(())
    }

    fn start_write(&mut self, _: &Mark) -> Result<Option<MarkSync>, LogError> {
        Ok(self.0.lock().take())
    }
}

struct Syncing {
    log: LogStore,
    next: u64,
    result: std::sync::mpsc::SyncSender<io::Result<()>>,
    failures: mpsc::Receiver<String>,
}

impl Syncing {
    /// A log whose mark is being synced.
    async fn new() -> Self {
        let (result, awaited) = std::sync::mpsc::sync_channel(1);
        let awaited = Mutex::new(awaited);
        let sync: MarkSync = Arc::new(move || awaited.lock().recv().unwrap_or(Ok(())));
        let sync = Arc::new(Mutex::new(Some(sync)));
        let (disk, mut marks) = (MemoryDisk::default(), Held(Arc::clone(&sync)));
        let opened = open_log(Path::new("log"), &disk, &mut marks, None, 1 << 20).unwrap();
        let (failed, failures) = mpsc::channel(1);
        let failed = move |error| drop(failed.try_send(error));
        let log = LogStore::start(opened, Arc::new(disk), Box::new(marks), Arc::default(), failed);
        let mut this = Self { log: log.unwrap(), next: 0, result, failures };
        let deadline = Instant::now() + DEADLINE;
        while sync.lock().is_some() {
            assert!(Instant::now() < deadline, "the mark is not synced in the background");
            this.appends_within(WAITING).await;
        }
        this
    }

    async fn appends_within(&mut self, limit: Duration) -> bool {
        let payload = Payload::Normal(Body(Bytes::from_static(b"x")));
        let entry = Entry { log_id: log_id(self.next, 1), payload };
        self.next += 1;
        timeout(limit, self.log.blocking_append([entry])).await.map(Result::unwrap).is_ok()
    }
}

#[tokio::test]
async fn appends_pass_a_sync_of_the_mark_until_it_stalls() {
    let mut syncing = Syncing::new().await;
    assert!(syncing.appends_within(DEADLINE).await, "an append waited for the mark");
    let deadline = Instant::now() + DEADLINE;
    while syncing.appends_within(WAITING).await {
        assert!(Instant::now() < deadline, "the mark falls behind without limit");
    }
    syncing.result.send(Ok(())).unwrap();
    assert!(syncing.appends_within(DEADLINE).await);
}

#[tokio::test]
async fn a_vote_passes_a_sync_of_the_mark_and_a_truncation_waits_for_it() {
    let Syncing { mut log, result, .. } = Syncing::new().await;
    timeout(DEADLINE, log.save_vote(&vote(2, 1, true))).await.unwrap().unwrap();
    let mut truncation = Box::pin(log.truncate_after(None));
    assert!(timeout(WAITING, &mut truncation).await.is_err());
    result.send(Ok(())).unwrap();
    timeout(DEADLINE, truncation).await.unwrap().unwrap();
}

#[tokio::test]
async fn a_failed_sync_of_the_mark_stops_an_idle_log() {
    let mut syncing = Syncing::new().await;
    syncing.result.send(Err(io::Error::other("bad sector"))).unwrap();
    let failure = timeout(DEADLINE, syncing.failures.recv()).await.unwrap().unwrap();
    assert!(failure.contains("bad sector"), "{failure}");
    syncing.log.save_vote(&vote(2, 1, true)).await.unwrap_err();
}
