//! Snapshots on their way to a store and back, a few chunks at a time. The name of an object has
//! its size and checksum, so a snapshot is encoded twice: a temporary file would need a disk.

use std::io::{self, Read};
use std::sync::Arc;

use bytes::{Buf, Bytes};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use tokio::sync::mpsc;

use crate::error::Error;
use crate::object::{Sum, Summing, wide};
use crate::repository::compute;
use crate::store::{Chunks, one_chunk};

/// So much is held in memory, which saves the second pass and a thread.
pub(crate) const SMALL_BYTES: u64 = 1 << 20;
const CHUNKS_AHEAD: usize = 8;

/// Gives the bytes of a snapshot, the same each time that it is called.
pub type Content = Arc<dyn Fn() -> BoxStream<'static, Result<Bytes, String>> + Send + Sync>;

/// A snapshot after the first pass.
pub(crate) struct Measured {
    pub(crate) sum: Sum,
    pub(crate) chunks: Chunks,
}

impl Measured {
    pub(crate) async fn of(content: Content) -> Result<Self, Error> {
        let (mut chunks, mut summing, mut kept) = (content(), Summing::default(), Vec::new());
        while let Some(chunk) = chunks.try_next().await.map_err(Error::Member)? {
            summing = summed(summing, &chunk).await?;
            if summing.sum().bytes <= SMALL_BYTES {
                kept.extend_from_slice(&chunk);
            }
        }
        let sum = summing.sum();
        if sum.bytes <= SMALL_BYTES {
            return Ok(Self { sum, chunks: one_chunk(kept.into()) });
        }
        // The last chunk is held back unless all agree, so no object gets a name that is wrong.
        let next = move |(mut chunks, summing): (BoxStream<'static, _>, _)| async move {
            let Some(chunk) = chunks.try_next().await.map_err(Error::Member)? else {
                return Ok(None);
            };
            let summing = summed(summing, &chunk).await?;
            if summing.sum().bytes >= sum.bytes && summing.sum() != sum {
                return Err(Error::Member("the snapshot changed while it was uploaded".into()));
            }
            Ok(Some((chunk, (chunks, summing))))
        };
        let checked = futures::stream::try_unfold((content(), Summing::default()), next).err_into();
        Ok(Self { sum, chunks: checked.boxed() })
    }
}

/// On another thread: while chunks keep coming, this one would serve no caller of the API.
pub(crate) async fn summed(mut summing: Summing, chunk: &Bytes) -> Result<Summing, Error> {
    let chunk = chunk.clone();
    let bytes = wide(chunk.len());
    let add = move || {
        summing.add(&chunk);
        summing
    };
    compute(bytes, add).await
}

/// Gives a thread that decodes a snapshot the chunks that a task downloads.
pub(crate) struct Pipe {
    chunks: mpsc::Receiver<Bytes>,
    rest: Bytes,
}

impl Pipe {
    pub(crate) fn new() -> (mpsc::Sender<Bytes>, Self) {
        let (sender, chunks) = mpsc::channel(CHUNKS_AHEAD);
        (sender, Self { chunks, rest: Bytes::new() })
    }
}

impl Read for Pipe {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.rest.is_empty() {
            let Some(chunk) = self.chunks.blocking_recv() else { return Ok(0) };
            self.rest = chunk;
        }
        let count = self.rest.len().min(out.len());
        self.rest.copy_to_slice(&mut out[..count]);
        Ok(count)
    }
}
