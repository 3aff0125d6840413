//! PlacementService: where items are, and the hands on it.

pub mod checkers;
pub mod distribution;
pub mod outlooks;
pub mod pauses;
pub mod pins;
pub(crate) mod postponed;
pub mod reports;
pub mod resource_groups;
pub mod transfers;

use std::sync::Arc;

use proto::v1;
use proto::v1::placement_service_server::PlacementService;
use state::overrides::switch::{self, Checker};
use tonic::{Request, Response, Status};

use crate::admin::checkups;
use crate::{ApiContext, pages, status, why};

/// Serves PlacementService.
#[derive(Debug)]
pub struct Placement(pub Arc<ApiContext>);

impl Placement {
    async fn set(
        &self,
        write: Option<v1::WriteOptions>,
        wanted: &pauses::Wanted,
    ) -> Result<Option<v1::WriteReceipt>, Status> {
        self.0.writes.leader_term().await?;
        let view = self.0.core.views.now();
        let now = self.0.core.time(&view);
        let command = pauses::command(&view.state, wanted, write.as_ref(), now)?;
        self.0.writes.write(write, command).await.map(Some)
    }
}

#[tonic::async_trait]
impl PlacementService for Placement {
    async fn list_checkers(
        &self,
        request: Request<v1::ListCheckersRequest>,
    ) -> Result<Response<v1::ListCheckersResponse>, Status> {
        let request = request.into_inner();
        self.0.told_by_leader(request.read.as_ref()).await?;
        let (view, header) = self.0.reads.view_with_header(request.read.as_ref()).await?;
        let leader = self.0.leading();
        let report = leader.as_ref().and_then(|leader| leader.item_planning.report());
        let mut checkers = checkers::list(&view.state, &request.checker_ids, report.as_deref())?;
        let waiting_unknown = leader.is_none() && !postponed::add(&self.0, &mut checkers).await;
        Ok(Response::new(v1::ListCheckersResponse { header, checkers, waiting_unknown }))
    }

    async fn set_checker(
        &self,
        request: Request<v1::SetCheckerRequest>,
    ) -> Result<Response<v1::SetCheckerResponse>, Status> {
        let request = request.into_inner();
        let checker = switch::checker(request.checker_id)
            .map_err(|rejection| status::rejection(&rejection.into()))?;
        let v1::SetCheckerRequest { write, active, reason, owner, duration_ms, .. } = request;
        let wanted = pauses::Wanted { checker, active, reason, owner, duration_ms };
        let receipt = self.set(write, &wanted).await?;
        Ok(Response::new(v1::SetCheckerResponse { receipt }))
    }

    async fn get_balance_status(
        &self,
        request: Request<v1::GetBalanceStatusRequest>,
    ) -> Result<Response<v1::GetBalanceStatusResponse>, Status> {
        let request = request.into_inner();
        self.0.told_by_leader(request.read.as_ref()).await?;
        let (view, header) = self.0.reads.view_with_header(request.read.as_ref()).await?;
        let held = pauses::held(&view.state, Checker::Balance);
        let automatic = view.state.policy().auto_balance;
        let active = held.is_none() && automatic;
        let mut held = held.unwrap_or_default();
        if held.reason.is_empty() && !automatic {
            held.reason = String::from("the setting auto_balance is false");
        }
        let old = planner::old_nodes(&view.state);
        let report = self.0.leading().and_then(|leader| leader.item_planning.report());
        let waiting = checkers::left(&view.state, Checker::Balance, report.as_deref());
        Ok(Response::new(v1::GetBalanceStatusResponse {
            header,
            active,
            reason: held.reason,
            since_ms: held.since_ms,
            held_by_nodes: old.into_iter().map(|node| node.0).collect(),
            owner: held.owner,
            until_ms: held.until_ms,
            waiting: if active { waiting } else { Vec::new() },
        }))
    }

    async fn set_balance(
        &self,
        request: Request<v1::SetBalanceRequest>,
    ) -> Result<Response<v1::SetBalanceResponse>, Status> {
        let request = request.into_inner();
        let v1::SetBalanceRequest { write, active, reason, owner, duration_ms } = request;
        let checker = Checker::Balance;
        let wanted = pauses::Wanted { checker, active, reason, owner, duration_ms };
        let receipt = self.set(write, &wanted).await?;
        Ok(Response::new(v1::SetBalanceResponse { receipt }))
    }

    async fn get_distribution(
        &self,
        request: Request<v1::GetDistributionRequest>,
    ) -> Result<Response<v1::GetDistributionResponse>, Status> {
        let request = request.into_inner();
        let (view, header) = self.0.reads.view_with_header(request.read.as_ref()).await?;
        let node = distribution::find(&view.state, request.node.as_ref())?;
        let mut answer = distribution::of_node(&view.state, node, 0, 0);
        answer.header = header;
        Ok(Response::new(answer))
    }

    async fn check_distribution(
        &self,
        request: Request<v1::CheckDistributionRequest>,
    ) -> Result<Response<v1::CheckDistributionResponse>, Status> {
        let request = request.into_inner();
        let (view, header) = self.0.reads.view_with_header(request.read.as_ref()).await?;
        distribution::check(&view.state, request.source_node_id, request.target_node_id)?;
        Ok(Response::new(v1::CheckDistributionResponse { header }))
    }

    async fn transfer_segments(
        &self,
        request: Request<v1::TransferSegmentsRequest>,
    ) -> Result<Response<v1::TransferSegmentsResponse>, Status> {
        let request = request.into_inner();
        let wanted = transfers::segments(&request)?;
        let done = transfers::carry_out(&self.0, request.write, &wanted).await?;
        let receipt = Some(done.receipt);
        let (moved, refused) = (done.moved, done.refused);
        Ok(Response::new(v1::TransferSegmentsResponse { receipt, moved, refused }))
    }

    async fn transfer_channels(
        &self,
        request: Request<v1::TransferChannelsRequest>,
    ) -> Result<Response<v1::TransferChannelsResponse>, Status> {
        let request = request.into_inner();
        let wanted = transfers::channels(&request)?;
        let done = transfers::carry_out(&self.0, request.write, &wanted).await?;
        let receipt = Some(done.receipt);
        let (moved, refused) = (done.moved, done.refused);
        Ok(Response::new(v1::TransferChannelsResponse { receipt, moved, refused }))
    }

    async fn pin_items(
        &self,
        request: Request<v1::PinItemsRequest>,
    ) -> Result<Response<v1::PinItemsResponse>, Status> {
        pins::pin(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn unpin_items(
        &self,
        request: Request<v1::UnpinItemsRequest>,
    ) -> Result<Response<v1::UnpinItemsResponse>, Status> {
        pins::unpin(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn list_pins(
        &self,
        request: Request<v1::ListPinsRequest>,
    ) -> Result<Response<v1::ListPinsResponse>, Status> {
        let request = request.into_inner();
        let (view, header) = self.0.reads.view_with_header(request.read.as_ref()).await?;
        let (pins, next_page_token) = pins::list(&view.state, &request, self.0.core.time(&view))?;
        Ok(Response::new(v1::ListPinsResponse { header, pins, next_page_token }))
    }

    async fn plan_balance(
        &self,
        request: Request<v1::PlanBalanceRequest>,
    ) -> Result<Response<v1::PlanBalanceResponse>, Status> {
        outlooks::plan(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn follow_plan(
        &self,
        request: Request<v1::FollowPlanRequest>,
    ) -> Result<Response<v1::FollowPlanResponse>, Status> {
        outlooks::follow(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn explain(
        &self,
        request: Request<v1::ExplainRequest>,
    ) -> Result<Response<v1::ExplainResponse>, Status> {
        why::explain(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn list_tasks(
        &self,
        request: Request<v1::ListTasksRequest>,
    ) -> Result<Response<v1::ListTasksResponse>, Status> {
        let request = request.into_inner();
        let limit = distribution::tasks_limit(request.limit)?;
        let (view, header) = self.0.reads.view_with_header(request.read.as_ref()).await?;
        let (tasks, total) =
            distribution::tasks(&view.state, self.0.core.time(&view), limit, |_| true);
        let (tasks, _) = pages::page(limit, tasks.into_iter());
        let unplaced = distribution::unplaced(&view.state);
        Ok(Response::new(v1::ListTasksResponse { header, tasks, total, unplaced }))
    }

    async fn get_metrics(
        &self,
        request: Request<v1::GetMetricsRequest>,
    ) -> Result<Response<v1::GetMetricsResponse>, Status> {
        let request = request.into_inner();
        let report = reports::named(&request.metric_type)?;
        let (view, header) = self.0.reads.view_with_header(request.read.as_ref()).await?;
        let response = reports::write(&self.0, &view, report, request.collection_id)?;
        Ok(Response::new(v1::GetMetricsResponse { header, response }))
    }

    async fn list_findings(
        &self,
        request: Request<v1::ListFindingsRequest>,
    ) -> Result<Response<v1::ListFindingsResponse>, Status> {
        checkups::findings(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn check_health(
        &self,
        request: Request<v1::CheckHealthRequest>,
    ) -> Result<Response<v1::CheckHealthResponse>, Status> {
        let request = request.into_inner();
        Ok(Response::new(checkups::check(&self.0, request.read).await?))
    }
}
