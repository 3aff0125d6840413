//! Calls of the benchmark about collections: whoever leads is found by asking all.

use std::time::Duration;

use client::AuthorizedChannel as Channel;
use client::proto::admin_service_client::AdminServiceClient;
use client::proto::catalog_change::Change;
use client::proto::collection_service_client::CollectionServiceClient;
use client::proto::{
    CatalogChange, CollectionRef, CollectionSpec, Consistency, GetLoadProgressRequest,
    GetStatusRequest, GetStatusResponse, LoadCollectionRequest, LoadStatus, Partition,
    PutCatalogRequest, ReadOptions, SegmentChange, SegmentSpec,
};
use console::{Code, Failure};
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code as Grpc, Status};

const MESSAGE_BYTES_MAX: usize = 64 << 20;
const RETRY: Duration = Duration::from_millis(5);
const ATTEMPT: Duration = Duration::from_secs(10);
/// How long anything may take until somebody leads.
const PATIENCE: Duration = Duration::from_secs(60);
/// Segments in one message.
const BATCH: u64 = 5_000;
pub(super) const SEGMENT_BYTES: u64 = 64 << 20;

/// The group as the benchmark talks to it.
#[derive(Clone)]
pub(super) struct Calls {
    pub(super) channels: Vec<Channel>,
}

fn other(status: &Status) -> bool {
    matches!(status.code(), Grpc::Unavailable | Grpc::Cancelled | Grpc::DeadlineExceeded)
}

fn failed(status: &Status) -> Failure {
    Failure::new(Code::Failed, status.message().to_owned())
}

/// A collection of the benchmark by its number, from 1.
pub(super) fn channel_name(collection: u64) -> String {
    format!("bench-query-{collection:06}v0")
}

impl Calls {
    /// Asks one after the other until one answers as the leader.
    async fn leader<T, F>(&self, what: &str, call: impl Fn(Channel) -> F) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Status>>,
    {
        let end = Instant::now() + PATIENCE;
        let mut last = String::from("nobody was asked");
        while Instant::now() < end {
            for channel in &self.channels {
                match timeout(ATTEMPT, call(channel.clone())).await {
                    Ok(Ok(done)) => return Ok(done),
                    Ok(Err(status)) if other(&status) => last = status.message().to_owned(),
                    Ok(Err(status)) => return Err(failed(&status)),
                    Err(_) => last = String::from("no answer"),
                }
            }
            sleep(RETRY).await;
        }
        Err(Failure::new(Code::Unavailable, format!("{what}: {last}")))
    }

    fn collections(channel: Channel) -> CollectionServiceClient<Channel> {
        CollectionServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }

    async fn put(&self, changes: Vec<CatalogChange>) -> Result<(), Failure> {
        if changes.is_empty() {
            return Ok(());
        }
        let request = PutCatalogRequest { write: None, changes };
        self.leader("put the catalogue", |channel| {
            let request = request.clone();
            async move { Self::collections(channel).put_catalog(request).await }
        })
        .await?;
        Ok(())
    }

    /// Collections of one channel each, with so many segments in all.
    pub(super) async fn put_catalog(&self, collections: u64, segments: u64) -> Result<(), Failure> {
        let mut changes = Vec::new();
        for id in 1..=collections {
            changes.push(CatalogChange { change: Some(Change::Collection(collection(id))) });
            if changes.len() >= 1_000 {
                self.put(std::mem::take(&mut changes)).await?;
            }
        }
        self.put(std::mem::take(&mut changes)).await?;
        let each = segments / collections.max(1);
        let mut waiting = 0;
        for id in 1..=collections {
            for first in (0..each).step_by(usize::try_from(BATCH).unwrap_or(1)) {
                let put: Vec<SegmentSpec> =
                    (first..each.min(first + BATCH)).map(|at| segment(id, at + 1)).collect();
                waiting += put.len();
                let change = SegmentChange { collection_id: id, put, ..SegmentChange::default() };
                changes.push(CatalogChange { change: Some(Change::Segments(change)) });
                if waiting >= usize::try_from(BATCH).unwrap_or(1) {
                    self.put(std::mem::take(&mut changes)).await?;
                    waiting = 0;
                }
            }
        }
        self.put(changes).await
    }

    /// Asks for a collection to be served by one replica.
    pub(super) async fn load(&self, id: u64) -> Result<(), Failure> {
        let collection = Some(CollectionRef { collection_id: id, ..CollectionRef::default() });
        let request = LoadCollectionRequest { collection, replica_number: 1, ..Default::default() };
        self.leader("load", |channel| {
            let request = request.clone();
            async move { Self::collections(channel).load_collection(request).await }
        })
        .await?;
        Ok(())
    }

    /// How many of these collections are loaded.
    pub(super) async fn loaded(&self, ids: &[u64]) -> Result<u64, Failure> {
        let consistency = Consistency::Leader.into();
        let read = Some(ReadOptions { consistency, min_revision: 0 });
        let mut loaded = 0;
        for ids in ids.chunks(5_000) {
            let request = GetLoadProgressRequest { read, collection_ids: ids.to_vec() };
            let answer = self
                .leader("progress", |channel| {
                    let request = request.clone();
                    async move { Self::collections(channel).get_load_progress(request).await }
                })
                .await?
                .into_inner();
            let done = answer.loads.iter().filter(|load| load.status() == LoadStatus::Loaded);
            loaded += u64::try_from(done.count()).unwrap_or(u64::MAX);
        }
        Ok(loaded)
    }

    /// What one coordinator says of itself, whatever its role.
    pub(super) async fn status(&self, at: usize) -> Option<GetStatusResponse> {
        let channel = self.channels.get(at)?.clone();
        let read = Some(ReadOptions { consistency: Consistency::Stale.into(), min_revision: 0 });
        let mut client = AdminServiceClient::new(channel);
        let asked = client.get_status(GetStatusRequest { read });
        let answer = timeout(Duration::from_secs(2), asked).await.ok()?.ok()?;
        Some(answer.into_inner())
    }
}

fn collection(id: u64) -> CollectionSpec {
    CollectionSpec {
        collection_id: id,
        name: format!("bench-{id}"),
        partitions: vec![Partition { partition_id: 1, name: String::from("_default") }],
        channels: vec![channel_name(id)],
        ..CollectionSpec::default()
    }
}

fn segment(collection: u64, id: u64) -> SegmentSpec {
    SegmentSpec {
        segment_id: id,
        partition_id: 1,
        channel: channel_name(collection),
        rows: 100_000,
        bytes: SEGMENT_BYTES,
        ..SegmentSpec::default()
    }
}
