//! Marked tenants, their searches, and what a leader hears of those.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};

use planner::demand::{self, Obstacle, Traffic, Use, Want};
use state::catalog::SegmentLevel;
use state::epoch::Timestamp;
use state::ids::CollectionId;
use state::loads::demand::{DemandCommand, Marked};
use state::serving::command::QueryCommand;

use super::cluster::{Cluster, sealed, text};

pub(super) const MIB: u64 = 1 << 20;
pub(super) const GIB: u64 = 1 << 30;

/// With the time since which each search has waited.
pub(super) struct Service(pub(super) Cluster, BTreeMap<u64, Timestamp>);

impl Deref for Service {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.0
    }
}

impl DerefMut for Service {
    fn deref_mut(&mut self) -> &mut Cluster {
        &mut self.0
    }
}

impl Service {
    /// Nodes that may be filled to so many bytes, and tenants of one segment each, from 1 on.
    pub(super) fn new(nodes: u64, usable: u64, tenants: impl IntoIterator<Item = u64>) -> Self {
        let mut service = Self(Cluster::new(), BTreeMap::new());
        for number in 0..nodes {
            service.node_of_bytes(&format!("n{number}"), (usable / 90 + 1) * 100);
        }
        (1..).zip(tenants).for_each(|(id, bytes)| service.tenant(id, &[bytes]));
        service.mark(Marked::Database(text("")), true);
        service.pass_ms(2_000);
        service.rest();
        service
    }

    pub(super) fn tenant(&mut self, id: u64, segments: &[u64]) {
        self.collection(id, &[&format!("c{id}")], 0);
        self.grow(id, segments);
    }

    pub(super) fn grow(&mut self, id: u64, segments: &[u64]) {
        let ids = 1 + u64::try_from(self.state.segments_of(CollectionId(id)).count()).unwrap()..;
        let segment =
            |(at, bytes): (_, &u64)| sealed(at, &format!("c{id}"), *bytes, SegmentLevel::L1);
        self.put(id, ids.zip(segments).map(segment).collect());
    }

    pub(super) fn mark(&mut self, what: Marked, is_on: bool) {
        self.query(QueryCommand::OnDemand(DemandCommand::Mark { what, on_demand: Some(is_on) }));
    }

    pub(super) fn heard(&mut self, id: u64) -> &mut Use {
        let (id, Cluster { state, now, demand, .. }) = (CollectionId(id), &mut self.0);
        demand.uses.entry(id).or_insert_with(|| Use::unheard(state, id, *now))
    }

    pub(super) fn is_served(&self, id: u64) -> bool {
        self.state.load(CollectionId(id)).is_some() && self.readable(id)
    }

    /// Searches of these wait, the oldest first. True for each that was answered.
    pub(super) fn search_all(&mut self, ids: &[u64]) -> Vec<bool> {
        self.search_during(ids, |cluster| _ = cluster.rest())
    }

    /// The same while the group does only this much.
    pub(super) fn search_during(&mut self, ids: &[u64], work: fn(&mut Cluster)) -> Vec<bool> {
        let now = self.now;
        for &id in ids {
            if self.state.load(CollectionId(id)).is_none() {
                self.heard(id).loading(now);
                self.want(id);
            }
            self.heard(id).seen = now;
        }
        work(self);
        self.demand.wants.clear();
        let (state, now) = (self.state.clone(), self.now);
        let served = Vec::from_iter(ids.iter().map(|id| self.is_served(*id)));
        for (id, _) in ids.iter().zip(&served).filter(|(_, is_served)| **is_served) {
            self.heard(*id).searched(&state, now);
            self.1.remove(id);
        }
        served
    }

    fn want(&mut self, id: u64) {
        let (collection, since) = (CollectionId(id), *self.1.entry(id).or_insert(self.0.now));
        self.demand.wants.push(Want::Search { collection, caller: text("anna"), since });
    }

    /// One that has waited for long, and takes any room that it may.
    pub(super) fn search(&mut self, id: u64) -> Result<(), Obstacle> {
        self.1.insert(id, Timestamp(0));
        if self.search_all(&[id]) == [true] {
            return Ok(());
        }
        self.want(id);
        let plan = self.plan();
        self.demand.wants.clear();
        Err(plan.obstacles[0].clone().unwrap_or_else(|| panic!("{id}: {:?}", plan.report)))
    }

    /// Searches these, and then lets more than the least idle time pass.
    pub(super) fn burst(&mut self, ids: impl IntoIterator<Item = u64>) {
        ids.into_iter().for_each(|id| self.search(id).unwrap());
        self.pass_ms(1_300);
    }

    pub(super) fn sweep(&mut self, traffic: &Traffic) {
        self.demand.traffic = Some(traffic.clone());
        self.rest();
        self.demand.traffic = None;
    }

    /// A new leader knows only the state.
    pub(super) fn forget(&mut self) {
        self.demand.uses.clear();
        for id in Vec::from_iter(demand::residents(&self.state)) {
            self.heard(id.0);
        }
    }

    pub(super) fn loaded(&self) -> Vec<u64> {
        self.state.loads().map(|it| it.collection.0).collect()
    }

    pub(super) fn decision(&self, id: u64) -> String {
        self.state.demand_decision(CollectionId(id)).unwrap().decision.to_string()
    }

    pub(super) fn spare_bytes(&self) -> i64 {
        demand::spare_bytes(&self.view(), &self.demand.uses, []).into_values().sum()
    }
}
