//! The files of another program, in a directory or a bucket that is spelled and authorised as a
//! backup's is. They can only be listed and read.

use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;

use futures::TryStreamExt;
use tokio::sync::mpsc;
use walkdir::cursor::{Cursor, CursorEntry};

use crate::error::Error;
use crate::location::Location;
use crate::repository::{BATCH_BYTES, EMPTY_PAGES_MAX};
pub use crate::store::Listed;
use crate::store::{Bucket, Directory, Store, Variables, in_time, stored_ms};

const PAGE_FILES: usize = 1_000;
/// At the top of a file system, and closed to all but root.
const LOST_AND_FOUND: &str = "lost+found";

/// See the head of the file.
#[derive(Clone)]
pub struct Files {
    location: Location,
    store: Arc<dyn Store>,
}

impl Files {
    /// Makes no request.
    #[must_use]
    pub fn open(location: &Location) -> Self {
        let store: Arc<dyn Store> = match location {
            Location::Directory(path) => Arc::new(Directory::new(path)),
            Location::Bucket(address) => Arc::new(Bucket::new(address, &Variables::of_process())),
        };
        Self { location: location.clone(), store }
    }

    #[must_use]
    pub const fn location(&self) -> &Location {
        &self.location
    }

    /// Hands out every file at any depth below `folder`, which may be empty, in pages and in any
    /// order. A file that exists from the beginning of the call to its end is among them.
    ///
    /// # Errors
    /// [`Error::Missing`] if the directory or bucket does not exist, which `folder` need not. Any
    /// other if the listing is not whole.
    pub async fn list(
        &self,
        folder: &str,
        take: &mut (dyn FnMut(Vec<Listed>) + Send),
    ) -> Result<(), Error> {
        let listed = match &self.location {
            Location::Directory(root) => list_directory(root, folder, take).await,
            Location::Bucket(_) => self.list_bucket(folder, take).await,
        };
        listed.map_err(|error| match error.is_missing_bucket() {
            true => Error::Missing(self.location.to_string()),
            false => error,
        })
    }

    /// The beginning of a file: so many bytes or more, unless it is shorter. None: it is gone.
    ///
    /// # Errors
    /// When it cannot be read.
    pub async fn head(&self, key: &str, bytes: usize) -> Result<Option<Vec<u8>>, Error> {
        let read = async {
            let (mut chunks, mut head) = (self.store.get(key).await?, Vec::new());
            while head.len() < bytes
                && let Some(chunk) = chunks.try_next().await?
            {
                head.extend_from_slice(&chunk);
            }
            Ok(head)
        };
        match in_time(0, read).await.map_err(Error::from) {
            Err(Error::Missing(_)) => Ok(None),
            other => other.map(Some),
        }
    }

    async fn list_bucket(
        &self,
        folder: &str,
        take: &mut (dyn FnMut(Vec<Listed>) + Send),
    ) -> Result<(), Error> {
        let (mut from, mut first, mut empty_pages) = (None, None, 0);
        loop {
            let page = in_time(BATCH_BYTES, self.store.list(folder, from.as_ref())).await?;
            let head = page.objects.first().map(|it| it.key.clone());
            empty_pages += u32::from(head.is_none());
            let is_stuck = (head.is_some() && head == first)
                || (page.next.is_some() && page.next == from)
                || empty_pages > EMPTY_PAGES_MAX;
            if is_stuck {
                return Err(Error::Store("the store cuts its listing short".into()));
            }
            take(page.objects);
            if page.next.is_none() {
                return Ok(());
            }
            (from, first) = (page.next, head);
        }
    }
}

/// On a thread of its own, so that a mount that hangs does not keep the process from ending.
async fn list_directory(
    root: &Path,
    folder: &str,
    take: &mut (dyn FnMut(Vec<Listed>) + Send),
) -> Result<(), Error> {
    let (root, folder, (out, mut pages)) = (root.to_owned(), folder.to_owned(), mpsc::channel(4));
    let walker = std::thread::Builder::new().name("list-files".into()).spawn(move || {
        let end = walk(&root, &folder, &|page| out.blocking_send(Ok(Some(page))).is_ok());
        let _nobody_waits = out.blocking_send(end.map(|()| None));
    });
    walker.map_err(|error| Error::Store(error.to_string()))?;
    loop {
        let next = async {
            let page = pages.recv().await;
            Ok(page.unwrap_or_else(|| Err(Error::Store("the listing broke off".into())))?)
        };
        let Some(page) = in_time(BATCH_BYTES, next).await? else { return Ok(()) };
        take(page);
    }
}

/// Ends early when `send` returns false.
fn walk(root: &Path, folder: &str, send: &dyn Fn(Vec<Listed>) -> bool) -> Result<(), Error> {
    if let Err(error) = root.read_dir() {
        return Err(match error.kind() {
            ErrorKind::NotFound => Error::Missing(root.display().to_string()),
            _ => Error::Store(format!("{}: {error}", root.display())),
        });
    }
    let mut cursor = Cursor::builder().follow_links(true).build(root.join(folder));
    let mut page = Vec::new();
    for count in 1.. {
        let Some(entry) = cursor.next() else { break };
        let is_closed = entry.as_ref().is_ok_and(|it| {
            it.dir_entry().file_name() == LOST_AND_FOUND && it.dir_entry().file_type().is_dir()
        });
        match entry.map_err(io::Error::from).and_then(|entry| listed(root, &entry)) {
            Ok(_) if is_closed => cursor.skip_current_dir(),
            Ok(file) => page.extend(file),
            // Its program has deleted it meanwhile.
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(Error::Store(error.to_string())),
        }
        // Folders count too, so that a long run of empty ones does not pass for a hung mount.
        if count % PAGE_FILES == 0 && !send(std::mem::take(&mut page)) {
            return Ok(());
        }
    }
    send(page);
    Ok(())
}

fn listed(root: &Path, found: &CursorEntry<'_>) -> io::Result<Option<Listed>> {
    let entry = found.dir_entry();
    let path = entry.path().strip_prefix(root).ok().filter(|_| entry.file_type().is_file());
    let (Some(path), Some(parent)) = (path, found.parent()) else { return Ok(None) };
    // Asked of the open folder, so that the kernel does not resolve the whole path for each file.
    let (key, file) = (path.to_string_lossy().into_owned(), parent.metadata(entry.file_name())?);
    Ok(Some(Listed { key, bytes: file.len(), stored_ms: stored_ms(file.modified()?) }))
}
