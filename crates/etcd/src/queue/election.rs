//! The election service: whoever is first in the queue leads, and publishes the value of its key.

use futures::stream::{self, BoxStream, StreamExt};
use proto::etcdserverpb::RangeRequest;
use proto::etcdserverpb::range_request::SortOrder;
use proto::v3electionpb as pb;
use proto::v3electionpb::election_server::Election;
use state::keys::command::KeyRange;
use state::keys::record::KeyRevision;
use tonic::{Request, Response, Status};

use super::{Op, Place, always, delete, end, found, if_held, put, revision};
use crate::{Etcd, errors, response};

type Answer<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl Election for Etcd {
    async fn campaign(&self, asked: Request<pb::CampaignRequest>) -> Answer<pb::CampaignResponse> {
        let pb::CampaignRequest { name, lease, value } = asked.into_inner();
        let first = self.queue_up(name, lease, Some(value)).await?;
        let (header, place) = first.ok_or_else(not_leader)?;
        Ok(Response::new(pb::CampaignResponse { header, leader: Some(place) }))
    }

    async fn proclaim(&self, asked: Request<pb::ProclaimRequest>) -> Answer<pb::ProclaimResponse> {
        let pb::ProclaimRequest { leader, value } = asked.into_inner();
        let place = given(leader)?;
        let answer = self.run(if_held(&place, put(&place, value))).await?;
        let proclaimed = Response::new(pb::ProclaimResponse { header: answer.header });
        answer.succeeded.then_some(proclaimed).ok_or_else(not_leader)
    }

    async fn leader(&self, asked: Request<pb::LeaderRequest>) -> Answer<pb::LeaderResponse> {
        let first = end(&asked.get_ref().name, SortOrder::Ascend);
        let answer = self.run(always(Op::RequestRange(first))).await?;
        let kv = found(&answer).ok_or_else(|| Status::unknown("election: no leader"))?;
        Ok(Response::new(pb::LeaderResponse { header: answer.header, kv: Some(kv.clone()) }))
    }

    type ObserveStream = BoxStream<'static, Result<pb::LeaderResponse, Status>>;

    async fn observe(&self, asked: Request<pb::LeaderRequest>) -> Answer<Self::ObserveStream> {
        self.present()?;
        let first = end(&asked.get_ref().name, SortOrder::Ascend);
        let observer = Observer { etcd: self.clone(), first, watched: None, told: 0 };
        Ok(Response::new(stream::try_unfold(observer, Observer::next).boxed()))
    }

    async fn resign(&self, asked: Request<pb::ResignRequest>) -> Answer<pb::ResignResponse> {
        let place = given(asked.into_inner().leader)?;
        let header = self.run(if_held(&place, delete(place.key.clone()))).await?.header;
        Ok(Response::new(pb::ResignResponse { header }))
    }
}

fn given(leader: Option<Place>) -> Result<Place, Status> {
    leader.ok_or_else(|| Status::unknown("\"leader\" field must be provided"))
}

fn not_leader() -> Status {
    Status::unknown("election: not leader")
}

struct Observer {
    etcd: Etcd,
    first: RangeRequest,
    /// What has to change, and after which revision, before there is news.
    watched: Option<(KeyRange, KeyRevision)>,
    /// The revision that wrote the last value that was told.
    told: i64,
}

impl Observer {
    /// Reads at the revision of each change, so that no value is skipped.
    async fn next(mut self) -> Result<Option<(pb::LeaderResponse, Self)>, Status> {
        loop {
            let at = match self.watched.take() {
                Some((keys, after)) => Some(self.etcd.changed(&keys, after).await?),
                None => None,
            };
            let first = RangeRequest { revision: at.map_or(0, |at| at.0), ..self.first.clone() };
            let answer = match self.etcd.look(always(Op::RequestRange(first))).await {
                Err(status) if status.message() == errors::COMPACTED => continue,
                answer => answer?,
            };
            let (at, kv) = (at.unwrap_or(revision(&answer)), found(&answer).cloned());
            let all =
                KeyRange { end: (&*self.first.range_end).into(), ..KeyRange::one(&self.first.key) };
            self.watched = Some((kv.as_ref().map_or(all, |kv| KeyRange::one(&kv.key)), at));
            if let Some(written) = kv.as_ref().map(|kv| kv.mod_revision)
                && std::mem::replace(&mut self.told, written) != written
            {
                let header = self.etcd.header(response::header(at));
                return Ok(Some((pb::LeaderResponse { header, kv }, self)));
            }
        }
    }
}
