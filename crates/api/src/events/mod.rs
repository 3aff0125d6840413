//! EventService: the history and its continuation. A watcher whose position is no longer kept gets
//! the present state and goes on; no position ever ends a watch.

pub mod audit;
pub mod kept;

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use coordinator::access::caller;
use coordinator::history::files::Search;
use coordinator::history::{BATCH_RECORDS, Recorded};
use milvus_guard::notes;
use prost::Message;
use proto::v1;
use proto::v1::event_service_server::EventService;
use proto::v1::watch_response::Body;
use state::epoch::Revision;
use state::event::{Event, EventRecord};
use state::ids::{ChannelName, NodeId};
use state::keys::KeysEvent;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{sleep, timeout};
use tokio_stream::Stream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Response, Status};

use self::kept::Kept;
use super::pages::Room;
use super::read::page_rows;
use crate::dated::Dated;
use crate::limits;
use crate::past::by_then;
use crate::{ApiContext, convert, pages, status};

/// Messages waiting for one watcher.
const WATCH_MESSAGES_MAX: usize = 4;
/// A batch of records, and the block of a file that it comes from.
const WATCH_BATCH_BYTES: u64 = 512 << 10;
/// A watcher that takes nothing for so long loses its batch, and one without a share asks again.
const WATCH_PATIENCE: Duration = Duration::from_millis(500);
/// Pages that are made at a time, and as many of audits, which take longer. Other callers wait, and
/// hold nothing meanwhile.
const PAGES_AT_ONCE: usize = 2;

/// Serves EventService.
#[derive(Debug)]
pub struct Events {
    api: Arc<ApiContext>,
    pages: Semaphore,
    audits: Semaphore,
    bookmarks: audit::Bookmarks,
}

impl Events {
    /// The service of this member.
    #[must_use]
    pub fn new(api: Arc<ApiContext>) -> Self {
        let [pages, audits] = [PAGES_AT_ONCE; 2].map(Semaphore::new);
        Self { api, pages, audits, bookmarks: audit::Bookmarks::default() }
    }
}

/// Whether a record speaks of the channel; no channel: of anything.
pub fn speaks_of(record: &EventRecord, channel: Option<&ChannelName>) -> bool {
    let Some(wanted) = channel else { return true };
    record.events.iter().any(|event| match event {
        Event::Keys(KeysEvent::MilvusNoted(note)) => notes::concerns(&note.what, wanted.as_str()),
        _ => event.channel() == Some(wanted),
    })
}

fn filter(name: &str) -> Result<Option<ChannelName>, Status> {
    if name.is_empty() { Ok(None) } else { convert::channel_name("channel", name).map(Some) }
}

/// Leaves only the kinds of a record about users or their calls, if the caller may not see more.
/// The record itself stays, since readers count on revisions without a gap.
fn redact(api: &ApiContext, record: &mut v1::EventRecord) {
    const KINDS: [&str; 5] = ["Auth", "UserPut", "UserRemoved", "CallAllowed", "CallRefused"];
    let found =
        record.events.iter().find(|event| KINDS.iter().any(|it| event.kind.starts_with(it)));
    let Some(event) = found.filter(|_| api.core.gate.hides_users()) else { return };
    record.caused_by = format!("{} (hidden by auth.hide_users)", event.kind);
    record.events.iter_mut().for_each(|event| event.text.clone_from(&event.kind));
    record.actor.clear();
    record.changes.clear();
}

struct Watcher {
    api: Arc<ApiContext>,
    channel: Option<ChannelName>,
    position: Revision,
    until_present: bool,
    out: mpsc::Sender<Result<v1::WatchResponse, Status>>,
}

/// The watcher went away.
struct Gone;

impl Watcher {
    async fn send(&self, body: Body) -> Result<(), Gone> {
        let response = v1::WatchResponse { body: Some(body), revision: self.position.0 };
        self.out.send(Ok(response)).await.map_err(|_| Gone)
    }

    async fn run(mut self) -> Result<(), Gone> {
        let mut views = self.api.core.views.subscribe();
        loop {
            let newest = views.borrow_and_update().state.revision();
            if self.position > newest {
                // A position of another history, or of a member that is ahead: the present state
                // settles it.
                self.send_present().await?;
            }
            while self.position < newest {
                drop(self.out.reserve().await.map_err(|_| Gone)?);
                let Ok(_share) = self.api.core.budget.take_for_job(WATCH_BATCH_BYTES) else {
                    sleep(WATCH_PATIENCE).await;
                    continue;
                };
                match self.api.core.records_after(self.position, BATCH_RECORDS).await {
                    Some(records) if !records.is_empty() => self.send_records(&records).await?,
                    Some(_) => break,
                    None => self.send_present().await?,
                }
            }
            if self.until_present {
                return Ok(());
            }
            tokio::select! {
                () = self.api.core.stop.cancelled() => {
                    return self.out.send(Err(status::stopping())).await.map_err(|_| Gone);
                }
                () = self.out.closed() => return Err(Gone),
                changed = timeout(limits::WATCH_IDLE, views.changed()) => match changed {
                    Ok(Ok(())) => {}
                    Ok(Err(_)) => return Ok(()),
                    Err(_) => self.send(Body::Idle(v1::Idle {})).await?,
                },
            }
        }
    }

    async fn send_records(&mut self, records: &[Recorded]) -> Result<(), Gone> {
        for recorded in records {
            if self.out.capacity() == 0
                && timeout(WATCH_PATIENCE, self.out.reserve()).await.is_err()
            {
                break;
            }
            self.position = recorded.record.revision;
            if speaks_of(&recorded.record, self.channel.as_ref()) {
                let mut record = convert::record(recorded).dated(&self.api.core.calendar());
                redact(&self.api, &mut record);
                self.send(Body::Record(record)).await?;
            }
        }
        Ok(())
    }

    /// The present state in pieces, in place of history that is not kept.
    async fn send_present(&mut self) -> Result<(), Gone> {
        let reader = self.api.core.budget.reader();
        tokio::select! {
            sent = self.send_pieces() => return sent,
            () = reader.ended() => {}
        }
        drop(reader);
        // With this reason, clients begin again where they were.
        let ended = memory::Reader::ENDED;
        let ended = status::with_reason(Code::ResourceExhausted, "OVERLOADED", ended, Vec::new());
        let _unread = self.out.send(Err(ended)).await;
        Err(Gone)
    }

    async fn send_pieces(&mut self) -> Result<(), Gone> {
        let state = &self.api.core.views.now().state;
        self.position = state.revision();
        let piece = |last_chunk| v1::PresentState {
            at_revision: state.revision().0,
            last_chunk,
            ..Default::default()
        };
        let (mut after, mut more) = (None, true);
        while more {
            let found = state.nodes_after(after).map(|node| convert::node(state, node));
            let nodes;
            (nodes, more) = pages::piece(found);
            after = nodes.last().map(|last| NodeId(last.node_id));
            self.send(Body::State(v1::PresentState { nodes, ..piece(false) })).await?;
        }
        if let Some(wanted) = &self.channel {
            let channel = state.channel(wanted).map(|channel| convert::channel(state, channel));
            let channels = channel.into_iter().collect();
            return self.send(Body::State(v1::PresentState { channels, ..piece(true) })).await;
        }
        let (mut after, mut more) = (None, true);
        while more {
            let found = state.channels_after(after.as_ref());
            let channels;
            (channels, more) = pages::piece(found.map(|channel| convert::channel(state, channel)));
            let last = channels.last().and_then(|last| last.spec.as_ref());
            after = last.and_then(|last| ChannelName::new(&last.name).ok());
            self.send(Body::State(v1::PresentState { channels, ..piece(!more) })).await?;
        }
        Ok(())
    }
}

#[tonic::async_trait]
impl EventService for Events {
    type WatchStream =
        Pin<Box<dyn Stream<Item = Result<v1::WatchResponse, Status>> + Send + 'static>>;

    async fn watch(
        &self,
        request: Request<v1::WatchRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let request = request.into_inner();
        let (out, messages) = mpsc::channel(WATCH_MESSAGES_MAX);
        let position = match request.from_revision {
            None => self.api.core.views.now().state.revision(),
            Some(0) => Revision(self.api.core.oldest_kept().0.saturating_sub(1)),
            Some(from) => Revision(from),
        };
        let watcher = Watcher {
            api: Arc::clone(&self.api),
            channel: filter(&request.channel)?,
            position,
            until_present: request.until_present,
            out,
        };
        // A watcher that went away ends its task; there is nobody left to tell.
        net::host::spawn(caller::carry(async move { watcher.run().await.unwrap_or(()) }));
        Ok(Response::new(Box::pin(ReceiverStream::new(messages))))
    }

    async fn list_events(
        &self,
        request: Request<v1::ListEventsRequest>,
    ) -> Result<Response<v1::ListEventsResponse>, Status> {
        let request = request.into_inner();
        let rows = page_rows(request.page_size)?;
        let channel = filter(&request.channel)?;
        if request.audit && (channel.is_some() || request.descending) {
            let allowed = "not together with channel or descending";
            return Err(status::bad_field("audit", true, allowed));
        }
        let view = self.api.reads.view(request.read.as_ref()).await?;
        let oldest = self.api.core.oldest_kept();
        let from = Revision(request.from_revision).max(oldest);
        let (header, kept) =
            (self.api.reads.header(&view), Kept::from(&self.api.core, &view, from));
        let kept = kept.skipping_routine(request.audit || channel.is_some());
        drop(view);
        let _turn = if request.audit { &self.audits } else { &self.pages }.acquire().await;
        let mut answer = if request.descending {
            let newest = newest(&self.api, rows, channel).await?;
            let (records, _) = pages::page(rows, newest.iter().map(convert::record));
            v1::ListEventsResponse { records, ..Default::default() }
        } else if request.audit {
            audit::page(&self.bookmarks, kept, oldest, from, rows).await
        } else {
            ascending(kept, rows, channel).await
        };
        if (1..oldest.0).contains(&request.from_revision) && !request.descending {
            let gap = v1::Gap { first: request.from_revision, last: oldest.0.saturating_sub(1) };
            answer.missing.insert(0, gap);
        }
        answer.records.date(&self.api.core.calendar());
        answer.records.iter_mut().for_each(|record| redact(&self.api, record));
        answer.header = Some(header);
        answer.oldest_kept = oldest.0;
        Ok(Response::new(answer))
    }
}

async fn ascending(
    mut kept: Kept<'_>,
    rows: usize,
    channel: Option<ChannelName>,
) -> v1::ListEventsResponse {
    let (mut answer, mut room) = (v1::ListEventsResponse::default(), Room::for_piece(rows));
    let until = kept.until();
    while let Some(records) = kept.next().await {
        for recorded in records {
            if !speaks_of(&recorded.record, channel.as_ref()) {
                continue;
            }
            let record = convert::record(&recorded);
            if !room.takes(record.encoded_len()) {
                answer.next_revision = record.revision;
                answer.missing = kept.missing_before(recorded.record.revision);
                return answer;
            }
            answer.records.push(record);
        }
    }
    answer.missing = kept.missing_before(until);
    answer
}

impl ApiContext {
    /// The newest record before a revision that `wanted` accepts, from memory or from the files.
    /// It need not see the routine of etcd clients.
    pub async fn newest_where(
        &self,
        before: Revision,
        wanted: impl Fn(&EventRecord) -> bool + Send + 'static,
    ) -> Option<Recorded> {
        let wanted = by_then(move |record| record.revision < before && wanted(record));
        let search = Search { before, skips_routine: true };
        if let Some(found) = self.core.history.newest(1, &wanted).pop() {
            return Some(found);
        }
        let files = Arc::clone(&self.core.files);
        let found = net::host::spawn_blocking(move || files.newest(1, search, wanted).pop());
        found.await.ok().flatten()
    }
}

/// The newest records about a channel, newest first, from memory and then from the files.
pub async fn newest(
    api: &ApiContext,
    most: usize,
    channel: Option<ChannelName>,
) -> Result<Vec<Recorded>, Status> {
    let skips_routine = channel.is_some();
    let wanted = by_then(move |record| speaks_of(record, channel.as_ref()));
    let mut found = api.core.history.newest(most, &wanted);
    let before = api.core.history.bounds().1.unwrap_or(Search::ALL.before);
    if found.len() < most {
        let files = Arc::clone(&api.core.files);
        let missing = most - found.len();
        let older = net::host::spawn_blocking(move || {
            files.newest(missing, Search { before, skips_routine }, wanted)
        })
        .await
        .map_err(|_| status::internal("reading the event files was interrupted"))?;
        found.extend(older);
    }
    Ok(found)
}
