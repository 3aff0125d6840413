//! Calls of MaintenanceService. Those that take long get as long as they need, once a coordinator
//! that can serve them was found in the usual time.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt};
use tonic::Request;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use crate::admin::SnapshotStream;
use crate::call::Repeat;
use crate::error::{Error, NextStep};
use crate::operator::Operator;
use crate::proto;
use crate::proto::admin_service_client::AdminServiceClient;
use crate::proto::maintenance_service_client::MaintenanceServiceClient;

/// The coordinator bounds these calls; one that is gone is noticed by its connection.
const LONG: Duration = Duration::from_secs(48 * 3_600);
/// A leader that is to leave hands over first, and others may change meanwhile.
const LEADERS_MAX: u32 = 5;

impl Operator {
    /// Who answers. Ask each through `pinned`, or all by [`Operator::survey`].
    pub async fn identify(&self) -> Result<proto::IdentifyResponse, Error> {
        self.call(proto::IdentifyRequest {}, Repeat::Read, |channel, request| async move {
            MaintenanceServiceClient::new(channel).identify(request).await
        })
        .await
    }

    /// Whether the member that answers is ready, as for `/readyz`. It needs no login by default.
    pub async fn is_ready(&self) -> Result<bool, Error> {
        let request = HealthCheckRequest { service: String::from("quorate.v1.Read") };
        let ask = |channel, request| async move { HealthClient::new(channel).check(request).await };
        Ok(self.call(request, Repeat::Read, ask).await?.status() == ServingStatus::Serving)
    }

    /// The restore or recovery that made the group of the member that answers.
    pub async fn get_origin(&self) -> Result<proto::GetOriginResponse, Error> {
        self.call(proto::GetOriginRequest {}, Repeat::Read, |channel, request| async move {
            MaintenanceServiceClient::new(channel).get_origin(request).await
        })
        .await
    }

    /// Lifts the fence of one member: ask each through `pinned`.
    pub async fn unfence(&self) -> Result<proto::UnfenceResponse, Error> {
        let ask = |channel, request| async move {
            MaintenanceServiceClient::new(channel).unfence(request).await
        };
        self.call(proto::UnfenceRequest {}, Repeat::Untouched, ask).await
    }

    /// Tells one member where others have moved to: ask each through `pinned`.
    pub async fn locate_members(
        &self,
        request: proto::LocateMembersRequest,
    ) -> Result<proto::LocateMembersResponse, Error> {
        let ask = |channel, request| async move {
            MaintenanceServiceClient::new(channel).locate_members(request).await
        };
        self.call(request, Repeat::Always, ask).await
    }

    /// Changes the members, and waits until a new one has caught up. Not repeated when its outcome
    /// is unknown.
    pub async fn change_members(
        &self,
        mut request: proto::ChangeMembersRequest,
    ) -> Result<proto::ChangeMembersResponse, Error> {
        if request.actor.is_empty() {
            request.actor.clone_from(&self.options.actor);
        }
        let mut leaders = 0;
        loop {
            let leader = self.answering(proto::Consistency::Leader).await?.with_deadline(LONG);
            let ask = |channel, request| async move {
                MaintenanceServiceClient::new(channel).change_members(request).await
            };
            let answer = leader.call(request.clone(), Repeat::Untouched, ask).await;
            leaders += 1;
            let is_elsewhere = matches!(
                answer.as_ref().map_err(Error::next_step),
                Err(NextStep::Leader(_) | NextStep::Elsewhere { unknown: false })
            );
            if !is_elsewhere || leaders == LEADERS_MAX {
                return answer;
            }
        }
    }

    /// A snapshot file, piece by piece. By default it has every write acknowledged before the call.
    pub async fn backup(&self, mut request: proto::BackupRequest) -> Result<SnapshotStream, Error> {
        self.complete_read(&mut request.read);
        let opened = self.call(request, Repeat::Always, |channel, mut request| async move {
            // The deadline is for the beginning: the file may take longer.
            request.metadata_mut().remove("grpc-timeout");
            MaintenanceServiceClient::new(channel).backup(request).await
        });
        Ok(self.pieces(opened.await?))
    }

    /// Founds a group of these running members without data from the sections of a backup. The
    /// coordinators of this client must be among them.
    pub async fn restore(
        &self,
        members: Vec<proto::MemberAddress>,
        generation: u16,
        sections: Vec<(u16, Bytes)>,
    ) -> Result<proto::RestoreResponse, Error> {
        self.restore_from(members, generation, || tokio_stream::iter(sections.clone())).await
    }

    /// The same with sections that are made while they are sent. Each attempt calls `sections`.
    pub async fn restore_from<S>(
        &self,
        members: Vec<proto::MemberAddress>,
        generation: u16,
        sections: impl Fn() -> S + Sync,
    ) -> Result<proto::RestoreResponse, Error>
    where
        S: Stream<Item = (u16, Bytes)> + Send + 'static,
    {
        let generation = generation.into();
        let first = proto::RestoreRequest { members, generation, ..Default::default() };
        let founder = self.answering(proto::Consistency::Stale).await?.with_deadline(LONG);
        let ask = |channel, request: Request<proto::RestoreRequest>| {
            let request = request.map(|first| messages(first, sections().boxed()));
            async move { MaintenanceServiceClient::new(channel).restore(request).await }
        };
        founder.call(first, Repeat::Untouched, ask).await
    }

    /// What the member that answers sees at its `backup.to` while it has no group.
    pub async fn find_backups(&self) -> Result<proto::FindBackupsResponse, Error> {
        self.call(proto::FindBackupsRequest {}, Repeat::Read, |channel, request| async move {
            MaintenanceServiceClient::new(channel).find_backups(request).await
        })
        .await
    }

    /// Forms an empty group even where [`Operator::bootstrap`] refuses because of a backup.
    pub async fn bootstrap_beside_backup(
        &self,
        request: proto::BootstrapRequest,
    ) -> Result<proto::BootstrapResponse, Error> {
        let ask = |channel, request| async move {
            MaintenanceServiceClient::new(channel).bootstrap_beside_backup(request).await
        };
        self.call(request, Repeat::Untouched, ask).await
    }

    /// A client of a coordinator that has just served a read of this consistency.
    async fn answering(&self, consistency: proto::Consistency) -> Result<Self, Error> {
        let read = Some(proto::ReadOptions { consistency: consistency.into(), min_revision: 0 });
        let ask = |channel| async move {
            AdminServiceClient::new(channel).get_settings(proto::GetSettingsRequest { read }).await
        };
        self.pinned(&self.open(None, ask).await?.0)
    }
}

fn messages(first: proto::RestoreRequest, sections: BoxStream<'static, (u16, Bytes)>) -> Messages {
    let later = sections.map(|(kind, section)| proto::RestoreRequest {
        section_kind: kind.into(),
        section,
        ..Default::default()
    });
    Messages(tokio_stream::once(first).chain(later).boxed())
}

/// With a name of its own: the compiler cannot prove that a future which holds the box is `Send`.
struct Messages(BoxStream<'static, proto::RestoreRequest>);

impl Stream for Messages {
    type Item = proto::RestoreRequest;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(context)
    }
}
