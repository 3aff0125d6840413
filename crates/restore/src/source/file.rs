//! A backup that is to be read from a file, standard input or a pipe, and why one cannot be.

use std::fs::File;
use std::io::{self, BufReader, IsTerminal, Read, Seek};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use etcd_file::{is_database, unpacker};
use raft::offline::read_snapshot;
use raft::{OfflineError, RestoreError};
use remedy::{Code, Problem};

use crate::Backup;

const DESCRIPTORS: &str = if cfg!(target_os = "linux") { "/proc/self/fd" } else { "/dev/fd" };
/// How each of our snapshots begins.
const MAGIC: &[u8] = b"QRR1";

/// Why a file or directory of ours cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The directory or file cannot be opened.
    #[error(transparent)]
    Open(#[from] OfflineError),
    /// The state in a snapshot cannot be read.
    #[error("{}: {source}", .path.display())]
    State { path: PathBuf, source: RestoreError },
    /// The directory has no snapshot.
    #[error("{}: no snapshot file found", .dir.display())]
    NoSnapshot { dir: PathBuf },
}

type Stream = Box<dyn Read + Send + Sync>;

/// What was named, ready to be read.
pub(crate) struct Input {
    given: PathBuf,
    content: Content,
}

enum Content {
    InPlace,
    /// A backup of ours, which is read as it arrives.
    Stream(Stream),
    /// Anything else that came through a pipe: its reader has to seek.
    Copy(File),
}

impl Error {
    /// Whether what is there is damaged, as opposed to not there or in use.
    #[must_use]
    pub const fn is_integrity(&self) -> bool {
        matches!(self, Self::Open(OfflineError::Damaged { .. }) | Self::State { .. })
            && !matches!(self, Self::State { source: RestoreError::Memory(_), .. })
    }

    /// Whether what was named does not exist.
    #[must_use]
    pub fn is_missing(&self) -> bool {
        match self {
            Self::Open(OfflineError::Io { source, .. }) => source.kind() == io::ErrorKind::NotFound,
            Self::NoSnapshot { .. } => true,
            Self::Open(_) | Self::State { .. } => false,
        }
    }
}

impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        let code = match &error {
            error if error.is_integrity() => Code::Integrity,
            error if error.is_missing() => Code::NotFound,
            _ => Code::Conflict,
        };
        Self::new(code, error.to_string())
    }
}

/// Whether it is `-` or a pipe.
#[must_use]
pub fn is_stream(path: &Path) -> bool {
    input::file::is_stdin(path) || path.metadata().is_ok_and(|found| found.file_type().is_fifo())
}

/// Gives `reader` a path in which it can seek.
///
/// # Errors
/// What `reader` returns, or what the file is instead of a backup.
pub fn read<T>(given: &Path, reader: impl FnOnce(&Path) -> Result<T, Error>) -> Result<T, Problem> {
    Input::open(given)?.read(reader)
}

impl Input {
    pub(crate) fn open(given: &Path) -> Result<Self, Problem> {
        if input::file::is_stdin(given) && io::stdin().is_terminal() {
            let reason = "`-` reads a backup from standard input, which is a terminal";
            return Err(Problem::usage(reason));
        }
        let content =
            if is_stream(given) { Content::of_stream(given) } else { Ok(Content::InPlace) };
        Ok(Self { given: given.to_owned(), content: content.map_err(|it| uncopied(given, &it))? })
    }

    pub(crate) fn is_of_etcd(&self) -> bool {
        match &self.content {
            Content::InPlace => is_database(&self.given),
            Content::Stream(_) => false,
            Content::Copy(copy) => is_database(Path::new(&path_of(copy))),
        }
    }

    /// The state in a backup file, which must have the revision `at`.
    pub(crate) fn backup(self, at: Option<u64>) -> Result<Backup, Problem> {
        let Content::Stream(stream) = self.content else {
            return self.read(|path| Backup::read(path, at));
        };
        let backup = read_snapshot(BufReader::new(stream)).and_then(Backup::of_snapshot);
        let backup = backup.map_err(|source| Error::State { path: self.given.clone(), source })?;
        Ok(backup.at(&self.given, at)?)
    }

    /// Errors name what was given, and not its copy.
    pub(crate) fn with_path<T>(
        self,
        reader: impl FnOnce(&Path) -> Result<T, Problem>,
    ) -> Result<T, Problem> {
        let copy = match self.content {
            Content::InPlace => return reader(&self.given),
            Content::Stream(stream) => spool(stream).map_err(|it| uncopied(&self.given, &it))?,
            Content::Copy(copy) => copy,
        };
        let path = path_of(&copy);
        reader(Path::new(&path)).map_err(|Problem { code, reason }| Problem {
            code,
            reason: reason.replace(&path, &self.given.display().to_string()),
        })
    }

    fn read<T>(self, reader: impl FnOnce(&Path) -> Result<T, Error>) -> Result<T, Problem> {
        self.with_path(|path| reader(path).map_err(|error| explained(path, error)))
    }
}

impl Content {
    fn of_stream(given: &Path) -> io::Result<Self> {
        let mut stream: Stream = match input::file::is_stdin(given) {
            true => Box::new(io::stdin()),
            false => Box::new(File::open(given)?),
        };
        let mut head = Vec::new();
        stream.by_ref().take(4).read_to_end(&mut head)?;
        let is_ours = head == MAGIC;
        let whole = Box::new(io::Cursor::new(head).chain(stream));
        if is_ours { Ok(Self::Stream(whole)) } else { spool(whole).map(Self::Copy) }
    }
}

fn explained(path: &Path, error: Error) -> Problem {
    let name = path.display();
    match unpacker(path) {
        Some(unpack) => Problem::usage(format!(
            "{name} is compressed: pipe it through `{unpack}`, and give `-` as the file"
        )),
        None if is_database(path) => Problem::usage(format!(
            "{name} is a snapshot of etcd: `quorate backup restore` checks it with --dry-run, and \
             restores it, as does `quorate etcd import --file`"
        )),
        None => error.into(),
    }
}

fn uncopied(given: &Path, error: &io::Error) -> Problem {
    Problem::new(Code::Failed, format!("{}: cannot be copied: {error}", given.display()))
}

fn path_of(copy: &File) -> String {
    format!("{DESCRIPTORS}/{}", copy.as_raw_fd())
}

/// The copy has no name, so nothing is left behind however the command exits.
fn spool(mut stream: Stream) -> io::Result<File> {
    let copy = tempfile::tempfile();
    // A container with a read-only root has no directory for it.
    #[cfg(target_os = "linux")]
    let copy = copy.or_else(|_| {
        rustix::fs::memfd_create("backup", rustix::fs::MemfdFlags::CLOEXEC).map(File::from)
    });
    let mut copy = copy?;
    io::copy(&mut stream, &mut copy)?;
    copy.rewind().map(|()| copy)
}
