//! A store in memory, for the simulation and the fuzzer.

use std::collections::BTreeMap;

use bytes::Bytes;
use parking_lot::Mutex;

use super::{Listed, Store};
use crate::error::Error;
use crate::object::wide;

/// Each object with the time at which it was stored.
#[derive(Default)]
pub(crate) struct Memory(pub(crate) Mutex<BTreeMap<String, (Bytes, u64)>>);

#[tonic::async_trait]
impl Store for Memory {
    async fn list(&self, folder: &str) -> Result<Vec<Listed>, Error> {
        let objects = self.0.lock();
        let inside = objects.iter().filter(|(key, _)| key.starts_with(folder));
        Ok(Vec::from_iter(inside.map(|(key, (content, stored_ms))| Listed {
            key: key.clone(),
            bytes: wide(content.len()),
            stored_ms: *stored_ms,
        })))
    }

    async fn get(&self, key: &str, bytes_max: u64) -> Result<Bytes, Error> {
        let (content, _) = self.0.lock().get(key).cloned().ok_or(Error::Missing(key.into()))?;
        Ok(if wide(content.len()) > bytes_max { Bytes::new() } else { content })
    }

    async fn put(&self, key: &str, content: Bytes) -> Result<(), Error> {
        self.0.lock().insert(key.to_owned(), (content, 0));
        Ok(())
    }

    async fn delete(&self, keys: Vec<String>) -> Result<(), Error> {
        keys.iter().for_each(|key| drop(self.0.lock().remove(key)));
        Ok(())
    }
}
