//! The body of an answer, which is written in chunks as its client reads it.

use std::pin::Pin;
use std::sync::OnceLock;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http_body::Frame;
use memory::{Account, Purpose, Reader, Share, Shortage};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tonic::Status;
use tonic::codegen::http::{HeaderMap, HeaderName, HeaderValue, Response, header};

use super::{Message, Pace, Served};
use crate::{Etcd, errors};

/// So much is made without asking the budget: the answers of puts and of small reads.
pub(crate) const SMALL_BYTES: usize = 4_096;
/// What is sent at a time; and the same within a connection's own share, so that those who do not
/// read cannot stop those who do.
const CHUNK_BYTES: [usize; 2] = [64 << 10, Account::OWN_BYTES / 2];
/// A read keeps its keys in memory, even deleted ones, so it cannot wait for its client forever.
const STALL_MAX: Duration = Duration::from_secs(60);
/// A request that waits holds its message meanwhile.
const KEEP_WAIT_MAX: Duration = Duration::from_secs(10);

type Sent = Result<Bytes, Status>;

pub(crate) struct Outgoing {
    pub(crate) pace: Pace,
    pub(crate) account: Account,
    pub(super) buffer: Vec<u8>,
    /// For the buffer, once that is not small.
    held: Option<Share>,
    /// For all that is made of the request.
    kept: Share,
    /// Since it first had to wait: what it has yet to send may be of an old state by now.
    reader: OnceLock<Reader>,
    /// None: all stays in the buffer.
    sender: Option<mpsc::Sender<Sent>>,
    pub(crate) stall_max: Duration,
}

#[derive(Default)]
pub(crate) enum Answer {
    Whole(Option<Bytes>),
    Streamed(mpsc::Receiver<Sent>),
    #[default]
    Ended,
}

impl Outgoing {
    pub(crate) fn new(pace: Pace, account: Account) -> Self {
        let (buffer, held, kept, reader, sender) = Default::default();
        Self { pace, account, buffer, held, kept, reader, sender, stall_max: STALL_MAX }
    }

    /// Waits for room for what is made of the request, which counts until the answer is sent.
    pub(crate) async fn keep(&mut self, bytes: usize) -> Result<(), Shortage> {
        if bytes <= SMALL_BYTES {
            return Ok(());
        }
        let (account, sizes) = (&self.account, [bytes]);
        let waited = Box::pin(timeout(KEEP_WAIT_MAX, account.wait_for(Purpose::Decoding, &sizes)));
        self.kept = waited.await.or_else(|_| account.take(Purpose::Decoding, bytes))?;
        Ok(())
    }

    /// Waits for room for what is kept while chunks are sent. The call's own share covers a little.
    pub(super) async fn share(&self, purpose: Purpose, bytes: usize) -> Result<Share, Status> {
        if bytes <= SMALL_BYTES {
            return Ok(Share::default());
        }
        self.take(purpose, &[bytes]).await
    }

    async fn take(&self, purpose: Purpose, sizes: &[usize]) -> Result<Share, Status> {
        match sizes.iter().find_map(|bytes| self.account.take(purpose, *bytes).ok()) {
            Some(share) => Ok(share),
            None => self.patiently(self.account.wait_for(purpose, sizes)).await,
        }
    }

    /// It keeps nothing of an old state now.
    pub(crate) fn rest(&mut self) {
        self.reader.take();
    }

    /// Answers with one message.
    pub(crate) async fn reply(self, etcd: &Etcd, message: Message) -> Served {
        match message.encoded().filter(|bytes| bytes.len() <= SMALL_BYTES) {
            Some(bytes) => Ok(Answer::Whole(Some([&prefix(bytes.len()), bytes].concat().into()))),
            None => Box::pin(self.encode(etcd, message)).await,
        }
    }

    async fn encode(mut self, etcd: &Etcd, mut message: Message) -> Served {
        if message.measure(&mut self, Message::BYTES_MAX).await? <= SMALL_BYTES {
            message.write(&mut self).await?;
            return Ok(Answer::Whole(Some(self.buffer.into())));
        }
        Ok(self.stream(etcd, async move |mut out| {
            message.write(&mut out).await?;
            out.flush().await
        }))
    }

    /// Answers with what this writes, until it ends, the client goes or the port closes.
    pub(crate) fn stream<F>(mut self, etcd: &Etcd, write: impl FnOnce(Self) -> F) -> Answer
    where
        F: Future<Output = Result<(), Status>> + Send + 'static,
    {
        let ((sender, receiver), stop) = (mpsc::channel(1), etcd.stop.clone());
        self.sender = Some(sender.clone());
        let writing = coordinator::access::caller::carry(Box::pin(write(self)));
        net::fair::spawn(async move {
            let ended = tokio::select! {
                biased;
                () = sender.closed() => return,
                () = stop.cancelled() => errors::stopped(),
                ended = writing => ended.err().unwrap_or_else(|| Status::ok("")),
            };
            let _gone = sender.send(Err(ended)).await;
        });
        Answer::Streamed(receiver)
    }

    /// Adds a message; the last part of it waits for [`Self::flush`].
    pub(crate) async fn send(&mut self, mut message: Message) -> Result<(), Status> {
        message.measure(self, Message::BYTES_MAX).await?;
        message.write(self).await
    }

    /// The same for a message that ends with fields that are encoded already. False: it does not
    /// fit without a wait, and nothing was added.
    pub(crate) fn try_send<'a>(
        &mut self,
        head: &impl prost::Message,
        fields: impl Iterator<Item = &'a [u8]> + Clone,
    ) -> bool {
        let bytes = head.encoded_len() + fields.clone().map(<[u8]>::len).sum::<usize>();
        let prefix = prefix(bytes);
        if prefix.len() + bytes > self.room() {
            return false;
        }
        self.buffer.reserve(prefix.len() + bytes);
        self.buffer.extend(prefix);
        head.encode_raw(&mut self.buffer);
        fields.for_each(|field| self.buffer.extend_from_slice(field));
        true
    }

    /// Sends small messages at once, outside the budget.
    pub(crate) async fn send_urgent(
        &self,
        messages: impl Iterator<Item = impl prost::Message>,
    ) -> Result<(), Status> {
        let mut bytes = Vec::new();
        for message in messages {
            bytes.extend(prefix(message.encoded_len()));
            message.encode_raw(&mut bytes);
        }
        let sender = self.sender.as_ref().ok_or_else(errors::stopped)?;
        self.pass_on(sender, bytes.into()).await
    }

    async fn pass_on(&self, sender: &mpsc::Sender<Sent>, chunk: Bytes) -> Result<(), Status> {
        let room = match sender.try_reserve() {
            Ok(room) => room,
            Err(_) => self.patiently(sender.reserve()).await?.map_err(|_| errors::stopped())?,
        };
        room.send(Ok(chunk));
        Ok(())
    }

    /// How many bytes the buffer takes without a wait.
    pub(super) fn room(&self) -> usize {
        let size = self.held.as_ref().map_or(SMALL_BYTES, Share::bytes);
        self.sender.as_ref().map_or(usize::MAX, |_| size.saturating_sub(self.buffer.len()))
    }

    pub(super) async fn write(&mut self, mut bytes: &[u8]) -> Result<(), Status> {
        while let Some((fitting, rest @ [_, ..])) = bytes.split_at_checked(self.room()) {
            self.buffer.extend_from_slice(fitting);
            bytes = rest;
            if self.held.is_some() {
                self.flush().await?;
            }
            self.held = Some(self.take(Purpose::Answers, &CHUNK_BYTES).await?);
            self.buffer.reserve_exact(self.room());
            self.pace.step(super::SLICE / 4).await;
        }
        self.buffer.extend_from_slice(bytes);
        Ok(())
    }

    pub(crate) async fn flush(&mut self) -> Result<(), Status> {
        let Some(sender) = self.sender.as_ref().filter(|_| !self.buffer.is_empty()) else {
            return Ok(());
        };
        let bytes = std::mem::take(&mut self.buffer);
        let held = match self.held.take() {
            Some(held) => held,
            None => self.take(Purpose::Answers, &[bytes.capacity().min(CHUNK_BYTES[1])]).await?,
        };
        self.pass_on(sender, held.with(bytes)).await
    }

    /// Boxed, or every small answer would carry what only a large one needs.
    fn patiently<F: Future>(&self, wait: F) -> impl Future<Output = Result<F::Output, Status>> {
        let reader = self.reader.get_or_init(|| self.pace.turns.budget.reader());
        Box::pin(async move {
            tokio::select! {
                biased;
                () = reader.ended() => Err(errors::made_room()),
                done = timeout(self.stall_max, wait) => done.map_err(|_| errors::timed_out()),
            }
        })
    }
}

/// What stands before a message of so many bytes.
pub(super) fn prefix(bytes: usize) -> [u8; 5] {
    let [a, b, c, d] = u32::try_from(bytes).unwrap_or(u32::MAX).to_be_bytes();
    [0, a, b, c, d]
}

/// Gives an answer its head.
pub(crate) fn response<B>(answer: B) -> Response<B> {
    let mut response = Response::new(answer);
    *response.headers_mut() = only_header(header::CONTENT_TYPE, "application/grpc");
    response
}

/// By default a map has room for six.
fn only_header(name: HeaderName, value: &'static str) -> HeaderMap {
    let mut headers = HeaderMap::with_capacity(1);
    headers.insert(name, HeaderValue::from_static(value));
    headers
}

impl http_body::Body for Answer {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let next = match &mut *self {
            Self::Whole(bytes) => {
                return Poll::Ready(Some(Ok(bytes.take().map(Frame::data).unwrap_or_else(|| {
                    *self = Self::Ended;
                    Frame::trailers(only_header(Status::GRPC_STATUS, "0"))
                }))));
            }
            Self::Streamed(all) => {
                ready!(all.poll_recv(cx)).unwrap_or_else(|| Err(errors::stopped()))
            }
            Self::Ended => return Poll::Ready(None),
        };
        Poll::Ready(Some(next.map(Frame::data).or_else(|status| {
            *self = Self::Ended;
            let mut trailers = HeaderMap::new();
            status.add_header(&mut trailers).map(|()| Frame::trailers(trailers))
        })))
    }

    fn is_end_stream(&self) -> bool {
        matches!(self, Self::Ended)
    }
}
