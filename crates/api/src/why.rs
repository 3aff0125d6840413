//! Why something of the query side is where it is: the decision with what led to it, what keeps it
//! there, and what would end that. Facts come from the state, the history and the planner.

use std::sync::Arc;

use coordinator::history::Recorded;
use planner::{ItemCandidate, ItemExplanation};
use proto::v1;
use proto::v1::explain_request::What;
use state::Size;
use state::State;
use state::decision::Cause;
use state::epoch::{Revision, Term};
use state::event::{Event, EventRecord};
use state::ids::{CollectionId, NodeId, ReplicaId, SegmentId};
use state::items::ItemKey;
use state::node::NodeStatus;
use state::serving::event::{PlacedItem, QueryEvent};
use tonic::Status;

use super::status::query::{self, REPLICA_NOT_FOUND};
use crate::dated::Dated;
use crate::placement::{distribution, transfers};
use crate::{ApiContext, collections, convert, nodes, status};

/// Answers with everything there is to say.
///
/// # Errors
/// INVALID_ARGUMENT where nothing is named; those of what is not found; PAST_GONE for a past that
/// this member does not have.
pub async fn explain(
    api: &Arc<ApiContext>,
    request: v1::ExplainRequest,
) -> Result<v1::ExplainResponse, Status> {
    if request.revision == 0 {
        api.told_by_leader(request.read.as_ref()).await?;
    }
    let view = api.reads.view(request.read.as_ref()).await?;
    let state = match request.revision {
        0 => Arc::clone(&view.state),
        past if view.past.is_some() => {
            return Err(status::bad_field("revision", past, "not together with quorate-at"));
        }
        past => api.reads.archive.state(Revision(past)).await?,
    };
    let what = request.what.ok_or_else(|| {
        status::bad_field("what", "none", "an item, a collection, a replica or a node")
    })?;
    let present = request.revision == 0 && view.past.is_none();
    let now = if request.revision == 0 { api.core.time(&view) } else { state.now() };
    let asked = Asked { api, state: Arc::clone(&state), now, term: Term(view.term), present };
    let mut answer = match what {
        What::Item(item) => asked.item(&item).await?,
        What::Collection(meant) => {
            let mut answer = asked.collection(collections::find(&state, Some(&meant))?);
            if meant.collection_id == 0 {
                answer.summary = format!("{}: {}", meant.name.escape_debug(), answer.summary);
            }
            answer
        }
        What::ReplicaId(replica) => asked.replica(ReplicaId(replica))?,
        What::Node(meant) => {
            let found = distribution::find(&state, Some(&meant));
            asked.node(found.map_err(|refused| nodes::ended(api, Some(&meant), refused))?)
        }
    };
    answer.header = Some(api.reads.header(&view));
    answer.revision = state.revision().0;
    Ok(answer.dated(&state.calendar()))
}

struct Asked<'a> {
    api: &'a Arc<ApiContext>,
    state: Arc<State>,
    now: state::epoch::Timestamp,
    term: Term,
    present: bool,
}

impl Asked<'_> {
    async fn item(&self, wire: &v1::ExplainItem) -> Result<v1::ExplainResponse, Status> {
        let collection = collections::find(&self.state, wire.collection.as_ref())?;
        if wire.channel.is_empty() && wire.segment_id == 0 {
            return Err(status::bad_field(
                "item",
                "none",
                "the id of a segment or name of a channel",
            ));
        }
        let item = if wire.channel.is_empty() {
            transfers::segment(&self.state, collection, SegmentId(wire.segment_id))?
        } else {
            let name = convert::channel_name("item.channel", &wire.channel)?;
            transfers::channel(&self.state, collection, &name)?
        };
        let replica = match wire.replica_id {
            0 => self.state.load(collection).and_then(|load| load.replicas.first().copied()),
            id => Some(ReplicaId(id)),
        };
        if let Some(named) = replica.filter(|named| {
            self.state.replica(*named).is_none_or(|found| found.collection != collection)
        }) {
            let message = format!("{collection} has no replica {named}");
            return Err(query::refuse(REPLICA_NOT_FOUND, message));
        }
        let not_loaded = || v1::ExplainResponse {
            summary: format!("{collection} is not loaded"),
            waits: String::from("no one has asked to load it"),
            unblocked_by: String::from("load the collection"),
            collection_id: collection.0,
            ..Default::default()
        };
        let Some(replica) = replica else { return Ok(not_loaded()) };
        let key = ItemKey { replica, item };
        let (state, now, term) = (Arc::clone(&self.state), self.now, self.term);
        let explained = net::host::spawn_blocking(move || {
            planner::explain_item(&planner::View { state: &state, term, now }, key)
        })
        .await
        .map_err(|_| status::internal("explaining was interrupted"))?;
        let Some(explained) = explained else {
            return Ok(v1::ExplainResponse {
                summary: format!("{key} is not needed: no target of {collection} contains it"),
                collection_id: collection.0,
                ..Default::default()
            });
        };
        let because = self.because(&explained).await;
        let mut answer = of_item(explained, because);
        if wire.replica_id == 0 {
            let others = self.state.staying_replicas(collection).filter(|it| it.replica != replica);
            answer.lines.extend(others.map(|it| {
                let copy = ItemKey { replica: it.replica, item };
                let place = self.state.item(copy).map(|it| it.place.to_string());
                format!("its copy {copy} is {}", place.as_deref().unwrap_or("served nowhere"))
            }));
        }
        if let load @ 1.. = self.state.item_load(key) {
            answer.lines.push(format!("its reported load is {load}"));
        }
        if let Some(node) = self.state.item(key).and_then(|item| item.place.serving()) {
            answer.lines.extend(reports(&self.state, node));
        }
        Ok(answer)
    }

    /// The decision that placed the item, and what led to it.
    async fn because(&self, explained: &ItemExplanation) -> Vec<v1::ExplainStep> {
        let decided = Revision(explained.decided.0);
        if decided.0 == 0 {
            return Vec::new();
        }
        let before = Revision(decided.0.saturating_sub(1));
        let records = self.api.core.records_after(before, 1).await.unwrap_or_default();
        let Some(record) = records.first().filter(|entry| entry.record.revision == decided) else {
            return Vec::new();
        };
        let key = explained.key;
        let placed = record.record.events.iter().find_map(|event| match event {
            Event::Query(QueryEvent::ItemsPlaced { items, basis }) => {
                items.iter().find(|item| item.key == key).map(|item| (*item, *basis))
            }
            _ => None,
        });
        let Some((placed, basis)) = placed else { return Vec::new() };
        let mut steps = vec![step(record, placed.to_string())];
        let collection = explained.collection;
        let led = move |record: &EventRecord| {
            record.events.iter().any(|event| leads_to(event, &placed, collection))
        };
        let origin = self.api.newest_where(decided, led).await;
        steps.extend(origin.iter().map(|entry| {
            let event = entry.record.events.iter().find(|e| leads_to(e, &placed, collection));
            step(entry, event.map(ToString::to_string).unwrap_or_default())
        }));
        if steps.len() == 1 {
            let entry = self.api.core.records_after(Revision(basis.0.saturating_sub(1)), 1).await;
            let entry = entry.into_iter().flatten().next();
            steps.extend(entry.iter().map(|entry| {
                let first = entry.record.events.first();
                step(entry, first.map(ToString::to_string).unwrap_or_default())
            }));
        }
        steps
    }

    fn collection(&self, collection: CollectionId) -> v1::ExplainResponse {
        let state = &self.state;
        let decided = Some(crate::collections::demand::decision(state, collection));
        let decided = decided.filter(|it| !it.is_empty()).map(|it| format!("; it was {it}"));
        let decided = decided.unwrap_or_default();
        let Some(load) = state.load(collection) else {
            let failed = state.failed_load(collection);
            let unblocked_by = if state.is_on_demand(collection) { "search it" } else { "load it" };
            let waits = failed.map(|failed| failed.reason.to_string()).unwrap_or_default();
            let (waits, unblocked_by) = self.obstacle(collection).unwrap_or((waits, unblocked_by));
            return v1::ExplainResponse {
                summary: format!("{collection} is not loaded{decided}"),
                waits,
                unblocked_by: unblocked_by.into(),
                collection_id: collection.0,
                ..Default::default()
            };
        };
        let percent = state.progress(collection).unwrap_or_default();
        let wait = planner::explain_load(state, load, self.now);
        let replicas = || load.replicas.iter().filter_map(|replica| state.replica(*replica));
        let readable = if state.is_readable(load) { "can be read" } else { "cannot be read now" };
        let status = if load.is_loading() { "loading" } else { "loaded" };
        v1::ExplainResponse {
            summary: format!("{collection} is {status} ({percent} %) and {readable}{decided}"),
            collection_id: collection.0,
            waits: wait.as_ref().map(|wait| wait.what.clone()).unwrap_or_default(),
            unblocked_by: wait.map(|wait| wait.unblock.to_string()).unwrap_or_default(),
            lines: replicas()
                .map(ToString::to_string)
                .chain(self.door_lines(|of, _| of == collection))
                .collect(),
            ..Default::default()
        }
    }

    /// Only the leader knows which collections are in use.
    fn obstacle(&self, collection: CollectionId) -> Option<(String, &'static str)> {
        let leader = self.api.core.leading();
        let leader = leader.filter(|_| self.present && self.state.is_on_demand(collection))?;
        let view = planner::View { state: &self.state, term: self.term, now: self.now };
        Some(collections::demand::explain(&leader.demands.foresee(&view, collection)?))
    }

    fn replica(&self, id: ReplicaId) -> Result<v1::ExplainResponse, Status> {
        let state = &self.state;
        let Some(replica) = state.replica(id) else {
            return Err(query::refuse(REPLICA_NOT_FOUND, format!("replica {id} is unknown")));
        };
        let serves = if state.serves_current(replica) { "serves" } else { "does not serve" };
        let wait = state.load(replica.collection);
        let wait = wait.and_then(|load| planner::explain_load(state, load, self.now));
        let nodes = state.usable_nodes(replica);
        let on = |node: &NodeId| format!("{node} has {} of its items", state.copies(id, *node));
        Ok(v1::ExplainResponse {
            summary: format!(
                "{id} of {} in resource group {} is {}; it {serves} what readers see",
                replica.collection, replica.group, replica.phase
            ),
            collection_id: replica.collection.0,
            waits: wait.as_ref().map(|wait| wait.what.clone()).unwrap_or_default(),
            unblocked_by: wait.map(|wait| wait.unblock.to_string()).unwrap_or_default(),
            lines: nodes.iter().map(on).chain(self.left(|line| line.replica == Some(id))).collect(),
            ..Default::default()
        })
    }

    fn node(&self, id: NodeId) -> v1::ExplainResponse {
        let state = &self.state;
        let Some(node) = state.live_id(id) else {
            return v1::ExplainResponse { summary: format!("{id} is gone"), ..Default::default() };
        };
        let (held, beside) = (Size(state.held_bytes(id)), Size(state.overhead_bytes(id)));
        let usable = state.usable_bytes(id).map_or_else(
            || String::from("it never said what it can hold"),
            |usable| format!("it may be filled to {}", Size(usable)),
        );
        let (waits, unblocked_by) = match (state.may_join(node), state.group_of(id)) {
            (false, _) if state.is_frozen(&node.registration.name) => {
                ("it is frozen: it is emptied and gets nothing", "thaw it")
            }
            (false, _) if node.status != NodeStatus::Up => {
                ("it is stopping or being drained", "undrain it")
            }
            (false, _) => ("it is a streaming node: it serves channels, not segments", ""),
            (true, None) => {
                ("no resource group has asked for it yet", "a group requests more nodes")
            }
            (true, Some(_)) if state.exhausted_until(id).is_some_and(|until| self.now < until) => (
                "it has refused a segment for lack of memory, and gets nothing for a while",
                "give it more memory, release something, or add a node",
            ),
            (true, Some(_)) => ("", ""),
        };
        let group = state.group_of(id).map_or("no group", |group| group.as_str());
        v1::ExplainResponse {
            summary: format!("{} ({id}) is in {group}; {usable}", node.registration.name),
            waits: waits.to_owned(),
            unblocked_by: unblocked_by.to_owned(),
            lines: [format!("its items take {held}, and {beside} are used beside them")]
                .into_iter()
                .chain(reports(state, id))
                .chain(self.door_lines(|_, on| on == id))
                .chain(refusals(state, id))
                .chain(self.left(|line| line.node == Some(id)))
                .collect(),
            ..Default::default()
        }
    }

    /// What other doors know beside the state; not of the past.
    fn door_lines(&self, about: impl Fn(CollectionId, NodeId) -> bool) -> Vec<String> {
        let doors = self.api.core.doors.iter().filter(|_| self.present);
        doors.flat_map(|door| door.explain(&about)).collect()
    }

    /// What the last plan of this leadership left, where it speaks of the same; not of the past.
    fn left(&self, about: impl Fn(&planner::QueryWaiting) -> bool) -> Vec<String> {
        let leader = self.api.leading().filter(|_| self.present);
        let report = leader.and_then(|leader| leader.item_planning.report());
        let lines = report.iter().flat_map(|report| &report.waiting);
        lines.filter(|line| about(line)).map(ToString::to_string).collect()
    }
}

/// What a node has reported of itself, as far as it is recorded.
fn reports(state: &State, node: NodeId) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some((usage, capacity)) = state.usage(node).zip(state.capacity(node)) {
        let (used, at) = (usage.used, usage.at);
        let percent = used.saturating_mul(100) / capacity.bytes.max(1);
        lines.push(format!("{node} reported {} in use ({percent} %) at {at}", Size(used)));
    }
    if let Some(bytes @ 1..) = state.trend(node).map(|trend| trend.retained) {
        lines.push(format!(
            "{} did not come free after releases; balancing omits them",
            Size(bytes)
        ));
    }
    if let all @ 1.. = state.total_load() {
        let own = state.placed_loads().filter(|(on, _)| *on == node).map(|it| u128::from(it.1));
        lines.push(format!("the reported load of {node} is {} of {all} in all", own.sum::<u128>()));
    }
    lines
}

/// The latest of the loads that have failed on a node, and are still to be done.
fn refusals(state: &State, node: NodeId) -> Option<String> {
    let failed = || state.troubles().filter(|(_, trouble)| trouble.node == node);
    let (key, last) = failed().max_by_key(|(_, trouble)| trouble.at)?;
    Some(format!("{} items have failed on it, last {key}: {}", failed().count(), last.reason))
}

fn step(entry: &Recorded, event: String) -> v1::ExplainStep {
    v1::ExplainStep {
        revision: entry.record.revision.0,
        at_ms: entry.record.at.0,
        event,
        caused_by: entry.record.caused_by.to_string(),
        actor: entry.record.actor.to_string(),
    }
}

/// Whether this is what made the planner place the item so.
fn leads_to(event: &Event, placed: &PlacedItem, collection: CollectionId) -> bool {
    use state::items::decision::ItemAction;
    let from = match placed.action {
        ItemAction::Move { from, .. } | ItemAction::Cancel { from } => Some(from),
        ItemAction::Reload { on } => Some(on),
        ItemAction::Assign { .. } => None,
    };
    match (placed.cause, event) {
        (Cause::Drain, Event::NodeBeganStopping { node }) => Some(node.node) == from,
        (Cause::Drain, Event::Query(QueryEvent::NodeLeftGroup { node, .. })) => Some(*node) == from,
        (
            Cause::Manual,
            Event::Balance(state::overrides::event::BalanceEvent::ItemsPinned { items, .. }),
        ) => items.contains(&placed.key),
        (Cause::Unassigned, Event::Query(QueryEvent::ItemFailed { key, .. })) => *key == placed.key,
        (Cause::Unassigned, Event::Query(QueryEvent::ItemsLost { .. })) => true,
        (Cause::Unassigned, Event::Query(QueryEvent::NextTargetSet { collection: of, .. })) => {
            *of == collection
        }
        (Cause::Balance, Event::Query(QueryEvent::NodeJoinedGroup { .. })) => true,
        (Cause::GivenBack, Event::Query(QueryEvent::ItemsReserved { reservation, .. })) => {
            reservation.items.contains(&placed.key)
        }
        _ => false,
    }
}

fn of_item(explained: ItemExplanation, because: Vec<v1::ExplainStep>) -> v1::ExplainResponse {
    let place = explained.place.map_or_else(|| String::from("served nowhere"), |p| p.to_string());
    let cause =
        explained.cause.map(|cause| format!(" (why it was placed: {cause})")).unwrap_or_default();
    let decided = match explained.decided.0 {
        0 => String::new(),
        _ => format!(" since revision {}{cause}", explained.decided.revision()),
    };
    v1::ExplainResponse {
        summary: format!("{} is {place}{decided}", explained.key),
        waits: explained.waits,
        unblocked_by: explained.unblock,
        because,
        candidates: explained.candidates.into_iter().map(candidate).collect(),
        ..Default::default()
    }
}

fn candidate(one: ItemCandidate) -> v1::ItemCandidate {
    v1::ItemCandidate {
        node_id: one.node.0,
        node_name: one.name.to_string(),
        used_bytes: one.used,
        usable_bytes: one.usable.unwrap_or_default(),
        own_items: one.own,
        fullness: one.fullness,
        gain: one.gain.unwrap_or_default(),
        has_gain: one.gain.is_some(),
        refused_because: one.refused,
    }
}
