//! Reads a request into whole messages, within a size, a deadline and a budget. What exceeds the
//! budget is refused: a request left unread would block its connection, and the renewals on it.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use coordinator::port::schema::{Framing, PREFIX_BYTES};
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use http_body::{Body as _, Frame};
use http_body_util::{BodyExt, StreamBody};
use memory::{Share, Shortage};
use tokio::time::{Instant, timeout_at};
use tonic::Status;
use tonic::body::Body;

use super::gateway::Brackets;
use super::traffic::Traffic;
use crate::errors;

/// For a whole request, or on a stream for a message that has begun.
const DEADLINE: Duration = Duration::from_secs(30);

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
    /// A share of nothing, like that which each message takes.
    pub(super) share: Share,
    pub(super) port: Arc<dyn Port>,
}

/// What a request needs of its port.
pub(super) trait Port: Send + Sync {
    fn traffic(&self) -> &Traffic;
    fn refuse(&self, shortage: Shortage) -> Status;
}

/// A port that only counts, for the fuzzer and for tests.
impl Port for Traffic {
    fn traffic(&self) -> &Traffic {
        self
    }

    fn refuse(&self, shortage: Shortage) -> Status {
        Status::resource_exhausted(shortage.to_string())
    }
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
        let Terms { is_stream, bytes_max, stated_max, .. } = self.terms;
        let mut message = Message { bytes: Vec::new(), share: self.terms.share.another() };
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
            // A gRPC message says how long it is, so it is refused before it has cost anything.
            let whole = (message.bytes.len() + taken).max(length + PREFIX_BYTES);
            message.share.resize(whole).map_err(|shortage| self.terms.port.refuse(shortage))?;
            if matches!(self.format, Format::Grpc(_)) {
                message.bytes.reserve_exact(whole - message.bytes.len());
            }
            message.bytes.extend_from_slice(&self.unread.split_to(taken));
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
        self.terms.port.traffic().received_bytes.fetch_add(self.unread.len(), Ordering::Relaxed);
        Ok(true)
    }
}

/// Keeps its share of the memory until it is dropped.
pub(super) struct Message {
    pub(super) bytes: Vec<u8>,
    pub(super) share: Share,
}

impl From<Message> for Bytes {
    fn from(message: Message) -> Self {
        message.share.with(message.bytes)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use memory::{Account, Budget, Purpose};

    use super::*;

    /// A request that sends this and stays open.
    fn open(account: &Account, is_stream: bool, sent: &Bytes) -> Pieces {
        let (share, port) = (account.empty(Purpose::Requests, false), Arc::new(Traffic::default()));
        let terms = Terms { bytes_max: 1 << 24, stated_max: 0, is_stream, share, port };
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
            let all = open(&Account::UNLIMITED, is_stream, &vec![0; zeros].into());
            let all = tokio::time::timeout(DEADLINE * 2, all.try_collect::<Vec<_>>()).await;
            assert_eq!(all.is_ok_and(|all| all.is_err()), ends, "{is_stream} {zeros}");
        }
    }

    #[tokio::test]
    async fn unfinished_requests_cost_only_their_sender() {
        let budget = Budget::new(Some(1 << 30));
        let [greedy, other] = [1, 2].map(|host| budget.connect([host; 4].into(), 0).unwrap());
        let (before, begun) = (budget.usage().held_bytes, Bytes::from(vec![0, 0, 0x70, 0, 0]));
        let taken = |from: &memory::Connection, sent: &Bytes| {
            let mut request = open(&from.account(), false, sent);
            request.try_next().now_or_never().is_none_or(|it| it.is_ok()).then_some(request)
        };
        // Of 7 MiB each, in half of an eighth of the memory.
        let held: Vec<_> = (0..20).filter_map(|_| taken(&greedy, &begun)).collect();
        assert_eq!(held.len(), 9);
        assert!(taken(&other, &begun).is_some());
        drop(held);
        assert_eq!(budget.usage().held_bytes, before);
    }
}
