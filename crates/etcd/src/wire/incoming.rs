//! The messages of a request. The port has bounded them, and put each into a frame of its own.

use bytes::{Buf, Bytes};
use futures::stream::{self, Stream};
use http_body_util::BodyExt;
use tonic::Status;
use tonic::body::Body;

use super::Pace;

/// Whether a message is compressed, and its length.
pub(super) const PREFIX_BYTES: usize = 5;

pub(crate) struct Incoming(pub(crate) Body);

impl Incoming {
    /// None: the client has closed its side. Nothing is lost if this is cancelled.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        let frame = self.0.frame().await.transpose()?;
        frame.and_then(|frame| frame.into_data().ok()).map(unframed).transpose()
    }

    /// For a task that mostly wakes for other reasons: the many layers of a request are polled only
    /// after they have woken it themselves.
    pub(crate) fn polled_when_woken(self) -> impl Stream<Item = Result<Bytes, Status>> + Unpin {
        let next = async |mut incoming: Self| Ok(incoming.next().await?.map(|it| (it, incoming)));
        stream::select_all([Box::pin(stream::try_unfold(self, next))])
    }

    /// The message of a call that has one. Clients take it for an error if their request is not
    /// read to its end.
    pub(crate) async fn only(mut self) -> Result<Bytes, Status> {
        let message = self.next().await?;
        while message.is_some() && self.next().await?.is_some() {}
        message.ok_or_else(no_message)
    }
}

/// A message without its prefix.
pub(crate) fn unframed(mut message: Bytes) -> Result<Bytes, Status> {
    match (message.try_get_u8(), message.try_get_u32()) {
        (Ok(0), Ok(length)) if usize::try_from(length) == Ok(message.len()) => Ok(message),
        (Ok(1..), _) => Err(Status::unimplemented("compressed messages are not supported")),
        _ => Err(Status::internal("unexpected EOF")),
    }
}

pub(crate) fn no_message() -> Status {
    Status::internal("the request has no message")
}

pub(crate) async fn decode<M: prost::Message + Default>(
    message: Bytes,
    pace: &mut Pace,
) -> Result<M, Status> {
    pace.step(1 + message.len() / 64).await;
    M::decode(message).map_err(|error| Status::invalid_argument(error.to_string()))
}
