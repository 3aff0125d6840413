//! AdminService: the coordinator group itself. Status never waits for a quorum.

pub mod checkups;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use coordinator::leader::planning::PlanTime;
use coordinator::view::View;
use proto::v1;
use proto::v1::admin_service_server::AdminService;
use raft::{MemberState, ProposeError, TakeSnapshotError, TransferError};
use state::command::Command;
use state::event::Event;
use state::ids::Text;
use state::node::{Node, NodeStatus, Role};
use state::outcome::Rejection;
use tokio::time::timeout;
use tonic::{Request, Response, Status};

use super::maintenance::{backup, bootstrap};
use super::{ApiContext, status};
use crate::dated::Dated;

/// Decisions shown in the status.
const DECISIONS_SHOWN: usize = 5;
/// Longest wait for what the other members say of themselves.
const MEMBERS_WAIT: Duration = Duration::from_secs(1);

/// Serves AdminService.
#[derive(Debug)]
pub struct Admin(pub Arc<ApiContext>);

fn wire_state(state: MemberState) -> v1::MemberState {
    match state {
        MemberState::Leader => v1::MemberState::Leader,
        MemberState::Follower | MemberState::Starting => v1::MemberState::Follower,
        MemberState::Candidate => v1::MemberState::Candidate,
        MemberState::Learner => v1::MemberState::Learner,
        MemberState::Waiting => v1::MemberState::Waiting,
        MemberState::Suspect => v1::MemberState::Suspect,
        MemberState::Stopped => v1::MemberState::Unspecified,
    }
}

/// The members as this one knows them, with what each answered of itself.
fn members(status: &raft::Status, answers: &[raft::MemberWitness]) -> Vec<v1::Member> {
    status
        .members
        .iter()
        .map(|peer| {
            let id = peer.member.member;
            let me = id == status.member;
            let state = if me {
                wire_state(status.state)
            } else if status.leader.as_ref().is_some_and(|leader| leader.member == id) {
                v1::MemberState::Leader
            } else if peer.voter {
                v1::MemberState::Follower
            } else {
                v1::MemberState::Learner
            };
            let answer =
                answers.iter().find(|answer| answer.member == id && answer.error.is_none());
            let applied =
                if me { status.applied } else { answer.and_then(|answer| answer.applied) };
            v1::Member {
                member: id,
                client_address: peer.member.client_address.clone(),
                peer_address: peer.member.peer_address.clone(),
                voter: peer.voter,
                state: state.into(),
                reachable: me || answer.is_some(),
                applied_index: applied.unwrap_or_default(),
                last_log_index: if me { status.last_log.unwrap_or_default() } else { 0 },
                matched_index: peer.matched.unwrap_or_default(),
            }
        })
        .collect()
}

impl Admin {
    /// What is not in the state, and so is not known for the past.
    async fn own_status(&self, view: &View) -> v1::GetStatusResponse {
        if view.past.is_some() {
            return v1::GetStatusResponse::default();
        }
        let (raft, health) = (self.0.core.raft.status(), self.0.core.readiness());
        let leader = raft.leader.clone().unwrap_or_default();
        v1::GetStatusResponse {
            state: wire_state(raft.state).into(),
            ready: health.ready,
            has_quorum: health.writable,
            last_log_index: raft.last_log.unwrap_or_default(),
            committed_index: raft.committed.unwrap_or_default(),
            snapshot_index: raft.snapshot.unwrap_or_default(),
            restored_from_index: raft.restored_from.unwrap_or_default(),
            violations: self
                .0
                .core
                .invariants
                .violations(&view.state, crate::local::check_age())
                .await,
            log_bytes: raft.log_bytes,
            started_ms: self.0.started_ms,
            leader_client_address: leader.client_address,
            plan_times: self.plan_times(),
            proxies: self.0.proxies.load(Ordering::Relaxed),
            ..v1::GetStatusResponse::default()
        }
    }

    fn plan_times(&self) -> Vec<v1::PlanTime> {
        let times = self.0.leading().map(|leader| leader.channel_planning.times());
        times.unwrap_or_default().iter().map(plan_time).collect()
    }

    fn last_decisions(&self) -> Vec<v1::DecisionSummary> {
        // The page does not show them, and apply waits while the history is searched.
        if crate::local::is_polled() {
            return Vec::new();
        }
        let placed = |event: &Event| ["ChannelPlaced", "ItemsPlaced"].contains(&event.kind());
        self.0
            .core
            .history
            .newest(
                DECISIONS_SHOWN,
                crate::past::by_then(|record| record.events.iter().any(placed)),
            )
            .iter()
            .map(|recorded| v1::DecisionSummary {
                revision: recorded.record.revision.0,
                at_ms: self.0.core.calendar().time_of_day(recorded.record.at),
                text: recorded.record.caused_by.to_string().dated(&self.0.core.calendar()),
            })
            .collect()
    }
}

fn nodes_of(api: &ApiContext, state: &state::State, status: NodeStatus) -> u32 {
    let count = api.with_ended(|ended| ended.nodes_with(state, status));
    u32::try_from(count).unwrap_or(u32::MAX)
}

/// Adds the numbers of the query side.
fn query_numbers(state: &state::State, answer: &mut v1::GetStatusResponse) {
    let number = |count: usize| u64::try_from(count).unwrap_or(u64::MAX);
    let loading = number(state.loading_count());
    let query = |node: &&Arc<Node>| {
        node.registration.role == Role::Query && node.status != NodeStatus::Down
    };
    answer.collections = number(state.collection_count());
    answer.collections_loading = loading;
    answer.collections_loaded = number(state.load_count()).saturating_sub(loading);
    answer.segments = number(state.segment_count());
    answer.query_nodes = u32::try_from(state.nodes().filter(query).count()).unwrap_or(u32::MAX);
}

fn transfer_error(error: &TransferError) -> Status {
    match error {
        TransferError::NotLeader { hint } => status::not_leader(hint.as_ref()),
        TransferError::NoTarget(_) => status::precondition("NO_TARGET", error.to_string()),
        TransferError::Timeout { .. } => status::precondition("NOT_TRANSFERRED", error.to_string()),
        TransferError::Stopped => status::stopping(),
    }
}

fn snapshot_error(error: &TakeSnapshotError) -> Status {
    match error {
        TakeSnapshotError::Empty => status::precondition("NOTHING_APPLIED", error.to_string()),
        TakeSnapshotError::Timeout => status::unknown_outcome(&error.to_string()),
        TakeSnapshotError::DiskLow => status::propose(&ProposeError::DiskLow),
        TakeSnapshotError::Stopped => status::stopping(),
    }
}

fn plan_time(time: &PlanTime) -> v1::PlanTime {
    let us = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
    v1::PlanTime {
        revision: time.revision.0,
        moves: time.moves,
        balance_moves: time.balance_moves,
        planned_us: us(time.planned),
        decided_us: us(time.decided),
    }
}

#[tonic::async_trait]
impl AdminService for Admin {
    type SaveSnapshotStream = backup::Pieces;

    async fn get_status(
        &self,
        request: Request<v1::GetStatusRequest>,
    ) -> Result<Response<v1::GetStatusResponse>, Status> {
        let request = request.into_inner();
        let mut read = request.read.unwrap_or_default();
        if read.consistency() == v1::Consistency::Unspecified {
            // A status must be had where no quorum is: that is when it is asked for.
            read.set_consistency(v1::Consistency::Stale);
        }
        let view = self.0.reads.view(Some(&read)).await?;
        let counts = view.state.counts();
        let mut answer = v1::GetStatusResponse {
            header: Some(self.0.reads.header(&view)),
            nodes_up: nodes_of(&self.0, &view.state, NodeStatus::Up),
            nodes_stopping: nodes_of(&self.0, &view.state, NodeStatus::Stopping),
            nodes_down: nodes_of(&self.0, &view.state, NodeStatus::Down),
            channels: u32::try_from(view.state.channel_count()).unwrap_or(u32::MAX),
            channels_buffered: counts.buffered,
            channels_to_watch: counts.to_watch,
            channels_watched: counts.watched,
            channels_to_release: counts.to_release,
            last_decisions: self.last_decisions(),
            level: view.state.level(),
            ..self.own_status(&view).await
        };
        query_numbers(&view.state, &mut answer);
        Ok(Response::new(answer))
    }

    async fn bootstrap(
        &self,
        request: Request<v1::BootstrapRequest>,
    ) -> Result<Response<v1::BootstrapResponse>, Status> {
        bootstrap::check_backups(&self.0).await?;
        bootstrap::found(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn list_members(
        &self,
        request: Request<v1::ListMembersRequest>,
    ) -> Result<Response<v1::ListMembersResponse>, Status> {
        let request = request.into_inner();
        let view = self.0.reads.view(request.read.as_ref()).await?;
        // The list is asked for when a member hangs: it is told without what that one would say.
        let answers =
            timeout(MEMBERS_WAIT, self.0.core.raft.witnesses(0)).await.unwrap_or_default();
        Ok(Response::new(v1::ListMembersResponse {
            header: Some(self.0.reads.header(&view)),
            members: members(&self.0.core.raft.status(), &answers),
        }))
    }

    async fn transfer_leader(
        &self,
        request: Request<v1::TransferLeaderRequest>,
    ) -> Result<Response<v1::TransferLeaderResponse>, Status> {
        let to = match request.into_inner().to {
            0 => None,
            member => Some(member),
        };
        let (leader, term) =
            self.0.core.raft.transfer_leader(to).await.map_err(|error| transfer_error(&error))?;
        if let Some(to) = to.filter(|to| *to != leader) {
            let why =
                format!("member {to} did not take over: member {leader} leads in term {term}");
            return Err(status::precondition("NOT_TRANSFERRED", why));
        }
        Ok(Response::new(v1::TransferLeaderResponse { leader, term }))
    }

    async fn get_witness(
        &self,
        request: Request<v1::GetWitnessRequest>,
    ) -> Result<Response<v1::GetWitnessResponse>, Status> {
        let index = request.into_inner().index;
        let found = self.0.core.raft.witnesses(index).await;
        let first = found.first().map(|first| (first.witness, first.digest));
        let known = matches!(first, Some((Some(_), Some(_))));
        let equal = known && found.iter().all(|each| Some((each.witness, each.digest)) == first);
        let hash = |bytes: Option<[u8; 16]>| {
            bytes.map(|bytes| Bytes::copy_from_slice(&bytes)).unwrap_or_default()
        };
        let witnesses = found
            .iter()
            .map(|each| v1::Witness {
                member: each.member,
                index: each.index,
                witness: hash(each.witness),
                digest: hash(each.digest),
                reachable: each.error.is_none(),
            })
            .collect();
        Ok(Response::new(v1::GetWitnessResponse { witnesses, equal }))
    }

    async fn take_snapshot(
        &self,
        _request: Request<v1::TakeSnapshotRequest>,
    ) -> Result<Response<v1::TakeSnapshotResponse>, Status> {
        let taken =
            self.0.core.raft.take_snapshot().await.map_err(|error| snapshot_error(&error))?;
        let file = taken.path.file_name().map(|name| name.to_string_lossy().into_owned());
        Ok(Response::new(v1::TakeSnapshotResponse {
            index: taken.index,
            term: taken.term,
            file: file.unwrap_or_default(),
            bytes: taken.bytes,
            digest: Bytes::copy_from_slice(&taken.digest),
        }))
    }

    async fn save_snapshot(
        &self,
        _request: Request<v1::SaveSnapshotRequest>,
    ) -> Result<Response<Self::SaveSnapshotStream>, Status> {
        let mut read = v1::ReadOptions::default();
        if self.0.core.raft.place().leader.is_none() {
            read.set_consistency(v1::Consistency::Stale);
        }
        let request = v1::BackupRequest { read: Some(read), revision: 0 };
        backup::open(&self.0, request).await.map(Response::new)
    }

    async fn get_settings(
        &self,
        request: Request<v1::GetSettingsRequest>,
    ) -> Result<Response<v1::GetSettingsResponse>, Status> {
        let request = request.into_inner();
        let view = self.0.reads.view(request.read.as_ref()).await?;
        let settings = view
            .state
            .settings()
            .into_iter()
            .map(|info| v1::Setting {
                name: info.name.to_owned(),
                value: info.value,
                default_value: info.default,
                allowed: info.allowed,
                about: info.about.to_owned(),
            })
            .collect();
        let header = Some(self.0.reads.header(&view));
        Ok(Response::new(v1::GetSettingsResponse { header, settings }))
    }

    async fn set_settings(
        &self,
        request: Request<v1::SetSettingsRequest>,
    ) -> Result<Response<v1::SetSettingsResponse>, Status> {
        let request = request.into_inner();
        if request.values.is_empty() {
            return Err(status::bad_field("values", "none", "at least one setting is required"));
        }
        let text = |field: &str, text: &str| {
            Text::new(text).map_err(|error| status::bad_text(field, &error))
        };
        let mut values = std::collections::BTreeMap::new();
        for (name, value) in &request.values {
            values.insert(text("values", name)?, text(name, value)?);
        }
        // Passed over, not refused: scripts copy all settings from one group to another.
        let measured = state::settings::Setting::MemberMemoryBytes.name();
        values.retain(|name, _| name.as_str() != measured);
        if values.is_empty() {
            let allowed =
                "another setting: the leader sets this one from each member's memory_bytes";
            return Err(status::bad_field("values", measured, allowed));
        }
        let receipt = self.0.writes.write(request.write, Command::SetPolicy { values }).await?;
        Ok(Response::new(v1::SetSettingsResponse { receipt: Some(receipt) }))
    }

    async fn raise_level(
        &self,
        request: Request<v1::RaiseLevelRequest>,
    ) -> Result<Response<v1::RaiseLevelResponse>, Status> {
        let v1::RaiseLevelRequest { write, level } = request.into_inner();
        let known = self.0.core.raft.known_levels().await;
        // Members that do not answer are not judged: whoever asks may know what they run.
        let short = known.iter().find(|(_, known)| known.is_some_and(|known| known < level));
        if let Some((member, Some(known))) = short {
            let present = self.0.core.views.now().state.level();
            let allowed = format!("the group is at {present}, member {member} knows up to {known}");
            return Err(status::rejection(&Rejection::Level { named: level, allowed }));
        }
        let receipt = self.0.writes.write_seen(write, Command::SetLevel { level }).await?;
        Ok(Response::new(v1::RaiseLevelResponse { receipt: Some(receipt) }))
    }

    async fn get_version(
        &self,
        _request: Request<v1::GetVersionRequest>,
    ) -> Result<Response<v1::GetVersionResponse>, Status> {
        Ok(Response::new(v1::GetVersionResponse {
            version: self.0.version.clone(),
            level: self.0.core.views.now().state.level(),
            log_format: u32::from(state::codec::FORMAT),
            snapshot_format: u32::from(state::codec::FORMAT),
            known_level: state::level::KNOWN,
        }))
    }
}
