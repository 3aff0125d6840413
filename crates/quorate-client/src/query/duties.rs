//! The duties of a query node: directives in, loads and releases carried out, views fetched,
//! acknowledgements out. Decisions are in ledger.rs, wanted.rs and views.rs.
//! Called by the agent's engine.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::time::Instant;

use crate::agent::acks::Given;
use crate::agent::duties::Duties;
use crate::agent::fence::Guard;
use crate::agent::{AgentEvent, Observer};
use crate::operator::Operator;
use crate::proto::{
    Directives, ItemAck, ItemLoad, ItemLoads, ItemResult, ItemVerdict, Register, Renewed, Report,
    Verdict, ViewNotice,
};
use crate::query::event::QueryEvent;
use crate::query::item::{ItemId, Wanted};
use crate::query::kept::Kept;
use crate::query::ledger::{Action, Change, Ledger, LowerEpoch, Outcome};
use crate::query::operations::{Finished, Operations};
use crate::query::views::{Fetch, Views};
use crate::query::wanted::{Taken, WantedSet};
use crate::query::worker::{Load, QuerySession, QueryWorker};

/// Reports follow each other closely while items are loaded; not each needs their loads.
const ITEM_LOADS_EVERY: Duration = Duration::from_millis(500);
/// The protocol's bounds on the items with a load in one report, and on each load.
const ITEM_LOADS_MAX: usize = 10_000;
const ITEM_LOAD_MAX: u64 = 1 << 40;

/// Everything a query node does under its session.
pub(crate) struct QueryDuties<W> {
    operations: Operations<W>,
    ledger: Ledger,
    wanted: WantedSet,
    views: Views,
    keeps_segments: bool,
    /// As the group said last.
    accepts_broken_items: bool,
    kept: Kept,
    /// When what is still kept is released.
    keep_until: Option<Instant>,
    item_loads_due: Instant,
    node: Option<(u64, u64)>,
    guard: Arc<Guard>,
    observer: Observer,
}

impl<W: QueryWorker> QueryDuties<W> {
    pub(crate) fn new(
        (worker, loads_max): (W, usize),
        home: &Handle,
        guard: Arc<Guard>,
        operator: Operator,
        observer: Observer,
    ) -> Self {
        Self {
            keeps_segments: worker.keeps_segments(),
            accepts_broken_items: false,
            kept: Kept::default(),
            keep_until: None,
            item_loads_due: Instant::now(),
            operations: Operations::new(Arc::new(worker), operator, loads_max, home),
            ledger: Ledger::default(),
            wanted: WantedSet::default(),
            views: Views::default(),
            node: None,
            guard,
            observer,
        }
    }

    fn begin(&mut self, actions: impl IntoIterator<Item = Action>) {
        for action in actions {
            match action {
                Action::Load { serial, item, wanted, reload } => {
                    let epoch = wanted.epoch;
                    self.tell(QueryEvent::Loading { item: item.clone(), epoch, reload });
                    let revision = wanted.revision;
                    self.operations.load(serial, self.load_of(item, wanted, reload), revision);
                }
                Action::Release { serial, item } => {
                    self.views.forget(&item);
                    self.operations.release(serial, item);
                }
                Action::Abandon { item } => self.operations.abandon(&item),
            }
        }
    }

    fn load_of(&self, item: ItemId, wanted: Wanted, reload: bool) -> Load {
        let Wanted { epoch, content, metadata, .. } = wanted;
        // Nothing is wanted without a session.
        let node = self.node.unwrap_or_default();
        let session = QuerySession { node, guard: Arc::clone(&self.guard), metadata };
        Load { item, epoch, content, reload, session }
    }

    /// Serves the item from a kept copy, or releases a copy that is in the way of its load.
    fn resume(&mut self, item: &ItemId) {
        let Some(wanted) = self.wanted.get(item).filter(|_| !self.ledger.has(item)) else { return };
        let Some((kept, fits)) = self.kept.take(item, wanted) else { return };
        let load = self.load_of(item.clone(), wanted.clone(), false);
        if fits && self.operations.worker().resume_segment(&kept, load) {
            self.ledger.resume(item, wanted);
        } else {
            self.discard(&kept);
        }
    }

    fn discard(&mut self, kept: &ItemId) {
        let action = self.ledger.discard(kept);
        self.begin(action);
    }

    fn item_loads(&mut self) -> Option<ItemLoads> {
        let now = Instant::now();
        if now < self.item_loads_due {
            return None;
        }
        self.item_loads_due = now + ITEM_LOADS_EVERY;
        let mut loads = self.operations.worker().item_loads()?;
        loads.sort_by_key(|(_, load)| Reverse(*load));
        let wire = |(item, load): (ItemId, u64)| ItemLoad {
            key: Some(item.wire()),
            load: load.min(ITEM_LOAD_MAX),
        };
        Some(ItemLoads { items: loads.into_iter().take(ITEM_LOADS_MAX).map(wire).collect() })
    }

    fn forget_session(&mut self) {
        self.wanted.clear();
        self.views.clear();
        self.node = None;
        self.accepts_broken_items = false;
    }

    fn fetch(&mut self, fetches: impl IntoIterator<Item = Fetch>) {
        fetches.into_iter().for_each(|fetch| self.operations.fetch(fetch));
    }

    fn item_ended(&mut self, item: ItemId, serial: u64, outcome: Outcome) {
        let view = match &outcome {
            Outcome::Loaded { view } => *view,
            _ => None,
        };
        let (change, action) = self.ledger.finished(&item, serial, outcome, &self.wanted);
        let event = match change {
            None => None,
            Some(Change::Loaded { epoch }) => {
                if item.channel_name().is_some() {
                    let fetch = self.views.loaded(&item, view);
                    self.fetch(fetch);
                }
                if let Some(revision) = view {
                    self.tell(QueryEvent::ViewKnown { shard: item.clone(), revision });
                }
                Some(QueryEvent::Loaded { item, epoch })
            }
            Some(Change::LoadFailed { epoch, reason }) => {
                if !self.ledger.is_active(&item) {
                    self.views.forget(&item);
                }
                Some(QueryEvent::LoadFailed { item, epoch, reason })
            }
            Some(Change::Released) => Some(QueryEvent::Released { item }),
            Some(Change::Dropped) => Some(QueryEvent::Dropped { item }),
            Some(Change::ReleaseFailed { reason }) => {
                Some(QueryEvent::ReleaseFailed { item, reason })
            }
        };
        event.into_iter().for_each(|event| self.tell(event));
        self.begin(action);
    }

    fn view_ended(&mut self, shard: ItemId, serial: u64, revision: Option<u64>) {
        let (more, next) = self.views.fetched(&shard, serial, revision);
        if more {
            // An acknowledgement that was not enough yet may be now.
            self.ledger.acks.say_again(&shard);
            let revision = self.views.known(&shard);
            self.tell(QueryEvent::ViewKnown { shard, revision });
        }
        self.fetch(next);
    }

    fn noticed(&mut self, notice: ViewNotice) {
        let shard = ItemId::channel(notice.replica_id, notice.channel);
        // Of what is not wanted here nothing has to be known.
        if self.ledger.is_active(&shard) {
            let held = self.ledger.is_held(&shard);
            let fetch = self.views.want(&shard, notice.revision, held);
            self.fetch(fetch);
        }
    }

    fn verdict(&mut self, seq: u64, revision: u64, verdict: ItemVerdict) {
        let (judged, epoch) = (verdict.verdict(), verdict.epoch);
        let Some(item) = verdict.key.and_then(ItemId::from_wire) else { return };
        self.views.judged(&item, judged == Verdict::Unspecified);
        if self.ledger.verdict(seq, (&item, epoch), judged, &self.wanted) {
            let recorded = judged == Verdict::Recorded;
            self.tell(QueryEvent::AckSettled { item, epoch, recorded });
            return;
        }
        let loaded = Some((epoch, ItemResult::Loaded));
        let is_shard = item.channel_name().is_some();
        if judged == Verdict::Unspecified && is_shard && self.ledger.acks.answer(&item) == loaded {
            // It does not know enough to lead yet.
            let held = self.ledger.is_held(&item);
            let fetch = self.views.want(&item, revision, held);
            self.fetch(fetch);
        }
    }

    fn tell(&self, event: QueryEvent) {
        self.observer.tell(&AgentEvent::Query(event));
    }
}

impl<W: QueryWorker> Duties for QueryDuties<W> {
    type Done = Finished;

    async fn next(&mut self) -> Finished {
        self.operations.next().await
    }

    fn done(&mut self, done: Finished) {
        match done {
            Finished::Item { item, serial, outcome } => self.item_ended(item, serial, outcome),
            Finished::View { shard, serial, revision } => self.view_ended(shard, serial, revision),
        }
    }

    fn register(&self, register: &mut Register, is_lapsed: bool) {
        if is_lapsed || self.node.is_none() {
            register.kept = self.kept.named_with(self.ledger.segments());
        } else {
            register.items_digest = self.wanted.digest();
        }
    }

    fn stream_opened(&mut self) {
        self.wanted.begin_stream();
    }

    fn registered(&mut self, node: (u64, u64), keep: Duration) {
        if self.node.replace(node).is_none() {
            self.keep_until = Instant::now().checked_add(keep);
        }
        self.views.say_again();
    }

    fn directives(&mut self, directives: Directives) -> bool {
        let (touched, notices) = match self.wanted.take(directives) {
            Taken::Piece => return true,
            Taken::Gap => return false,
            Taken::Changed { touched, views } => (touched, views),
        };
        for item in touched {
            self.resume(&item);
            match self.ledger.reconcile(&item, &self.wanted) {
                Ok(action) => self.begin(action),
                Err(LowerEpoch { epoch, highest }) => {
                    self.tell(QueryEvent::LowerEpochRefused { item, epoch, highest });
                }
            }
        }
        notices.into_iter().for_each(|notice| self.noticed(notice));
        true
    }

    fn renewed(&mut self, seq: u64, revision: u64, renewed: &Renewed) {
        self.accepts_broken_items = renewed.accepts_broken_segments;
        for verdict in &renewed.items {
            self.verdict(seq, revision, verdict.clone());
        }
    }

    fn has_unsent(&self) -> bool {
        self.ledger.acks.has_unsent() || self.views.has_unsent()
    }

    fn report(&mut self, seq: u64, report: &mut Report) {
        if self.keep_until.take_if(|until| Instant::now() >= *until).is_some() {
            self.kept.take_all().iter().for_each(|kept| self.discard(kept));
        }
        let mut actions = self.ledger.retry_stuck();
        if self.accepts_broken_items {
            let broken = self.operations.worker().take_broken_items().into_iter();
            actions.extend(broken.filter_map(|(item, reason)| self.ledger.broke(&item, reason)));
        }
        self.begin(actions);
        let ledger = &self.ledger;
        let fetches = self.views.retry(|shard| ledger.is_held(shard));
        self.fetch(fetches);
        let ack = |given: Given<ItemId, u64, ItemResult>| ItemAck {
            view_revision: self.views.known(&given.key),
            key: Some(given.key.wire()),
            epoch: given.mark,
            result: given.result.into(),
            reason: given.reason,
        };
        report.item_acks = self.ledger.acks.report(seq).into_iter().map(ack).collect();
        report.view_acks = self.views.report();
        let resources = self.operations.worker().resources();
        report.memory_bytes = resources.memory_bytes;
        report.cpus = resources.cpus;
        report.used_bytes = resources.used_bytes;
        report.item_loads = self.item_loads();
    }

    fn is_idle(&self) -> bool {
        self.wanted.is_known() && self.wanted.is_empty() && self.ledger.is_idle()
    }

    async fn end(&mut self) -> usize {
        self.operations.stop_all().await;
        let stopped = self.ledger.len();
        self.ledger.clear();
        self.kept = Kept::default();
        self.forget_session();
        stopped
    }

    async fn end_session(&mut self) -> usize {
        if !self.keeps_segments {
            return self.end().await;
        }
        self.operations.end_calls().await;
        self.forget_session();
        self.kept.extend(self.ledger.segments());
        let releases = self.ledger.release_all_but_segments();
        self.begin(releases);
        self.ledger.len()
    }

    fn outlives_lease(&self) -> bool {
        self.keeps_segments
    }

    fn restart_within(&self) -> Option<Duration> {
        self.operations.worker().restart_within()
    }
}
