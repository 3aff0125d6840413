//! Which replica gets which nodes, with worked numbers, and that dealing keeps its invariants.

use std::collections::{BTreeMap, BTreeSet};

use planner::serving::balancers::exclusive;
use planner::serving::members::{Members, MembersError, Plan, plan, plan_streaming};
use proptest::prelude::*;
use state::ids::{GroupName, NodeId, ReplicaId};

use super::worked::{group, ids, nodes};

/// A replica of the collection: id, group, RW, RO.
type Row = (u64, &'static str, &'static [u64], &'static [u64]);

struct Layout {
    groups: Vec<GroupName>,
    members: Vec<(u64, Vec<NodeId>, Vec<NodeId>)>,
}

impl Layout {
    fn new(rows: &[Row]) -> Self {
        let groups = rows.iter().map(|(_, name, ..)| group(name)).collect();
        let of =
            |(id, _, rw, ro): &Row| (*id, nodes(rw.iter().copied()), nodes(ro.iter().copied()));
        Self { groups, members: rows.iter().map(of).collect() }
    }

    fn members(&self) -> Vec<Members<'_>> {
        let rows = self.groups.iter().zip(&self.members);
        rows.map(|(group, (id, rw, ro))| Members { replica: ReplicaId(*id), group, rw, ro })
            .collect()
    }

    fn plan(&self, pools: &[(&str, &[u64])]) -> Result<Vec<Plan>, MembersError> {
        let pools: Vec<(GroupName, Vec<NodeId>)> =
            pools.iter().map(|(name, ids)| (group(name), nodes(ids.iter().copied()))).collect();
        let pools = pools.iter().map(|(name, ids)| (name, ids.as_slice())).collect();
        plan(&self.members(), &pools)
    }
}

/// Replica, expected, RW to RO, RO to RW, fresh.
fn shown(plan: &Plan) -> (u64, usize, Vec<u64>, Vec<u64>, Vec<u64>) {
    (plan.replica.0, plan.expected, ids(&plan.to_ro), ids(&plan.to_rw), ids(&plan.fresh))
}

fn planned(rows: &[Row], pools: &[(&str, &[u64])]) -> Vec<(u64, usize, [Vec<u64>; 3])> {
    let plans = Layout::new(rows).plan(pools).unwrap();
    let list = plans.iter().map(shown);
    list.map(|(id, expected, out, back, fresh)| (id, expected, [out, back, fresh])).collect()
}

#[test]
fn the_fuller_replica_gets_the_extra_node() {
    let rows: [Row; 2] = [(10, "rg", &[1, 2], &[]), (11, "rg", &[3], &[])];
    assert_eq!(
        planned(&rows, &[("rg", &[1, 2, 3, 4, 5])]),
        [(10, 3, [vec(&[]), vec(&[]), vec(&[4])]), (11, 2, [vec(&[]), vec(&[]), vec(&[5])])]
    );
}

fn vec(ids: &[u64]) -> Vec<u64> {
    ids.to_vec()
}

#[test]
fn among_empty_replicas_the_larger_id_gets_the_extra_node() {
    let rows: [Row; 2] = [(10, "rg", &[], &[]), (11, "rg", &[], &[])];
    assert_eq!(
        planned(&rows, &[("rg", &[1, 2, 3])]),
        [(10, 1, [vec(&[]), vec(&[]), vec(&[1])]), (11, 2, [vec(&[]), vec(&[]), vec(&[2, 3])])]
    );
}

#[test]
fn a_node_changes_its_replica_in_two_steps() {
    let rows: [Row; 2] = [(10, "rg", &[1, 2], &[]), (11, "rg", &[], &[])];
    let pool: [(&str, &[u64]); 1] = [("rg", &[1, 2])];
    assert_eq!(
        planned(&rows, &pool),
        [(10, 1, [vec(&[2]), vec(&[]), vec(&[])]), (11, 1, [vec(&[]), vec(&[]), vec(&[])])]
    );
    let rows: [Row; 2] = [(10, "rg", &[1], &[2]), (11, "rg", &[], &[])];
    let plans = Layout::new(&rows).plan(&pool).unwrap();
    assert!(plans.iter().all(Plan::is_empty), "{plans:?}");
    assert_eq!(plans[1].short, 1);
    let rows: [Row; 2] = [(10, "rg", &[1], &[]), (11, "rg", &[], &[])];
    assert_eq!(planned(&rows, &pool)[1].2[2], [2]);
}

#[test]
fn a_node_of_the_same_replica_comes_back() {
    let rows: [Row; 1] = [(10, "rg", &[1, 2], &[3])];
    assert_eq!(planned(&rows, &[("rg", &[1, 2, 3])]), [(10, 3, [vec(&[]), vec(&[3]), vec(&[])])]);
}

#[test]
fn a_node_that_another_group_drains_is_no_capacity() {
    let rows: [Row; 2] = [(10, "rgA", &[1], &[]), (20, "rgB", &[], &[2])];
    let plans = planned(&rows, &[("rgA", &[1, 2]), ("rgB", &[])]);
    assert_eq!(plans[0], (10, 1, [vec(&[]), vec(&[]), vec(&[])]));
    assert_eq!(plans[1], (20, 0, [vec(&[]), vec(&[]), vec(&[])]));
}

#[test]
fn groups_that_share_or_lack_nodes_are_refused() {
    let rows: [Row; 2] = [(10, "rgA", &[1], &[]), (20, "rgB", &[], &[])];
    let layout = Layout::new(&rows);
    let shared = layout.plan(&[("rgA", &[1, 2]), ("rgB", &[2])]);
    assert_eq!(shared, Err(MembersError::Shared { node: NodeId(2) }));
    let unknown = MembersError::UnknownGroup { replica: ReplicaId(20), group: group("rgB") };
    assert_eq!(layout.plan(&[("rgA", &[1, 2])]), Err(unknown));
    assert_eq!(Layout::new(&[]).plan(&[]), Err(MembersError::NoReplica));
}

#[test]
fn channels_have_nodes_of_their_own_once_there_are_enough() {
    let none = BTreeMap::from([("c1", Vec::new()), ("c2", Vec::new())]);
    let lists = exclusive::lists(&nodes(1..=8), &none, 4);
    assert_eq!(ids(&lists["c1"]), [1, 2, 3, 4]);
    assert_eq!(ids(&lists["c2"]), [5, 6, 7, 8]);
    let fewer = exclusive::lists(&nodes(1..=7), &lists, 4);
    assert!(fewer.values().all(Vec::is_empty));
    // 9 nodes: the longest list has one more, then the name decides; what is there stays.
    let more = exclusive::lists(&nodes(1..=9), &lists, 4);
    assert_eq!((ids(&more["c1"]), ids(&more["c2"])), (vec(&[1, 2, 3, 4, 9]), vec(&[5, 6, 7, 8])));
    let gone = exclusive::lists(&nodes(2..=9), &more, 4);
    assert_eq!((ids(&gone["c1"]), ids(&gone["c2"])), (vec(&[2, 3, 4, 9]), vec(&[5, 6, 7, 8])));
}

#[test]
fn streaming_nodes_are_one_pool_for_all_groups() {
    let layout = Layout::new(&[(1, "a", &[], &[]), (2, "b", &[], &[]), (3, "b", &[9], &[])]);
    let plans = plan_streaming(&layout.members(), &nodes([4, 5, 6, 7])).unwrap();
    let fresh: Vec<_> = plans.iter().map(|plan| ids(&plan.fresh)).collect();
    // 9 is no streaming node any more; the larger ids have the extra node.
    assert_eq!(fresh, [vec(&[4]), vec(&[5]), vec(&[6, 7])]);
    assert_eq!(ids(&plans[2].to_ro), [9]);
}

proptest! {
    /// However nodes and replicas stand: no node gets two roles, nothing is taken twice, and after
    /// draining two passes leave counts that differ by at most one.
    #[test]
    fn dealing_settles(
        pool in prop::collection::btree_set(1_u64..30, 0..20),
        held in prop::collection::vec((0_usize..4, 1_u64..30, any::<bool>()), 0..20),
        replicas in 1_usize..5,
    ) {
        let name = group("rg");
        let pool: Vec<NodeId> = nodes(pool);
        let mut rw = std::vec![BTreeSet::new(); replicas];
        let mut ro = rw.clone();
        let mut seen = BTreeSet::new();
        for (replica, node, full) in held {
            if seen.insert(node) {
                let sets = if full { &mut rw } else { &mut ro };
                sets[replica % replicas].insert(NodeId(node));
            }
        }
        for _ in 0..3 {
            let lists: Vec<(Vec<NodeId>, Vec<NodeId>)> = rw
                .iter()
                .zip(&ro)
                .map(|(rw, ro)| (rw.iter().copied().collect(), ro.iter().copied().collect()))
                .collect();
            let members: Vec<Members<'_>> = (0_u64..)
                .zip(&lists)
                .map(|(id, (rw, ro))| Members { replica: ReplicaId(id), group: &name, rw, ro })
                .collect();
            let plans = plan(&members, &BTreeMap::from([(&name, pool.as_slice())])).unwrap();
            for (at, plan) in plans.iter().enumerate() {
                for node in &plan.to_ro {
                    prop_assert!(rw[at].remove(node));
                    ro[at].insert(*node);
                }
                for node in &plan.to_rw {
                    prop_assert!(ro[at].remove(node));
                    rw[at].insert(*node);
                }
                for node in &plan.fresh {
                    prop_assert!(rw.iter().chain(&ro).all(|set| !set.contains(node)));
                    rw[at].insert(*node);
                }
                prop_assert!(rw[at].is_disjoint(&ro[at]));
            }
            // Everything drains before the next pass.
            ro.iter_mut().for_each(BTreeSet::clear);
        }
        let counts: Vec<usize> = rw.iter().map(BTreeSet::len).collect();
        let (least, most) = (counts.iter().min().unwrap(), counts.iter().max().unwrap());
        prop_assert!(most - least <= 1, "{:?}", counts);
        prop_assert_eq!(counts.iter().sum::<usize>(), pool.len());
    }
}
