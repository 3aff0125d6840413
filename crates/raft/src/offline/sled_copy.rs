//! Opens a store of sled without changing it. sled writes when it opens, so it gets a copy.
//! Called by `directory.rs`.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use crate::error::OfflineError;
use crate::log::backend::LogError;
use crate::log::sled::SledLog;

/// A folder that only its owner may read, and that is removed when this is dropped.
struct Scratch(PathBuf);

/// The store in `dir`, or what sled has against it. The copy has no name any more when this
/// returns: however the command ends, no values are left behind.
pub(super) fn open(dir: &Path, data: &Path) -> Result<Result<SledLog, LogError>, OfflineError> {
    let failed = |source| OfflineError::Io { file: dir.to_owned(), source };
    // A container often has nothing to write to but the volume with its data.
    let scratch = Scratch::within(&std::env::temp_dir()).or_else(|_| Scratch::within(data));
    let scratch = scratch.map_err(|error| {
        let remedy = "set TMPDIR to a folder that can be written";
        OfflineError::Refused(format!("{} cannot be copied ({error}): {remedy}", dir.display()))
    })?;
    let copy = scratch.0.join("store");
    if dir.try_exists().map_err(failed)? {
        copy_all(dir, &copy).map_err(failed)?;
    }
    Ok(SledLog::open(&copy))
}

impl Scratch {
    fn within(parent: &Path) -> io::Result<Self> {
        let mut random = [0_u8; 8];
        getrandom::fill(&mut random).map_err(io::Error::other)?;
        let path = parent.join(format!("quorate-inspect-{}", hex::encode(random)));
        DirBuilder::new().mode(0o700).create(&path)?;
        Ok(Self(path))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // Nobody relies on what stays, and nobody else can read it.
        let _ = fs::remove_dir_all(&self.0);
    }
}

fn copy_all(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_all(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}
