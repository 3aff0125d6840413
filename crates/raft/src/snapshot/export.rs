//! Makes a snapshot file for a backup, without the data directory: it is wanted most when that disk
//! is full, and it leaves the kept snapshots, and so the reach of the history, as they are.

use std::fmt;
use std::io::Write;

use bytes::Bytes;

use crate::log::record::{MembershipRecord, Position};
use crate::machine::{SnapshotError, SnapshotJob};
use crate::member::Member;
use crate::replica::Replica;
use crate::snapshot::snapshot_file;
use crate::transport::wire::MetaRecord;
use net::background;

/// A snapshot file that is yet to be encoded.
#[must_use]
pub struct Export {
    cluster: String,
    meta: MetaRecord,
    job: Box<dyn SnapshotJob>,
}

impl Export {
    pub(crate) fn new(replica: &Replica, last: Position, job: Box<dyn SnapshotJob>) -> Self {
        let voters = replica.status.seats().into_iter().filter(|seat| seat.voter);
        let voters: Vec<Member> = voters.map(|seat| seat.member).collect();
        let membership = MembershipRecord::voting(&voters);
        let meta = MetaRecord { last: Some(last), membership_at: Some(last), membership };
        let cluster = replica.dir.cluster().map(|id| id.to_string()).unwrap_or_default();
        Self { cluster, meta, job }
    }

    /// Blocks, and holds only one section in memory at a time.
    ///
    /// # Errors
    /// When the state cannot be encoded, or a write fails.
    pub fn write(self, out: &mut dyn Write) -> Result<(), SnapshotError> {
        snapshot_file::write(out, &self.cluster, self.meta, self.job)
    }

    /// The whole file, for a caller that must know its size or checksum before sending it.
    ///
    /// # Errors
    /// When the state cannot be encoded.
    pub async fn into_bytes(self) -> Result<Bytes, SnapshotError> {
        let write = move || {
            let mut file = Vec::new();
            self.write(&mut file).map(|()| file.into())
        };
        background::run("raft-export", write).await?
    }
}

impl fmt::Debug for Export {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Export").field("last", &self.meta.last).finish_non_exhaustive()
    }
}
