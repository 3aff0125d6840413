//! Commands about balance for generated histories: sensible ones made from the state, and hostile
//! ones of any numbers.

use std::collections::BTreeMap;

use crate::build::{text, worker};
use crate::dice::Dice;
use crate::hostile::{number, small};
use state::State;
use state::epoch::{AssignmentEpoch, NodeEpoch, Revision, Timestamp};
use state::ids::{NodeId, ReplicaId, SegmentId, Shard, Text};
use state::items::{Item, ItemKey, Place};
use state::limits;
use state::node::NodeRef;
use state::overrides::command::BalanceCommand;
use state::overrides::pause::PauseRequest;
use state::overrides::pin::PinRequest;
use state::overrides::plan::{Plan, PlanId, PlannedMove};
use state::overrides::reason::Deed;
use state::overrides::switch::{CHECKERS, Checker};

/// A command that mostly fits the state.
pub(crate) fn command(state: &State, now: u64, dice: &mut Dice) -> BalanceCommand {
    let until = Timestamp(now + 1 + dice.below(20_000));
    match dice.below(16) {
        0..=3 => BalanceCommand::Pin(PinRequest {
            items: dice.pick(&items(state)).into_iter().collect(),
            worker: worker(&format!("q{}", dice.below(5))),
            owner: text("operator"),
            reason: text("by hand"),
            until,
            stays: dice.once_in(2),
        }),
        4 => {
            let pinned: Vec<ItemKey> = state.pins().map(|(key, _)| *key).collect();
            BalanceCommand::Unpin { items: dice.pick(&pinned).into_iter().collect() }
        }
        5 => BalanceCommand::Pause(PauseRequest {
            checker: checker(dice),
            owner: text("operator"),
            reason: text("upgrade"),
            until: dice.once_in(2).then_some(until),
        }),
        6 => BalanceCommand::Resume { checker: checker(dice) },
        7..=9 => {
            let nodes: Vec<NodeRef> = state.nodes().map(|node| node.node_ref()).collect();
            let load = |node| (node, dice.pick(&[0, 100, 2_000, 60_000]).unwrap_or_default());
            let node = Dice::new(now).pick(&nodes);
            BalanceCommand::LoadsObserved { loads: node.map(load).into_iter().collect() }
        }
        10..=12 => BalanceCommand::KeepPlan { plan: plan(state, dice), owner: text("operator") },
        13 | 14 => {
            let kept: Vec<PlanId> = state.kept_plans().map(|(plan, _)| *plan).collect();
            let plan = dice.pick(&kept).unwrap_or(PlanId([7; 16]));
            BalanceCommand::FollowPlan { plan, owner: text("operator") }
        }
        _ => BalanceCommand::Expire,
    }
}

fn checker(dice: &mut Dice) -> Checker {
    dice.pick(&CHECKERS).unwrap_or(Checker::Balance)
}

fn items(state: &State) -> Vec<ItemKey> {
    state
        .replicas()
        .flat_map(|replica| state.items_of(replica.replica))
        .map(|(key, _)| *key)
        .collect()
}

fn plan(state: &State, dice: &mut Dice) -> Plan {
    let nodes: Vec<NodeId> = state.nodes().map(|node| node.node).collect();
    let moves = items(state).into_iter().filter_map(|key| {
        let item = state.item(key)?;
        let Place::Serving { on: from } = item.place else { return None };
        let to = dice.pick(&nodes).filter(|_| dice.once_in(3))?;
        Some(PlannedMove { key, guard: item.epoch, from, to })
    });
    let moves: Vec<PlannedMove> = moves.take(3).collect();
    let settings = if dice.once_in(3) {
        BTreeMap::from([(text("balance_weight_rows"), text(&format!("{}", dice.below(9))))])
    } else {
        BTreeMap::new()
    };
    let drains = dice.once_in(4).then(|| worker(&format!("q{}", dice.below(5))));
    Plan { basis: state.revision(), drains: drains.into_iter().collect(), settings, moves }
}

/// Any ids, any numbers, lists that are too long.
pub(crate) fn hostile(dice: &mut Dice) -> BalanceCommand {
    let many = if dice.once_in(30) { limits::MOVES_MAX + 1 } else { dice.index(3) };
    let (until, owner) = (Timestamp(number(dice)), text("operator"));
    match dice.below(8) {
        0 => BalanceCommand::Pin(PinRequest {
            items: vec![key(dice); many],
            worker: worker(&format!("w{}", dice.below(9))),
            owner,
            reason: text(&"why ".repeat(60)),
            until,
            stays: dice.once_in(2),
        }),
        1 => BalanceCommand::Unpin { items: vec![key(dice); many] },
        2 => BalanceCommand::Pause(PauseRequest {
            checker: checker(dice),
            owner,
            reason: Text::default(),
            until: Some(until),
        }),
        3 => BalanceCommand::Resume { checker: checker(dice) },
        4 => {
            let node = NodeRef { node: NodeId(small(dice)), epoch: NodeEpoch(number(dice)) };
            BalanceCommand::LoadsObserved { loads: vec![(node, number(dice)); many] }
        }
        5 => {
            let moved = PlannedMove {
                key: key(dice),
                guard: AssignmentEpoch(number(dice)),
                from: NodeId(small(dice)),
                to: NodeId(small(dice)),
            };
            let settings = BTreeMap::from([(text("balancer"), text("other"))]);
            let plan = Plan {
                basis: Revision(number(dice)),
                drains: vec![worker("w1"); dice.index(2)],
                settings: if dice.once_in(2) { settings } else { BTreeMap::new() },
                moves: vec![moved; many],
            };
            BalanceCommand::KeepPlan { plan, owner }
        }
        6 => BalanceCommand::FollowPlan { plan: PlanId([7; 16]), owner },
        _ if many == 1 => {
            BalanceCommand::GiveReason { reason: owner, deed: Deed::Freeze { name: worker("w1") } }
        }
        _ => BalanceCommand::Expire,
    }
}

fn key(dice: &mut Dice) -> ItemKey {
    let shard = Shard(u16::try_from(small(dice)).unwrap_or(u16::MAX));
    let segment = SegmentId(small(dice));
    let item = if dice.once_in(2) { Item::Channel(shard) } else { Item::Segment(segment) };
    ItemKey { replica: ReplicaId(small(dice)), item }
}
