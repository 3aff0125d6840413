//! `etcdctl snapshot save`: keys, leases and users in the file that etcd restores. A background
//! thread writes it from one view, as fast as the caller reads.

use std::io::{self, BufWriter, Write};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use coordinator::access::accounts;
use etcd_file::{Key, Snapshot};
use futures::stream::{self, BoxStream, StreamExt};
use memory::Reader;
use proto::etcdserverpb as pb;
use state::State;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tracing::{info, warn};

use crate::{Etcd, errors, response};

/// Each holds a thread, an old state and 16 bytes for each key. Further callers wait.
pub(crate) const AT_ONCE: usize = 2;
const PIECE_BYTES: usize = 64 << 10;
const PIECES_AHEAD: usize = 4;
/// A caller that takes no piece for this long gives up its turn.
const STALL: Duration = Duration::from_secs(30);

pub(crate) type Pieces = BoxStream<'static, Result<pb::SnapshotResponse, Status>>;

impl Etcd {
    pub(crate) async fn snapshot_pieces(&self) -> Result<Pieces, Status> {
        let turn = self.stop.run_until_cancelled(Arc::clone(&self.snapshots).acquire_owned()).await;
        let turn = turn.and_then(Result::ok).ok_or_else(errors::stopped)?;
        let state = self.fresh().await?.state;
        let budget = &self.core.budget;
        let (keys, leases) = (state.keys().len(), state.keys().leases().count());
        let share = budget.take_for_job(u64::try_from((keys + leases) * 16).unwrap_or(u64::MAX));
        let share = share.map_err(|shortage| self.lacks_memory(shortage))?;
        let (out, pieces) = mpsc::channel(PIECES_AHEAD);
        let caller = Caller {
            out,
            header: self.header(response::header(state.keys().revision())),
            remaining_bytes: 0,
            runtime: Handle::current(),
            stop: self.stop.clone(),
            reader: budget.reader(),
        };
        let writing = net::host::spawn(net::background::run("etcd-snapshot", move || {
            let _held = (turn, share);
            write(&state, caller)
                .inspect_err(|error| warn!(%error, "an etcd snapshot was not sent"))
        }));
        // Half a file must never end with OK.
        let failure = stream::once(writing).filter_map(|ended| async {
            let error = ended.map_err(io::Error::other).flatten().flatten().err()?;
            Some(Err(Status::aborted(format!(
                "the snapshot is incomplete: {error}; save it again"
            ))))
        });
        Ok(ReceiverStream::new(pieces).map(Ok).chain(failure).boxed())
    }
}

fn write(state: &State, mut caller: Caller) -> io::Result<()> {
    let (keys, users) = (state.keys(), accounts::export(state));
    // With our held keys in its etcd, Milvus' own query coordinator would never start.
    let mut by_age: Vec<_> = keys.with_prefix(&[]).filter(|(_, entry)| !entry.is_held()).collect();
    by_age.sort_unstable_by_key(|(key, entry)| (entry.modified, *key));
    let leases: Vec<_> = keys.leases().map(|(id, it)| (id.0, response::count(it.ttl_s))).collect();
    let snapshot = Snapshot::new(keys.revision().0, &leases, &users, || {
        by_age.iter().map(|(key, entry)| Key {
            key: Bytes::copy_from_slice(key),
            value: Bytes::copy_from_slice(&entry.value),
            created: entry.created.0,
            modified: entry.modified.0,
            version: entry.version,
            lease: entry.lease().map_or(0, |lease| lease.0),
        })
    });
    caller.remaining_bytes = snapshot.database_bytes();
    let mut sink = BufWriter::with_capacity(PIECE_BYTES, caller);
    let sent = snapshot.write(&mut sink);
    // Dropped whole, it would wait for a stalled caller once more.
    drop(sink.into_parts());
    sent?;
    let (revision, bytes) = (keys.revision().0, snapshot.bytes());
    info!(keys = by_age.len(), revision, bytes, "sent an etcd snapshot");
    for warning in accounts::export_warnings(state) {
        warn!("{warning}");
    }
    for paused in keys.paused_cleanups() {
        warn!(
            key = %String::from_utf8_lossy(&paused.key),
            "this key in the snapshot keeps Milvus' garbage collection off: run `quorate milvus \
             allow-cleanup` before saving, or delete it in the restored etcd"
        );
    }
    Ok(())
}

struct Caller {
    out: mpsc::Sender<pb::SnapshotResponse>,
    header: Option<pb::ResponseHeader>,
    /// As in etcd, without the hash, which has the last piece to itself.
    remaining_bytes: u64,
    runtime: Handle,
    stop: CancellationToken,
    reader: Reader,
}

impl Write for Caller {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let taken = bytes.len().min(PIECE_BYTES);
        self.remaining_bytes = self.remaining_bytes.saturating_sub(taken.try_into().unwrap_or(0));
        let piece = pb::SnapshotResponse {
            header: self.header,
            remaining_bytes: self.remaining_bytes,
            blob: Bytes::copy_from_slice(&bytes[..taken]),
        };
        self.reader.note_progress();
        let failure = self.runtime.block_on(async {
            tokio::select! {
                biased;
                () = self.stop.cancelled() => Some("the member is stopping"),
                () = self.reader.ended() => Some(Reader::ENDED),
                sent = self.out.send_timeout(piece, STALL) => {
                    sent.err().map(|_| "the caller stopped reading")
                }
            }
        });
        failure.map_or(Ok(taken), |failure| Err(io::Error::other(failure)))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
