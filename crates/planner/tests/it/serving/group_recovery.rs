//! Resource groups: who gives and who gets, with worked numbers, and that recovery always ends.

use std::collections::{BTreeMap, BTreeSet};

use planner::serving::group_recovery::{Group, Groups};
use proptest::prelude::*;
use state::groups::GroupConfig;
use state::ids::{GroupName, NodeId, Text};
use state::node::Node;

use super::worked::{group, session, short};

/// Groups with configurations and members.
#[derive(Debug, Default)]
struct World {
    configs: BTreeMap<GroupName, GroupConfig>,
    members: BTreeMap<GroupName, Vec<u64>>,
    nodes: BTreeMap<NodeId, Node>,
}

impl World {
    fn with(mut self, name: &str, requests: u32, limits: u32, members: &[u64]) -> Self {
        let config = GroupConfig { requests, limits, ..GroupConfig::default() };
        self.configs.insert(group(name), config);
        self.members.insert(group(name), members.to_vec());
        for node in members {
            self.nodes.entry(NodeId(*node)).or_insert_with(|| session(*node));
        }
        self
    }

    fn config(&mut self, name: &str) -> &mut GroupConfig {
        self.configs.get_mut(&group(name)).unwrap()
    }

    fn label(mut self, node: u64, key: &str, value: &str) -> Self {
        let node = self.nodes.entry(NodeId(node)).or_insert_with(|| session(node));
        node.registration.labels.insert(Text::new(key).unwrap(), Text::new(value).unwrap());
        self
    }

    fn filter(mut self, name: &str, key: &str, value: &str) -> Self {
        let wanted = &mut self.config(name).node_labels;
        wanted.insert(Text::new(key).unwrap(), Text::new(value).unwrap());
        self
    }

    fn groups<'a>(&'a self) -> Groups<'a, impl Fn(NodeId) -> Option<&'a Node>> {
        let mut groups = Groups::new(|node| self.nodes.get(&node));
        for (name, config) in &self.configs {
            let members = self.members[name].iter().copied().map(NodeId);
            groups.insert(Group::new(name, config), members);
        }
        groups
    }

    /// The moves of one group's recovery, as "node>group".
    fn recovered(&self, name: &str) -> Vec<String> {
        let (mut groups, name) = (self.groups(), group(name));
        let moves = core::iter::from_fn(|| groups.recover(&name));
        moves.map(|one| format!("{}>{}", one.node.0, short(&one.to))).collect()
    }
}

/// The group of this name.
fn find<'a, 'g, L: Fn(NodeId) -> Option<&'a Node>>(
    groups: &'g Groups<'a, L>,
    name: &str,
) -> &'g Group<'a> {
    groups.iter().find(|found| *found.name() == group(name)).unwrap()
}

const MANY: u32 = 1_000_000;

#[test]
fn a_short_group_takes_from_who_has_most_then_by_name() {
    let world = World::default().with("rg1", 3, 3, &[1]).with("rg2", 1, 5, &[2, 3, 4, 5]);
    let world = world.with("default", 0, MANY, &[6, 7]);
    let groups = world.groups();
    assert_eq!(find(&groups, "rg1").missing(), 2);
    assert_eq!(find(&groups, "rg2").oversized(), 3);
    assert_eq!(world.recovered("rg1"), ["2>rg1", "6>rg1"]);
}

#[test]
fn a_preferred_source_goes_before_a_larger_one() {
    let mut world = World::default().with("rg1", 3, 3, &[1]).with("rg2", 1, 5, &[2, 3, 4, 5]);
    world = world.with("default", 0, MANY, &[6, 7]);
    world.config("rg1").transfer_from.insert(group("default"));
    assert_eq!(world.recovered("rg1"), ["6>rg1", "7>rg1"]);
}

#[test]
fn a_group_of_nobody_gives_all_to_the_default_group() {
    let world = World::default().with("rg1", 0, 0, &[1, 2]).with("default", 0, MANY, &[]);
    assert_eq!(world.recovered("rg1"), ["2>default", "1>default"]);
}

#[test]
fn what_is_too_much_goes_to_who_is_short() {
    let world = World::default().with("rg1", 0, 1, &[1, 2]).with("rg2", 2, 2, &[3]);
    let world = world.with("default", 0, MANY, &[4]);
    assert_eq!(world.recovered("rg1"), ["2>rg2"]);
}

#[test]
fn a_preferred_target_of_little_headroom_beats_the_default_group() {
    let mut world = World::default().with("rg1", 0, 1, &[1, 2]).with("rg3", 0, 5, &[]);
    world = world.with("default", 0, MANY, &[4]);
    world.config("rg1").transfer_to.insert(group("rg3"));
    assert_eq!(world.recovered("rg1"), ["2>rg3"]);
}

#[test]
fn a_node_joins_only_a_group_that_accepts_its_labels() {
    let world = World::default().with("rg1", 1, 5, &[]).with("default", 0, MANY, &[]);
    let world = world.filter("rg1", "zone", "a").label(1, "zone", "b").label(2, "zone", "a");
    let mut groups = world.groups();
    assert_eq!(short(&groups.join(NodeId(1))), "default");
    assert_eq!(short(&groups.join(NodeId(2))), "rg1");
    // Nobody is short any more: the default group has most headroom.
    assert_eq!(short(&groups.join(NodeId(2))), "default");
}

#[test]
fn a_member_is_counted_where_it_is_after_a_restart() {
    let world = World::default().with("rg1", 0, 5, &[2]).with("default", 0, MANY, &[]);
    let world = world.filter("rg1", "zone", "a").label(2, "zone", "a");
    // The picture is built from all members, so a restart cannot lose one.
    assert_eq!(find(&world.groups(), "rg1").matched().len(), 1);
    assert!(world.groups().recover_all(10).is_empty());
}

#[test]
fn a_dirty_node_leaves_even_a_group_that_is_short() {
    for (requests, other, expected) in [(1, &[][..], "2>default"), (2, &[][..], "2>default")] {
        let world = World::default().with("rg1", requests, 2, &[1, 2]);
        let world = world.with("default", 0, MANY, other).filter("rg1", "zone", "a");
        let world = world.label(1, "zone", "a").label(2, "zone", "b");
        let groups = world.groups();
        let group = find(&groups, "rg1");
        assert_eq!((group.dirty().len(), group.redundant()), (1, 1));
        assert_eq!(world.recovered("rg1"), [expected], "requests {requests}");
    }
    // A group that accepts it comes before the default group.
    let world = World::default().with("rg1", 2, 2, &[1, 2]).with("rg2", 0, 3, &[]);
    let world = world.with("default", 0, MANY, &[]).filter("rg1", "zone", "a");
    let world = world.filter("rg2", "zone", "b").label(1, "zone", "a").label(2, "zone", "b");
    assert_eq!(world.recovered("rg1"), ["2>rg2"]);
}

prop_compose! {
    fn any_world()(
        sizes in prop::collection::vec((0_u32..5, 0_u32..5, 0_usize..6, 0_u8..3), 1..6),
        zones in prop::collection::vec(0_u8..3, 40),
        preferences in prop::collection::vec((0_usize..6, 0_usize..6, any::<bool>()), 0..5),
    ) -> World {
        let mut world = World::default();
        let mut next = 1_u64;
        for (at, (requests, more, members, filter)) in sizes.iter().enumerate() {
            let name = if at == 0 { "default".into() } else { format!("rg{at}") };
            let last = next + u64::try_from(*members).unwrap();
            let ids: Vec<u64> = (next..last).collect();
            next = last;
            world = world.with(&name, *requests, requests + more, &ids);
            if at > 0 && *filter > 0 {
                world = world.filter(&name, "zone", &format!("{filter}"));
            }
        }
        for node in 1..next {
            let zone = zones[usize::try_from(node).unwrap()];
            world = world.label(node, "zone", &format!("{zone}"));
        }
        let names: Vec<GroupName> = world.configs.keys().cloned().collect();
        for (from, to, give) in preferences {
            let (from, to) = (&names[from % names.len()], &names[to % names.len()]);
            if from != to {
                let config = world.configs.get_mut(from).unwrap();
                let list =
                    if give { &mut config.transfer_to } else { &mut config.transfer_from };
                list.insert(to.clone());
            }
        }
        world
    }
}

proptest! {
    /// Recovery ends, keeps every node in one group, and leaves nothing that one more move mends.
    #[test]
    fn recovery_comes_to_rest(world in any_world()) {
        let mut groups = world.groups();
        let moves = groups.recover_all(usize::MAX);
        prop_assert!(groups.recover_all(usize::MAX).is_empty());
        let nodes: BTreeSet<NodeId> = moves.iter().map(|one| one.node).collect();
        prop_assert_eq!(nodes.len(), moves.len());
        let mut seen = BTreeSet::new();
        for group in groups.iter() {
            prop_assert!(group.dirty().is_empty(), "{:?}", group);
            for node in group.matched() {
                prop_assert!(seen.insert(*node));
            }
            if !group.name().is_default() {
                prop_assert_eq!(group.redundant(), 0);
            }
        }
        prop_assert_eq!(seen.len(), world.nodes.len());
    }

    /// A bound on moves is kept, and going on from there comes to rest as well.
    #[test]
    fn recovery_keeps_its_bound(world in any_world(), max in 0_usize..4) {
        let mut groups = world.groups();
        prop_assert!(groups.recover_all(max).len() <= max);
        groups.recover_all(usize::MAX);
        prop_assert!(groups.recover_all(usize::MAX).is_empty());
    }
}
