//! Small calls between members on one long-lived stream. A call of its own costs both ends more
//! than the put or the read that it is for; here all that are ready go into one frame.
//! A caller that finds no open stream makes such a call, so connecting is handled only there.

pub(crate) mod client;
pub(crate) mod server;

use std::pin::pin;
use std::task::{Poll, ready};

use futures::stream::{self, Stream, StreamExt};

/// Larger requests would hold up the others on the stream.
pub(crate) const REQUEST_BYTES_MAX: usize = 16 << 10;

/// Holds back the first message after a pause until the tasks that are ready have added theirs.
fn batched<T>(mut messages: impl Stream<Item = T> + Unpin) -> impl Stream<Item = T> {
    let (mut held, mut count, mut batching) = (None, 0_usize, net::Batching::default());
    stream::poll_fn(move |cx| {
        if held.is_none() {
            let polled = messages.poll_next_unpin(cx);
            if polled.is_pending() && count > 0 {
                batching.note(std::mem::take(&mut count) > 1);
            }
            (held, count) = (ready!(polled), count + 1);
            if held.is_some() && count == 1 && batching.should_yield() {
                ready!(pin!(tokio::task::yield_now()).poll(cx));
            }
        }
        Poll::Ready(held.take())
    })
}
