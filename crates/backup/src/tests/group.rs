//! A group as an uploader sees it, which remembers every state that it had.

use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt, StreamExt};
use parking_lot::Mutex;
use raft::{AppliedEntry, EntryMeta, Lineage, PastError};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::bucket::Bucket;
use crate::fuzz::Hashed;
use crate::object::wide;
use crate::{Frozen, Group, Policy, Replay, Source, Uploader};

pub(super) const HOUR_MS: u64 = 3_600_000;
pub(super) const POLICY: Policy =
    Policy { interval: Duration::from_millis(750), keep_ms: 72 * HOUR_MS, keep_bytes: 4 << 30 };

pub(super) async fn pass(ms: u64) {
    sleep(Duration::from_millis(ms)).await;
}

#[derive(Clone)]
pub(super) struct Log {
    group: Group,
    /// By index: the entry, and the state and log time after it.
    pub(super) history: Vec<(AppliedEntry, Hashed, u64)>,
    /// Earlier entries are purged.
    pub(super) first: u64,
    pub(super) clock_ahead_ms: u64,
    term: u64,
    born: Instant,
}

impl Log {
    pub(super) fn now_ms(&self) -> u64 {
        1_000 + self.clock_ahead_ms + u64::try_from(self.born.elapsed().as_millis()).unwrap()
    }

    pub(super) fn at(&self, index: u64) -> &(AppliedEntry, Hashed, u64) {
        &self.history[usize::try_from(index).unwrap()]
    }

    pub(super) fn last(&self) -> u64 {
        wide(self.history.len()) - 1
    }
}

struct Member {
    log: Arc<Mutex<Log>>,
    /// It stays behind once another member leads.
    applied: watch::Sender<u64>,
}

#[tonic::async_trait]
impl Source for Member {
    fn group(&self) -> Group {
        self.log.lock().group.clone()
    }

    fn applied(&self) -> u64 {
        *self.applied.borrow()
    }

    fn has_data(&self) -> bool {
        self.log.lock().at(self.applied()).1.revision() > 0
    }

    fn now_ms(&self) -> u64 {
        self.log.lock().now_ms()
    }

    async fn passed(&self, index: u64) {
        self.applied.subscribe().wait_for(|applied| *applied > index).await.map(drop).unwrap();
    }

    async fn catch_up(&self) -> Result<(), String> {
        self.applied.send_replace(self.log.lock().last());
        Ok(())
    }

    async fn entries(&self, first: u64, last: u64) -> Result<Vec<AppliedEntry>, PastError> {
        assert!(first <= last && last <= self.applied(), "only applied entries are committed");
        let log = self.log.lock();
        if first < log.first {
            return Err(PastError::Gone { index: first, oldest: log.first });
        }
        Ok((first..=last).take(40).map(|index| log.at(index).0.clone()).collect())
    }

    fn freeze(&self) -> Frozen {
        let index = self.applied();
        let &(_, state, time_ms) = self.log.lock().at(index);
        let content = Arc::new(move || {
            pass(50).map(move |()| Ok(state.snapshot().into())).into_stream().boxed()
        });
        Frozen { index, time_ms, revision: state.revision(), content }
    }
}

/// Killed when it is dropped.
pub(super) struct Leader {
    member: Arc<Member>,
    pub(super) uploader: Arc<Uploader>,
    task: JoinHandle<()>,
}

impl Drop for Leader {
    fn drop(&mut self) {
        assert!(std::thread::panicking() || !self.task.is_finished(), "the uploader panicked");
        self.task.abort();
    }
}

pub(super) struct Cluster {
    pub(super) log: Arc<Mutex<Log>>,
    /// The last one leads; the others have not heard of it.
    pub(super) leaders: Vec<Leader>,
    bucket: Arc<Bucket>,
    policy: Policy,
}

impl Cluster {
    pub(super) fn new(cluster_id: &str, bucket: &Arc<Bucket>, policy: Policy) -> Self {
        let group = Group { cluster_id: cluster_id.into(), generation: 0, lineage: None };
        let born = Instant::now();
        let log = Log { group, history: Vec::new(), first: 0, clock_ahead_ms: 0, term: 0, born };
        Self::start(log, bucket, policy)
    }

    pub(super) fn start(log: Log, bucket: &Arc<Bucket>, policy: Policy) -> Self {
        let (log, bucket) = (Arc::new(Mutex::new(log)), Arc::clone(bucket));
        let mut cluster = Self { log, leaders: Vec::new(), bucket, policy };
        cluster.elect();
        cluster
    }

    pub(super) fn restored_as(&self, cluster_id: &str, generation: u16) -> Self {
        let mut log = self.log.lock().clone();
        let (predecessors, made_ms) = (vec![log.group.cluster_id.clone()], log.now_ms());
        let lineage = Some(Lineage { predecessors, generation, made_ms, witness: [0; 16] });
        log.group = Group { cluster_id: cluster_id.into(), generation, lineage };
        Self::start(log, &self.bucket, self.policy)
    }

    pub(super) fn elect(&mut self) {
        let member =
            Arc::new(Member { log: Arc::clone(&self.log), applied: watch::Sender::new(0) });
        let uploader = Arc::new(Uploader::new(self.bucket.remote(), member.clone(), self.policy));
        let running = Arc::clone(&uploader);
        let task = tokio::spawn(async move { running.run().await });
        self.leaders.push(Leader { member, uploader, task });
        self.log.lock().term += 1;
        self.append(None);
    }

    pub(super) fn status(&self) -> crate::Status {
        self.leaders.last().unwrap().uploader.status()
    }

    pub(super) fn append(&self, command: Option<&'static str>) {
        let mut log = self.log.lock();
        let (mut state, time_ms) = log.history.last().map(|it| (it.1, it.2)).unwrap_or_default();
        let stamp_ms = command.map_or(0, |_| log.now_ms());
        let meta = EntryMeta { index: wide(log.history.len()), term: log.term, stamp_ms };
        let attested = command.map(|_| (meta.index - 1, state.witness()));
        command.inspect(|body| state.apply(&meta, body.as_bytes(), u64::MAX).unwrap());
        let entry = AppliedEntry { meta, attested, body: command.map(Into::into) };
        log.history.push((entry, state, time_ms.max(stamp_ms)));
        self.leaders.last().unwrap().member.applied.send_replace(meta.index);
    }

    pub(super) async fn write(&self, count: u64, every_ms: u64) {
        for _ in 0..count {
            self.append(Some("put"));
            pass(every_ms).await;
        }
    }

    pub(super) fn purge(&self) {
        let mut log = self.log.lock();
        log.first = log.last();
    }

    pub(super) fn state(&self) -> Hashed {
        self.log.lock().history.last().unwrap().1
    }
}
