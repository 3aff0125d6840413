//! A router's part in loading on demand: it asks for what is released, and reports what is in use.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use tokio::sync::{Notify, OnceCell};
use tokio::time::{Instant, sleep};

use crate::call::Repeat;
use crate::channel::DECODE_BYTES_MAX;
use crate::collections::collection_numbered;
use crate::error::{Error, Refused};
use crate::operator::Operator;
use crate::proto::collection_service_client::CollectionServiceClient;
use crate::proto::{GetShardLeadersResponse, LoadOnDemandRequest, ReportUseRequest};

const WAIT: Duration = Duration::from_millis(500);
/// After the leader has refused one load too many.
const PAUSE: Duration = Duration::from_millis(100);
const REPORTED_MAX: usize = 20_000;

type Loaded = Result<Arc<GetShardLeadersResponse>, Error>;

/// The leaders of a collection for one search. While this is held, the collection is reported as
/// in use, and is not released. The time for which it is held counts as that of the search.
#[derive(Debug)]
pub struct InUse {
    leaders: Arc<GetShardLeadersResponse>,
    /// None: the collection is not loaded on demand.
    running: Option<(Instant, Arc<AtomicU64>)>,
}

impl Drop for InUse {
    fn drop(&mut self) {
        if let Some((began, micros)) = &self.running {
            micros
                .fetch_add(began.elapsed().as_micros().try_into().unwrap_or(0), Ordering::Relaxed);
        }
    }
}

impl Deref for InUse {
    type Target = GetShardLeadersResponse;

    fn deref(&self) -> &GetShardLeadersResponse {
        &self.leaders
    }
}

#[derive(Debug, Default)]
pub(crate) struct Demands {
    book: Mutex<Book>,
    used: Notify,
}

#[derive(Debug, Default)]
struct Book {
    /// Since the last report: whether a search has begun, and the microseconds of those that have
    /// ended. Each search under way holds that figure.
    searches: BTreeMap<u64, (bool, Arc<AtomicU64>)>,
    report_every: Duration,
    /// All searches of a collection wait for one load.
    loads: BTreeMap<u64, Weak<OnceCell<Loaded>>>,
}

impl Error {
    /// Whether a collection was refused that the group loads on demand.
    pub(crate) fn is_on_demand(&self) -> bool {
        self.refused().is_some_and(|it| it.metadata.contains_key("on_demand"))
    }
}

impl Demands {
    fn book(&self) -> MutexGuard<'_, Book> {
        self.book.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn in_use(&self, leaders: Arc<GetShardLeadersResponse>) -> InUse {
        let running = (leaders.report_use_ms > 0).then(|| {
            let mut book = self.book();
            book.report_every = Duration::from_millis(leaders.report_use_ms.into());
            let (is_new, running) = book.searches.entry(leaders.collection_id).or_default();
            *is_new = true;
            self.used.notify_one();
            (Instant::now(), Arc::clone(running))
        });
        InUse { leaders, running }
    }

    /// Waits for the collection to be loaded, for as long as the operator's deadline.
    pub(crate) async fn load(&self, operator: &Operator, collection_id: u64) -> Loaded {
        let end = Instant::now() + operator.options().deadline;
        loop {
            let shared = {
                let loads = &mut self.book().loads;
                loads.retain(|_, it| it.upgrade().is_some_and(|it| !it.initialized()));
                let known = loads.entry(collection_id).or_default();
                let shared = known.upgrade().unwrap_or_default();
                *known = Arc::downgrade(&shared);
                shared
            };
            match shared.get_or_init(|| ask(operator, collection_id, end)).await {
                // That was the deadline of an earlier search.
                Err(Error::Deadline { .. }) if Instant::now() < end => {}
                loaded => return loaded.clone(),
            }
        }
    }

    /// Never ends, and sends nothing while nothing is searched.
    pub(crate) async fn report(&self, operator: &Operator) {
        loop {
            let (mut request, every) = (ReportUseRequest::default(), self.book().report_every);
            self.book().searches.retain(|id, (is_new, running)| {
                let list = if *is_new { &mut request.searched } else { &mut request.in_use };
                if list.len() >= REPORTED_MAX {
                    return true;
                }
                list.push(*id);
                *is_new = false;
                let is_running = Arc::strong_count(running) > 1;
                request.search_micros.insert(*id, running.swap(0, Ordering::Relaxed));
                is_running
            });
            if request == ReportUseRequest::default() {
                self.used.notified().await;
                continue;
            }
            let sent = operator.call(request, Repeat::Always, |channel, request| async move {
                CollectionServiceClient::new(channel).report_use(request).await
            });
            if let (Err(error), ()) = futures::future::join(sent, sleep(every)).await {
                tracing::debug!(%error, "the use of collections was not reported");
            }
        }
    }
}

async fn ask(operator: &Operator, collection_id: u64, end: Instant) -> Loaded {
    let (after, mut last) = (operator.options().deadline, None);
    while let Some(left) = end.checked_duration_since(Instant::now()).filter(|it| !it.is_zero()) {
        let wait_ms = WAIT.min(left / 2).as_millis().try_into().unwrap_or_default();
        let request =
            LoadOnDemandRequest { collection: Some(collection_numbered(collection_id)), wait_ms };
        let patient = operator.for_waiting(left, WAIT);
        let answer = patient.call(request, Repeat::Read, |channel, request| async move {
            let client = CollectionServiceClient::new(channel);
            client.max_decoding_message_size(DECODE_BYTES_MAX).load_on_demand(request).await
        });
        match answer.await {
            Ok(answer) => match answer.leaders {
                Some(leaders) => return Ok(Arc::new(leaders)),
                None => last = Some(waiting(collection_id, &answer.waiting_for, answer.lacks_room)),
            },
            Err(error) if error.reason() == Some("TOO_MANY_LOADS") => {
                last = Some(error);
                sleep(PAUSE.min(left)).await;
            }
            Err(Error::Deadline { last: cut_short, .. }) => last = last.or(cut_short.map(|it| *it)),
            Err(error) => return Err(error),
        }
    }
    Err(Error::Deadline { after, last: last.map(Box::new) })
}

fn waiting(collection_id: u64, what: &str, lacks_room: bool) -> Error {
    Error::Refused(Box::new(Refused {
        code: tonic::Code::Unavailable,
        message: format!("collection {collection_id} is not loaded yet, and waits for {what}"),
        reason: if lacks_room { "NO_ROOM" } else { "COLLECTION_NOT_FULLY_LOADED" }.into(),
        metadata: BTreeMap::new(),
        violations: Vec::new(),
        address: String::new(),
    }))
}
