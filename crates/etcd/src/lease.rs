//! Leases. The leader hears renewals and judges silence; every member passes them on.

use std::time::Duration;

use coordinator::liveness::lease_connections::Line;
use coordinator::view::View;
use futures::FutureExt;
use net::Remote;
use proto::etcdserverpb as pb;
use proto::members::Renewals;
use proto::members::answered::Answer;
use proto::members::asked::Call;
use state::keys::Leases;
use state::keys::record::{KeyRevision, LeaseId};
use tonic::body::Body;
use tonic::codegen::http::Request;
use tonic::{Code, Status};

use crate::forwarded::ask;
use crate::wire::{Element, Incoming, List, Message, Methods, Outgoing, Piece, Served, decode};
use crate::{Etcd, errors, response};

/// Renewals passed on together: what a client sends at once goes as one call.
const TOGETHER_MAX: usize = 1_024;
/// etcd lists leases without a quorum, so one is waited for no longer than this.
const LIST_WAIT: Duration = Duration::from_secs(1);
/// A member that needs longer to catch up is behind the leader, and must still pass renewals on.
const DOUBT_WAIT: Duration = Duration::from_millis(200);

#[derive(Clone)]
pub(crate) struct Lease;

/// The keys of a lease, or else all leases.
struct Listed(Leases, Option<LeaseId>);

/// Leases renewed by one stream. A client that hangs up gives one sign that it is gone.
struct Attended {
    etcd: Etcd,
    connection: Option<Line>,
}

impl Methods for Lease {
    const NAME: &str = pb::lease_server::SERVICE_NAME;

    async fn call(etcd: Etcd, method: &str, request: Request<Body>) -> Served {
        let mut out = etcd.outgoing(request.extensions());
        let remote = request.extensions().get::<Remote>();
        let connection = remote.and_then(|it| Some((it.ending.clone()?, it.address)));
        if method == "LeaseGrant" {
            let state = etcd.core.views.now().state;
            etcd.lease_ration.admit(&state, remote.unwrap_or(&Remote::UNKNOWN))?;
        }
        let incoming = Incoming(request.into_body());
        if method == "LeaseKeepAlive" {
            let attended = Attended { etcd: etcd.clone(), connection };
            return Ok(out.stream(&etcd, |out| attended.keep_alive(incoming, out)));
        }
        let (asked, pace) = (incoming.only().await?, &mut out.pace);
        let answer = match method {
            "LeaseGrant" => etcd.change_lease(Call::Grant(decode(asked, pace).await?)).await?,
            "LeaseRevoke" => etcd.change_lease(Call::Revoke(decode(asked, pace).await?)).await?,
            "LeaseTimeToLive" => etcd.time_to_live(decode(asked, pace).await?).await?,
            "LeaseLeases" => etcd.leases(decode(asked, pace).await?).await?,
            _ => return Err(Status::unimplemented("")),
        };
        out.reply(&etcd, answer).await
    }
}

impl Etcd {
    async fn change_lease(&self, call: Call) -> Result<Message, Status> {
        if let Call::Revoke(asked) = &call {
            self.permit(|rights| rights.may_use_lease(LeaseId(asked.id))).await?;
        }
        Ok(match ask(&self.core, call).await? {
            Answer::Grant(it) => {
                Message::of(&pb::LeaseGrantResponse { header: self.header(it.header), ..it })
            }
            Answer::Revoke(it) => {
                Message::of(&pb::LeaseRevokeResponse { header: self.header(it.header) })
            }
            _ => return Err(errors::timed_out()),
        })
    }

    /// Only the time comes from the leader: the keys may be many.
    async fn time_to_live(&self, asked: pb::LeaseTimeToLiveRequest) -> Result<Message, Status> {
        let call = Call::TimeToLive(pb::LeaseTimeToLiveRequest { keys: false, ..asked });
        let Answer::TimeToLive(mut answer) = self.ask_twice(call).await? else {
            return Err(errors::timed_out());
        };
        answer.header = self.header(answer.header);
        let mut message = Message::of(&answer);
        if asked.keys && answer.ttl >= 0 {
            let view = self.view(false, |rights| rights.may_read_lease(LeaseId(asked.id))).await?;
            let leases = view.state.keys().leases_apart();
            message.push(Piece::List(Box::new(Listed(leases, Some(LeaseId(asked.id))))));
        }
        Ok(message)
    }

    async fn leases(&self, _: pb::LeaseLeasesRequest) -> Result<Message, Status> {
        let _stale_otherwise = tokio::time::timeout(LIST_WAIT, self.fresh()).await;
        let (state, mut pace) = (self.present()?.state, self.turns.pace());
        self.confirm()?;
        let mut all = state.keys().leases().map(|(lease, _)| *lease);
        while let some @ [_, ..] = &*Vec::from_iter(all.by_ref().take(256)) {
            self.check(&state, |rights| some.iter().all(|lease| rights.may_read_lease(*lease)))?;
            pace.step(some.len()).await;
        }
        let header = self.header(response::header(state.keys().revision()));
        let mut message = Message::of(&pb::LeaseLeasesResponse { header, leases: Vec::new() });
        message.push(Piece::List(Box::new(Listed(state.keys().leases_apart(), None))));
        Ok(message)
    }

    /// Their times, and a revision at which none that is renewed has ended.
    async fn renew(&self, leases: &[i64]) -> Result<(KeyRevision, Vec<i64>), Status> {
        let has = |view: &View, id: &i64| view.state.keys().lease(LeaseId(*id)).is_some();
        let before = self.core.views.now();
        let known: Vec<bool> = leases.iter().map(|id| has(&before, id)).collect();
        let revision = before.state.keys().revision();
        drop(before);
        let call = Call::Renewals(Renewals { leases: leases.into() });
        let mut ttls = match self.ask_twice(call).await? {
            Answer::Renewals(renewed) if renewed.ttls.len() == leases.len() => renewed.ttls,
            _ => return Err(errors::timed_out()),
        };
        // This member lacks the grant, or has applied the revocation before the leader did.
        if ttls.iter().zip(known).any(|(ttl, is_known)| *ttl > 0 && !is_known)
            && let Ok(Ok(now)) = tokio::time::timeout(DOUBT_WAIT, self.fresh()).await
        {
            ttls.iter_mut().zip(leases).filter(|(_, id)| !has(&now, id)).for_each(|it| *it.0 = 0);
        }
        Ok((revision, ttls))
    }

    /// For what does no harm twice: after an answer that was lost it is asked again, once.
    async fn ask_twice(&self, call: Call) -> Result<Answer, Status> {
        match ask(&self.core, call.clone()).await {
            Err(status) if status.code() == Code::Unavailable => ask(&self.core, call).await,
            answer => answer,
        }
    }
}

impl List for Listed {
    fn elements(&self) -> Box<dyn Iterator<Item = Option<Element<'_>>> + Send + '_> {
        match self.1 {
            Some(lease) => Box::new(self.0.keys_of(lease).map(|key| Some(Element::Bytes(5, key)))),
            None => Box::new(self.0.ids().map(|lease| Some(Element::Id(2, lease.0)))),
        }
    }
}

impl Attended {
    /// Passes on what a client renews until it stops, or no leader comes. Nothing here waits for a
    /// turn or for the budget.
    async fn keep_alive(self, mut incoming: Incoming, mut out: Outgoing) -> Result<(), Status> {
        out.stall_max = Duration::MAX;
        while let Some(first) = incoming.next().await? {
            let (mut leases, mut next) = (Vec::new(), Some(first));
            while let Some(asked) = next.take() {
                let pace = &mut self.etcd.turns.pace();
                leases.push(decode::<pb::LeaseKeepAliveRequest>(asked, pace).await?.id);
                if leases.len() < TOGETHER_MAX {
                    next = incoming.next().now_or_never().transpose()?.flatten();
                }
            }
            let gate = &self.etcd.core.gate;
            let permitted =
                gate.permit(|it| leases.iter().all(|id| it.may_use_lease(LeaseId(*id))));
            permitted.await.map_err(|refusal| errors::not_admitted(&gate.of_stream(refusal)))?;
            if let Some(connection) = &self.connection {
                let core = &self.etcd.core;
                core.lease_connections.renewed(&leases, connection, core.views.now().state.keys());
            }
            let (revision, ttls) = self.etcd.renew(&leases).await?;
            self.etcd.present()?;
            let header = self.etcd.header(response::header(revision));
            let renewed = leases.into_iter().zip(ttls);
            out.send_urgent(renewed.map(|(id, ttl)| pb::LeaseKeepAliveResponse {
                header,
                id,
                ttl,
            }))
            .await?;
            out.rest();
        }
        Ok(())
    }
}
