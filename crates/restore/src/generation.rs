//! The file beside the backups that has the last generation as which one of them was restored. A
//! backup itself cannot know, and the group that did may be gone.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::{fs, io};

use backup::{GENERATION_NOTE as NAME, Location, Repository};
use remedy::{Code, Problem};
use state::epoch::Revision;

/// The last generation that a group can have.
pub const GENERATION_MAX: u16 = Revision::GENERATION_MAX;

/// Where that file is.
pub enum Record {
    Folder(PathBuf),
    Bucket(Repository),
    Pipe,
}

impl Record {
    pub(crate) fn at(location: &Location) -> Self {
        match location {
            Location::Directory(dir) => Self::Folder(dir.clone()),
            Location::Bucket(_) => Self::Bucket(Repository::open(location)),
        }
    }

    /// # Errors
    /// When the file cannot be read, or holds no number.
    pub async fn read(&self) -> Result<u16, Problem> {
        let unreadable = |why: &dyn std::fmt::Display| {
            let remedy = "correct it, or give --generation";
            Problem::new(Code::Conflict, format!("{}: {why}; {remedy}", self.path().display()))
        };
        let content = match self {
            Self::Folder(_) => match fs::read(self.path()) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => None,
                other => Some(other.map_err(|error| unreadable(&error))?),
            },
            Self::Bucket(bucket) => {
                bucket.read_note(NAME).await.map_err(|error| unreadable(&error))?.map(Vec::from)
            }
            Self::Pipe => None,
        };
        let Some(content) = content else { return Ok(0) };
        let number =
            String::from_utf8_lossy(&content).trim_start_matches('\u{feff}').trim().parse();
        number.map_err(|_| unreadable(&"it must hold the last generation, as a number"))
    }

    /// # Errors
    /// When it cannot be written, with what the next restore needs instead.
    pub async fn note(&self, generation: u16) -> Result<(), String> {
        let next = generation + 1;
        let advised = |why| format!("{why}: give the next restore `--generation {next}`");
        self.write(generation).await.map_err(advised)
    }

    async fn write(&self, generation: u16) -> Result<(), String> {
        let text = format!("{generation}\n");
        let written = match self {
            Self::Folder(folder) => replace(folder, &text).map_err(|error| error.to_string()),
            Self::Bucket(it) => it.write_note(NAME, text).await.map_err(|error| error.to_string()),
            Self::Pipe => return Err("no generation can be noted beside a pipe".into()),
        };
        written.map_err(|error| format!("{} cannot be written ({error})", self.path().display()))
    }

    fn path(&self) -> PathBuf {
        match self {
            Self::Folder(folder) => folder.join(NAME),
            Self::Bucket(_) | Self::Pipe => NAME.into(),
        }
    }
}

/// Whole or not at all, and readable by whoever restores next.
fn replace(folder: &Path, text: &str) -> io::Result<()> {
    let mut file = tempfile::Builder::new().make_in(folder, |path| fs::File::create_new(path))?;
    file.write_all(text.as_bytes())?;
    file.as_file().sync_all()?;
    file.persist(folder.join(NAME)).map(drop).map_err(|failed| failed.error)
}
