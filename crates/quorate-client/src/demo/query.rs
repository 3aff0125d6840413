//! A query worker that loads nothing real: settable memory, times and failures. It counts how often
//! it loaded each item, so that work done twice would show.
//! Used by the command line, the drills and the tests.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::sleep;

use crate::query::{Item, ItemId, Load, LoadFailure, QueryWorker, Resources, ShardView};
use crate::worker::ReleaseFailure;

const GIB: u64 = 1 << 30;
/// More than any machine has.
const ABSURD_BYTES: u64 = u64::MAX;

/// What the demo query worker does wrong, on purpose.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum DemoQueryFault {
    /// Nothing.
    #[default]
    None,
    /// No load ever ends.
    HangLoad,
    /// Every load fails.
    FailLoad,
    /// Every load says that there is no memory left.
    Exhausted,
    /// Every release fails.
    FailRelease,
}

/// What the demo query worker says of its memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum DemoMemory {
    /// What it has.
    #[default]
    True,
    /// Nothing.
    Zero,
    /// More than any machine has.
    Absurd,
    /// With each report another figure, between half and twice of what it has.
    Changing,
}

/// How the demo query worker behaves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DemoQueryOptions {
    /// Memory in bytes; a load that does not fit says so.
    pub memory_bytes: u64,
    /// Processors it says it has; 0: not said.
    pub cpus: u32,
    /// Memory in use beside that of items, in bytes.
    pub overhead_bytes: u64,
    /// What it says of its memory.
    pub memory: DemoMemory,
    /// Time to load a channel or a segment.
    pub load: Duration,
    /// Time to load each GiB of a segment, beside that.
    pub load_per_gib: Duration,
    /// Time to release one.
    pub release: Duration,
    /// Every n-th load fails; 0: none.
    pub fail_every: u64,
    /// These segments never load.
    pub fail_segments: BTreeSet<u64>,
    /// These segments are not in the storage.
    pub missing_segments: BTreeSet<u64>,
    /// What else goes wrong.
    pub fault: DemoQueryFault,
}

impl Default for DemoQueryOptions {
    fn default() -> Self {
        Self {
            memory_bytes: 16 * GIB,
            cpus: 0,
            overhead_bytes: 0,
            memory: DemoMemory::True,
            load: Duration::from_millis(50),
            load_per_gib: Duration::ZERO,
            release: Duration::from_millis(20),
            fail_every: 0,
            fail_segments: BTreeSet::new(),
            missing_segments: BTreeSet::new(),
            fault: DemoQueryFault::None,
        }
    }
}

/// The demo query worker.
#[derive(Debug, Default)]
pub struct DemoQueryWorker {
    options: DemoQueryOptions,
    keeps_segments: bool,
    restart_within: Option<Duration>,
    segment_loads: BTreeMap<u64, u64>,
    begun: AtomicU64,
    asked: AtomicU64,
    store: Arc<Mutex<Store>>,
}

#[derive(Debug, Default)]
struct Store {
    /// Items loaded or being loaded, with their bytes.
    taken: BTreeMap<ItemId, u64>,
    /// Their sum.
    used: u64,
    /// Items served.
    served: BTreeSet<ItemId>,
    /// How often each was loaded.
    loads: BTreeMap<ItemId, u64>,
    /// Segments that a search at this leader would see, by shard: sealed ones, then growing ones.
    searched: BTreeMap<ItemId, Vec<u64>>,
}

impl DemoQueryWorker {
    /// A worker that behaves so.
    pub fn new(options: DemoQueryOptions) -> Self {
        Self { options, ..Self::default() }
    }

    /// Whether it keeps its segments when its session ends.
    #[must_use]
    pub fn keeping_segments(self, keeps_segments: bool) -> Self {
        Self { keeps_segments, ..self }
    }

    /// What it announces when it is told to stop.
    #[must_use]
    pub fn restarting_within(self, restart_within: Option<Duration>) -> Self {
        Self { restart_within, ..self }
    }

    /// The loads that it reports for segments while it serves them, by segment id.
    #[must_use]
    pub fn with_segment_loads(self, segment_loads: BTreeMap<u64, u64>) -> Self {
        Self { segment_loads, ..self }
    }

    /// For looking at what this worker has, once an agent has taken it.
    #[must_use]
    pub fn onlooker(&self) -> Self {
        Self { store: Arc::clone(&self.store), ..Self::default() }
    }

    /// Items served now.
    pub fn served(&self) -> BTreeSet<ItemId> {
        self.store().served.clone()
    }

    /// How often each item was loaded since the start.
    pub fn loads(&self) -> BTreeMap<ItemId, u64> {
        self.store().loads.clone()
    }

    /// Memory taken by what is loaded or being loaded, in bytes; without the overhead.
    pub fn used_bytes(&self) -> u64 {
        self.store().used
    }

    /// The segments that a search of this shard would see here: sealed ones, then growing ones.
    /// None: this worker does not lead it.
    pub fn searched(&self, shard: &ItemId) -> Option<Vec<u64>> {
        self.store().searched.get(shard).cloned()
    }

    async fn load(&self, load: Load) -> Result<(), LoadFailure> {
        let number = self.begun.fetch_add(1, Ordering::Relaxed) + 1;
        match self.options.fault {
            DemoQueryFault::HangLoad => pending::<()>().await,
            DemoQueryFault::FailLoad => {
                return Err(LoadFailure::Failed("asked to fail always".to_owned()));
            }
            DemoQueryFault::Exhausted => {
                return Err(LoadFailure::Exhausted("asked to have no memory".to_owned()));
            }
            DemoQueryFault::None | DemoQueryFault::FailRelease => {}
        }
        if let Item::Segment(segment) = load.item.item {
            if self.options.missing_segments.contains(&segment) {
                return Err(LoadFailure::Missing(format!("segment {segment} is not there")));
            }
            if self.options.fail_segments.contains(&segment) {
                return Err(LoadFailure::Failed(format!("asked to fail segment {segment}")));
            }
        }
        if self.options.fail_every > 0 && number.is_multiple_of(self.options.fail_every) {
            return Err(LoadFailure::Failed("asked to fail now and then".to_owned()));
        }
        self.take(&load)?;
        sleep(self.options.load + self.per_bytes(load.content.bytes)).await;
        let mut store = self.store();
        *store.loads.entry(load.item.clone()).or_default() += 1;
        store.served.insert(load.item);
        Ok(())
    }

    /// Takes the memory, if there is enough.
    fn take(&self, load: &Load) -> Result<(), LoadFailure> {
        let (bytes, has) = (load.content.bytes, self.options.memory_bytes);
        let mut store = self.store();
        let before = store.taken.get(&load.item).copied().unwrap_or_default();
        let items = store.used.saturating_sub(before);
        let used = items.saturating_add(self.options.overhead_bytes);
        if used.saturating_add(bytes) > has {
            let reason = format!("{bytes} bytes are needed, {used} of {has} are taken");
            return Err(LoadFailure::Exhausted(reason));
        }
        store.taken.insert(load.item.clone(), bytes);
        store.used = items.saturating_add(bytes);
        Ok(())
    }

    fn per_bytes(&self, bytes: u64) -> Duration {
        let whole = self.options.load_per_gib.as_micros().saturating_mul(u128::from(bytes));
        Duration::from_micros(u64::try_from(whole / u128::from(GIB)).unwrap_or(u64::MAX))
    }

    fn store(&self) -> MutexGuard<'_, Store> {
        self.store.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl QueryWorker for DemoQueryWorker {
    async fn load_segment(&self, load: Load) -> Result<(), LoadFailure> {
        self.load(load).await
    }

    async fn load_channel(&self, load: Load) -> Result<(), LoadFailure> {
        self.load(load).await
    }

    async fn release(&self, item: &ItemId) -> Result<(), ReleaseFailure> {
        if self.options.fault == DemoQueryFault::FailRelease {
            return Err(ReleaseFailure { reason: "asked to fail".to_owned() });
        }
        sleep(self.options.release).await;
        let mut store = self.store();
        let freed = store.taken.remove(item).unwrap_or_default();
        store.used = store.used.saturating_sub(freed);
        store.served.remove(item);
        store.searched.remove(item);
        Ok(())
    }

    async fn update_view(&self, view: ShardView) {
        let sealed = view.searched().map(|(segment, _)| segment);
        let searched = sealed.chain(view.view.growing.iter().copied()).collect();
        let shard = ItemId::channel(view.replica_id, view.channel);
        self.store().searched.insert(shard, searched);
    }

    async fn stop_all(&self) {
        let mut store = self.store();
        store.taken.clear();
        store.used = 0;
        store.served.clear();
        store.searched.clear();
    }

    fn resources(&self) -> Resources {
        let has = self.options.memory_bytes;
        let memory_bytes = match self.options.memory {
            DemoMemory::True => has,
            DemoMemory::Zero => 0,
            DemoMemory::Absurd => ABSURD_BYTES,
            DemoMemory::Changing => {
                let step = self.asked.fetch_add(1, Ordering::Relaxed) % 4;
                (has / 2).saturating_mul(step + 1)
            }
        };
        let used_bytes = self.used_bytes().saturating_add(self.options.overhead_bytes);
        Resources { memory_bytes, cpus: self.options.cpus, used_bytes }
    }

    fn item_loads(&self) -> Option<Vec<(ItemId, u64)>> {
        let load = |item: &ItemId| match item.item {
            Item::Segment(segment) => Some((item.clone(), *self.segment_loads.get(&segment)?)),
            Item::Channel(_) => None,
        };
        let is_measured = !self.segment_loads.is_empty();
        is_measured.then(|| self.store().served.iter().filter_map(load).collect())
    }

    fn keeps_segments(&self) -> bool {
        self.keeps_segments
    }

    fn resume_segment(&self, kept: &ItemId, load: Load) -> bool {
        let mut store = self.store();
        let Some(bytes) = store.taken.remove(kept) else { return false };
        store.served.remove(kept);
        store.taken.insert(load.item.clone(), bytes);
        store.served.insert(load.item);
        true
    }

    fn restart_within(&self) -> Option<Duration> {
        self.restart_within
    }
}
