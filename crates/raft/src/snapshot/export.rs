//! Makes a snapshot file for a backup, without the data directory: it is wanted most when that disk
//! is full, and it leaves the kept snapshots, and so the reach of the history, as they are.

use std::fmt;
use std::io::{self, Write};
use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use memory::Reader;
use net::{background, host};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use crate::log::record::{MembershipRecord, Position};
use crate::machine::{SnapshotError, SnapshotJob};
use crate::member::Member;
use crate::replica::Replica;
use crate::snapshot::snapshot_file;
use crate::snapshot::yielding::Yielding;
use crate::transport::wire::MetaRecord;

const CHUNK_BYTES_MAX: usize = 1 << 20;
/// How far the encoder may be ahead of whoever takes the chunks.
const CHUNKS_AHEAD: usize = 2;

type MakeJob = Arc<dyn Fn() -> Box<dyn SnapshotJob> + Send + Sync>;

/// A snapshot file that is yet to be encoded. It has the same bytes each time, so a caller that
/// must know its size or checksum first encodes it twice, and needs neither memory nor a disk.
#[must_use]
#[derive(Clone)]
pub struct Export {
    cluster: String,
    meta: MetaRecord,
    /// None once the reader is ended, even if nobody looks at this export.
    job: Arc<Mutex<Option<MakeJob>>>,
    reader: Arc<Reader>,
    _letting_go: Arc<AbortOnDropHandle<()>>,
}

impl Export {
    pub(crate) fn new(replica: &Replica, last: Position, job: MakeJob) -> Self {
        let voters = replica.status.seats().into_iter().filter(|seat| seat.voter);
        let voters: Vec<Member> = voters.map(|seat| seat.member).collect();
        let membership = MembershipRecord::voting(&voters);
        let meta = MetaRecord { last: Some(last), membership_at: Some(last), membership };
        let cluster = replica.dir.cluster().map(|id| id.to_string()).unwrap_or_default();
        let (job, reader) =
            (Arc::new(Mutex::new(Some(job))), Arc::new(replica.options.budget.reader()));
        let (kept, ending) = (Arc::clone(&job), Arc::clone(&reader));
        let letting_go = host::spawn(async move {
            ending.ended().await;
            let job = kept.lock().take();
            let _exiting = host::spawn_blocking(move || drop(job)).await;
        });
        Self { cluster, meta, job, reader, _letting_go: AbortOnDropHandle::new(letting_go).into() }
    }

    /// Blocks, and holds only one section in memory at a time.
    ///
    /// # Errors
    /// When the state cannot be encoded or had to make room, or a write fails.
    pub fn write(&self, out: &mut dyn Write) -> Result<(), SnapshotError> {
        let inner = self.job.lock().as_ref().map(|make| make()).ok_or(SnapshotError::Ended)?;
        let job = Box::new(Yielding { inner, reader: Arc::clone(&self.reader) });
        snapshot_file::write(out, &self.cluster, self.meta.clone(), job)
    }

    /// The file in chunks of at most 1 MiB, encoded in the background as they are taken. Dropping
    /// the stream stops that. After an error, what it has given is worthless.
    pub fn chunks(&self) -> BoxStream<'static, Result<Bytes, SnapshotError>> {
        // A simulation has one thread, so its encoder cannot wait for the reader.
        let ahead = if host::is_simulated() { 1 << 20 } else { CHUNKS_AHEAD };
        let (export, (out, mut chunks)) = (self.clone(), mpsc::channel(ahead));
        let mut out = Chunks { out, reader: Arc::clone(&self.reader), runtime: Handle::current() };
        let encoded = background::run("raft-export", move || export.write(&mut out));
        let chunks = stream::poll_fn(move |context| chunks.poll_recv(context)).map(Ok);
        let failure = encoded.into_stream().filter_map(async |ended| match ended {
            Ok(written) => written.err().map(Err),
            Err(error) => Some(Err(error.into())),
        });
        stream::select(chunks, failure).boxed()
    }
}

struct Chunks {
    out: mpsc::Sender<Bytes>,
    reader: Arc<Reader>,
    runtime: Handle,
}

impl Write for Chunks {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let chunk = Bytes::copy_from_slice(&bytes[..bytes.len().min(CHUNK_BYTES_MAX)]);
        let count = chunk.len();
        let is_sent = match self.out.try_send(chunk) {
            Err(mpsc::error::TrySendError::Full(chunk)) => self.runtime.block_on(async {
                tokio::select! {
                    biased;
                    sent = self.out.send(chunk) => sent.is_ok(),
                    () = self.reader.ended() => false,
                }
            }),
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
