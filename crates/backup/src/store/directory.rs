//! A directory as a store. Its files are for their owner alone, and a mount that hangs costs a few
//! threads, not the exit of the process.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use futures::StreamExt;
use tokio::sync::{Semaphore, mpsc, oneshot};

use super::{Chunks, Cursor, Listed, Page, Parts, Store, one_chunk};
use crate::error::{Error, Fault, with_remedy};
use crate::object::wide;
use crate::timeline::Timeline;

const THREADS_MAX: usize = 8;
const CHUNK_BYTES: u64 = 1 << 20;
const PARTIAL: &str = ".partial-";
/// By then its writer is dead.
const ABANDONED: Duration = Duration::from_secs(600);

/// Makes the names in a folder of backups durable, as far as its file system can: some network
/// mounts answer that they cannot sync a folder.
///
/// # Errors
/// When it cannot be opened, or the sync fails for another reason.
pub fn sync_folder(folder: &Path) -> io::Result<()> {
    match File::open(folder)?.sync_all() {
        Err(error) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) => {
            Ok(())
        }
        other => other,
    }
}

pub(crate) fn stored_ms(modified: SystemTime) -> u64 {
    let age = modified.duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(age.as_millis()).unwrap_or(u64::MAX)
}

#[derive(Clone)]
pub(crate) struct Directory {
    root: PathBuf,
    threads: Arc<Semaphore>,
}

impl Directory {
    pub(crate) fn new(root: &Path) -> Self {
        Self { root: Path::new(".").join(root), threads: Arc::new(Semaphore::new(THREADS_MAX)) }
    }

    /// On a thread of its own: the runtime would wait for one of its pool before it ends.
    async fn run<T: Send + 'static>(
        &self,
        key: &str,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Fault> {
        let (path, (done, result)) = (self.root.join(key), oneshot::channel());
        let permit = Arc::clone(&self.threads).acquire_owned().await;
        let thread = std::thread::Builder::new().name("backup-file".into()).spawn(move || {
            let _nobody_waits = done.send(work(&path));
            drop(permit);
        });
        let result = async { thread.map(|_| result)?.await.map_err(io::Error::other)? };
        result.await.map_err(|error| explain(key, &error).into())
    }
}

#[tonic::async_trait]
impl Store for Directory {
    async fn list(&self, folder: &str, _: Option<&Cursor>) -> Result<Page, Fault> {
        let outer = folder.to_owned();
        let list = move |path: &Path| {
            let mut listing = Vec::new();
            for (inner, found) in entries(path)? {
                if !found.is_dir() || Timeline::named(&inner).is_none() {
                    continue;
                }
                for (name, file) in entries(&path.join(&inner))? {
                    let stored_ms = stored_ms(file.modified()?);
                    if file.is_file() && !name.starts_with(PARTIAL) {
                        let key = format!("{outer}/{inner}/{name}");
                        listing.push(Listed { key, bytes: file.len(), stored_ms });
                    }
                }
            }
            Ok(Page { objects: listing, next: None })
        };
        self.run(folder, list).await
    }

    async fn get(&self, key: &str) -> Result<Chunks, Fault> {
        let (first, file) = self.run(key, |path| read_chunk(File::open(path)?)).await?;
        let (store, key) = (self.clone(), key.to_owned());
        let rest = futures::stream::try_unfold(file, move |file| {
            let (store, key) = (store.clone(), key.clone());
            async move {
                let Some(file) = file else { return Ok(None) };
                store.run(&key, |_| read_chunk(file)).await.map(Some)
            }
        });
        Ok(one_chunk(first).chain(rest).boxed())
    }

    async fn probe(&self, key: &str) -> Result<(), Fault> {
        self.run(key, |path| File::open(path)?.read(&mut [0]).map(drop)).await
    }

    async fn put(&self, key: &str, content: Bytes) -> Result<(), Fault> {
        self.put_chunks(key, wide(content.len()), one_chunk(content)).await
    }

    async fn put_chunks(&self, key: &str, bytes: u64, chunks: Chunks) -> Result<(), Fault> {
        let (folder, name) = key.rsplit_once('/').unwrap_or(("", key));
        let (name, (out, mut sent)) = (name.to_owned(), mpsc::channel::<Bytes>(1));
        let write = move |folder: &Path| {
            let mut file = tempfile::Builder::new().prefix(PARTIAL).tempfile_in(folder)?;
            let mut written = 0;
            while written < bytes {
                let chunk = sent.blocking_recv().ok_or(ErrorKind::UnexpectedEof)?;
                file.as_file_mut().write_all(&chunk)?;
                written += wide(chunk.len());
                // The log may be on this disk, and its syncs would wait behind the whole snapshot.
                if written < bytes && can_sync_in_steps(file.as_file()) {
                    file.as_file().sync_data()?;
                }
            }
            file.as_file().sync_all()?;
            file.persist(folder.join(name))?;
            sync_folder(folder)
        };
        let feed = async move {
            let (mut parts, mut left) = (Parts::new(chunks), bytes);
            while left > 0 && out.send(parts.next(left.min(CHUNK_BYTES)).await?).await.is_ok() {
                left = left.saturating_sub(CHUNK_BYTES);
            }
            Ok(())
        };
        tokio::try_join!(biased; feed, self.run(folder, write)).map(drop)
    }

    async fn delete(&self, keys: Vec<String>) -> Result<(), Fault> {
        self.run("", move |root| keys.iter().try_for_each(|key| remove(&root.join(key)))).await
    }

    async fn make_folder_for(&self, key: &str) -> Result<(), Fault> {
        let make = |path: &Path| {
            let missing = path.ancestors().skip(1).take_while(|dir| !dir.exists()).count();
            path.parent().map_or(Ok(()), fs::create_dir_all)?;
            path.ancestors().skip(2).take(missing).try_for_each(sync_folder)
        };
        self.run(key, make).await
    }

    async fn sweep(&self, folder: &str) -> Result<(), Fault> {
        let sweep = |path: &Path| {
            for (name, file) in entries(path)? {
                let is_old = file.modified()?.elapsed().is_ok_and(|age| age > ABANDONED);
                if is_old && name.starts_with(PARTIAL) {
                    remove(&path.join(name))?;
                }
            }
            Ok(())
        };
        self.run(folder, sweep).await
    }
}

/// A bucket that is mounted with FUSE may upload the whole file again for each sync.
#[cfg(target_os = "linux")]
fn can_sync_in_steps(file: &File) -> bool {
    const FUSE_SUPER_MAGIC: rustix::fs::FsWord = 0x6573_5546;
    rustix::fs::fstatfs(file).is_ok_and(|it| it.f_type != FUSE_SUPER_MAGIC)
}

#[cfg(not(target_os = "linux"))]
const fn can_sync_in_steps(_: &File) -> bool {
    false
}

fn explain(key: &str, error: &io::Error) -> Error {
    let remedy = match error.kind() {
        ErrorKind::NotFound => return Error::Missing(key.to_owned()),
        ErrorKind::PermissionDenied => {
            "give the directory and all in it to the user that runs Quorate, who needs the same \
             numeric id on every machine"
        }
        ErrorKind::ReadOnlyFilesystem => {
            "mount the directory for writing; under systemd, add it to `ReadWritePaths`"
        }
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
            "make room in the directory, or lower `backup.keep_bytes`"
        }
        _ => return Error::Store(error.to_string()),
    };
    Error::Store(with_remedy(&error.to_string(), remedy))
}

/// Shorter than [`CHUNK_BYTES`] only at the end, and then without the file.
fn read_chunk(file: File) -> io::Result<(Bytes, Option<File>)> {
    let bytes = file.metadata()?.len().min(CHUNK_BYTES);
    let mut chunk = Vec::with_capacity(usize::try_from(bytes).unwrap_or(0));
    let count = (&file).take(CHUNK_BYTES).read_to_end(&mut chunk)?;
    Ok((chunk.into(), (wide(count) == CHUNK_BYTES).then_some(file)))
}

/// Without those that vanish meanwhile, and links that lead nowhere.
fn entries(folder: &Path) -> io::Result<Vec<(String, fs::Metadata)>> {
    let mut found = Vec::new();
    for entry in if_present(fs::read_dir(folder))?.into_iter().flatten() {
        let entry = entry?;
        let metadata = if_present(entry.path().metadata().or_else(|_| entry.metadata()))?;
        found.extend(metadata.map(|it| (entry.file_name().to_string_lossy().into_owned(), it)));
    }
    Ok(found)
}

fn remove(file: &Path) -> io::Result<()> {
    if_present(fs::remove_file(file)).map(drop)
}

fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}
