//! Sends a state as a snapshot file. Which state is settled before the first answer; the file is
//! made beside everything else, and is never in memory as a whole.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use coordinator::ancestry;
use coordinator::view::View;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use proto::v1;
use raft::SnapshotError;
use state::State;
use state::epoch::Revision;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use crate::events::past::state_at;
use crate::{ApiContext, status};

/// It is sent in one answer.
const KEPT_BYTES_MAX: usize = 1 << 20;
/// Callers give up a stream that says nothing for long.
const SIGN_OF_LIFE: Duration = Duration::from_secs(2);

type Piece = Result<v1::SaveSnapshotResponse, Status>;
type Chunks = BoxStream<'static, Result<Bytes, SnapshotError>>;

/// A file on its way.
pub(crate) type Pieces = ReceiverStream<Piece>;

pub(crate) async fn open(
    api: &Arc<ApiContext>,
    request: v1::BackupRequest,
) -> Result<Pieces, Status> {
    let view = api.reads.view(request.read.as_ref()).await?;
    if view.index == 0 {
        return Err(status::precondition("NOTHING_APPLIED", "this member holds no data"));
    }
    let (out, pieces) = mpsc::channel(4);
    let api = Arc::clone(api);
    net::host::spawn(async move {
        let index = view.index;
        let mut making = std::pin::pin!(file(&api, view, request.revision));
        let made = loop {
            if let Ok(made) = timeout(SIGN_OF_LIFE, &mut making).await {
                break made;
            }
            let _unread =
                out.try_send(Ok(v1::SaveSnapshotResponse { index, ..Default::default() }));
        };
        // The caller may be gone.
        let _unread = match made {
            Ok(file) => send(&out, index, file).await,
            Err(status) => out.send(Err(status)).await.ok(),
        };
    });
    Ok(ReceiverStream::new(pieces))
}

/// The file and its size, which every answer states. To learn that, it is encoded once before it
/// is sent; a small one is kept.
async fn file(api: &ApiContext, view: View, revision: u64) -> Result<(Chunks, u64), Status> {
    let state = if revision == 0 { view.state } else { state_at(api, Revision(revision)).await? };
    // Not while it is sent: a caller that reads slowly would hold up all others.
    let _turn = api.forecast_turn().await?;
    let lineage = api.core.raft.lineage();
    let job = move || ancestry::backup(State::clone(&state), lineage.clone());
    let export = api.core.raft.export((view.index, view.term), job);
    let (mut chunks, mut kept, mut bytes) = (export.chunks(), Some(Vec::new()), 0);
    while let Some(chunk) = chunks.try_next().await.map_err(unencoded)? {
        bytes += chunk.len();
        kept = kept.filter(|_| bytes <= KEPT_BYTES_MAX);
        kept.iter_mut().for_each(|kept| kept.extend_from_slice(&chunk));
    }
    let chunks = match kept {
        Some(whole) => futures::stream::iter([Ok(whole.into())]).boxed(),
        None => export.chunks(),
    };
    Ok((chunks, u64::try_from(bytes).unwrap_or(u64::MAX)))
}

/// None: the caller is gone.
async fn send(out: &mpsc::Sender<Piece>, index: u64, file: (Chunks, u64)) -> Option<()> {
    let (mut chunks, total_bytes) = file;
    while let Some(chunk) = chunks.next().await {
        let piece = chunk.map(|chunk| v1::SaveSnapshotResponse { index, total_bytes, chunk });
        out.send(piece.map_err(unencoded)).await.ok()?;
    }
    Some(())
}

fn unencoded(error: SnapshotError) -> Status {
    status::internal(error.to_string())
}
