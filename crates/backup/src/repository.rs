//! A store with the backup's rules on top: every request has a deadline, and every object that is
//! read is checked against its name.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use parking_lot::Mutex;
use tokio::time::timeout;

use crate::error::Error;
use crate::location::Location;
use crate::object::{Kind, Object, Point, wide};
use crate::piece::Piece;
use crate::store::{Bucket, Directory, Store};
use crate::timeline::{FOLDER, Timeline};

/// For any request; a large one has a second more for each [`SLOWEST_BYTES_PER_SECOND`].
const PATIENCE_S: u64 = 20;
const SLOWEST_BYTES_PER_SECOND: u64 = 128 << 10;
/// What a listing or a batch of deletions counts as.
const BATCH_BYTES: u64 = 4 << 20;
const DELETES_AT_ONCE: usize = 1_000;
const READS_AT_ONCE: usize = 4;
const NOTE_BYTES_MAX: u64 = 1 << 20;
/// Less is handled in less time than it takes to wake another thread.
const IN_PLACE_BYTES: u64 = 32 << 10;

/// The backups at one location.
#[derive(Clone)]
pub struct Repository {
    store: Arc<dyn Store>,
    /// Keys whose content was found wrong, although the listing looks right.
    damaged: Arc<Mutex<BTreeSet<String>>>,
}

impl Repository {
    /// Makes no request; what is wrong with the credentials shows in the first one.
    #[must_use]
    pub fn open(location: &Location) -> Self {
        Self::on(match location {
            Location::Directory(path) => Arc::new(Directory::new(path)),
            Location::Bucket(address) => Arc::new(Bucket::new(address)),
        })
    }

    pub(crate) fn on(store: Arc<dyn Store>) -> Self {
        Self { store, damaged: Arc::default() }
    }

    /// A small file; none: it does not exist.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub async fn read_note(&self, key: &str) -> Result<Option<Bytes>, Error> {
        match in_time(0, self.store.get(key, NOTE_BYTES_MAX)).await {
            Err(Error::Missing(_)) => Ok(None),
            other => other.map(Some),
        }
    }

    /// # Errors
    /// When the store cannot be written.
    pub async fn write_note(&self, key: &str, text: String) -> Result<(), Error> {
        in_time(0, self.store.make_folder_for(key)).await?;
        in_time(0, self.store.put(key, text.into())).await
    }

    /// From one listing, so without their origins.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub async fn timelines(&self) -> Result<Vec<Timeline>, Error> {
        let listing = in_time(BATCH_BYTES, self.store.list(FOLDER)).await?;
        Ok(Timeline::all(listing, &self.damaged.lock()))
    }

    /// The same timeline as it is now.
    pub(crate) async fn relist(&self, timeline: &Timeline) -> Result<Timeline, Error> {
        let found = self.timelines().await?.into_iter().find(|it| it.name == timeline.name);
        found.ok_or_else(|| Error::Missing(timeline.key("")))
    }

    pub(crate) async fn read(&self, of: &Timeline, object: &Object) -> Result<Bytes, Error> {
        let key = of.key(&object.name);
        let content = in_time(object.bytes, self.store.get(&key, object.bytes)).await?;
        let named = object.clone();
        let checked = compute(object.bytes, move || named.matches(&content).then_some(content));
        checked.await?.ok_or_else(|| self.reject(of, object, "has a wrong checksum"))
    }

    /// In their order, with a few requests ahead.
    pub(crate) fn read_pieces<'a>(
        &'a self,
        of: &'a Timeline,
        objects: &[&'a Object],
    ) -> BoxStream<'a, Result<(&'a Object, Piece), Error>> {
        let read = |object: &'a Object| async move {
            let (content, named) = (self.read(of, object).await?, object.clone());
            let piece =
                compute(object.raw_bytes(), move || Piece::unpack(&named, &content)).await?;
            let unreadable = || self.reject(of, object, "is in a format that this version lacks");
            Ok((object, piece.ok_or_else(unreadable)?))
        };
        let reads = Vec::from_iter(objects.iter().map(|object| read(object).boxed()));
        futures::stream::iter(reads).buffered(READS_AT_ONCE).boxed()
    }

    /// Later listings count it as unusable.
    pub(crate) fn reject(&self, of: &Timeline, object: &Object, why: &str) -> Error {
        self.damaged.lock().insert(of.key(&object.name));
        Error::Damaged(format!("{} {why}", of.key(&object.name)))
    }

    pub(crate) async fn write_piece(&self, to: &Timeline, piece: Piece) -> Result<Object, Error> {
        let cluster_id = to.cluster_id.clone();
        let packed = compute(piece.body_bytes(), move || piece.pack(&cluster_id)).await?;
        self.write(to, packed.map_err(|error| Error::Member(error.to_string()))?).await
    }

    pub(crate) async fn write_snapshot(
        &self,
        to: &Timeline,
        (end, revision): (Point, u64),
        content: Bytes,
    ) -> Result<Object, Error> {
        let (cluster_id, kind) = (to.cluster_id.clone(), Kind::Snapshot { revision });
        let bytes = wide(content.len());
        let named =
            compute(bytes, move || (Object::new(&cluster_id, kind, end, &content), content));
        self.write(to, named.await?).await
    }

    async fn write(
        &self,
        to: &Timeline,
        (object, content): (Object, Bytes),
    ) -> Result<Object, Error> {
        let key = to.key(&object.name);
        in_time(object.bytes, self.store.put(&key, content)).await?;
        self.damaged.lock().remove(&key);
        Ok(object)
    }

    pub(crate) async fn delete(&self, of: &Timeline, objects: &[&Object]) -> Result<(), Error> {
        for batch in objects.chunks(DELETES_AT_ONCE) {
            let keys = batch.iter().map(|object| of.key(&object.name)).collect();
            in_time(BATCH_BYTES, self.store.delete(keys)).await?;
        }
        Ok(())
    }

    /// Removes what interrupted uploads have left in a timeline.
    pub(crate) async fn sweep(&self, of: &Timeline) -> Result<(), Error> {
        in_time(BATCH_BYTES, self.store.sweep(&of.key(""))).await
    }
}

async fn in_time<T>(
    bytes: u64,
    request: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let seconds = PATIENCE_S + bytes / SLOWEST_BYTES_PER_SECOND;
    let answer = timeout(Duration::from_secs(seconds), request).await;
    answer.map_err(|_| Error::Store(format!("no answer within {seconds} s")))?
}

async fn compute<T: Send + 'static>(
    bytes: u64,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    if bytes < IN_PLACE_BYTES {
        return Ok(work());
    }
    net::host::spawn_blocking(work).await.map_err(|error| Error::Member(error.to_string()))
}
