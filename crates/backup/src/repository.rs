//! A store with the backup's rules on top: every request has a deadline, only a whole listing
//! counts, and every object that is read is checked against its name.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, TryStreamExt};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use crate::error::{Error, Fault};
use crate::location::Location;
use crate::object::{Kind, Object, Point, Summing};
use crate::piece::Piece;
use crate::snapshot::{self, Measured, Pipe};
use crate::store::{Bucket, Directory, Store, Variables, collect, in_time};
use crate::timeline::{FOLDER, Timeline};

/// In a location whose backups were all gone at some time. It lies there and not with a member, so
/// it disappears by itself when the share is mounted again, and holds for whoever leads.
pub const EARLIER_MISSING: &str = "earlier-backups-missing.txt";
const EARLIER_MISSING_TEXT: &str = "Quorate found none of the backups that it had saved here, and \
    began anew.\nIf this folder should be a mounted share, mount it. Otherwise delete this file, \
    which ends the warning of `quorate health`.\n";

/// In a location: the last generation that a restore has taken, as a number.
pub const GENERATION_NOTE: &str = "quorate-generation";

/// What a page of a listing or a batch of deletions counts as.
pub(crate) const BATCH_BYTES: u64 = 4 << 20;
const DELETES_AT_ONCE: usize = 1_000;
const READS_AT_ONCE: usize = 4;
const NOTE_BYTES_MAX: u64 = 1 << 20;
/// S3 sends empty pages while it skips deleted versions.
pub(crate) const EMPTY_PAGES_MAX: u32 = 10_000;
/// Less is handled in less time than it takes to wake another thread.
const IN_PLACE_BYTES: u64 = 32 << 10;
/// A request of at most so many bytes is sent once more if it has no answer after so long.
const REPEATED_BYTES_MAX: u64 = 64 << 10;
const REPEAT_AFTER: Duration = Duration::from_secs(2);
/// A proxy may cut a larger upload off without an answer; nginx allows so much by default.
const SAFE_BYTES: u64 = 1 << 20;
/// Then larger pieces are tried again: the limit may have been raised, or never have existed.
const LIMIT_KEPT: Duration = Duration::from_secs(600);

/// The backups at one location.
#[derive(Clone)]
pub struct Repository {
    store: Arc<dyn Store>,
    /// Keys whose content was found wrong, although the listing looks right.
    damaged: Arc<Mutex<BTreeSet<String>>>,
    /// The bytes to which pieces are kept, and since when.
    limit: Arc<Mutex<Option<(u64, Instant)>>>,
}

impl Repository {
    /// Makes no request; what is wrong with the credentials shows in the first one.
    #[must_use]
    pub fn open(location: &Location) -> Self {
        Self::on(match location {
            Location::Directory(path) => Arc::new(Directory::new(path)),
            Location::Bucket(address) => Arc::new(Bucket::new(address, &Variables::of_process())),
        })
    }

    pub(crate) fn on(store: Arc<dyn Store>) -> Self {
        Self { store, damaged: Arc::default(), limit: Arc::default() }
    }

    /// A small file; none: it does not exist.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub async fn read_note(&self, key: &str) -> Result<Option<Bytes>, Error> {
        let get = || async { collect(self.store.get(key).await?, NOTE_BYTES_MAX).await };
        match insist(0, get).await.map_err(Error::from) {
            Err(Error::Missing(_)) => Ok(None),
            other => other.map(Some),
        }
    }

    /// # Errors
    /// When the store cannot be written.
    pub async fn write_note(&self, key: &str, text: String) -> Result<(), Error> {
        in_time(0, self.store.make_folder_for(key)).await?;
        let content = Bytes::from(text);
        Ok(insist(0, || self.store.put(key, content.clone())).await?)
    }

    /// Leaves the file [`EARLIER_MISSING`].
    ///
    /// # Errors
    /// When the store cannot be written.
    pub async fn note_earlier_missing(&self) -> Result<(), Error> {
        self.write_note(EARLIER_MISSING, EARLIER_MISSING_TEXT.into()).await
    }

    /// Whether the file [`EARLIER_MISSING`] is there; none: that cannot be told now.
    pub async fn lacks_earlier(&self) -> Option<bool> {
        self.read_note(EARLIER_MISSING).await.ok().map(|note| note.is_some())
    }

    /// From one whole listing, so without their origins.
    ///
    /// # Errors
    /// When the store cannot be read, or not to the end.
    pub async fn timelines(&self) -> Result<Vec<Timeline>, Error> {
        self.list(|| ()).await
    }

    /// The same, with a call after each page.
    pub(crate) async fn list(&self, answered: impl Fn()) -> Result<Vec<Timeline>, Error> {
        let (mut listing, mut from, mut empty_pages) = (BTreeMap::new(), None, 0);
        loop {
            let list = repeated(|| self.store.list(FOLDER, from.as_ref()));
            let (page, known) = (in_time(BATCH_BYTES, list).await?, listing.len());
            answered();
            let is_empty = page.objects.is_empty();
            listing.extend(page.objects.into_iter().map(|it| (it.key.clone(), it)));
            empty_pages += u32::from(is_empty);
            if page.next.is_none() {
                return Ok(Timeline::all(listing.into_values().collect(), &self.damaged.lock()));
            }
            // The newest objects come last, so a part would pass for a sound, older backup.
            let is_stuck = page.next == from || (!is_empty && listing.len() == known);
            if is_stuck || empty_pages > EMPTY_PAGES_MAX {
                return Err(Error::cut_listing());
            }
            from = page.next;
        }
    }

    /// The same timeline as it is now.
    pub(crate) async fn relist(&self, timeline: &Timeline) -> Result<Timeline, Error> {
        let found = self.timelines().await?.into_iter().find(|it| it.name == timeline.name);
        found.ok_or_else(|| Error::Missing(timeline.key("")))
    }

    /// Whether it could be read, without reading it.
    pub(crate) async fn probe(&self, of: &Timeline, object: &Object) -> Result<(), Error> {
        let key = of.key(&object.name);
        insist(0, || self.store.probe(&key)).await.map_err(|it| self.unread(of, object, it))
    }

    /// Reads all of it, and keeps nothing.
    pub(crate) async fn read_back(&self, of: &Timeline, object: &Object) -> Result<(), Error> {
        if object.bytes <= snapshot::SMALL_BYTES {
            return self.read(of, object).await.map(drop);
        }
        self.download(of, object, None).await
    }

    /// What `decode` makes of its content, which is known to be right only afterwards.
    pub(crate) async fn read_snapshot<T: Send + 'static>(
        &self,
        of: &Timeline,
        object: &Object,
        decode: impl FnOnce(Box<dyn Read + Send + Sync>) -> T + Send + 'static,
    ) -> Result<T, Error> {
        if object.bytes <= snapshot::SMALL_BYTES {
            return Ok(decode(Box::new(io::Cursor::new(self.read(of, object).await?))));
        }
        let (out, pipe) = Pipe::new();
        let decoded = net::host::spawn_blocking(move || decode(Box::new(pipe)));
        self.download(of, object, Some(out)).await?;
        decoded.await.map_err(|error| Error::Member(error.to_string()))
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

    async fn read(&self, of: &Timeline, object: &Object) -> Result<Bytes, Error> {
        let key = of.key(&object.name);
        let get = || async { collect(self.store.get(&key).await?, object.bytes).await };
        let content = insist(object.bytes, get).await.map_err(|it| self.unread(of, object, it))?;
        let named = object.clone();
        let checked = compute(object.bytes, move || named.matches(&content).then_some(content));
        checked.await?.ok_or_else(|| self.reject(of, object, "has a wrong checksum"))
    }

    /// Each chunk has a deadline of its own, since the time of whoever takes them must not count.
    async fn download(
        &self,
        of: &Timeline,
        object: &Object,
        out: Option<mpsc::Sender<Bytes>>,
    ) -> Result<(), Error> {
        let (key, mut summing) = (of.key(&object.name), Summing::default());
        let unread = |fault| self.unread(of, object, fault);
        let mut chunks = in_time(0, self.store.get(&key)).await.map_err(unread)?;
        while summing.sum().bytes <= object.bytes
            && let Some(chunk) = in_time(0, chunks.try_next()).await.map_err(unread)?
        {
            summing = snapshot::summed(summing, &chunk).await?;
            if let Some(out) = &out {
                // A decoder that has given up leaves the checksum to say why.
                let _unread = out.send(chunk).await;
            }
        }
        let wrong = || self.reject(of, object, "has a wrong checksum");
        (summing.sum() == object.sum()).then_some(()).ok_or_else(wrong)
    }

    fn unread(&self, of: &Timeline, object: &Object, fault: Fault) -> Error {
        match fault {
            Fault::Archived(why) => self.reject(of, object, &format!("is archived: {why}")),
            Fault::Other(Error::Store(why)) => {
                Error::Store(format!("cannot read {}: {why}", of.key(&object.name)))
            }
            other => other.into(),
        }
    }

    /// Later listings count it as unusable.
    pub(crate) fn reject(&self, of: &Timeline, object: &Object, why: &str) -> Error {
        self.damaged.lock().insert(of.key(&object.name));
        Error::Damaged(format!("{} {why}", of.key(&object.name)))
    }

    /// How large a piece may be, as far as the store has shown.
    pub(crate) fn piece_bytes_max(&self) -> u64 {
        let limit = self.limit.lock().filter(|(_, since)| since.elapsed() < LIMIT_KEPT);
        limit.map_or(u64::MAX, |(bytes, _)| bytes)
    }

    /// Stores as many of its first entries as the store takes in one request.
    pub(crate) async fn write_beginning(
        &self,
        to: &Timeline,
        mut piece: Piece,
        time_of_day: impl Fn(u64) -> u64,
    ) -> Result<Object, Fault> {
        loop {
            let count = piece.entries.len();
            let packed = pack(to, piece.clone(), time_of_day(piece.end().time_ms)).await?;
            if count <= 1 || packed.0.bytes <= self.piece_bytes_max() {
                match self.write(to, packed).await {
                    Err(Fault::TooLarge(_)) if count > 1 => {}
                    other => return other,
                }
            }
            piece.entries.truncate(count / 2);
        }
    }

    pub(crate) async fn write_piece(
        &self,
        to: &Timeline,
        piece: Piece,
        day_ms: u64,
    ) -> Result<Object, Fault> {
        self.write(to, pack(to, piece, day_ms).await?).await
    }

    pub(crate) async fn write_snapshot(
        &self,
        to: &Timeline,
        end: (Point, u64),
        revision: u64,
        Measured { sum, chunks }: Measured,
    ) -> Result<Object, Error> {
        let object = Object::named(&to.cluster_id, Kind::Snapshot { revision }, end, sum);
        if sum.bytes <= snapshot::SMALL_BYTES {
            return Ok(self.write(to, (object, collect(chunks, sum.bytes).await?)).await?);
        }
        let key = to.key(&object.name);
        in_time(sum.bytes, self.store.put_chunks(&key, sum.bytes, chunks)).await?;
        self.damaged.lock().remove(&key);
        Ok(object)
    }

    async fn write(
        &self,
        to: &Timeline,
        (object, content): (Object, Bytes),
    ) -> Result<Object, Fault> {
        let key = to.key(&object.name);
        if let Err(fault) = insist(object.bytes, || self.store.put(&key, content.clone())).await {
            if matches!(fault, Fault::TooLarge(_)) || object.bytes > SAFE_BYTES {
                let bytes = self.piece_bytes_max().min(object.bytes / 2);
                *self.limit.lock() = Some((bytes, Instant::now()));
            }
            return Err(fault);
        }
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
        Ok(in_time(BATCH_BYTES, self.store.sweep(&of.key(""))).await?)
    }
}

/// A request that moves so many bytes, and does no harm if it arrives twice.
async fn insist<T, F: Future<Output = Result<T, Fault>>>(
    bytes: u64,
    request: impl Fn() -> F,
) -> Result<T, Fault> {
    if bytes > REPEATED_BYTES_MAX {
        return in_time(bytes, request()).await;
    }
    in_time(bytes, repeated(request)).await
}

/// One lost request must not hold up all that follow. The first goes on meanwhile, or a store that
/// is always slow would never get to answer.
async fn repeated<F: Future>(request: impl Fn() -> F) -> F::Output {
    let again = async {
        sleep(REPEAT_AFTER).await;
        request().await
    };
    tokio::select! {
        biased;
        answer = request() => answer,
        answer = again => answer,
    }
}

async fn pack(of: &Timeline, piece: Piece, day_ms: u64) -> Result<(Object, Bytes), Error> {
    let cluster_id = of.cluster_id.clone();
    let packed = compute(piece.body_bytes(), move || piece.pack(&cluster_id, day_ms)).await?;
    packed.map_err(|error| Error::Member(error.to_string()))
}

pub(crate) async fn compute<T: Send + 'static>(
    bytes: u64,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    if bytes < IN_PLACE_BYTES {
        return Ok(work());
    }
    net::host::spawn_blocking(work).await.map_err(|error| Error::Member(error.to_string()))
}
