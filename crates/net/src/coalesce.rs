//! Sends the messages that are ready at the same time in one write, and so in one TLS record. One
//! entry answers hundreds of calls, and HTTP/2 would hand each to the kernel by itself.

use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::Batching;

/// So many bytes are sent without waiting for more.
const HELD_BYTES_MAX: usize = 32 << 10;
/// A flush lets other tasks run at most so often.
const YIELDS_MAX: u8 = 16;

/// A stream whose flush first lets the tasks run that are ready. It never waits for a timer.
#[derive(Debug)]
pub struct Coalescing<S> {
    stream: S,
    held: BytesMut,
    /// More was written since the last flush gave way.
    has_grown: bool,
    yields: u8,
    batching: Batching,
}

impl<S: AsyncWrite + Unpin> Coalescing<S> {
    pub fn new(stream: S) -> Self {
        Self {
            stream,
            held: BytesMut::new(),
            has_grown: false,
            yields: 0,
            batching: Batching::default(),
        }
    }

    pub fn get_ref(&self) -> &S {
        &self.stream
    }

    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.held.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.held))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                sent => self.held.advance(sent),
            }
        }
        // Thousands of idle connections keep no buffer.
        (self.held, self.has_grown, self.yields) = (BytesMut::new(), false, 0);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Coalescing<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, into)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Coalescing<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.held.len() >= HELD_BYTES_MAX {
            ready!(self.poll_send(cx))?;
        }
        let taken = bytes.get(..HELD_BYTES_MAX).unwrap_or(bytes);
        self.held.extend_from_slice(taken);
        self.has_grown = true;
        Poll::Ready(Ok(taken.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if std::mem::take(&mut self.has_grown)
            && self.yields < YIELDS_MAX
            && self.batching.should_yield()
        {
            self.yields += 1;
            // Unlike a plain wake-up, this does not rouse another thread.
            ready!(pin!(tokio::task::yield_now()).poll(cx));
        }
        if !self.held.is_empty() {
            let has_gained = self.yields > 1;
            self.batching.note(has_gained);
        }
        ready!(self.poll_send(cx))?;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(cx))?;
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn every_byte_arrives_in_order_at_a_slow_reader() {
        let (near, mut far) = tokio::io::duplex(1_000);
        let (mut near, mut bytes) = (Coalescing::new(near), (0..251_u8).cycle());
        let sizes = [1, 100_000, 0, 32 << 10, 7, 999, 5];
        let pieces = sizes.map(|size| bytes.by_ref().take(size).collect::<Vec<_>>());
        let write = async {
            for pair in pieces.chunks(2) {
                near.flush().await.unwrap();
                for piece in pair {
                    near.write_all(piece).await.unwrap();
                }
            }
            near.shutdown().await.unwrap();
        };
        let mut read = Vec::new();
        tokio::join!(write, far.read_to_end(&mut read)).1.unwrap();
        assert_eq!(read, pieces.concat());
    }

    #[tokio::test]
    async fn a_steady_trickle_does_not_hold_back_the_first_byte() {
        let mut stream = Coalescing::new(Vec::new());
        for _ in 0..=YIELDS_MAX {
            assert!(stream.stream.is_empty());
            stream.write_all(b"x").await.unwrap();
            stream.flush().now_or_never();
        }
        assert_eq!(stream.stream.len(), usize::from(YIELDS_MAX) + 1);
    }
}
