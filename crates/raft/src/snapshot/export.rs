//! Makes a snapshot file for a backup, without the data directory: it is wanted most when that disk
//! is full, and it leaves the kept snapshots, and so the reach of the history, as they are.

use std::fmt;
use std::io::{self, Write};
use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use net::{background, host};
use tokio::sync::mpsc;

use crate::log::record::{MembershipRecord, Position};
use crate::machine::{SnapshotError, SnapshotJob};
use crate::member::Member;
use crate::replica::Replica;
use crate::snapshot::snapshot_file;
use crate::transport::wire::MetaRecord;

const CHUNK_BYTES_MAX: usize = 1 << 20;
/// How far the encoder may be ahead of whoever takes the chunks.
const CHUNKS_AHEAD: usize = 2;

/// A snapshot file that is yet to be encoded. It has the same bytes each time, so a caller that
/// must know its size or checksum first encodes it twice, and needs neither memory nor a disk.
#[must_use]
#[derive(Clone)]
pub struct Export {
    cluster: String,
    meta: MetaRecord,
    job: Arc<dyn Fn() -> Box<dyn SnapshotJob> + Send + Sync>,
}

impl Export {
    pub(crate) fn new(
        replica: &Replica,
        last: Position,
        job: Arc<dyn Fn() -> Box<dyn SnapshotJob> + Send + Sync>,
    ) -> Self {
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
    pub fn write(&self, out: &mut dyn Write) -> Result<(), SnapshotError> {
        snapshot_file::write(out, &self.cluster, self.meta.clone(), (self.job)())
    }

    /// The file in chunks of at most 1 MiB, encoded in the background as they are taken. Dropping
    /// the stream stops that. After an error, what it has given is worthless.
    pub fn chunks(&self) -> BoxStream<'static, Result<Bytes, SnapshotError>> {
        // A simulation has one thread, so its encoder cannot wait for the reader.
        let ahead = if host::is_simulated() { 1 << 20 } else { CHUNKS_AHEAD };
        let (export, (out, mut chunks)) = (self.clone(), mpsc::channel(ahead));
        let encoded = background::run("raft-export", move || export.write(&mut Chunks(out)));
        let chunks = stream::poll_fn(move |context| chunks.poll_recv(context)).map(Ok);
        let failure = encoded.into_stream().filter_map(async |ended| match ended {
            Ok(written) => written.err().map(Err),
            Err(error) => Some(Err(error.into())),
        });
        stream::select(chunks, failure).boxed()
    }
}

struct Chunks(mpsc::Sender<Bytes>);

impl Write for Chunks {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let chunk = Bytes::copy_from_slice(&bytes[..bytes.len().min(CHUNK_BYTES_MAX)]);
        let count = chunk.len();
        let is_sent = match self.0.try_send(chunk) {
            Err(mpsc::error::TrySendError::Full(chunk)) => self.0.blocking_send(chunk).is_ok(),
            other => other.is_ok(),
        };
        if is_sent { Ok(count) } else { Err(io::ErrorKind::BrokenPipe.into()) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl fmt::Debug for Export {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Export").field("last", &self.meta.last).finish_non_exhaustive()
    }
}
