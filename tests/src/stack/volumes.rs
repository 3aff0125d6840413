//! Three or five members that rejoin by themselves, while volumes are lost and old ones return.
//! A person steps in only where the manual says that one must.

use std::collections::BTreeSet;

use proto::v1::Replacement;
use proto::v1::change_members_request::Change;
use raft::{Rejoin, Trouble};
use sim::Rng;

use super::clients::Client;
use super::lasting::faults::{link, mend};
use super::lasting::judge::leader;
use super::member::Member;
use super::net::Way;
use super::operator::insist;
use super::world::World;

const ROUNDS: u32 = 2;
const NEVER: u64 = u64::MAX;
const LOOK_MS: u64 = 5;
const REJOIN_WITHIN_MS: u64 = 20_000;
/// Several elections, or several rounds in which a leader would have decided on a replacement.
const NOTHING_FOR_MS: u64 = 3_000;
const HOUR_MS: u64 = 3_600_000;

const FINISHED: &str = "another leader finishes a replacement";
const WAITED: &str = "a member that is empty again waits for a person";
const STOPPED: &str = "nothing rejoins without a majority";
const REFUSED: &str = "an old volume is refused";
const IN_TIME: &str = "a volume is back before it is replaced";

type Outcome = Result<(), String>;
/// Its name, and what happens to the members at these indexes, which are in a drawn order.
type Case = (&'static str, fn(&mut Run<'_>, &[usize]) -> Outcome);

const CASES: &[Case] = &[
    ("the leader fails during a replacement", |run, at| run.fail_the_leader(at[0])),
    ("a volume is lost twice", |run, at| run.lose_twice(at[0])),
    ("two volumes are lost", |run, at| run.lose_two(at[0], at[1])),
    ("a majority of the volumes is lost", |run, at| run.lose_majority(at)),
    ("a volume returns during its replacement", |run, at| run.return_early(at[0])),
    ("an old volume returns to a minority", |run, at| run.return_late(at)),
];

/// What some run must have met.
pub(super) fn met() -> Vec<&'static str> {
    CASES.iter().map(|it| it.0).chain([FINISHED, WAITED, STOPPED, REFUSED, IN_TIME]).collect()
}

struct Run<'a> {
    world: &'a mut World,
    client: &'a Client,
}

pub(super) fn live(world: &mut World, client: &Client) -> Outcome {
    let chances = [(); 2].map(|()| Rng::new(world.chance.next()));
    let traffic = chances.map(|chance| world.clients.spawn(client.clone().run(chance)));
    let mut run = Run { world, client };
    for _ in 0..ROUNDS {
        run.world.members.iter_mut().for_each(|member| member.ahead_ms += HOUR_MS);
        run.pass(500)?;
        let mut order = Vec::from_iter(0..client.voters());
        order.sort_by_cached_key(|_| run.world.chance.next());
        let (name, case) = *run.world.chance.pick(CASES).unwrap();
        run.world.met(name);
        run.world
            .tell(&format!("in this order: {:?}", Vec::from_iter(order.iter().map(|it| it + 1))));
        let happened = case(&mut run, &order).and_then(|()| {
            mend(run.world);
            run.until("all to vote", is_whole)
        });
        happened.map_err(|why| format!("{name}: {why}"))?;
    }
    traffic.iter().for_each(|client| client.abort());
    world.rest(client)
}

impl Run<'_> {
    fn fail_the_leader(&mut self, at: usize) -> Outcome {
        self.world.members[at].wipe();
        self.pass_into_replacement()?;
        let Some((leader, _)) = leader(self.world).filter(|it| it.0 != at) else { return Ok(()) };
        if !learners(self.world).is_empty() {
            self.world.met(FINISHED);
        }
        let ms = self.world.chance.between(50, 2_500);
        let (until, all) = (self.world.now + ms, 0..self.client.voters());
        match self.world.chance.index(3) {
            0 => self.world.members[leader].kill(until),
            1 => self.world.lose_power(leader, until),
            _ => all.for_each(|other| link(self.world, leader, other, Way::Cut)),
        }
        self.pass(ms)
    }

    fn lose_twice(&mut self, at: usize) -> Outcome {
        self.world.members[at].wipe();
        let has_data = |world: &World| status(world, at).is_some_and(|it| it.applied.is_some());
        self.until("its first data", has_data)?;
        // Long enough for the admission to be in the log, and often not for a vote.
        let ms = self.world.chance.between(30, 300);
        self.pass(ms)?;
        self.world.members[at].wipe();
        self.stays("it rejoins again", |world| is_empty(world, at))?;
        self.until("the reason", |world| rejoin(world, at) == Some(Rejoin::EmptyAgain))?;
        self.world.met(WAITED);
        self.replace(at)
    }

    /// At once, or the second while the first is being replaced. Three members cannot bear that.
    fn lose_two(&mut self, first: usize, second: usize) -> Outcome {
        self.world.members[first].wipe();
        if self.world.chance.permille(600) {
            self.pass_into_replacement()?;
        }
        let volume = self.world.members[second].detach();
        if self.client.voters() == 3 {
            self.pass(NOTHING_FOR_MS)?;
            // The first may have had its vote back in time, and then the second is replaced too.
            if is_empty(self.world, second) && !can_write(self.world) {
                self.world.members[second].attach(&volume);
            }
        }
        Ok(())
    }

    fn lose_majority(&mut self, order: &[usize]) -> Outcome {
        let lost = &order[..=order.len() / 2];
        let volumes: Vec<_> = lost.iter().map(|at| self.world.members[*at].detach()).collect();
        self.stays("one rejoins", |world| lost.iter().all(|at| is_empty(world, *at)))?;
        if can_write(self.world) {
            return Err("a minority says that it has a quorum".into());
        }
        self.world.met(STOPPED);
        // One is enough for a quorum, and the others then follow by themselves.
        self.world.members[lost[0]].attach(&volumes[0]);
        Ok(())
    }

    fn return_early(&mut self, at: usize) -> Outcome {
        let volume = self.world.members[at].detach();
        let ms = self.world.chance.between(0, 1_000);
        self.pass(ms)?;
        self.world.members[at].attach(&volume);
        self.pass(NOTHING_FOR_MS)?;
        self.until("a verdict", |world| is_whole(world) || is_superseded(world, at))?;
        if is_whole(self.world) {
            self.world.met(IN_TIME);
            return Ok(());
        }
        self.world.met(REFUSED);
        self.world.members[at].wipe();
        self.replace(at)
    }

    /// Those who lack the newest writes would be a majority with the old volume.
    fn return_late(&mut self, order: &[usize]) -> Outcome {
        let (ahead, behind) = order.split_at(order.len() / 2 + 1);
        let at = ahead[0];
        let old = self.world.members[at].detach();
        self.until("the replacement", is_whole)?;
        self.pass(200)?;
        behind.iter().for_each(|at| self.world.members[*at].kill(NEVER));
        self.write()?;
        let newest = self.world.members[at].detach();
        ahead.iter().for_each(|at| self.world.members[*at].kill(NEVER));
        self.world.members[at].attach(&old);
        behind.iter().for_each(|at| self.world.members[*at].back_at = 0);
        self.stays("a leader lacks acknowledged writes", |world| leader(world).is_none())?;
        mend(self.world);
        self.until("its refusal", |world| {
            is_superseded(world, at) && rejoin(world, at) == Some(Rejoin::OldVolume)
        })?;
        self.world.met(REFUSED);
        self.world.members[at].attach(&newest);
        Ok(())
    }

    /// Mostly to some point between the decision and the new vote.
    fn pass_into_replacement(&mut self) -> Outcome {
        if self.world.chance.permille(200) {
            let ms = self.world.chance.between(0, 900);
            return self.pass(ms);
        }
        self.until("a replacement", |world| !learners(world).is_empty())?;
        let ms = self.world.chance.between(0, 60);
        self.world.pass(ms)
    }

    fn write(&mut self) -> Outcome {
        let client = self.client.clone();
        self.world.wait_for("a write", async move { _ = client.write_anywhere().await })
    }

    fn replace(&mut self, at: usize) -> Outcome {
        let member = self.world.members[at].address().member;
        insist(self.world, self.client, Change::Replace(Replacement { member, by: None }))
    }

    fn until(&mut self, what: &str, holds: impl Fn(&World) -> bool) -> Outcome {
        let end = self.world.now + REJOIN_WITHIN_MS;
        while !holds(self.world) {
            if self.world.now >= end {
                let rejoins =
                    Vec::from_iter((0..self.client.voters()).map(|it| rejoin(self.world, it)));
                return Err(format!("still waiting for {what}; the leader says {rejoins:?}"));
            }
            self.pass(LOOK_MS)?;
        }
        self.world.tell(&format!("there it is: {what}"));
        Ok(())
    }

    fn stays(&mut self, otherwise: &str, holds: impl Fn(&World) -> bool) -> Outcome {
        (0..NOTHING_FOR_MS / LOOK_MS).try_for_each(|_| {
            self.pass(LOOK_MS)?;
            if holds(self.world) { Ok(()) } else { Err(otherwise.to_owned()) }
        })
    }

    /// Checks what holds at all times. The world itself compares what the members apply.
    fn pass(&mut self, ms: u64) -> Outcome {
        (0..ms.div_ceil(LOOK_MS)).try_for_each(|_| {
            self.world.pass(LOOK_MS)?;
            let members = self.world.members.iter();
            let groups: BTreeSet<_> = members.filter_map(|it| it.raft()?.identity().0).collect();
            match learners(self.world) {
                _ if groups.len() > 1 => Err(format!("there are two groups: {groups:?}")),
                several if several.len() > 1 => Err(format!("{several:?} are replaced at once")),
                _ => Ok(()),
            }
        })
    }
}

fn status(world: &World, at: usize) -> Option<raft::Status> {
    world.members[at].raft().map(raft::Handle::status)
}

fn leading(world: &World) -> Option<&raft::Handle> {
    world.members[leader(world)?.0].raft()
}

fn learners(world: &World) -> Vec<u64> {
    let members = leading(world).map(|it| it.status().members).unwrap_or_default();
    members.iter().filter(|it| !it.voter).map(|it| it.member.member).collect()
}

fn rejoin(world: &World, at: usize) -> Option<Rejoin> {
    leading(world)?.probed().rejoins.remove(&world.members[at].address().member)
}

fn can_write(world: &World) -> bool {
    leading(world).is_some_and(|it| it.place().leader.is_some())
}

fn is_empty(world: &World, at: usize) -> bool {
    world.members[at].raft().is_none_or(|it| it.identity().0.is_none())
}

fn is_superseded(world: &World, at: usize) -> bool {
    let trouble = world.members[at].raft().and_then(raft::Handle::trouble);
    matches!(trouble, Some(Trouble::Superseded { .. }))
}

fn is_whole(world: &World) -> bool {
    let is_well =
        |it: &Member| it.raft().is_some_and(|it| it.caught_up() && it.trouble().is_none());
    can_write(world) && learners(world).is_empty() && world.members.iter().all(is_well)
}
