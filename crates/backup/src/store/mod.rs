//! What the backup needs of a place for objects. Conditional writes, locks and renames are not
//! among it: many S3-compatible servers lack them.

mod bucket;
mod directory;
mod memory;

use bytes::Bytes;

pub(crate) use self::bucket::Bucket;
pub(crate) use self::directory::Directory;
pub(crate) use self::memory::Memory;
use crate::error::Error;

#[derive(Debug, Clone)]
pub(crate) struct Listed {
    pub(crate) key: String,
    pub(crate) bytes: u64,
    pub(crate) stored_ms: u64,
}

/// A request that fails or is dropped may still take effect, also much later.
#[tonic::async_trait]
pub(crate) trait Store: Send + Sync {
    /// The objects in the folders of a folder, in any order.
    async fn list(&self, folder: &str) -> Result<Vec<Listed>, Error>;

    /// One that is larger than `bytes_max` comes back empty.
    async fn get(&self, key: &str, bytes_max: u64) -> Result<Bytes, Error>;

    /// Whole or not at all, and durable when it returns.
    async fn put(&self, key: &str, content: Bytes) -> Result<(), Error>;

    /// Keys that do not exist are no error.
    async fn delete(&self, keys: Vec<String>) -> Result<(), Error>;

    /// Apart from `put`, so that the next upload notices a folder that has disappeared.
    async fn make_folder_for(&self, _key: &str) -> Result<(), Error> {
        Ok(())
    }

    async fn sweep(&self, _folder: &str) -> Result<(), Error> {
        Ok(())
    }
}
