//! How soon a group of three gets over one fault. The clock is simulated, so a missed deadline is
//! the group's fault, however busy the machine is.

use std::time::Duration;

use proto::v1::admin_service_client::AdminServiceClient;
use proto::v1::placement_service_client::PlacementServiceClient;
use proto::v1::{CheckHealthRequest, TransferLeaderRequest};
use raft::Timers;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

use super::clients::Client;
use super::lasting::faults::{link, mend};
use super::lasting::judge::leader;
use super::net::{NameServer, Way};
use super::world::World;

const NEVER: u64 = u64::MAX;

/// What is expected, and how that is shown with the leader at this index.
type Case = (&'static str, fn(&mut World, &Client, usize) -> Result<(), String>);

pub(super) const CASES: &[Case] = &[
    // First, while no follower has a connection for entries from a time when it led.
    ("a leader is replaced while no name resolves", without_names),
    ("a member on an older copy elects nobody who lacks writes", older_copy),
    ("an enlarged disk costs at most two elections", enlarged_disk),
    ("a leader does not hand over to a dead member", transfer_to_the_dead),
    ("a dead leader is replaced before any timeout", |world, client, at| {
        replace(world, client, at, Timers::default().election_min_ms, |world| {
            world.members[at].kill(NEVER);
        })
    }),
    ("a leader that is cut off is replaced when its lease ends", |world, client, at| {
        replace(world, client, at, after_the_lease_ms(), |world| {
            others(at).into_iter().for_each(|other| link(world, at, other, Way::Cut));
        })
    }),
    ("a leader that hangs is replaced when its lease ends", |world, client, at| {
        replace(world, client, at, after_the_lease_ms(), |world| {
            world.members[at].stopped_until = NEVER;
        })
    }),
    ("slow disks do not cost a leader its quorum", slow_disks),
    ("health answers without a quorum", health_without_a_quorum),
    ("a watcher of its health does not hold up a member's stop", watched_stop),
];

pub(super) fn live(world: &mut World, client: &Client) -> Result<(), String> {
    for (name, case) in CASES {
        // What the previous fault has set off must be over, and the new leader's lease running.
        world.pass(2 * Timers::default().election_max_ms)?;
        let (at, _) = leader(world).ok_or("nobody leads")?;
        world.met(name);
        case(world, client, at).map_err(|why| format!("{name}: {why}"))?;
        mend(world);
        world.rest(client)?;
    }
    Ok(())
}

/// Raft by itself would let an election timeout pass after the lease.
fn after_the_lease_ms() -> u64 {
    let Timers { election_min_ms, election_max_ms, .. } = Timers::default();
    election_max_ms + election_min_ms
}

fn others(at: usize) -> [usize; 2] {
    [(at + 1) % 3, (at + 2) % 3]
}

/// Lets time pass until this holds, but not beyond that millisecond of the run.
fn until(
    world: &mut World,
    end: u64,
    what: &str,
    holds: impl Fn(&World) -> bool,
) -> Result<(), String> {
    while !holds(world) {
        if world.now >= end {
            return Err(format!("still waiting for {what}"));
        }
        world.pass(1)?;
    }
    world.tell(&format!("{what}, {} ms before the deadline", end - world.now));
    Ok(())
}

/// A follower has just passed a write on to the leader, and must not leave its client waiting.
fn replace(
    world: &mut World,
    client: &Client,
    at: usize,
    within_ms: u64,
    fault: impl FnOnce(&mut World),
) -> Result<(), String> {
    const TOLD_MS: u64 = 1_500;
    let (client, begun) = (client.clone(), world.now);
    let write = world.clients.spawn(async move { _ = client.write_aside(others(at)[0]).await });
    world.pass(2)?;
    fault(world);
    let is_replaced = |world: &World| leader(world).is_some_and(|it| it.0 != at);
    until(world, world.now + within_ms, "another leader", is_replaced)?;
    until(world, begun + TOLD_MS, "an answer to the write", |_| write.is_finished())
}

fn without_names(world: &mut World, client: &Client, at: usize) -> Result<(), String> {
    let name_server = *world.chance.pick(&[NameServer::Silent, NameServer::Fails]).unwrap();
    world.net.set_name_server(name_server);
    match world.chance.index(2) {
        0 => world.members[at].kill(NEVER),
        _ => world.lose_power(at, NEVER),
    }
    let client = client.clone();
    let write = world.clients.spawn(async move { _ = client.write_anywhere().await });
    until(world, world.now + 5_000, "a write", |_| write.is_finished())?;
    let is_named = |world: &World| {
        let leader = leader(world).and_then(|(at, _)| world.members[at].raft());
        leader.is_some_and(|it| it.probed().unresolved.len() == 2)
    };
    until(world, world.now + 3_000, "the leader to name the cause", is_named)
}

/// The copy hears the leader, and is restarted before it has got back what it had acknowledged.
fn older_copy(world: &mut World, client: &Client, at: usize) -> Result<(), String> {
    let [old, behind] = others(at);
    let copy = world.members[old].detach();
    world.members[old].attach(&copy);
    world.rest(client)?;
    world.members[behind].kill(NEVER);
    world.wait_for("writes", client.clone().write_bulk(at, 20, 20_000))?;
    // Whether a heartbeat or an entry is the first to reach the copy depends on these moments.
    let pause_ms = world.chance.between(0, 100);
    world.pass(pause_ms)?;
    world.members[old].attach(&copy);
    world.net.set(at + 1, old + 1, Way::Thin(200));
    let client = client.clone();
    let waiting = world.clients.spawn(async move { _ = client.write_aside(at).await });
    world.pass(800)?;
    waiting.abort();
    world.members[at].kill(NEVER);
    world.members[old].kill(0);
    world.members[behind].back_at = 0;
    match until(world, world.now + 3_000, "a leader", |world| leader(world).is_some()) {
        Ok(()) => Err("the other two serve without the writes".into()),
        Err(_) => Ok(()),
    }
}

/// All disks are nearly full, and the enlarged one needs a snapshot that takes seconds.
fn enlarged_disk(world: &mut World, client: &Client, at: usize) -> Result<(), String> {
    let enlarged = others(at)[0];
    world.members.iter().for_each(|it| it.disk.condition().free_bytes = Some(200 << 20));
    world.members[enlarged].kill(NEVER);
    world.wait_for("writes", client.clone().write_bulk(at, 250, 200))?;
    // The leader keeps its log for a follower that has been away for less than 10 s.
    world.pass(10_500)?;
    let (term, wanted) = (leader(world).ok_or("nobody leads")?.1, world.applied().last()[at + 1]);
    others(enlarged).into_iter().for_each(|it| world.net.set(it + 1, enlarged + 1, Way::Thin(128)));
    world.members[enlarged].disk.condition().free_bytes = None;
    world.members[enlarged].back_at = 0;
    let has_all = |world: &World| world.applied().last()[enlarged + 1] >= wanted;
    until(world, world.now + 15_000, "its catch-up", has_all)?;
    let leads = |world: &World| leader(world).is_some_and(|it| it.0 == enlarged);
    until(world, world.now + 5_000, "it to take over", leads)?;
    match leader(world).map_or(0, |it| it.1) - term {
        ..=2 => Ok(()),
        elections => Err(format!("there were {elections} elections")),
    }
}

fn transfer_to_the_dead(world: &mut World, client: &Client, at: usize) -> Result<(), String> {
    let (dead, before) = (others(at)[0], leader(world));
    world.members[dead].kill(NEVER);
    let mut port = AdminServiceClient::new(client.ports[at][1].clone());
    let asked = TransferLeaderRequest { to: world.members[dead].address().member };
    match world.wait_for("an answer", async move { port.transfer_leader(asked).await })? {
        Err(no) if no.message().contains("does not answer") && leader(world) == before => Ok(()),
        answer => Err(format!("{answer:?}, and the leader is {:?}", leader(world))),
    }
}

fn slow_disks(world: &mut World, client: &Client, at: usize) -> Result<(), String> {
    const SYNC: Duration = Duration::from_millis(300);
    const AGE_MAX: Duration = Duration::from_millis(500);
    world.members.iter().for_each(|it| it.disk.condition().sync_delay = SYNC);
    let (client, before) = (client.clone(), leader(world));
    let writes = world.clients.spawn(async move {
        for _ in 0..5 {
            assert!(client.write_aside(at).await.is_some(), "a write to slow disks failed");
        }
    });
    while !writes.is_finished() {
        world.pass(10)?;
        let age = world.members[at].raft().and_then(raft::Handle::quorum_age);
        if age.is_none_or(|age| age >= AGE_MAX) || leader(world) != before {
            return Err(format!("the quorum last answered {age:?} ago"));
        }
    }
    Ok(())
}

fn health_without_a_quorum(world: &mut World, client: &Client, at: usize) -> Result<(), String> {
    others(at).into_iter().for_each(|other| world.members[other].kill(NEVER));
    let mut port = PlacementServiceClient::new(client.ports[at][1].clone());
    let asked = world.clients.spawn(async move {
        let health = port.check_health(CheckHealthRequest::default()).await.unwrap().into_inner();
        assert!(!health.healthy, "{health:?}");
    });
    until(world, world.now + 4_000, "a verdict", |_| asked.is_finished())
}

fn watched_stop(world: &mut World, client: &Client, at: usize) -> Result<(), String> {
    let mut port = HealthClient::new(client.ports[at][1].clone());
    let watch = async move { port.watch(HealthCheckRequest::default()).await };
    let _watch = world.wait_for("a watch", watch)?.map_err(|it| it.to_string())?;
    world.members[at].terminate(NEVER);
    until(world, world.now + 3_000, "its exit", |world| world.members[at].process.is_none())
}
