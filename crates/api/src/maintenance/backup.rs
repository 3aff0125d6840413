//! Sends a state as a snapshot file. Which state is settled before the first answer; the file is
//! made beside everything else, and is never in memory as a whole.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use coordinator::ancestry;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use memory::{Reader, Share};
use proto::v1;
use raft::SnapshotError;
use state::State;
use state::epoch::Revision;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use crate::read::until_ended;
use crate::{ApiContext, status};

/// It is sent in one answer.
const KEPT_BYTES_MAX: usize = 1 << 20;
/// A section, its compressor, and the chunks that wait.
const SENDING_BYTES: u64 = 8 << 20;
/// Callers give up a stream that says nothing for long.
const SIGN_OF_LIFE: Duration = Duration::from_secs(2);

type Piece = Result<v1::SaveSnapshotResponse, Status>;

struct File {
    chunks: BoxStream<'static, Result<Bytes, SnapshotError>>,
    total_bytes: u64,
    share: Share,
}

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
    let (out, pieces) = mpsc::channel(2);
    let (api, place) = (Arc::clone(api), (view.index, view.term));
    let present = (request.revision == 0).then_some(view.state);
    let reader = api.core.budget.reader();
    net::host::spawn(async move {
        let index = place.0;
        let sent = async {
            let (state, reader) = match present {
                Some(state) => (state, reader),
                None => {
                    drop(reader);
                    let past = api.reads.archive.state(Revision(request.revision));
                    (with_signs_of_life(&out, index, past).await?, api.core.budget.reader())
                }
            };
            until_ended(&reader, async {
                let file = with_signs_of_life(&out, index, file(&api, state, place, &reader));
                send(&out, index, file.await?, &reader).await
            })
            .await
        };
        if let Err(status) = sent.await {
            // The caller may be gone.
            let _unread = out.send(Err(status)).await;
        }
    });
    Ok(ReceiverStream::new(pieces))
}

async fn with_signs_of_life<T>(
    out: &mpsc::Sender<Piece>,
    index: u64,
    work: impl Future<Output = T>,
) -> T {
    let mut work = std::pin::pin!(work);
    loop {
        if let Ok(done) = timeout(SIGN_OF_LIFE, &mut work).await {
            return done;
        }
        let _unread = out.try_send(Ok(v1::SaveSnapshotResponse { index, ..Default::default() }));
    }
}

/// The file and its size, which every answer states. To learn that, it is encoded once before it
/// is sent; a small one is kept.
async fn file(
    api: &ApiContext,
    state: Arc<State>,
    place: (u64, u64),
    reader: &Reader,
) -> Result<File, Status> {
    // Not while it is sent: a caller that reads slowly would hold up all others.
    let _turn = api.forecast_turn().await?;
    let share = api.core.budget.take_for_job(SENDING_BYTES);
    let share = share.map_err(|it| status::memory_short(format!("no backup is made: {it}")))?;
    let lineage = api.core.raft.lineage();
    let job = move || ancestry::backup(State::clone(&state), lineage.clone());
    let export = api.core.raft.export(place, job);
    let (mut chunks, mut kept, mut bytes) = (export.chunks(), Some(Vec::new()), 0);
    while let Some(chunk) = chunks.try_next().await.map_err(unencoded)? {
        reader.note_progress();
        bytes += chunk.len();
        kept = kept.filter(|_| bytes <= KEPT_BYTES_MAX);
        kept.iter_mut().for_each(|kept| kept.extend_from_slice(&chunk));
    }
    let chunks = match kept {
        Some(whole) => futures::stream::iter([Ok(whole.into())]).boxed(),
        None => export.chunks(),
    };
    Ok(File { chunks, total_bytes: u64::try_from(bytes).unwrap_or(u64::MAX), share })
}

/// Ends early if the caller is gone.
async fn send(
    out: &mpsc::Sender<Piece>,
    index: u64,
    File { mut chunks, total_bytes, mut share }: File,
    reader: &Reader,
) -> Result<(), Status> {
    while let Some(chunk) = chunks.try_next().await.map_err(unencoded)? {
        if out.capacity() == 0 {
            share.settle();
        }
        if out.send(Ok(v1::SaveSnapshotResponse { index, total_bytes, chunk })).await.is_err() {
            break;
        }
        reader.note_progress();
    }
    Ok(())
}

fn unencoded(error: SnapshotError) -> Status {
    status::internal(error.to_string())
}
