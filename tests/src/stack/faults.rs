//! What goes wrong in a run, chosen by its seed: links, processes, power, disks, clocks. Each
//! trouble ends by itself after a while; several may be there at once.

use std::time::Duration;

use super::clients::count;
use super::net::Way;
use super::world::{SPARE, World};
use sim::Rng;

/// Everything that some run must have met.
pub(super) const ALL: &[&str] = &[
    "a member is cut off",
    "one way is cut",
    "one way is refused",
    "a slow way",
    "a process is killed",
    "a process stands still",
    "a machine loses power",
    "all machines lose power",
    "the power fails in a write",
    "a slow disk",
    "a full disk",
    "a clock jumps",
];

enum Mend {
    Way(usize, usize),
    Disk(usize),
    Room(usize),
}

pub(super) struct Faults {
    chance: Rng,
    next_at: u64,
    mend: Vec<(u64, Mend)>,
}

impl Faults {
    pub(super) fn new(chance: Rng) -> Self {
        Self { chance, next_at: 0, mend: Vec::new() }
    }

    /// Mends what is due, and lets the next thing happen when it is time.
    pub(super) fn step(&mut self, world: &mut World) {
        let now = world.now;
        for (_, mend) in self.mend.extract_if(.., |(at, _)| *at <= now) {
            apply(world, &mend);
        }
        if now < self.next_at {
            return;
        }
        self.next_at = now + self.chance.between(50, 1_000);
        let Some(what) = self.chance.pick(ALL).copied() else { return };
        let at = self.chance.index(3);
        let lasts = self.chance.between(50, 2_000);
        self.happen(world, what, at, now + lasts);
        count(&world.counts, what);
        world.tell(&format!("{what}: member {} for {lasts} ms", at + 1));
    }

    fn happen(&mut self, world: &mut World, what: &str, at: usize, until: u64) {
        let number = world.members[at].number;
        let other = (number + self.chance.index(2)) % 3 + 1;
        let mut way = |from, to, way| {
            world.net.set(from, to, way);
            self.mend.push((until, Mend::Way(from, to)));
        };
        match what {
            "a member is cut off" => {
                for other in (0..=SPARE).filter(|other| *other != number) {
                    way(number, other, Way::Cut);
                    way(other, number, Way::Cut);
                }
            }
            "one way is cut" => way(number, other, Way::Cut),
            "one way is refused" => way(number, other, Way::Refused),
            "a slow way" => way(number, other, Way::Open(self.chance.between(10, 150))),
            "a process is killed" => world.members[at].kill(until),
            "a process stands still" => world.members[at].stopped_until = until,
            "a machine loses power" => world.lose_power(at, until),
            "all machines lose power" => (0..SPARE).for_each(|at| world.lose_power(at, until)),
            "the power fails in a write" => {
                world.members[at].disk.condition().fails_in_next_sync = true;
            }
            "a slow disk" => {
                let delay = Duration::from_millis(self.chance.between(5, 600));
                world.members[at].disk.condition().sync_delay = delay;
                self.mend.push((until, Mend::Disk(at)));
            }
            "a full disk" => {
                world.members[at].disk.condition().is_full = true;
                self.mend.push((until, Mend::Room(at)));
            }
            _ => {
                let hours = [0, 1_000, 60_000, 7_200_000];
                world.members[at].ahead_ms = self.chance.pick(&hours).copied().unwrap_or(0);
            }
        }
    }

    /// Mends everything at once.
    pub(super) fn end(&mut self, world: &mut World) {
        for (_, mend) in self.mend.drain(..) {
            apply(world, &mend);
        }
        for member in &mut world.members {
            member.disk.condition().fails_in_next_sync = false;
            member.stopped_until = 0;
            member.back_at = world.now;
        }
    }
}

fn apply(world: &World, mend: &Mend) {
    match mend {
        Mend::Way(from, to) => world.net.set(*from, *to, Way::SOUND),
        Mend::Disk(at) => world.members[*at].disk.condition().sync_delay = Duration::ZERO,
        Mend::Room(at) => world.members[*at].disk.condition().is_full = false,
    }
}
