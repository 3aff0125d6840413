//! etcd's files, opened for reading, and places in them. Values are not held in memory: they stay
//! in the database or the log until they are asked for.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

use crate::error::{Cause, Error, damaged};
use crate::{narrow, wide};

/// What a disk writes, or loses, as a whole.
pub(crate) const SECTOR_BYTES: u64 = 512;
pub(crate) const WINDOW_BYTES: u64 = 1 << 16;

#[derive(Debug)]
pub(crate) struct Source {
    pub(crate) path: PathBuf,
    pub(crate) file: File,
    pub(crate) length: u64,
}

/// Bytes of a file, with their place.
#[derive(Clone)]
pub(crate) struct Extent {
    source: Arc<Source>,
    pub(crate) offset: u64,
    pub(crate) bytes: Bytes,
}

/// Two are equal if their lengths and checksums are.
#[derive(Clone, Debug)]
pub(crate) struct Value {
    source: Arc<Source>,
    offset: u64,
    length: u32,
    pub(crate) crc: u32,
}

/// Serves small reads from a large one, whether they move forwards or backwards.
#[derive(Default)]
pub(crate) struct Window(Option<Extent>);

impl Source {
    pub(crate) fn open(path: &Path) -> Result<Arc<Self>, Error> {
        let found = path.metadata().map_err(Error::io(path))?;
        if !found.is_file() {
            let what = if found.is_dir() { "a directory" } else { "a pipe or device" };
            return Err(Cause::Foreign(what).at(path));
        }
        let file = File::open(path).map_err(Error::io(path))?;
        Ok(Arc::new(Self { path: path.to_owned(), file, length: found.len() }))
    }

    /// Fewer bytes at the end of the file.
    pub(crate) fn read(self: &Arc<Self>, offset: u64, length: u64) -> Result<Extent, Error> {
        let mut bytes = vec![0; narrow(length.min(self.length.saturating_sub(offset)))];
        self.file.read_exact_at(&mut bytes, offset).map_err(Error::io(&self.path))?;
        Ok(Extent { source: self.clone(), offset, bytes: bytes.into() })
    }

    pub(crate) fn name(&self) -> String {
        self.path.file_name().unwrap_or_default().display().to_string()
    }
}

impl Extent {
    /// Fewer bytes at its end.
    pub(crate) fn part(&self, start: usize, length: usize) -> Self {
        let [start, end] = [start, start.saturating_add(length)].map(|it| it.min(self.bytes.len()));
        let (source, offset) = (self.source.clone(), self.offset + wide(start));
        Self { source, offset, bytes: self.bytes.slice(start..end) }
    }

    /// `field` is of a message that was decoded from these bytes, which prost does without a copy.
    pub(crate) fn offset_of(&self, field: &Bytes) -> u64 {
        let start = field.first().and_then(|first| self.bytes.element_offset(first));
        self.offset + wide(start.unwrap_or(0))
    }

    pub(crate) fn value(&self, field: &Bytes) -> Value {
        Value {
            source: self.source.clone(),
            offset: self.offset_of(field),
            length: u32::try_from(field.len()).unwrap_or(u32::MAX),
            crc: crc32c::crc32c(field),
        }
    }

    pub(crate) fn end(&self) -> u64 {
        self.offset + wide(self.bytes.len())
    }
}

impl Value {
    pub(crate) fn load(&self) -> Result<Bytes, Error> {
        let bytes = self.source.read(self.offset, self.length.into())?.bytes;
        if crc32c::crc32c(&bytes) != self.crc {
            return Err(damaged("it changed while it was being read").at(&self.source.path));
        }
        Ok(bytes)
    }
}

impl PartialEq for Value {
    fn eq(&self, other: &Self) -> bool {
        (self.length, self.crc) == (other.length, other.crc)
    }
}

impl Window {
    /// As [`Source::read`].
    pub(crate) fn read(
        &mut self,
        source: &Arc<Source>,
        offset: u64,
        length: u64,
    ) -> Result<Extent, Error> {
        let end = offset.saturating_add(length).min(source.length).max(offset);
        let size = (end - offset).max(WINDOW_BYTES);
        let held = match self.0.take().filter(|it| Arc::ptr_eq(&it.source, source)) {
            Some(held) if offset < held.offset => source.read(end.saturating_sub(size), size)?,
            Some(held) if end <= held.end() => held,
            _ => source.read(offset, size)?,
        };
        let held = self.0.insert(held);
        Ok(held.part(narrow(offset - held.offset), narrow(length)))
    }
}

pub(crate) fn is_zero(bytes: &[u8]) -> bool {
    static ZEROS: [u8; 4096] = [0; _];
    bytes.chunks(ZEROS.len()).all(|chunk| ZEROS.starts_with(chunk))
}
