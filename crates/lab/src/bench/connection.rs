//! gRPC calls straight on HTTP/2. The generator shares its processors with the servers that
//! it measures, so it does without the queues and tasks that a full client spends on each call.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use client::Credentials;
use console::{Code, Failure};
use h2::client::{ResponseFuture, SendRequest};
use h2::{RecvStream, SendStream};
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tonic::Status;
use tonic::codegen::http::uri::{Authority, PathAndQuery, Scheme};
use tonic::codegen::http::{HeaderValue, Request, Uri, header};

/// Before a message: whether it is compressed, and its length.
const PREFIX_BYTES: usize = 5;
const STREAM_WINDOW: u32 = 4 << 20;
const CONNECTION_WINDOW: u32 = 64 << 20;
/// Longer than either server waits before it fails a request.
pub(super) const ANSWER_WAIT: Duration = Duration::from_secs(15);
/// etcd pauses after every thousand revisions that it compacts.
const COMPACTION_WAIT: Duration = Duration::from_secs(600);

type Error = Box<dyn std::error::Error + Send + Sync>;

/// The calls that loads make.
#[derive(Debug, Clone, Copy)]
pub(super) enum Method {
    Put,
    Range,
    DeleteRange,
    Txn,
    Compact,
    Watch,
    Status,
    CommitMeta,
}

impl Method {
    fn path(self) -> PathAndQuery {
        PathAndQuery::from_static(match self {
            Self::Put => "/etcdserverpb.KV/Put",
            Self::Range => "/etcdserverpb.KV/Range",
            Self::DeleteRange => "/etcdserverpb.KV/DeleteRange",
            Self::Txn => "/etcdserverpb.KV/Txn",
            Self::Compact => "/etcdserverpb.KV/Compact",
            Self::Watch => "/etcdserverpb.Watch/Watch",
            Self::CommitMeta => "/quorate.v1.ChannelService/CommitMeta",
            Self::Status => "/etcdserverpb.Maintenance/Status",
        })
    }
}

/// One connection; clones share it.
#[derive(Clone)]
pub(super) struct Connection {
    authority: Authority,
    authorization: Option<HeaderValue>,
    requests: SendRequest<Bytes>,
}

impl Connection {
    pub(super) async fn open(address: &str, credentials: &Credentials) -> Result<Self, Failure> {
        Self::connect(address, credentials).await.map_err(|error| unavailable(address, &error))
    }

    pub(super) async fn call<Answer: Message + Default>(
        &mut self,
        method: Method,
        request: &impl Message,
    ) -> Result<Answer, Failure> {
        let wait = if matches!(method, Method::Compact) { COMPACTION_WAIT } else { ANSWER_WAIT };
        let answer = timeout(wait, self.exchange(method, request)).await;
        let answer = answer.unwrap_or_else(|_| Err("no answer in time".into()));
        answer.map_err(|error| unavailable(self.authority.as_str(), &error))
    }

    /// Opens a watch stream with this request.
    pub(super) async fn watch(&mut self, request: &impl Message) -> Result<Answers, Failure> {
        let opened = async {
            let (response, outgoing) = self.send(Method::Watch, request).await?;
            let incoming = response.await?.into_body();
            Ok(Answers { incoming, unread: BytesMut::new(), _outgoing: outgoing })
        };
        opened.await.map_err(|error| unavailable(self.authority.as_str(), &error))
    }

    async fn connect(address: &str, credentials: &Credentials) -> Result<Self, Error> {
        credentials.check(address)?;
        let authorization = credentials.authorization();
        let authorization =
            authorization.map(|value| HeaderValue::from_bytes(value.as_bytes())).transpose()?;
        let authority = address.parse()?;
        let socket = TcpStream::connect(address).await?;
        socket.set_nodelay(true)?;
        let stream = match credentials.connector() {
            Some(connector) => connector.handshake(address, socket).await?,
            None => net::Stream::Left(socket),
        };
        let (requests, connection) = h2::client::Builder::new()
            .initial_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .handshake(Unvectored(stream))
            .await?;
        // It ends with the last clone; if it breaks before, the calls say so.
        net::host::spawn(after_others(connection));
        Ok(Self { authority, authorization, requests })
    }

    async fn send(
        &mut self,
        method: Method,
        request: &impl Message,
    ) -> Result<(ResponseFuture, SendStream<Bytes>), Error> {
        let uri = Uri::builder().scheme(Scheme::HTTP).authority(self.authority.clone());
        let mut head = Request::post(uri.path_and_query(method.path()).build()?)
            .header(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"))
            .header(header::TE, HeaderValue::from_static("trailers"))
            .body(())?;
        if let Some(value) = &self.authorization {
            head.headers_mut().insert(header::AUTHORIZATION, value.clone());
        }
        let length = request.encoded_len();
        let mut message = Vec::with_capacity(PREFIX_BYTES + length);
        message.put_u8(0);
        message.put_u32(u32::try_from(length)?);
        request.encode(&mut message)?;
        std::future::poll_fn(|context| self.requests.poll_ready(context)).await?;
        let (response, mut outgoing) = self.requests.send_request(head, false)?;
        outgoing.send_data(message.into(), !matches!(method, Method::Watch))?;
        Ok((response, outgoing))
    }

    async fn exchange<Answer: Message + Default>(
        &mut self,
        method: Method,
        request: &impl Message,
    ) -> Result<Answer, Error> {
        let (response, _outgoing) = self.send(method, request).await?;
        let (head, mut incoming) = response.await?.into_parts();
        let mut answer = Vec::new();
        while let Some(piece) = incoming.data().await.transpose()? {
            incoming.flow_control().release_capacity(piece.len())?;
            answer.extend_from_slice(&piece);
        }
        // A call that fails at once has its status in the head.
        let trailers = incoming.trailers().await?.unwrap_or(head.headers);
        if trailers.get(Status::GRPC_STATUS).is_none_or(|code| code != "0") {
            let status = Status::from_header_map(&trailers).ok_or("it does not speak gRPC")?;
            return Err(status.message().into());
        }
        Ok(Answer::decode(answer.get(PREFIX_BYTES..).ok_or("the answer is empty")?)?)
    }
}

/// The messages of a stream, which ends when this is dropped.
pub(super) struct Answers {
    incoming: RecvStream,
    unread: BytesMut,
    _outgoing: SendStream<Bytes>,
}

impl Answers {
    /// Waits without a time limit.
    pub(super) async fn next<Answer: Message + Default>(&mut self) -> Result<Answer, Failure> {
        let read = async {
            loop {
                if let Some(message) = take_message(&mut self.unread) {
                    return Ok(Answer::decode(message)?);
                }
                let piece = self.incoming.data().await.ok_or("the server ended it")??;
                self.incoming.flow_control().release_capacity(piece.len())?;
                self.unread.extend_from_slice(&piece);
            }
        };
        read.await.map_err(|error| unavailable("a watch", &error))
    }
}

/// None until the first one is whole.
fn take_message(unread: &mut BytesMut) -> Option<Bytes> {
    let length = usize::try_from(unread.get(1..PREFIX_BYTES)?.get_u32()).ok()?;
    let end = length.checked_add(PREFIX_BYTES).filter(|end| *end <= unread.len())?;
    Some(unread.split_to(end).freeze().slice(PREFIX_BYTES..))
}

/// Lets the tasks that are ready run before each step of a connection, so that it sends what all of
/// them have to say at once.
async fn after_others<T>(connection: impl Future<Output = T>) -> T {
    let (mut connection, mut gives_way) = (std::pin::pin!(connection), false);
    std::future::poll_fn(|context| {
        gives_way = !gives_way;
        if gives_way {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        connection.as_mut().poll(context)
    })
    .await
}

/// On a socket that takes vectors, h2 makes one write for each message of 256 bytes or more. On
/// this one it collects them.
struct Unvectored(net::Stream);

impl AsyncRead for Unvectored {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, into)
    }
}

impl AsyncWrite for Unvectored {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

fn unavailable(address: &str, error: &Error) -> Failure {
    Failure::new(Code::Unavailable, format!("{address}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_found_however_the_stream_is_cut() {
        let stream = b"\0\0\0\0\x02ab\0\0\0\0\0\0\0\0\0\x01c";
        for size in 1..=stream.len() {
            let (mut unread, mut found) = (BytesMut::new(), Vec::new());
            for piece in stream.chunks(size) {
                unread.extend_from_slice(piece);
                found.extend(std::iter::from_fn(|| take_message(&mut unread)));
            }
            assert_eq!(found, ["ab", "", "c"], "pieces of {size}");
        }
    }
}
