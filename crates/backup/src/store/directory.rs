//! A directory as a store. Its files are for their owner alone, and a mount that hangs costs a few
//! threads, not the exit of the process.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use tokio::sync::{Semaphore, oneshot};

use super::{Listed, Store};
use crate::error::Error;
use crate::timeline::Timeline;

const THREADS_MAX: usize = 8;
const PARTIAL: &str = ".partial-";
/// By then its writer is dead.
const ABANDONED: Duration = Duration::from_secs(600);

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
    ) -> Result<T, Error> {
        let (path, (done, result)) = (self.root.join(key), oneshot::channel());
        let permit = Arc::clone(&self.threads).acquire_owned().await;
        let thread = std::thread::Builder::new().name("backup-file".into()).spawn(move || {
            let _nobody_waits = done.send(work(&path));
            drop(permit);
        });
        let result = async { thread.map(|_| result)?.await.map_err(io::Error::other)? };
        result.await.map_err(|error: io::Error| match error.kind() {
            ErrorKind::NotFound => Error::Missing(key.to_owned()),
            _ => Error::Store(error.to_string()),
        })
    }
}

#[tonic::async_trait]
impl Store for Directory {
    async fn list(&self, folder: &str) -> Result<Vec<Listed>, Error> {
        let outer = folder.to_owned();
        let list = move |path: &Path| {
            let mut listing = Vec::new();
            for (inner, found) in entries(path)? {
                if !found.is_dir() || Timeline::named(&inner).is_none() {
                    continue;
                }
                for (name, file) in entries(&path.join(&inner))? {
                    let age = file.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
                    let stored_ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
                    if file.is_file() && !name.starts_with(PARTIAL) {
                        let key = format!("{outer}/{inner}/{name}");
                        listing.push(Listed { key, bytes: file.len(), stored_ms });
                    }
                }
            }
            Ok(listing)
        };
        self.run(folder, list).await
    }

    async fn get(&self, key: &str, bytes_max: u64) -> Result<Bytes, Error> {
        let read = move |path: &Path| match path.metadata()?.len() > bytes_max {
            true => Ok(Bytes::new()),
            false => fs::read(path).map(Bytes::from),
        };
        self.run(key, read).await
    }

    async fn put(&self, key: &str, content: Bytes) -> Result<(), Error> {
        let (folder, name) = key.rsplit_once('/').unwrap_or(("", key));
        let name = name.to_owned();
        let write = move |folder: &Path| {
            let mut file = tempfile::Builder::new().prefix(PARTIAL).tempfile_in(folder)?;
            file.as_file_mut().write_all(&content)?;
            file.as_file().sync_all()?;
            file.persist(folder.join(name))?;
            File::open(folder)?.sync_all()
        };
        self.run(folder, write).await
    }

    async fn delete(&self, keys: Vec<String>) -> Result<(), Error> {
        self.run("", move |root| keys.iter().try_for_each(|key| remove(&root.join(key)))).await
    }

    async fn make_folder_for(&self, key: &str) -> Result<(), Error> {
        let make = |path: &Path| {
            let missing = path.ancestors().skip(1).take_while(|dir| !dir.exists()).count();
            path.parent().map_or(Ok(()), fs::create_dir_all)?;
            path.ancestors().skip(2).take(missing).try_for_each(|dir| File::open(dir)?.sync_all())
        };
        self.run(key, make).await
    }

    async fn sweep(&self, folder: &str) -> Result<(), Error> {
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
