//! A search that begins after a change has returned must see it. These calls wait for the nodes and
//! the routers that could still answer without it.

use std::collections::BTreeMap;
use std::time::Duration;

use coordinator::leader::LeaderTerm;
use coordinator::leader::routers::{Behind, LEASE, ROUTERS_MAX};
use proto::v1;
use state::State;
use state::epoch::{Revision, Timestamp};
use state::ids::CollectionId;
use state::limits::UPDATE_LOADS_MAX;
use state::serving::command::QueryCommand;
use tokio::time::{Instant, sleep_until};
use tonic::Status;

use super::{Collections, leader_watch};
use crate::convert::{self, catalog};
use crate::dated::Dated;
use crate::{limits, status};

const WAIT_MAX_MS: u32 = 1_000;
/// A command says after a second what it waits for, and has to know by then.
const ROUTERS_AWAITED: Duration = Duration::from_millis(600);

impl Collections {
    /// A write after which a name may mean something else.
    pub(super) async fn write_names(
        &self,
        write: Option<v1::WriteOptions>,
        command: QueryCommand,
    ) -> Result<Option<v1::WriteReceipt>, Status> {
        let is_trial = write.as_ref().is_some_and(|it| it.validate_only);
        let receipt = self.write(write, command).await?;
        let Some(done) = receipt.as_ref().filter(|_| !is_trial) else { return Ok(receipt) };
        let applied = self.0.core.views.at_index(done.index, limits::READ_WAIT_MAX).await;
        applied.map_err(|error| status::wait(&error, "the write"))?;
        // Any leadership from the write on knows the leases, or waits them out.
        let (leader, end) = (self.0.writes.leader_term().await?, Instant::now() + ROUTERS_AWAITED);
        match leader.routers.know(Revision(done.revision), end).await {
            Ok(()) => Ok(receipt),
            Err(behind) => Err(status::routers_behind(&waited_for(&behind))),
        }
    }

    pub(super) async fn renew_router(
        &self,
        request: v1::RenewRouterLeaseRequest,
    ) -> Result<v1::RenewRouterLeaseResponse, Status> {
        let (arrived, name) = (Instant::now(), convert::node_name("name", &request.name)?);
        let (leader, views) = (self.0.writes.leader_term().await?, &self.0.core.views);
        if request.leaving {
            leader.routers.leave(request.router_id);
            return Ok(v1::RenewRouterLeaseResponse::default());
        }
        // A higher one is of another group.
        let known =
            Some(Revision(request.revision)).filter(|it| *it <= views.now().state.revision());
        let known = known.unwrap_or_default();
        if !leader.routers.confirm(request.router_id, name, known) {
            return Err(status::too_many_routers(ROUTERS_MAX));
        }
        leader.routers.hold_back(request.router_id, known).await;
        // The lease begins before this leader is confirmed, and so before the next one leads.
        let lease = arrived.elapsed() + LEASE;
        if self.0.reads.view(None).await?.term != leader.term.0 {
            return Err(status::not_leader(None));
        }
        let granted = leader.routers.grant(request.router_id, || {
            let view = views.now();
            (view.state.revision(), view)
        });
        let Some(view) = granted else { return Ok(v1::RenewRouterLeaseResponse::default()) };
        Ok(v1::RenewRouterLeaseResponse {
            header: Some(self.0.reads.header(&view)),
            changes: Some(leader_watch::outdated(&self.0, known, &view.state)),
            lease_ms: lease.as_millis().try_into().unwrap_or_default(),
        })
    }

    pub(super) async fn served(
        &self,
        request: v1::AwaitServedRequest,
    ) -> Result<v1::AwaitServedResponse, Status> {
        catalog::at_most("collection_ids", request.collection_ids.len(), UPDATE_LOADS_MAX)?;
        let put = Revision(catalog::id("revision", request.revision)?);
        let end = Instant::now() + Duration::from_millis(request.wait_ms.min(WAIT_MAX_MS).into());
        let (leader, core) = (self.0.writes.leader_term().await?, &self.0.core);
        let mut changes = core.views.subscribe_beyond_keys();
        let mut view = self.0.reads.view(None).await?;
        let ids = Vec::from_iter(request.collection_ids.into_iter().map(CollectionId));
        // Each with the revision at which its target was first seen to have what was put.
        let mut pending = BTreeMap::from_iter(ids.iter().map(|it| (*it, None)));
        loop {
            pending.retain(|id, since| is_pending(&leader, &view.state, (*id, put), since));
            if pending.is_empty() || Instant::now() >= end {
                break;
            }
            drop(view);
            tokio::select! {
                _ = changes.changed() => {}
                () = sleep_until(end) => {}
                () = leader.over.cancelled() => return Err(status::not_leader(None)),
            }
            drop(changes.state());
            view = core.views.now();
        }
        let (state, header) = (&view.state, Some(self.0.reads.header(&view)));
        let first = pending.first_key_value();
        let mut waiting_for =
            first.map(|(id, since)| obstacle(state, *id, *since, core.time(&view)));
        // A router would leave out a shard that it does not know.
        for id in ids.into_iter().filter(|id| leader_watch::has_later_channels(state, *id)) {
            if let Err(behind) = leader.routers.know(state.revision(), end).await {
                pending.insert(id, None);
                waiting_for.get_or_insert_with(|| waited_for(&behind));
            }
        }
        let pending_ids = pending.into_keys().map(|id| id.0).collect();
        Ok(v1::AwaitServedResponse {
            header,
            pending_ids,
            waiting_for: waiting_for.unwrap_or_default(),
        })
    }
}

fn is_pending(
    leader: &LeaderTerm,
    state: &State,
    (collection, put): (CollectionId, Revision),
    since: &mut Option<Revision>,
) -> bool {
    if !state.is_in_target(collection, put) {
        return true;
    }
    let lagging = state.lagging_leaders(collection, *since.get_or_insert(state.revision()));
    for (node, shard) in lagging.iter().filter_map(|it| Some((it.node, it.leads?))) {
        leader.dispatch.await_view(node, shard);
    }
    !lagging.is_empty()
}

fn obstacle(state: &State, id: CollectionId, since: Option<Revision>, now: Timestamp) -> String {
    let name = state.collection(id).map_or("", |it| it.name.as_str());
    let lagging = since.and_then(|since| state.lagging_leaders(id, since).first().copied());
    let what = match lagging.and_then(|it| state.live_id(it.node)) {
        Some(node) => format!("{} may still search an older target", node.registration.name),
        None => {
            let wait = state.load(id).and_then(|load| planner::explain_load(state, load, now));
            wait.map_or_else(|| "its next target is being loaded".into(), |it| it.what)
                .dated(&state.calendar())
        }
    };
    format!("collection {name:?}: {what}")
}

fn waited_for(behind: &Behind) -> String {
    let who = match behind {
        Behind::Router(name) => format!("router {name} has not confirmed it"),
        Behind::Unknown => "routers may still hold leases of the former leader".into(),
    };
    format!("{who}; a lease ends after {} s", LEASE.as_secs())
}
