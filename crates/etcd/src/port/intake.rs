//! Reads a request into whole messages, within a size, a deadline and a budget. What exceeds the
//! budget is refused: a request left unread would block its connection, and the renewals on it.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use coordinator::port::schema::Framing;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use http_body::{Body as _, Frame};
use http_body_util::{BodyExt, StreamBody};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};
use tonic::Status;
use tonic::body::Body;

use super::gateway::Brackets;
use super::traffic::Traffic;
use crate::errors;

/// For a whole request, or on a stream for a message that has begun.
const DEADLINE: Duration = Duration::from_secs(30);
/// Bytes of messages that are incomplete or wait for their caller's rate. An address may have as
/// many as it leaves to the others.
const BUDGET_BYTES: usize = 256 * 1024 * 1024;
/// Such a message needs no budget, so renewals and small writes always pass.
const FREE_BYTES: usize = 4_096;

pub(super) type Pieces = BoxStream<'static, Result<Bytes, Status>>;

pub(super) fn body(pieces: Pieces) -> Body {
    Body::new(StreamBody::new(pieces.map_ok(Frame::data)))
}

/// How the end of a message is found.
pub(super) enum Format {
    Grpc(Framing),
    Json(Brackets),
}

pub(super) struct Terms {
    pub(super) bytes_max: usize,
    /// The limit that the refusal names.
    pub(super) stated_max: usize,
    pub(super) is_stream: bool,
    pub(super) from: IpAddr,
    pub(super) budget: Arc<Budget>,
    pub(super) traffic: Arc<Traffic>,
}

pub(super) struct Intake {
    body: Body,
    format: Format,
    terms: Terms,
    unread: Bytes,
    deadline: Option<Instant>,
}

impl Intake {
    pub(super) fn new(body: Body, format: Format, terms: Terms) -> Self {
        Self { body, format, terms, unread: Bytes::new(), deadline: None }
    }

    /// The messages as they came.
    pub(super) fn messages(self) -> Pieces {
        let next = async |mut intake: Self| Ok(intake.next().await?.map(|it| (it.into(), intake)));
        stream::try_unfold(self, next).boxed()
    }

    /// The last message may be incomplete: its decoder says so.
    pub(super) async fn next(&mut self) -> Result<Option<Message>, Status> {
        let Terms { from, is_stream, bytes_max, stated_max, .. } = self.terms;
        let budget = Arc::clone(&self.terms.budget);
        let mut message = Message { bytes: Vec::new(), charged: 0, from, budget };
        self.deadline = self.deadline.filter(|_| !is_stream);
        loop {
            // One frame can have thousands of messages.
            tokio::task::consume_budget().await;
            if self.unread.is_empty() && !self.read(is_stream && message.bytes.is_empty()).await? {
                return Ok(Some(message).filter(|message| !message.bytes.is_empty()));
            }
            if message.bytes.is_empty() && matches!(self.format, Format::Json(_)) {
                self.unread = self.unread.slice_ref(self.unread.trim_ascii_start());
            }
            let mut rest = &*self.unread;
            let (is_whole, length) = match &mut self.format {
                Format::Grpc(framing) => {
                    framing.take(&mut rest);
                    (framing.is_whole(), framing.length())
                }
                Format::Json(brackets) => {
                    let is_whole = brackets.take(&mut rest)?;
                    (is_whole, message.bytes.len() + self.unread.len() - rest.len())
                }
            };
            if length > bytes_max {
                return Err(errors::message_above(length, stated_max));
            }
            let taken = self.unread.len() - rest.len();
            message.bytes.extend_from_slice(&self.unread.split_to(taken));
            message.charge()?;
            if is_whole {
                return Ok(Some(message));
            }
        }
    }

    /// False at the end of the request.
    async fn read(&mut self, may_idle: bool) -> Result<bool, Status> {
        let frame = if may_idle || self.body.is_end_stream() {
            self.body.frame().await
        } else {
            let deadline = *self.deadline.get_or_insert_with(|| Instant::now() + DEADLINE);
            timeout_at(deadline, self.body.frame()).await.map_err(|_| errors::timed_out())?
        };
        let Some(frame) = frame.transpose()? else { return Ok(false) };
        self.unread = frame.into_data().unwrap_or_default();
        self.terms.traffic.received_bytes.fetch_add(self.unread.len(), Ordering::Relaxed);
        Ok(true)
    }
}

/// Bytes in use: in all, and by address.
#[derive(Default)]
pub(super) struct Budget(Mutex<(usize, BTreeMap<IpAddr, usize>)>);

/// Keeps its share of the budget until it is dropped.
pub(super) struct Message {
    pub(super) bytes: Vec<u8>,
    charged: usize,
    from: IpAddr,
    budget: Arc<Budget>,
}

impl Message {
    /// Charges what it has grown by.
    pub(super) fn charge(&mut self) -> Result<(), Status> {
        if self.bytes.len() <= FREE_BYTES.max(self.charged) {
            return Ok(());
        }
        let more = self.bytes.len() - self.charged;
        let (all, by_address) = &mut *self.budget.0.lock();
        let own = by_address.get(&self.from).unwrap_or(&0) + more;
        if *all + more + own > BUDGET_BYTES {
            return Err(errors::too_many_requests());
        }
        by_address.insert(self.from, own);
        *all += more;
        self.charged += more;
        Ok(())
    }
}

impl Drop for Message {
    fn drop(&mut self) {
        if self.charged > 0 {
            let (all, by_address) = &mut *self.budget.0.lock();
            *all -= self.charged;
            let own = by_address.remove(&self.from).filter(|own| *own > self.charged);
            by_address.extend(own.map(|own| (self.from, own - self.charged)));
        }
    }
}

impl AsRef<[u8]> for Message {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl From<Message> for Bytes {
    fn from(message: Message) -> Self {
        Self::from_owner(message)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    /// A request that sends this and stays open.
    fn open(budget: &Arc<Budget>, host: u32, is_stream: bool, sent: &Bytes) -> Pieces {
        let (from, budget, traffic) = (IpAddr::V4(host.into()), Arc::clone(budget), Arc::default());
        let terms = Terms { bytes_max: 1 << 24, stated_max: 0, is_stream, from, budget, traffic };
        let sent = body(stream::iter([Ok(sent.clone())]).chain(stream::pending()).boxed());
        Intake::new(sent, Format::Grpc(Framing::default()), terms).messages()
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_stream_between_messages_may_be_silent() {
        for (is_stream, zeros, ends) in [
            (false, 0, true),
            (false, 5, true),
            (true, 7, true),
            (true, 0, false),
            (true, 5, false),
        ] {
            let all = open(&Arc::default(), 1, is_stream, &vec![0; zeros].into());
            let all = tokio::time::timeout(DEADLINE * 2, all.try_collect::<Vec<_>>()).await;
            assert_eq!(all.is_ok_and(|all| all.is_err()), ends, "{is_stream} {zeros}");
        }
    }

    #[tokio::test]
    async fn unfinished_requests_cost_only_their_sender() {
        let (budget, mut half) = (Arc::default(), vec![0; 1 << 23]);
        half[1] = 1;
        let half = Bytes::from(half);
        let taken = |host, sent: &Bytes| {
            let mut request = open(&budget, host, false, sent);
            request.try_next().now_or_never().is_none_or(|it| it.is_ok()).then_some(request)
        };
        let held: Vec<_> = (0..20).filter_map(|_| taken(1, &half)).collect();
        assert_eq!(held.len() * half.len(), BUDGET_BYTES / 2);
        assert!(taken(2, &half).is_some() && taken(1, &vec![0; 5].into()).is_some());
        drop(held);
        assert_eq!(*budget.0.lock(), (0, BTreeMap::new()));
    }
}
