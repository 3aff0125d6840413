//! Who the members are and how they do, for tools that ask an etcd so.

use proto::etcdserverpb as pb;
use proto::etcdserverpb::cluster_server::Cluster;
use proto::etcdserverpb::maintenance_server::Maintenance;
use tonic::{Request, Response, Status};

use crate::response::{self, count};
use crate::{Etcd, errors};

/// The version of etcd whose protocol this is: tools look at it to know what they may ask.
/// Kubernetes trusts progress requests from 3.5.13 on.
pub(crate) const VERSION: &str = "3.5.30";

#[tonic::async_trait]
impl Cluster for Etcd {
    async fn member_list(
        &self,
        request: Request<pb::MemberListRequest>,
    ) -> Result<Response<pb::MemberListResponse>, Status> {
        // Clients that sync their endpoints keep the kind of connection that they have.
        let is_encrypted =
            request.extensions().get::<net::Remote>().is_some_and(|it| it.is_encrypted);
        let scheme = if is_encrypted { "https" } else { "http" };
        let url = |address: &String| format!("{scheme}://{address}");
        if request.into_inner().linearizable {
            self.confirmed().await?;
        }
        let addresses = self.core.raft.service_addresses(super::SERVICE).await;
        let seats = self.core.raft.status().members;
        // A new member learns them from its leader. A client that syncs would drop all endpoints.
        if seats.is_empty() {
            return Err(errors::no_leader());
        }
        let members = seats.into_iter().map(|seat| {
            let member = seat.member.member;
            pb::Member {
                id: member,
                name: format!("member-{member}"),
                peer_ur_ls: vec![url(&seat.member.peer_address)],
                client_ur_ls: vec![url(&self.address_of(&seat.member, &addresses))],
                is_learner: !seat.voter,
            }
        });
        // As in etcd, this one names no revision.
        let header = self.header(None);
        Ok(Response::new(pb::MemberListResponse { header, members: members.collect() }))
    }
}

#[tonic::async_trait]
impl Maintenance for Etcd {
    type SnapshotStream = crate::snapshot::Pieces;

    async fn snapshot(
        &self,
        _: Request<pb::SnapshotRequest>,
    ) -> Result<Response<Self::SnapshotStream>, Status> {
        self.snapshot_pieces().await.map(Response::new)
    }

    async fn move_leader(
        &self,
        request: Request<pb::MoveLeaderRequest>,
    ) -> Result<Response<pb::MoveLeaderResponse>, Status> {
        self.hand_over(request.get_ref().target_id).await?;
        Ok(Response::new(pb::MoveLeaderResponse::default()))
    }

    async fn alarm(
        &self,
        request: Request<pb::AlarmRequest>,
    ) -> Result<Response<pb::AlarmResponse>, Status> {
        self.answer_alarm(request.into_inner()).await.map(Response::new)
    }

    async fn hash(
        &self,
        _: Request<pb::HashRequest>,
    ) -> Result<Response<pb::HashResponse>, Status> {
        let pb::HashKvResponse { header, hash, .. } = self.hash_at(0).await?;
        Ok(Response::new(pb::HashResponse { header, hash }))
    }

    async fn hash_kv(
        &self,
        request: Request<pb::HashKvRequest>,
    ) -> Result<Response<pb::HashKvResponse>, Status> {
        self.hash_at(request.get_ref().revision).await.map(Response::new)
    }

    async fn status(
        &self,
        _request: Request<pb::StatusRequest>,
    ) -> Result<Response<pb::StatusResponse>, Status> {
        let view = self.applied()?;
        let (status, keys) = (self.core.raft.status(), view.state.keys());
        let leader = status.leader.as_ref().map_or(0, |leader| leader.member);
        let no_leader = (leader == 0).then(|| String::from("etcdserver: no leader"));
        let alarms = self.alarms(&view.state).into_iter().map(crate::alarms::text);
        Ok(Response::new(pb::StatusResponse {
            header: self.header(response::header(keys.revision())),
            version: String::from(VERSION),
            db_size: count(status.log_bytes.max(keys.bytes())),
            leader,
            raft_index: status.committed.unwrap_or_default(),
            raft_term: status.term,
            raft_applied_index: status.applied.unwrap_or_default(),
            errors: no_leader.into_iter().chain(alarms).collect(),
            db_size_quota: count(view.state.key_quota()),
            db_size_in_use: count(keys.bytes()),
            is_learner: status
                .members
                .iter()
                .any(|seat| seat.member.member == status.member && !seat.voter),
        }))
    }

    async fn defragment(
        &self,
        _request: Request<pb::DefragmentRequest>,
    ) -> Result<Response<pb::DefragmentResponse>, Status> {
        let revision = self.present()?.state.keys().revision();
        Ok(Response::new(pb::DefragmentResponse {
            header: self.header(response::header(revision)),
        }))
    }
}
