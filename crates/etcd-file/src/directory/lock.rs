//! Keeps etcd off its files, and finds one that runs.

use std::path::Path;
use std::sync::Arc;

use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::io::Errno;

use super::{Directory, log_folder};
use crate::error::{Cause, Error};
use crate::log::numbered;
use crate::recognise;
use crate::source::Source;

/// No etcd can start while this exists. The lock on the log, which matters if the database is
/// gone, ends as soon as this process closes that file anywhere else: take it anew after reading.
#[derive(Debug)]
pub struct Lock {
    _files: [Option<Arc<Source>>; 2],
}

impl Lock {
    /// Files that cannot be opened are left out.
    ///
    /// # Errors
    /// When etcd runs.
    pub fn take(member: &Path, wal: Option<&Path>) -> Result<Self, Error> {
        let database = match recognise::lock(&Directory::database(member)) {
            Err(error) if matches!(error.cause, Cause::InUse) => return Err(error),
            locked => locked.ok(),
        };
        let last = numbered(&log_folder(member, wal), ".wal").unwrap_or_default().pop();
        let log = last.and_then(|(_, path)| Source::open(&path).ok());
        if let Some(log) = &log
            && fcntl_lock(&log.file, FlockOperation::NonBlockingLockShared) == Err(Errno::AGAIN)
        {
            return Err(Cause::InUse.at(&log.path));
        }
        Ok(Self { _files: [database, log] })
    }
}
