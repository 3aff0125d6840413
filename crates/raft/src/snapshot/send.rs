//! Cuts a snapshot file into the messages that `receive.rs` puts together again.

use bytes::Bytes;
use futures::stream::{self, Stream, StreamExt};
use net::host;
use proto::raft::v1 as pb;

use crate::state_machine::RaftSnapshot;
use crate::transport::wire;
use crate::types::Vote;

/// Bytes of a snapshot in one message.
const CHUNK: usize = 1 << 20;

/// The messages of one snapshot; reading stops at the first error of the file.
pub(crate) fn chunks(
    vote: Vote,
    snapshot: RaftSnapshot,
    header: pb::PeerHeader,
) -> impl Stream<Item = pb::InstallSnapshotRequest> + Send + 'static {
    let file = snapshot.snapshot;
    let first = pb::InstallSnapshotRequest {
        header: Some(header),
        vote: wire::encode_ballot(&vote),
        meta: wire::encode_meta(&snapshot.meta),
        total_bytes: file.info.bytes,
        ..pb::InstallSnapshotRequest::default()
    };
    let rest = stream::unfold((file, 0_u64), |(file, offset)| async move {
        let read = host::spawn_blocking(move || {
            let piece = file.piece(offset, CHUNK);
            (file, piece)
        });
        let (file, piece) = read.await.ok()?;
        let chunk: Bytes = piece.ok().filter(|piece| !piece.is_empty())?.into();
        let next = offset.saturating_add(u64::try_from(chunk.len()).unwrap_or(0));
        let chunk_crc32 = crc32fast::hash(&chunk);
        let message = pb::InstallSnapshotRequest {
            offset,
            chunk,
            chunk_crc32,
            ..pb::InstallSnapshotRequest::default()
        };
        Some((message, (file, next)))
    });
    stream::once(async { first }).chain(rest)
}
