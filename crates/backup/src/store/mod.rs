//! What the backup needs of a place for objects. Conditional writes, locks and renames are not
//! among it: many S3-compatible servers lack them.

mod bucket;
mod directory;
mod memory;

use std::time::Duration;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use tokio::time::timeout;

pub(crate) use self::bucket::{Bucket, Variables};
pub use self::directory::sync_folder;
pub(crate) use self::directory::{Directory, stored_ms};
pub(crate) use self::memory::Memory;
use crate::error::{Error, Fault};
use crate::object::wide;

/// For any request; a large one has a second more for each [`SLOWEST_BYTES_PER_SECOND`].
const PATIENCE_S: u64 = 20;
const SLOWEST_BYTES_PER_SECOND: u64 = 128 << 10;

/// The content of an object on its way.
pub(crate) type Chunks = BoxStream<'static, Result<Bytes, Fault>>;

/// An object or a file.
#[derive(Debug, Clone)]
pub struct Listed {
    /// Its path below the location, with slashes.
    pub key: String,
    pub bytes: u64,
    /// By the clock of the store. A copy has a later time.
    pub stored_ms: u64,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Page {
    pub(crate) objects: Vec<Listed>,
    /// None: the store has said that this is the last page.
    pub(crate) next: Option<Cursor>,
}

/// Where a listing goes on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Cursor {
    Token(String),
    /// A key as the store has it.
    After(String),
}

/// A request that fails or is dropped may still take effect, also much later.
#[tonic::async_trait]
pub(crate) trait Store: Send + Sync {
    /// Some of the objects in the folders of a folder, in any order.
    async fn list(&self, folder: &str, from: Option<&Cursor>) -> Result<Page, Fault>;

    async fn get(&self, key: &str) -> Result<Chunks, Fault>;

    /// Whether a `get` would work, at the least cost.
    async fn probe(&self, key: &str) -> Result<(), Fault> {
        self.get(key).await?.try_next().await.map(drop)
    }

    /// Whole or not at all, and durable when it returns.
    async fn put(&self, key: &str, content: Bytes) -> Result<(), Fault>;

    /// As `put`, for so many bytes. Nothing is stored if the chunks fail or end early.
    async fn put_chunks(&self, key: &str, bytes: u64, chunks: Chunks) -> Result<(), Fault> {
        self.put(key, Parts::new(chunks).next(bytes).await?).await
    }

    /// Keys that do not exist are no error.
    async fn delete(&self, keys: Vec<String>) -> Result<(), Fault>;

    /// Apart from `put`, so that the next upload notices a folder that has disappeared.
    async fn make_folder_for(&self, _key: &str) -> Result<(), Fault> {
        Ok(())
    }

    async fn sweep(&self, _folder: &str) -> Result<(), Fault> {
        Ok(())
    }
}

/// Gives up a request that moves so many bytes.
pub(crate) async fn in_time<T>(
    bytes: u64,
    request: impl Future<Output = Result<T, Fault>>,
) -> Result<T, Fault> {
    let seconds = PATIENCE_S + bytes / SLOWEST_BYTES_PER_SECOND;
    let answer = timeout(Duration::from_secs(seconds), request).await;
    answer.map_err(|_| Error::Store(format!("no answer within {seconds} s")))?
}

/// Content that is larger than `bytes_max` comes back empty.
pub(crate) async fn collect(mut chunks: Chunks, bytes_max: u64) -> Result<Bytes, Fault> {
    let mut content = Vec::new();
    while let Some(chunk) = chunks.try_next().await? {
        if wide(content.len() + chunk.len()) > bytes_max {
            return Ok(Bytes::new());
        }
        content.extend_from_slice(&chunk);
    }
    Ok(content.into())
}

pub(crate) fn one_chunk(content: Bytes) -> Chunks {
    futures::stream::iter([Ok(content)]).boxed()
}

/// Cuts chunks into parts of given sizes.
struct Parts {
    chunks: Chunks,
    rest: Bytes,
}

impl Parts {
    fn new(chunks: Chunks) -> Self {
        Self { chunks, rest: Bytes::new() }
    }

    async fn next(&mut self, bytes: u64) -> Result<Bytes, Fault> {
        let bytes = usize::try_from(bytes).map_err(|error| Error::Member(error.to_string()))?;
        let mut part = Vec::with_capacity(bytes);
        while part.len() < bytes {
            if self.rest.is_empty() {
                let short = || Error::Member("the snapshot is shorter than it was".into());
                self.rest = self.chunks.try_next().await?.ok_or_else(short)?;
            }
            part.extend_from_slice(&self.rest.split_to(self.rest.len().min(bytes - part.len())));
        }
        Ok(part.into())
    }
}
