//! What must never happen to loads, items and targets. What readers see is judged in `readable`.

use std::collections::{BTreeMap, BTreeSet};

use coordinator::verdict::survey::Survey;
use state::State;
use state::command::{Command, Request};
use state::decision::Cause;
use state::epoch::{Revision, Timestamp};
use state::event::Event;
use state::ids::{CollectionId, NodeId, ReplicaId, Text};
use state::items::decision::{ItemAction, ItemDecision, ItemMove};
use state::items::suspects::CollectionItem;
use state::items::{ItemAck, ItemKey};
use state::loads::Load;
use state::node::{DownCause, NodeRef};
use state::outcome::{Outcome, Receipt};
use state::serving::command::QueryCommand;
use state::serving::event::{PlacedItem, QueryEvent};
use state::settings::Setting;

use super::garbage::Files;
use super::{Mood, Oracle, Queries, broken, cases};
use crate::broken::Broken;
use crate::coverage::{Cases, Coverage};
use crate::oracle::Judged;
use crate::parts::Judges;

#[derive(Debug)]
pub(crate) struct Rules {
    pub(super) mood: Mood,
    /// Set when what is readable may have changed.
    pub(super) dirty: bool,
    /// Collections that have to stay readable.
    pub(super) armed: BTreeSet<CollectionId>,
    /// Workers whose process is gone although their session lives.
    pub(super) killed: BTreeSet<NodeId>,
    /// Replicas that had copies on a worker that died, until everything is whole again; some may be
    /// given up by then.
    pub(super) harmed: BTreeMap<ReplicaId, CollectionId>,
    pub(super) files: Files,
    /// Until when the planner has quarantined items, unless that has ended early.
    pub(super) pauses: BTreeMap<CollectionItem, Timestamp>,
    /// Limit of moves in flight, and the share of its memory to which a worker is filled, as the
    /// operator set them.
    moves_max: u64,
    memory_percent: u64,
    /// Revision of the last change of what belongs where: decisions made before may be of the past.
    arranged: Revision,
    survey: Survey,
}

impl Default for Rules {
    fn default() -> Self {
        let new = State::new(0);
        Self {
            mood: Mood::default(),
            dirty: true,
            armed: BTreeSet::new(),
            killed: BTreeSet::new(),
            harmed: BTreeMap::new(),
            files: Files::default(),
            pauses: BTreeMap::new(),
            moves_max: new.number(Setting::ItemMovesMax),
            memory_percent: new.number(Setting::NodeMemoryPercent),
            arranged: Revision::default(),
            survey: Survey::default(),
        }
    }
}

impl Judges for Queries {
    const CASES: &'static [Cases] = &cases::CASES;
    const CHECK_EVERY: usize = 48;

    fn judge(oracle: &mut Oracle, judged: &Judged<'_>) {
        let Judged { before, meant, outcome, .. } = *judged;
        let Outcome::Accepted(receipt) = outcome else { return };
        match &meant.command {
            Command::SetPolicy { values } => oracle.own.set(values),
            Command::Query(QueryCommand::Place(decision)) => {
                let planner = meant.actor == Text::cut("planner");
                oracle.judge_decision(before, decision, receipt, planner);
            }
            Command::Query(QueryCommand::Report { node, acks, .. }) => {
                oracle.judge_report(before, *node, acks, receipt);
            }
            Command::Query(QueryCommand::PutCatalog { changes }) => {
                oracle.own.files.put(changes);
                oracle.note_indexes(before);
            }
            Command::Query(QueryCommand::Arrange(it)) => oracle.note_pauses(&it.steps, receipt),
            _ => {}
        }
        for event in &receipt.record.events {
            match event {
                Event::Query(QueryEvent::QuarantineLifted { item }) => {
                    oracle.own.pauses.remove(item);
                }
                Event::Query(event) => {
                    // It may be loaded anew before its readers are next judged.
                    if let QueryEvent::CollectionReleased { collection } = event {
                        oracle.own.armed.remove(collection);
                    }
                    oracle.judge_event(before, event);
                }
                // Nobody killed it: what it served is lost to readers all the same.
                Event::NodeWentDown { node, cause: DownCause::Expired }
                    if !oracle.own.killed.contains(&node.node) =>
                {
                    oracle.own.mood = Mood::Rough;
                }
                _ => {}
            }
            if rearranges(event) {
                oracle.own.arranged = oracle.reference.revision();
            }
        }
    }

    fn judge_entry(oracle: &mut Oracle) {
        oracle.own.dirty = true;
        let followed = oracle.own.survey.of(&oracle.reference).clone();
        let whole = Survey::default().of(&oracle.reference).clone();
        oracle.demand(
            followed == whole,
            "health sees from the changes what a full pass sees",
            || format!("{followed:?}, not {whole:?}"),
        );
    }

    fn count(oracle: &Oracle, before: &State, _: &Request, event: &Event, seen: &mut Coverage) {
        if let Event::Query(event) = event {
            cases::count(event, seen);
        }
        oracle.count_watched(before, event, seen);
    }

    fn rewrite(request: &mut Request, broken: Broken, oracle: &Oracle) -> Vec<Request> {
        broken::rewrite(request, broken, oracle)
    }

    fn ignored(
        command: &Command,
        broken: Broken,
        state: &State,
    ) -> Option<(&'static str, u64, u64)> {
        broken::ignored(command, broken, state)
    }
}

impl Rules {
    /// The operator sets something.
    fn set(&mut self, values: &BTreeMap<Text, Text>) {
        let set = |setting: Setting, old| {
            let value = values.get(&Text::cut(setting.name()));
            value.and_then(|value| value.as_str().parse().ok()).unwrap_or(old)
        };
        self.moves_max = set(Setting::ItemMovesMax, self.moves_max);
        self.memory_percent = set(Setting::NodeMemoryPercent, self.memory_percent);
    }
}

impl Oracle {
    /// F3 to F6, memory, and that nothing is placed that has a place.
    fn judge_decision(
        &mut self,
        before: &State,
        decision: &ItemDecision,
        receipt: &Receipt,
        planner: bool,
    ) {
        let refused: BTreeSet<ItemKey> =
            receipt.refused_items.iter().map(|refused| refused.chosen.key).collect();
        let placed = receipt.record.events.iter().find_map(|event| match event {
            Event::Query(QueryEvent::ItemsPlaced { items, .. }) => Some(items.clone()),
            _ => None,
        });
        let placed = placed.unwrap_or_default();
        for item in &placed {
            // A key may stand twice in a forged decision, taken once.
            let mut asked = decision.moves.iter().filter(|chosen| chosen.key == item.key);
            let same = asked.any(|chosen| {
                chosen.action == item.action && chosen.guard == before.item_epoch(item.key)
            });
            self.demand(same, "moves are taken as they were computed", || {
                format!("{} {:?}: refused {refused:?}", item.key, item.action)
            });
        }
        let (old, new) = (before.items_moving(), self.reference.items_moving());
        let max = self.own.moves_max;
        self.demand(
            new <= old || u64::from(new) <= max,
            "moves in flight stay within the limit",
            || format!("{new}, {max} are allowed"),
        );
        self.judge_memory(before, &placed);
        self.judge_trials(before, &placed);
        if planner && decision.basis.revision >= self.own.arranged {
            self.judge_planned(before, decision, &placed);
        }
    }

    /// No decision fills a node above what it may be filled to.
    fn judge_memory(&mut self, before: &State, placed: &[PlacedItem]) {
        let to = placed.iter().filter_map(|item| match item.action {
            ItemAction::Assign { to } | ItemAction::Move { to, .. } => Some(to),
            _ => None,
        });
        let nodes: BTreeSet<NodeId> = to.collect();
        for node in nodes {
            let bytes = |state: &State| state.node_items(node).map_or(0, |items| items.bytes);
            let (old, new) = (bytes(before), bytes(&self.reference));
            let percent = self.own.memory_percent;
            let usable = before.capacity(node).map(|capacity| capacity.bytes / 100 * percent);
            let fits = new <= old || usable.is_none_or(|usable| new <= usable);
            self.demand(fits, "nodes are not filled above their limit", || {
                format!("{node}: {old} to {new} of {usable:?}")
            });
        }
    }

    /// A load that runs on a node that may have it goes on, whoever leads.
    fn judge_planned(&mut self, before: &State, decision: &ItemDecision, placed: &[PlacedItem]) {
        let moves: BTreeMap<ItemKey, &ItemMove> =
            decision.moves.iter().map(|chosen| (chosen.key, chosen)).collect();
        for item in placed {
            let ItemAction::Cancel { from } = item.action else { continue };
            let (Some(replica), Some(node)) =
                (before.replica(item.key.replica), before.live_id(from))
            else {
                continue;
            };
            let follows_its_channel =
                before.holds_deletions(item.key) && item.cause == Cause::Follow;
            let mine = before.usable_nodes(replica).contains(&node.node)
                && before.may_join(node)
                && before.is_accepted(node)
                && !follows_its_channel
                && moves.contains_key(&item.key);
            self.demand(!mine, "loads go on under another leader", || {
                format!("{} is taken from {from}", item.key)
            });
        }
    }

    /// F8: only what was said is taken.
    fn judge_report(&mut self, before: &State, node: NodeRef, acks: &[ItemAck], receipt: &Receipt) {
        for event in &receipt.record.events {
            let Event::Query(
                QueryEvent::ItemsServed { node: by, keys }
                | QueryEvent::ItemsStaged { node: by, keys },
            ) = event
            else {
                continue;
            };
            for key in keys.iter().filter(|key| !before.is_staged(*by, **key)) {
                let epoch = before.item(*key).map(|item| item.epoch);
                let mut said = acks.iter().filter(|ack| ack.key == *key);
                let said = said.any(|ack| Some(ack.epoch) == epoch) && *by == node.node;
                self.demand(said, "acknowledgements are of this directive", || {
                    format!("{key} on {by}, epoch {epoch:?}")
                });
            }
        }
    }

    /// What readers see changes by promotion only, never goes back, and what it needs is not
    /// taken away with a target.
    fn judge_event(&mut self, before: &State, event: &QueryEvent) {
        let (QueryEvent::TargetPromoted { collection }
        | QueryEvent::NextTargetSet { collection, .. }) = event
        else {
            if let QueryEvent::LoadChanged { load } = event {
                self.judge_current(before, load.collection);
            }
            return;
        };
        self.judge_current(before, *collection);
        self.judge_kept(before, *collection);
    }

    fn judge_current(&mut self, before: &State, collection: CollectionId) {
        let (Some(old), Some(new)) = (before.load(collection), self.reference.load(collection))
        else {
            return;
        };
        let current = |load: &Load| load.current.as_ref().map(|t| t.version);
        let (was, is) = (current(old), current(new));
        let next = new.next.as_ref().map(|target| target.version);
        self.demand(is >= was, "targets never go back", || {
            format!("{collection}: {was:?} to {is:?}")
        });
        self.demand(next.is_none() || next >= is, "targets never go back", || {
            format!("{collection}: next {next:?}, current {is:?}")
        });
    }

    fn judge_kept(&mut self, before: &State, collection: CollectionId) {
        let Some(old) = before.load(collection) else { return };
        for replica in &old.replicas {
            if self.reference.replica(*replica).is_none() {
                continue;
            }
            for (key, item) in before.items_of(*replica) {
                let needed = self.reference.needed(*key).current;
                let lives = |node| self.reference.live_id(node).is_some();
                if !needed || !item.place.serving().is_some_and(lives) {
                    continue;
                }
                let kept = self.reference.item(*key).and_then(|item| item.place.serving());
                self.demand(kept.is_some(), "what readers see is kept", || {
                    format!("{key} of {collection}")
                });
            }
        }
    }
}

/// Whether another node may be wanted for something after this.
const fn rearranges(event: &Event) -> bool {
    matches!(
        event,
        Event::NodeBeganStopping { .. }
            | Event::NodeStoppedStopping { .. }
            | Event::NodeFroze { .. }
            | Event::NodeThawed { .. }
            | Event::Query(
                QueryEvent::NodeJoinedGroup { .. }
                    | QueryEvent::NodeLeftGroup { .. }
                    | QueryEvent::LoadChanged { .. }
                    | QueryEvent::ReplicaPut { .. }
                    | QueryEvent::MembersSet { .. }
            )
    )
}
