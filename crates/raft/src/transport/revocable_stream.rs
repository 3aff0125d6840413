//! A stream that can be taken back from whoever reads it. HTTP/2 keeps the requests of a call that
//! was given up for as long as the follower does not read, and openraft's stream of them holds a
//! lock that the next call needs.

use std::sync::Arc;
use std::task::Poll;

use futures::stream::{self, Stream, StreamExt};
use futures::task::AtomicWaker;
use parking_lot::Mutex;

/// Dropping this drops the stream at once, and ends it for its reader.
pub(super) struct Revoker<S>(Arc<(Mutex<Option<S>>, AtomicWaker)>);

pub(super) fn wrap<S: Stream + Unpin>(
    inner: S,
) -> (impl Stream<Item = S::Item> + Unpin, Revoker<S>) {
    let shared = Arc::new((Mutex::new(Some(inner)), AtomicWaker::new()));
    let revoker = Revoker(Arc::clone(&shared));
    let wrapped = stream::poll_fn(move |cx| {
        let (inner, reader) = &*shared;
        reader.register(cx.waker());
        inner.lock().as_mut().map_or(Poll::Ready(None), |inner| inner.poll_next_unpin(cx))
    });
    (wrapped, revoker)
}

impl<S> Drop for Revoker<S> {
    fn drop(&mut self) {
        let (inner, reader) = &*self.0;
        *inner.lock() = None;
        reader.wake();
    }
}
