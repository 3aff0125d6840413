//! The calling end of the stream. It knows of each question whether it has left this member.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures::stream::{self, StreamExt};
use parking_lot::Mutex;
use proto::raft::v1 as pb;
use proto::raft::v1::exchange_request::Question;
use proto::raft::v1::exchange_response::Reply;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use crate::transport::peers::Client;

const OPEN_DEADLINE: Duration = Duration::from_secs(3);
const REOPEN_AFTER: Duration = Duration::from_millis(100);

/// A stream to one member. Once this is dropped, it ends after the answers that it owes.
pub(crate) struct Exchange(Arc<Mutex<Shared>>);

#[derive(Default)]
struct Shared {
    phase: Phase,
    last_id: u64,
    /// What the connection has not taken yet.
    unsent: BTreeMap<u64, Question>,
    waiting: BTreeMap<u64, oneshot::Sender<Reply>>,
    connection: Option<Waker>,
    is_dropped: bool,
}

#[derive(Clone, Copy, Default)]
enum Phase {
    #[default]
    Opening,
    Open,
    Ended(Instant),
}

/// A question under way. Dropping it takes the question back, unless it was sent.
pub(crate) struct Pending {
    shared: Arc<Mutex<Shared>>,
    id: u64,
    reply: oneshot::Receiver<Reply>,
}

impl Exchange {
    /// Begins to open it.
    pub(crate) fn open(client: Client, header: pb::PeerHeader) -> Self {
        let shared = Arc::new(Mutex::new(Shared::default()));
        let exchange = Self(Arc::clone(&shared));
        net::host::spawn(async move {
            receive(client, header, &shared).await;
            shared.lock().end();
        });
        exchange
    }

    /// Whether it is time for another one.
    pub(crate) fn is_spent(&self) -> bool {
        matches!(self.0.lock().phase, Phase::Ended(at) if at.elapsed() >= REOPEN_AFTER)
    }

    /// None: it is not open.
    pub(crate) fn send(&self, question: Question) -> Option<Pending> {
        let mut shared = self.0.lock();
        let Phase::Open = shared.phase else { return None };
        shared.last_id += 1;
        let (id, (waiter, reply)) = (shared.last_id, oneshot::channel());
        shared.unsent.insert(id, question);
        shared.waiting.insert(id, waiter);
        shared.wake();
        Some(Pending { shared: Arc::clone(&self.0), id, reply })
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        let mut shared = self.0.lock();
        shared.is_dropped = true;
        shared.wake();
    }
}

impl Pending {
    /// None: the stream broke.
    pub(crate) async fn reply(&mut self) -> Option<Reply> {
        (&mut self.reply).await.ok()
    }

    /// True if the question was never sent, and now never will be.
    pub(crate) fn withdraw(self) -> bool {
        self.shared.lock().unsent.remove(&self.id).is_some()
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        let mut shared = self.shared.lock();
        shared.unsent.remove(&self.id);
        shared.waiting.remove(&self.id);
    }
}

impl Shared {
    fn wake(&mut self) {
        self.connection.take().into_iter().for_each(Waker::wake);
    }

    fn end(&mut self) {
        self.phase = Phase::Ended(Instant::now());
        self.waiting.clear();
        self.wake();
    }

    fn poll_next(&mut self, cx: &Context<'_>) -> Poll<Option<pb::ExchangeRequest>> {
        if let Phase::Ended(_) = self.phase {
            return Poll::Ready(None);
        }
        if let Some((id, question)) = self.unsent.pop_first() {
            let question = Some(question);
            return Poll::Ready(Some(pb::ExchangeRequest { header: None, id, question }));
        }
        self.connection = Some(cx.waker().clone());
        if self.is_dropped { Poll::Ready(None) } else { Poll::Pending }
    }
}

/// Hands out replies until the stream ends.
async fn receive(
    mut client: Client,
    header: pb::PeerHeader,
    shared: &Arc<Mutex<Shared>>,
) -> Option<()> {
    let first = pb::ExchangeRequest { header: Some(header), id: 0, question: None };
    let outgoing = Arc::clone(shared);
    let questions = super::batched(stream::poll_fn(move |cx| outgoing.lock().poll_next(cx)));
    let opened = timeout(OPEN_DEADLINE, client.exchange(stream::iter([first]).chain(questions)));
    let mut replies = opened.await.ok()?.ok()?.into_inner();
    shared.lock().phase = Phase::Open;
    loop {
        let pb::ExchangeResponse { id, reply } = replies.message().await.ok()??;
        let (reply, mut shared) = (reply?, shared.lock());
        if let Reply::Closed(_) = reply {
            for waiter in std::mem::take(&mut shared.waiting).into_values() {
                let _gave_up = waiter.send(reply.clone());
            }
            shared.end();
            return None;
        }
        if let Some(waiter) = shared.waiting.remove(&id) {
            let _gave_up = waiter.send(reply);
        }
    }
}
