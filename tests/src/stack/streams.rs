//! Clients that hold something for a whole run: a watch that must see every revision once, and a
//! lease that is renewed and so must never expire.

use std::time::Duration;

use futures::future::select_ok;
use futures::{FutureExt as _, StreamExt as _, stream};
use proto::etcdserverpb as pb;
use proto::etcdserverpb::lease_client::LeaseClient;
use proto::etcdserverpb::watch_client::WatchClient;
use proto::etcdserverpb::watch_request::RequestUnion;
use sim::Rng;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;

use super::clients::{Client, PATIENCE, count};
use super::operator::AGAIN;
use super::seeds::Planted;
use super::world::World;

pub(super) const RENEWED: i64 = 1;
pub(super) const RENEWED_TTL_S: u8 = 10;

/// Watches all keys, at one member after the other. Every write of a run changes one key.
pub(super) struct Watcher {
    revision: watch::Receiver<i64>,
    task: AbortHandle,
}

impl Watcher {
    pub(super) fn start(world: &mut World, client: &Client) -> Self {
        let (mut chance, client) = (Rng::new(world.chance.next()), client.clone());
        let (seen, revision) = watch::channel(1);
        let task = world.clients.spawn(async move {
            while client.complaint.get().is_none() {
                let stays = Duration::from_millis(chance.between(500, 6_000));
                let _moves =
                    timeout(stays, client.watch(chance.index(client.voters()), &seen)).await;
                sleep(AGAIN).await;
            }
        });
        Self { revision, task }
    }

    /// Waits until it has seen a last write.
    pub(super) fn finish(mut self, world: &mut World, client: &Client) -> Result<(), String> {
        let writer = client.clone();
        world.wait_for("the watch to catch up", async move {
            let last = writer.write_anywhere().await;
            drop(self.revision.wait_for(|seen| seen.unsigned_abs() >= last).await);
            self.task.abort();
        })?;
        client.complaint.get().cloned().map_or(Ok(()), Err)
    }
}

impl Client {
    async fn watch(&self, at: usize, seen: &watch::Sender<i64>) -> Option<()> {
        let last = *seen.borrow();
        let skipped = i64::from(last > 1 && self.planted == Some(Planted::SkippedEvent));
        let create = pb::WatchCreateRequest {
            key: vec![0].into(),
            range_end: vec![0].into(),
            start_revision: last + 1 + skipped,
            ..pb::WatchCreateRequest::default()
        };
        let create = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let mut port = WatchClient::new(self.ports[at][0].clone());
        let opened = port.watch(stream::iter([create]).chain(stream::pending())).await;
        let mut answers = opened.ok()?.into_inner();
        loop {
            for event in answers.message().await.ok()??.events {
                let revision = event.kv.unwrap().mod_revision;
                let before = seen.send_replace(revision);
                if revision != before + 1 {
                    self.complaint.get_or_init(|| format!("a watch got {revision} after {before}"));
                }
                count(&self.counts, "events watched");
            }
        }
    }

    /// Tries every member twice a second, and gives none up. Returns the revision.
    pub(super) async fn write_anywhere(&self) -> u64 {
        let mut tries = stream::FuturesUnordered::new();
        loop {
            tries.extend((0..self.voters()).map(|at| self.write_aside(at)));
            let written = tries.by_ref().filter_map(std::future::ready);
            let mut written = written.chain(stream::pending());
            if let Ok(Some(revision)) = timeout(AGAIN * 5, written.next()).await {
                return revision;
            }
        }
    }

    pub(super) fn leases(&self, at: usize) -> LeaseClient<Channel> {
        LeaseClient::new(self.ports[at][0].clone())
    }

    /// Renews in the rhythm of etcd's client, for ever.
    pub(super) async fn keep_lease(self) {
        let ttl = Duration::from_secs(RENEWED_TTL_S.into());
        let rest = if self.planted == Some(Planted::LostRenewals) { ttl * 2 } else { ttl / 3 };
        loop {
            sleep(if self.renew().await { rest } else { AGAIN * 5 }).await;
        }
    }

    /// Asks all members, so that it is heard if any can hear it.
    pub(super) async fn renew(&self) -> bool {
        let ask = |at| {
            let asked = stream::iter([pb::LeaseKeepAliveRequest { id: RENEWED }]);
            let answer = async move {
                let opened = self.leases(at).lease_keep_alive(asked.chain(stream::pending())).await;
                opened.ok()?.into_inner().message().await.ok()?
            };
            answer.map(|answer| answer.ok_or(())).boxed()
        };
        let asked = timeout(PATIENCE, select_ok((0..self.voters()).map(ask))).await;
        let Ok(Ok((answer, _))) = asked else { return false };
        if answer.ttl <= 0 {
            self.complaint.get_or_init(|| "a lease expired although it was renewed".into());
        }
        count(&self.counts, "renewals confirmed");
        true
    }
}
