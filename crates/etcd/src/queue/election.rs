//! The election service: whoever is first in the queue leads, and publishes the value of its key.

use std::time::Duration;

use proto::etcdserverpb::RangeRequest;
use proto::etcdserverpb::range_request::SortOrder;
use proto::v3electionpb as pb;
use state::keys::command::KeyRange;
use state::keys::record::KeyRevision;
use state::keys::{Pair, RangeAnswer};
use tonic::body::Body;
use tonic::codegen::http::Request;
use tonic::{Code, Status};

use super::{Place, READ_AGAIN, delete, end, if_held, put};
use crate::wire::{Incoming, Message, Methods, Outgoing, Pace, Piece, Served, decode};
use crate::{Etcd, errors, response};

#[derive(Clone)]
pub(crate) struct Election;

impl Methods for Election {
    const NAME: &str = pb::election_server::SERVICE_NAME;

    async fn call(etcd: Etcd, method: &str, request: Request<Body>) -> Served {
        let mut out = etcd.outgoing(request.extensions());
        let (asked, pace) = (Incoming(request.into_body()).only().await?, &mut out.pace);
        let answer = match method {
            "Campaign" => etcd.campaign(decode(asked, pace).await?).await?,
            "Proclaim" => etcd.proclaim(decode(asked, pace).await?).await?,
            "Resign" => etcd.resign(decode(asked, pace).await?).await?,
            "Leader" => {
                let mut first = etcd.first(&decode(asked, pace).await?, 0, pace).await?;
                let leader =
                    first.pairs.pop().ok_or_else(|| Status::unknown("election: no leader"));
                etcd.leader(leader?, first.revision)
            }
            "Observe" => {
                etcd.present()?;
                let asked = decode(asked, pace).await?;
                return Ok(out.stream(&etcd, |out| etcd.clone().observe(asked, out)));
            }
            _ => return Err(Status::unimplemented("")),
        };
        out.reply(&etcd, answer).await
    }
}

impl Etcd {
    async fn campaign(&self, asked: pb::CampaignRequest) -> Result<Message, Status> {
        let first = self.queue_up(asked.name, asked.lease, Some(asked.value)).await?;
        let (header, place) = first.ok_or_else(not_leader)?;
        Ok(Message::of(&pb::CampaignResponse { header, leader: Some(place) }))
    }

    async fn proclaim(&self, asked: pb::ProclaimRequest) -> Result<Message, Status> {
        let place = given(asked.leader)?;
        let answer = self.run(if_held(&place, put(&place, asked.value))).await?;
        let proclaimed = Message::of(&pb::ProclaimResponse { header: answer.header });
        answer.succeeded.then_some(proclaimed).ok_or_else(not_leader)
    }

    async fn resign(&self, asked: pb::ResignRequest) -> Result<Message, Status> {
        let place = given(asked.leader)?;
        let header = self.run(if_held(&place, delete(place.key.clone()))).await?.header;
        Ok(Message::of(&pb::ResignResponse { header }))
    }

    /// Reads at the revision of each change, so that no value is skipped.
    async fn observe(self, asked: pb::LeaderRequest, mut out: Outgoing) -> Result<(), Status> {
        out.stall_max = Duration::MAX;
        let RangeRequest { key, range_end, .. } = end(&asked.name, SortOrder::None);
        let all = KeyRange { key: (*key).into(), end: (*range_end).into() };
        let (mut changed, mut told) = (None::<KeyRevision>, None);
        loop {
            let mut first =
                match self.first(&asked, changed.map_or(0, |at| at.0), &mut out.pace).await {
                    Err(status) if status.message() == errors::COMPACTED => {
                        changed = None;
                        continue;
                    }
                    Err(status) if status.code() == Code::Unavailable => {
                        tokio::time::sleep(READ_AGAIN).await;
                        continue;
                    }
                    first => first?,
                };
            let (at, leader) = (changed.unwrap_or(first.revision), first.pairs.pop());
            let own =
                leader.as_ref().map(|it| KeyRange { key: it.key.clone(), ..KeyRange::default() });
            if let Some(leader) = leader.filter(|it| told != Some(it.entry.modified)) {
                told = Some(leader.entry.modified);
                out.send(self.leader(leader, at)).await?;
                out.flush().await?;
            }
            changed = Some(self.changed(own.as_ref().unwrap_or(&all), at).await?);
        }
    }

    async fn first(
        &self,
        asked: &pb::LeaderRequest,
        revision: i64,
        pace: &mut Pace,
    ) -> Result<RangeAnswer, Status> {
        let (_, scan) =
            self.scan(&RangeRequest { revision, ..end(&asked.name, SortOrder::Ascend) }).await?;
        pace.whole(scan.cost(), move || scan.collect()).await
    }

    /// A `LeaderResponse`.
    fn leader(&self, leader: Pair, at: KeyRevision) -> Message {
        let header = self.header(response::header(at));
        let mut message = Message::of(&pb::LeaderResponse { header, kv: None });
        message.push(Piece::Pairs { field: 2, pairs: [leader].into(), keys_only: false });
        message
    }
}

fn given(leader: Option<Place>) -> Result<Place, Status> {
    leader.ok_or_else(|| Status::unknown("\"leader\" field must be provided"))
}

fn not_leader() -> Status {
    Status::unknown("election: not leader")
}
