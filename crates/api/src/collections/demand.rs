//! The calls about collections that are loaded on demand. The planner decides; these tell it
//! what is wanted, and wait.

use std::time::Duration;

use coordinator::access::caller;
use coordinator::leader::LeaderTerm;
use coordinator::leader::demand::{Room, TooMany, WAITING_MAX};
use coordinator::view::View;
use futures::future::OptionFuture;
use planner::demand::Obstacle;
use proto::v1;
use remedy::command;
use state::Size;
use state::State;
use state::epoch::Timestamp;
use state::ids::{CollectionId, GroupName, Text};
use state::items::suspects::{CollectionItem, SuspectStatus};
use state::loads::demand::{DemandCommand, Marked};
use state::serving::command::QueryCommand;
use state::settings::Setting;
use tokio::time::{Instant, sleep_until};
use tonic::Status;

use super::{Collections, find, leaders};
use crate::convert::spelling::Spelling;
use crate::convert::{self, catalog};
use crate::dated::Dated;
use crate::status;
use crate::status::query::{self, ITEM_QUARANTINED, TOO_MANY_LOADS};

const WAIT_MAX_MS: u32 = 1_000;
/// A refusal changes no state, so nothing else would wake a call for it.
const LOOK: Duration = Duration::from_millis(25);
const REPORTED_MAX: usize = 20_000;
/// So many reports of a search fall into the time for which it protects its collection.
const REPORTS: u64 = 4;

/// See `GetShardLeadersResponse.report_use_ms`.
pub(super) fn report_use_ms(state: &State, collection: CollectionId) -> u32 {
    let every_ms = || state.number(Setting::OnDemandMinIdleMs) / REPORTS;
    state.is_on_demand(collection).then(every_ms).and_then(|it| it.try_into().ok()).unwrap_or(0)
}

/// The last decision about the collection in words; empty: there is none.
pub fn decision(state: &State, collection: CollectionId) -> String {
    let decided = state.demand_decision(collection);
    decided.map_or_else(String::new, |it| format!("{} ({})", it.decision, it.at))
}

fn taken_room(group: &GroupName, missing: u64) -> String {
    format!("{}, which collections in use have in {:?}", Size(missing), group.as_str())
}

fn over_share(group: &GroupName, missing: u64) -> String {
    format!(
        "{}; one collection may have only half of a resource group while others need it",
        taken_room(group, missing)
    )
}

/// What a load on demand would wait for, and what would end that.
pub fn explain(obstacle: &Obstacle) -> (String, &'static str) {
    match obstacle {
        Obstacle::InUse { group, missing } => {
            let waits = format!("a load needs {}", taken_room(group, *missing));
            (waits, "those become idle, or a query node joins")
        }
        Obstacle::OverShare { group, missing } => {
            let waits = format!("a load needs {}", over_share(group, *missing));
            (waits, "more query nodes, or a resource group of its own")
        }
        Obstacle::Refused(rejection) => (rejection.to_string(), "more or larger query nodes"),
    }
}

impl Collections {
    pub(super) async fn mark(
        &self,
        request: v1::SetOnDemandRequest,
    ) -> Result<Option<v1::WriteReceipt>, Status> {
        if request.on_demand == Some(true) && self.0.core.doors.iter().any(|door| door.holds_keys())
        {
            let allowed =
                "this group is Milvus' query coordinator, and Milvus loads nothing on demand";
            return Err(status::bad_field("on_demand", true, allowed));
        }
        let what = if request.collection.is_some() {
            Marked::Collection(self.meant(request.collection.as_ref()).await?)
        } else {
            let mut name = convert::text("database", &request.database)?;
            Spelling::new(&self.0.reads.view(None).await?.state).database(&mut name)?;
            Marked::Database(name)
        };
        let mark = DemandCommand::Mark { what, on_demand: request.on_demand };
        self.write(request.write, QueryCommand::OnDemand(mark)).await
    }

    pub(super) async fn note_use(&self, request: v1::ReportUseRequest) -> Result<(), Status> {
        let ids = |field, ids: Vec<u64>| {
            catalog::at_most(field, ids.len(), REPORTED_MAX)
                .map(|()| Vec::from_iter(ids.into_iter().map(CollectionId)))
        };
        catalog::at_most("search_micros", request.search_micros.len(), 2 * REPORTED_MAX)?;
        let (searched, in_use) =
            (ids("searched", request.searched)?, ids("in_use", request.in_use)?);
        let (leader, core) = (self.0.writes.leader_term().await?, &self.0.core);
        let state = core.views.now().state;
        leader.demands.note(&state, core.clock.stamp(), &searched, &in_use);
        let ran = request.search_micros.into_iter();
        leader.demands.note_time(&state, ran.map(|(id, micros)| (CollectionId(id), micros)));
        Ok(())
    }

    pub(super) async fn demand(
        &self,
        request: v1::LoadOnDemandRequest,
    ) -> Result<v1::LoadOnDemandResponse, Status> {
        let (leader, core) = (self.0.writes.leader_term().await?, &self.0.core);
        let mut views = core.views.subscribe_beyond_keys();
        // A former leader must not answer by a name that has since gone to another collection.
        let mut view = self.0.reads.view(None).await?;
        let wait_ms = request.wait_ms.min(WAIT_MAX_MS).into();
        let (asked_at, end) = (core.time(&view), Instant::now() + Duration::from_millis(wait_ms));
        let caller = caller::name().or_else(|| caller::address().map(|it| it.to_string()));
        let caller = Text::cut(&caller.unwrap_or_default());
        loop {
            let collection = find(&view.state, request.collection.as_ref())?;
            let unready = match leaders::response(&view.state, collection, false) {
                Ok(leaders) => return Ok(self.found(&leader, &view, leaders)),
                Err(unready) => unready,
            };
            let (state, now) = (&view.state, core.clock.stamp());
            let has_failed = state.failed_load(collection).is_some_and(|it| it.at >= asked_at);
            if !state.is_on_demand(collection) || has_failed {
                return Err(unready);
            }
            refuse_quarantined(state, collection, now)?;
            let times = (now, asked_at.plus_ms(wait_ms));
            leader
                .demands
                .ask(state, collection, &caller, times)
                .map_err(|it| self.too_many(it))?;
            let obstacle =
                leader.demands.obstacle(collection).filter(|_| state.load(collection).is_none());
            if let Some(Obstacle::Refused(rejection)) = &obstacle {
                return Err(status::rejection(rejection));
            }
            if Instant::now() >= end {
                return Ok(waiting(state, collection, obstacle.as_ref(), now));
            }
            drop(view);
            tokio::select! {
                _ = views.changed() => {}
                () = sleep_until(end.min(Instant::now() + LOOK)) => {}
                () = leader.over.cancelled() => return Err(status::not_leader(None)),
            }
            drop(views.state());
            view = core.views.now();
        }
    }

    fn found(
        &self,
        leader: &LeaderTerm,
        view: &View,
        mut leaders: v1::GetShardLeadersResponse,
    ) -> v1::LoadOnDemandResponse {
        let collection = CollectionId(leaders.collection_id);
        leader.demands.note_asked(&view.state, collection, self.0.core.clock.stamp());
        leaders.header = Some(self.0.reads.header(view));
        v1::LoadOnDemandResponse { leaders: Some(leaders), ..Default::default() }
    }

    fn too_many(&self, whose: TooMany) -> Status {
        self.0.core.totals.demand_refusals.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        let message = match whose {
            TooMany::OfCaller(most) => format!(
                "this caller waits for {most} loads already, as many as the setting \
                 on_demand_loads_per_caller allows"
            ),
            TooMany::OfAll => format!("{WAITING_MAX} collections are waiting to be loaded already"),
        };
        query::refuse(TOO_MANY_LOADS, message)
    }

    /// Has marked collections released if this command, which a person has given, needs their
    /// memory.
    pub(super) async fn make_room(
        &self,
        write: Option<&v1::WriteOptions>,
        collection: CollectionId,
        command: &QueryCommand,
    ) -> Result<Option<Room>, Status> {
        let leader = self.0.writes.leader_term().await?;
        let is_needed = self.0.core.views.now().state.has_demand_marks()
            && !write.is_some_and(|write| write.validate_only);
        let room = is_needed.then(|| leader.demands.make_room(collection, command.clone()));
        Ok(OptionFuture::from(room).await)
    }
}

/// No search is to wait out its time for a collection that cannot be served before the next trial.
fn refuse_quarantined(
    state: &State,
    collection: CollectionId,
    now: Timestamp,
) -> Result<(), Status> {
    let is_missed = |of: CollectionItem| {
        let is_first = state.load(collection).is_some_and(|it| it.current.is_none());
        state
            .copies_of(of)
            .any(|key| state.needed(key).current || is_first && state.needed(key).any())
            && state.copies_of(of).all(|key| state.item(key).is_none())
    };
    let pauses = state.suspects_of(collection).filter_map(|(of, it)| match it.status {
        SuspectStatus::Quarantined { until } if is_missed(*of) => Some((until.since(now), of.item)),
        _ => None,
    });
    let Some((ms, item)) = pauses.max().filter(|(ms, _)| *ms > WAIT_MAX_MS.into()) else {
        return Ok(());
    };
    let message = format!(
        "{item} of {collection} is quarantined for another {} s, because nodes die when they load \
         it; {} has the evidence and the remedy",
        ms.div_ceil(1_000),
        command!("quorate explain collection id:{}", collection.0)
    );
    Err(query::refuse(ITEM_QUARANTINED, message))
}

fn waiting(
    state: &State,
    collection: CollectionId,
    obstacle: Option<&Obstacle>,
    now: Timestamp,
) -> v1::LoadOnDemandResponse {
    let wait = state.load(collection).and_then(|load| planner::explain_load(state, load, now));
    let (waiting_for, lacks_room) = match (obstacle, wait) {
        (Some(Obstacle::InUse { group, missing }), _) => (taken_room(group, *missing), true),
        (Some(Obstacle::OverShare { group, missing }), _) => (over_share(group, *missing), true),
        (_, Some(wait)) => {
            (wait.what.dated(&state.calendar()), wait.cause == planner::WaitCause::Room)
        }
        (_, None) => (String::from("its turn to be loaded"), false),
    };
    v1::LoadOnDemandResponse { leaders: None, waiting_for, lacks_room }
}
