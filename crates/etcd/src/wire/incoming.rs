//! The messages of a request. Memory is taken as their bytes arrive, not as their length claims.

use std::future::poll_fn;
use std::pin::Pin;

use bytes::{Buf, Bytes, BytesMut};
use http_body::Body as _;
use tonic::Status;
use tonic::body::Body;

use super::Pace;

/// Whether a message is compressed, and its length.
pub(super) const PREFIX_BYTES: usize = 5;

pub(crate) struct Incoming {
    body: Body,
    buffer: BytesMut,
    max_bytes: usize,
}

impl Incoming {
    pub(crate) fn new(body: Body, max_bytes: usize) -> Self {
        Self { body, buffer: BytesMut::new(), max_bytes }
    }

    /// None: the client has closed its side. Nothing is lost if this is cancelled.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        loop {
            if let Some(message) = self.buffered()? {
                return Ok(Some(message));
            }
            match poll_fn(|cx| Pin::new(&mut self.body).poll_frame(cx)).await.transpose()? {
                Some(frame) => {
                    self.buffer.extend_from_slice(&frame.into_data().unwrap_or_default())
                }
                None if self.buffer.is_empty() => return Ok(None),
                None => return Err(Status::internal("unexpected EOF")),
            }
        }
    }

    /// The message of a call that has one. Clients take it for an error if their request is not
    /// read to its end.
    pub(crate) async fn only(&mut self) -> Result<Bytes, Status> {
        let message = self.next().await?;
        while message.is_some() && self.next().await?.is_some() {
            tokio::task::coop::consume_budget().await;
        }
        message.ok_or_else(|| Status::internal("the request has no message"))
    }

    fn buffered(&mut self) -> Result<Option<Bytes>, Status> {
        let Some(&[compressed, length @ ..]) = self.buffer.first_chunk::<PREFIX_BYTES>() else {
            return Ok(None);
        };
        if compressed != 0 {
            return Err(Status::unimplemented("compressed messages are not supported"));
        }
        let length = usize::try_from(u32::from_be_bytes(length)).unwrap_or(usize::MAX);
        if length > self.max_bytes {
            return Err(crate::errors::message_too_large(length, self.max_bytes));
        }
        if self.buffer.len() < PREFIX_BYTES + length {
            return Ok(None);
        }
        self.buffer.advance(PREFIX_BYTES);
        let message = self.buffer.split_to(length).freeze();
        if self.buffer.len() < length {
            // Or a stream would keep the room of its largest message.
            self.buffer = BytesMut::from(&*self.buffer);
        }
        Ok(Some(message))
    }
}

pub(crate) async fn decode<M: prost::Message + Default>(
    message: Bytes,
    pace: &mut Pace,
) -> Result<M, Status> {
    pace.step(1 + message.len() / 64).await;
    M::decode(message).map_err(|error| Status::invalid_argument(error.to_string()))
}
