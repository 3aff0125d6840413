//! Sends a state as a snapshot file. Which state is settled before the first answer; the file is
//! made beside everything else.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use coordinator::ancestry;
use coordinator::view::View;
use proto::v1;
use state::State;
use state::epoch::Revision;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use crate::events::past::state_at;
use crate::{ApiContext, status};

const PIECE_BYTES: usize = 1 << 20;
/// Callers give up a stream that says nothing for long.
const SIGN_OF_LIFE: Duration = Duration::from_secs(2);

type Piece = Result<v1::SaveSnapshotResponse, Status>;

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

async fn file(api: &ApiContext, view: View, revision: u64) -> Result<Bytes, Status> {
    let state = if revision == 0 { view.state } else { state_at(api, Revision(revision)).await? };
    let _turn = api.forecast_turn().await?;
    let job = ancestry::backup(State::clone(&state), api.core.raft.lineage());
    let file = api.core.raft.export((view.index, view.term), job).into_bytes().await;
    file.map_err(|error| status::internal(error.to_string()))
}

async fn send(out: &mpsc::Sender<Piece>, index: u64, mut file: Bytes) -> Option<()> {
    let total_bytes = u64::try_from(file.len()).ok()?;
    while !file.is_empty() {
        let chunk = file.split_to(file.len().min(PIECE_BYTES));
        out.send(Ok(v1::SaveSnapshotResponse { index, total_bytes, chunk })).await.ok()?;
    }
    Some(())
}
