//! Who the members are and how they do, for tools that ask an etcd so.

use proto::etcdserverpb as pb;
use proto::etcdserverpb::cluster_server::Cluster;
use proto::etcdserverpb::maintenance_server::Maintenance;
use tonic::{Request, Response, Status};

use super::{Etcd, response};

/// The version of etcd whose protocol this is: tools look at it to know what they may ask.
const VERSION: &str = "3.5.0";

fn count(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}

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
            self.fresh().await?;
        }
        let addresses = self.core.raft.service_addresses(super::SERVICE).await;
        let members = self.core.raft.status().members.into_iter().map(|seat| {
            let member = seat.member.member;
            pb::Member {
                id: member,
                name: format!("member-{member}"),
                peer_ur_ls: vec![url(&seat.member.peer_address)],
                client_ur_ls: addresses.get(&member).map(url).into_iter().collect(),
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
    /// An alarm ends by itself once there is room, so there is nothing to disarm.
    async fn alarm(
        &self,
        request: Request<pb::AlarmRequest>,
    ) -> Result<Response<pb::AlarmResponse>, Status> {
        let revision = self.present()?.state.keys().revision();
        let header = self.header(response::header(revision));
        let lists = request.get_ref().action() == pb::alarm_request::AlarmAction::Get
            && request.get_ref().alarm() != pb::AlarmType::Corrupt;
        let full = self.core.raft.probed().disk_full.into_iter().filter(|_| lists);
        let alarm = pb::AlarmType::Nospace.into();
        let alarms = full.map(|member_id| pb::AlarmMember { member_id, alarm }).collect();
        Ok(Response::new(pb::AlarmResponse { header, alarms }))
    }

    async fn status(
        &self,
        _request: Request<pb::StatusRequest>,
    ) -> Result<Response<pb::StatusResponse>, Status> {
        let view = self.present()?;
        let (status, keys) = (self.core.raft.status(), view.state.keys());
        let leader = status.leader.as_ref().map_or(0, |leader| leader.member);
        let errors = if leader == 0 { vec![String::from("etcdserver: no leader")] } else { vec![] };
        Ok(Response::new(pb::StatusResponse {
            header: self.header(response::header(keys.revision())),
            version: String::from(VERSION),
            db_size: count(status.log_bytes.max(keys.bytes())),
            leader,
            raft_index: status.committed.unwrap_or_default(),
            raft_term: status.term,
            raft_applied_index: status.applied.unwrap_or_default(),
            errors,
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
