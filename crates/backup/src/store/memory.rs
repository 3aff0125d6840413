//! A store in memory, for the simulation and the fuzzer.

use std::collections::BTreeMap;

use bytes::Bytes;
use parking_lot::Mutex;

use super::{Chunks, Cursor, Listed, Page, Store, one_chunk};
use crate::error::{Error, Fault};
use crate::object::wide;

/// Each object with the time at which it was stored.
#[derive(Default)]
pub(crate) struct Memory(pub(crate) Mutex<BTreeMap<String, (Bytes, u64)>>);

#[tonic::async_trait]
impl Store for Memory {
    async fn list(&self, folder: &str, _: Option<&Cursor>) -> Result<Page, Fault> {
        let objects = self.0.lock();
        let inside = objects.iter().filter(|(key, _)| key.starts_with(folder));
        let objects = Vec::from_iter(inside.map(|(key, (content, stored_ms))| Listed {
            key: key.clone(),
            bytes: wide(content.len()),
            stored_ms: *stored_ms,
        }));
        Ok(Page { objects, next: None })
    }

    async fn get(&self, key: &str) -> Result<Chunks, Fault> {
        let (content, _) = self.0.lock().get(key).cloned().ok_or(Error::Missing(key.into()))?;
        Ok(one_chunk(content))
    }

    async fn put(&self, key: &str, content: Bytes) -> Result<(), Fault> {
        self.0.lock().insert(key.to_owned(), (content, 0));
        Ok(())
    }

    async fn delete(&self, keys: Vec<String>) -> Result<(), Fault> {
        keys.iter().for_each(|key| drop(self.0.lock().remove(key)));
        Ok(())
    }
}
