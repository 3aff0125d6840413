//! Knows from the faults alone which majorities are *sound*: their members run, reach each other
//! within 250 ms and sync within 100 ms. A leader inside one must stay unless it is told to go.

use std::collections::BTreeMap;
use std::time::Duration;

use raft::Leadership;

use super::faults::pairs;
use crate::stack::member::{Life, Member};
use crate::stack::net::Way;
use crate::stack::world::World;

const ROUND_TRIP_MAX_MS: u64 = 250;
const SYNC_MAX: Duration = Duration::from_millis(100);
/// What an earlier fault has set off may still depose a leader for so long.
const AFTERMATH_MS: u64 = 3_500;

#[derive(Default)]
pub(super) struct Judge {
    /// Each sound majority, with a bit for the index of each member, and since when it has been.
    /// None: it has never had a fault.
    sound: BTreeMap<u32, Option<u64>>,
    /// The highest that any member has had. Raft deposes a leader that meets a higher one.
    term: u64,
    /// The index and the term of the leader that has to stay.
    pub(super) settled: Option<(usize, u64)>,
    /// The leader of this term was told to hand over.
    pub(super) dismissed: u64,
}

impl Judge {
    pub(super) fn new(world: &World) -> Self {
        Self {
            sound: sound_majorities(world).into_iter().map(|it| (it, None)).collect(),
            ..Self::default()
        }
    }

    /// Since when one and the same majority has been sound.
    pub(super) fn sound_since(&self) -> Option<u64> {
        self.sound.values().min().map(|since| since.unwrap_or_default())
    }

    pub(super) fn look(&mut self, world: &World) -> Result<(), String> {
        let since = |set| (set, self.sound.get(&set).copied().unwrap_or(Some(world.now)));
        self.sound = sound_majorities(world).into_iter().map(since).collect();
        let terms = world.members.iter().filter_map(|it| Some(it.raft()?.status().term));
        self.term = terms.fold(self.term, u64::max);
        let has_to_stay = |&(at, term): &(usize, u64)| {
            let mut around = self.sound.iter().filter(|(set, _)| *set >> at & 1 == 1);
            term > self.dismissed
                && around.any(|(_, since)| since.is_none_or(|it| world.now >= it + AFTERMATH_MS))
        };
        let (before, now) = (self.settled.filter(has_to_stay), leader(world));
        if let Some((at, term)) = before.filter(|_| before != now) {
            return Err(format!("member {} lost term {term} inside a sound majority", at + 1));
        }
        self.settled = before.or(now.filter(|it| it.1 == self.term).filter(has_to_stay));
        Ok(())
    }
}

/// The index and the term of the newest.
pub(in crate::stack) fn leader(world: &World) -> Option<(usize, u64)> {
    let leads = |(at, member): (usize, &Member)| match member.raft()?.who_leads() {
        Leadership::Leader { term } => Some((at, term)),
        Leadership::Follower { .. } | Leadership::Unknown { .. } => None,
    };
    world.members.iter().enumerate().filter_map(leads).max_by_key(|it| it.1)
}

pub(super) fn runs(world: &World, at: usize) -> bool {
    world.members[at].life() == Life::Running && world.members[at].stopped_until <= world.now
}

fn sound_majorities(world: &World) -> Vec<u32> {
    let works = |at: usize| {
        let disk = world.members[at].disk.condition();
        runs(world, at) && !disk.is_full && disk.sync_delay <= SYNC_MAX
    };
    let delay_ms = |from: usize, to: usize| match world.net.way(from + 1, to + 1) {
        Way::Open(ms) | Way::Long(ms) => Some(ms),
        Way::Thin(_) | Way::Cut | Way::Refused => None,
    };
    let is_sound = |&(one, other): &(usize, usize)| {
        let both = delay_ms(one, other).zip(delay_ms(other, one));
        works(one) && both.is_some_and(|(there, back)| there + back <= ROUND_TRIP_MAX_MS)
    };
    let flawed = pairs(world).filter(|it| !is_sound(it)).map(|(one, other)| 1 << one | 1 << other);
    let (flawed, count): (Vec<u32>, u32) =
        (flawed.collect(), world.members.len().try_into().unwrap());
    let majorities = (0..1_u32 << count).filter(|set| set.count_ones() == count / 2 + 1);
    majorities.filter(|set| flawed.iter().all(|pair| set & pair != *pair)).collect()
}

/// What is wrong just now, for people.
pub(super) fn describe(world: &World) -> String {
    let ways = pairs(world).map(|(from, to)| (from + 1, to + 1, world.net.way(from + 1, to + 1)));
    let ways: Vec<_> = ways.filter(|it| it.2 != Way::SOUND).collect();
    let syncs: Vec<_> = world.members.iter().map(|it| it.disk.condition().sync_delay).collect();
    let leader = leader(world).map(|(at, term)| (at + 1, term));
    format!("leader and term {leader:?}, syncs {syncs:?}, ways {ways:?}")
}
