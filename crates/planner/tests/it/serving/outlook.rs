//! Outlooks: what is forecast is what comes, and nothing of it happens.

use std::collections::BTreeMap;

use planner::{Asked, Outlook, Pace, QueryWhy, View, explain_item, outlook};
use state::command::Command;
use state::ids::NodeId;
use state::items::{Item, ItemKey};
use state::outcome::{Outcome, Rejection};
use state::overrides::command::BalanceCommand;
use state::overrides::pin::PinRequest;
use state::overrides::plan::{Plan, PlannedMove};
use state::serving::command::QueryCommand;

use super::cluster::{Cluster, setting, text};

fn look(cluster: &Cluster, commands: Vec<Command>) -> Outlook {
    let asked = Asked { commands, nodes: Vec::new() };
    let view = View { state: &cluster.state, term: cluster.term(), now: cluster.now };
    outlook(&view, &asked, &Pace::default()).unwrap()
}

fn places(cluster: &Cluster) -> BTreeMap<ItemKey, NodeId> {
    let keys = cluster.served(1, 0).into_keys();
    keys.map(|key| (key, cluster.state.item(key).unwrap().place.serving().unwrap())).collect()
}

fn loaded() -> (Cluster, Vec<NodeId>) {
    let mut cluster = Cluster::new();
    let nodes = cluster.nodes(&["q1", "q2", "q3"]);
    cluster.collection(1, &["a"], 30);
    cluster.load(1, 1, &[]);
    cluster.rest();
    cluster.now = cluster.now.plus_ms(400_000);
    (cluster, nodes)
}

#[test]
fn a_drain_does_what_its_outlook_says() {
    let (mut cluster, nodes) = loaded();
    let node = cluster.state.node_ref(nodes[0]).unwrap();
    let (digest, before) = (cluster.state.digest(), places(&cluster));
    let end = look(&cluster, [Command::SetStopping { node }].into());
    assert_eq!(cluster.state.digest(), digest, "an outlook changes nothing");
    assert!(end.rests && end.nodes[&nodes[0]].after == 0);
    assert!(end.nodes.values().all(|node| node.usable.is_some_and(|usable| node.peak <= usable)));
    cluster.accept(Command::SetStopping { node });
    cluster.rest();
    let moved = places(&cluster).into_iter().filter(|(key, on)| before[key] != *on);
    let forecast = end.moves.iter().map(|one| (one.key, one.to.unwrap()));
    assert_eq!(moved.collect::<Vec<_>>(), forecast.collect::<Vec<_>>());
}

/// Keeps a plan that empties this node.
fn planned(cluster: &mut Cluster, node: NodeId) -> Plan {
    let stopping = cluster.state.node_ref(node).unwrap();
    let end = look(cluster, [Command::SetStopping { node: stopping }].into());
    let moves = end.moves.iter().map(|one| PlannedMove {
        key: one.key,
        guard: one.guard,
        from: one.from.unwrap(),
        to: one.to.unwrap(),
    });
    let plan = Plan {
        basis: cluster.state.revision(),
        drains: [cluster.state.node(node).unwrap().registration.name.clone()].into(),
        settings: BTreeMap::new(),
        moves: moves.collect(),
    };
    let keep = BalanceCommand::KeepPlan { plan: plan.clone(), owner: text("ann") };
    cluster.accept(Command::Balance(keep));
    plan
}

fn follow(plan: &Plan) -> Command {
    Command::Balance(BalanceCommand::FollowPlan { plan: plan.id(), owner: text("ann") })
}

fn pin(cluster: &Cluster, key: ItemKey, node: NodeId) -> Command {
    Command::Balance(BalanceCommand::Pin(PinRequest {
        items: [key].into(),
        worker: cluster.state.node(node).unwrap().registration.name.clone(),
        owner: text("bob"),
        reason: text("hot"),
        until: cluster.now.plus_ms(3_600_000),
        stays: true,
    }))
}

#[test]
fn a_plan_is_followed_exactly_or_refused_with_what_changed() {
    let (mut cluster, nodes) = loaded();
    let node = cluster.state.node_ref(nodes[0]).unwrap();
    let plan = planned(&mut cluster, nodes[0]);
    let (mut other, follow) = (cluster.clone(), follow(&plan));
    cluster.accept(follow.clone());
    cluster.rest();
    let now = places(&cluster);
    assert!(plan.moves.iter().all(|one| now[&one.key] == one.to));
    assert_eq!((cluster.segments_on(nodes[0]), cluster.state.pin_count()), (0, 0));
    // The same plan after somebody else moved something of it.
    other.accept(Command::SetStopping { node });
    other.rest();
    let refused = other.apply(follow);
    let Outcome::Rejected(Rejection::Query(why)) = &refused else { panic!("{refused}") };
    assert_eq!(why.reason(), "PLAN_STALE");
}

/// Nobody is told to look for another node, or to wait for one that is gone.
#[test]
fn a_pin_to_a_worker_that_cannot_have_the_item_says_so() {
    let (mut cluster, nodes) = loaded();
    let away = places(&cluster)
        .into_iter()
        .find(|(key, on)| matches!(key.item, Item::Segment(_)) && *on != nodes[0]);
    let (key, _) = away.unwrap();
    let pin = pin(&cluster, key, nodes[0]);
    cluster.accept(pin);
    let node = cluster.state.node_ref(nodes[0]).unwrap();
    cluster.accept(Command::SetStopping { node });
    let left = cluster.plan().report.waiting.iter().map(ToString::to_string).collect::<Vec<_>>();
    assert!(left.iter().any(|line| line.contains("n1 may not get it: it is down, st")), "{left:?}");
    cluster.lose(nodes[0]);
    let view = View { state: &cluster.state, term: cluster.term(), now: cluster.now };
    let waits = explain_item(&view, key).unwrap().waits;
    assert!(waits.ends_with("pinned it to q1, which is down"), "{waits}");
}

/// Somebody set it by hand after the plan was made: that is not overwritten.
#[test]
fn a_plan_is_gone_once_a_setting_that_it_names_has_another_value() {
    let (mut cluster, _) = loaded();
    let set = |name: &str, value: &str| [(text(name), text(value))].into();
    let cases = [("ttl_ms", "9000", "8000", "500"), ("item_moves_max", "100", "4", "600")];
    for (name, planned, other, unrelated) in cases {
        let plan = Plan {
            basis: cluster.state.revision(),
            drains: Vec::new(),
            settings: set(name, planned),
            moves: Vec::new(),
        };
        let keep = BalanceCommand::KeepPlan { plan: plan.clone(), owner: text("ann") };
        cluster.accept(Command::Balance(keep));
        cluster.accept(Command::SetPolicy { values: set("settle_ms", unrelated) });
        cluster.clone().accept(follow(&plan));
        cluster.accept(Command::SetPolicy { values: set(name, other) });
        let refused = cluster.apply(follow(&plan));
        let Outcome::Rejected(Rejection::Query(why)) = &refused else { panic!("{refused}") };
        assert_eq!(why.reason(), "PLAN_GONE");
    }
}

/// What a plan counted on is gone by the time it is followed: the node is emptied all the same, and
/// balance is not held up by what cannot be.
#[test]
fn a_plan_that_cannot_be_kept_to_does_not_keep_a_node_from_being_emptied() {
    let (mut cluster, nodes) = loaded();
    let plan = planned(&mut cluster, nodes[0]);
    cluster.accept(follow(&plan));
    // Nothing more fits on one of the others.
    let full = plan.moves.iter().find(|one| matches!(one.key.item, Item::Segment(_))).unwrap().to;
    let (node, held) = (cluster.state.node_ref(full).unwrap(), cluster.state.held_bytes(full));
    cluster.query(QueryCommand::Capacity { node, bytes: held, cpus: 8 });
    cluster.rest();
    assert_eq!(cluster.state.node_items(nodes[0]), None, "nothing is left");
    assert!(cluster.readable(1));
    let why = cluster.plan().report.waiting;
    assert!(!why.iter().any(|line| matches!(line.why, QueryWhy::Pinned { .. })), "{why:?}");
}

/// Where somebody wants an item to stay outlives a plan, and a node that is taken back keeps what
/// had not left it.
#[test]
fn a_plan_ends_no_pin_and_ends_when_its_node_is_taken_back() {
    let (mut cluster, nodes) = loaded();
    let mine = places(&cluster)
        .into_iter()
        .filter(|(key, on)| *on == nodes[0] && matches!(key.item, Item::Segment(_)));
    let key = mine.map(|(key, _)| key).next().unwrap();
    let wanted = pin(&cluster, key, nodes[0]);
    cluster.accept(wanted);
    let plan = planned(&mut cluster, nodes[0]);
    cluster.accept(follow(&plan));
    let node = cluster.state.node_ref(nodes[0]).unwrap();
    assert!(cluster.state.pin(key).is_some_and(|pin| pin.stays && pin.owner == text("bob")));
    assert!(cluster.state.pin_count() > 1);
    cluster.accept(Command::UnsetStopping { node });
    assert_eq!(cluster.state.pin_count(), 1);
    let before = places(&cluster);
    cluster.rest();
    assert_eq!(places(&cluster), before);
}

#[test]
fn an_outlook_says_what_would_be_left() {
    let (cluster, nodes) = loaded();
    let all = nodes.iter().map(|node| cluster.state.node_ref(*node).unwrap());
    let drains = all.map(|node| Command::SetStopping { node }).collect();
    let end = look(&cluster, drains);
    assert!(end.moves.is_empty() && !end.report.waiting.is_empty(), "{:?}", end.moves);
    let unknown = Asked { commands: [setting("balancer", "best")].into(), nodes: Vec::new() };
    let view = View { state: &cluster.state, term: cluster.term(), now: cluster.now };
    assert!(outlook(&view, &unknown, &Pace::default()).is_err());
}
