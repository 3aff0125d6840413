//! Calls of PlacementService: checkers, pins, moves by hand, comparisons, reports by name.
//! Attempts and retries are in call.rs.
//! Called by the command line and the tests.

use crate::call::{pages, reads, writes};
use crate::proto::placement_service_client::PlacementServiceClient;

reads! { PlacementServiceClient:
    /// The stages of the planner: on or off, and what each did last.
    list_checkers(ListCheckersRequest) -> ListCheckersResponse;
    /// Whether load is being evened out.
    get_balance_status(GetBalanceStatusRequest) -> GetBalanceStatusResponse;
    /// What a query node serves, loads and has not released.
    get_distribution(GetDistributionRequest) -> GetDistributionResponse;
    /// Whether a node serves what another serves.
    check_distribution(CheckDistributionRequest) -> CheckDistributionResponse;
    /// One page of the items that are to be on a worker.
    list_pins(ListPinsRequest) -> ListPinsResponse;
    /// Why something is where it is, now or in the past.
    explain(ExplainRequest) -> ExplainResponse;
    /// Items that are on the way, and those that cannot be loaded.
    list_tasks(ListTasksRequest) -> ListTasksResponse;
    /// A report as JSON text.
    get_metrics(GetMetricsRequest) -> GetMetricsResponse;
    /// Whether the group and what it serves are well, with reasons.
    check_health(CheckHealthRequest) -> CheckHealthResponse;
    /// The same verdict in full: with warnings, and with what mends each finding.
    list_findings(ListFindingsRequest) -> ListFindingsResponse;
}

writes! { PlacementServiceClient:
    /// Turns a stage of the planner on or off.
    set_checker(SetCheckerRequest) -> SetCheckerResponse;
    /// Turns the evening out of load on or off.
    set_balance(SetBalanceRequest) -> SetBalanceResponse;
    /// Says on which worker items are to be, for a time.
    pin_items(PinItemsRequest) -> PinItemsResponse;
    /// Lets items be anywhere again.
    unpin_items(UnpinItemsRequest) -> UnpinItemsResponse;
    /// What would come of drains, losses, more nodes or other settings.
    plan_balance(PlanBalanceRequest) -> PlanBalanceResponse;
    /// Does what a kept plan says.
    follow_plan(FollowPlanRequest) -> FollowPlanResponse;
    /// Moves segments by hand.
    transfer_segments(TransferSegmentsRequest) -> TransferSegmentsResponse;
    /// Moves channels by hand.
    transfer_channels(TransferChannelsRequest) -> TransferChannelsResponse;
}

pages! {
    /// All pins, page by page.
    pub async fn all_pins = list_pins(ListPinsRequest) -> Pin in pins;
}
