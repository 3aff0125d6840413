//! Receives a snapshot from a leader: pieces into a temporary file, verified as a whole, and only
//! then handed to raft. One at a time. Called by `service.rs`.

use std::io::Write;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use proto::raft::v1::InstallSnapshotRequest;
use tonic::{Status, Streaming};

use crate::log::disk::free_bytes;
use crate::replica::Replica;
use crate::snapshot::paced_file::PacedFile;
use crate::snapshot::snapshot_file::SnapshotFile;
use crate::space::disk::RESERVE_BYTES;
use crate::state_machine::raft_snapshot;
use crate::transport::wire::{self, MetaRecord};
use crate::types::{Raft, Vote};
use net::host;

const STALL: Duration = Duration::from_secs(30);

/// Takes a whole snapshot and installs it; answers the vote of this member.
pub(crate) async fn receive(
    replica: &Arc<Replica>,
    raft: &Raft,
    first: InstallSnapshotRequest,
    mut inbound: Streaming<InstallSnapshotRequest>,
) -> Result<Vote, Status> {
    let _one = replica
        .receiving
        .try_acquire()
        .map_err(|_| Status::resource_exhausted("another snapshot is being received"))?;
    let vote = wire::decode_ballot(&first.vote)
        .map_err(|error| Status::invalid_argument(error.to_string()))?;
    let meta = wire::decode_meta(&first.meta)
        .map_err(|error| Status::invalid_argument(error.to_string()))?;
    make_room(replica, first.total_bytes).await?;
    let path = replica.snapshots.incoming();
    let mut unfinished = Unfinished(Some(path.clone()));
    let mut file = PacedFile::create(&path).map_err(|error| internal(&error))?;
    let total = first.total_bytes;
    let mut next = Some(first).filter(|message| !message.chunk.is_empty());
    let mut offset = 0_u64;
    loop {
        let message = match next.take() {
            Some(message) => message,
            None => match tokio::time::timeout(STALL, inbound.message()).await {
                Ok(message) => match message? {
                    Some(message) => message,
                    None => break,
                },
                Err(_) => return Err(Status::deadline_exceeded("the snapshot stalled")),
            },
        };
        if message.offset != offset || crc32fast::hash(&message.chunk) != message.chunk_crc32 {
            return Err(Status::data_loss(format!("an unexpected chunk at offset {offset}")));
        }
        offset = offset.saturating_add(u64::try_from(message.chunk.len()).unwrap_or(u64::MAX));
        if offset > total {
            return Err(Status::invalid_argument("more bytes than announced"));
        }
        file = host::spawn_blocking(move || file.write_all(&message.chunk).map(|()| file))
            .await
            .map_err(|error| internal(&error))?
            .map_err(|error| internal(&error))?;
    }
    if offset != total {
        return Err(Status::data_loss(format!("only {offset} of {total} bytes arrived")));
    }
    let opened = host::spawn_blocking(move || {
        file.flush()?;
        SnapshotFile::open(&path)
    });
    let snapshot = opened
        .await
        .map_err(|error| internal(&error))?
        .map_err(|error| Status::data_loss(error.to_string()))?;
    let cluster = replica.dir.cluster().map(|id| id.to_string()).unwrap_or_default();
    if snapshot.head.cluster != cluster || snapshot.head.meta != MetaRecord::of(&meta) {
        return Err(Status::invalid_argument("the file differs from the one announced"));
    }
    let snapshot = raft_snapshot(snapshot).map_err(|error| internal(&error))?;
    // Raft goes on with the file even if the leader stops waiting.
    unfinished.0 = None;
    let answer = raft.install_full_snapshot(vote, snapshot).await;
    answer.map(|answer| answer.vote).map_err(|error| Status::unavailable(error.to_string()))
}

/// Removes half a file, which would take the room that the next attempt needs.
struct Unfinished(Option<PathBuf>);

impl Drop for Unfinished {
    fn drop(&mut self) {
        let _overwritten_later = self.0.as_ref().map(std::fs::remove_file);
    }
}

async fn make_room(replica: &Replica, bytes: u64) -> Result<(), Status> {
    let (snapshots, needed) = (Arc::clone(&replica.snapshots), bytes.saturating_add(RESERVE_BYTES));
    let fits = host::spawn_blocking(move || {
        let fits = || free_bytes(snapshots.dir()).is_none_or(|free| free >= needed);
        fits() || (snapshots.remove_older() && fits())
    });
    if fits.await.map_err(|error| internal(&error))? {
        return Ok(());
    }
    Err(Status::resource_exhausted(format!("no room on the disk for a snapshot of {bytes} bytes")))
}

fn internal(error: &impl ToString) -> Status {
    Status::internal(error.to_string())
}
