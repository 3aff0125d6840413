//! An operator who adds, removes and replaces members in any order while faults happen. Two members
//! are left alone, so that whatever the group accepts must leave it all its data.

use std::time::Duration;

use proto::v1;
use proto::v1::change_members_request::Change;
use proto::v1::maintenance_service_client::MaintenanceServiceClient;
use sim::Rng;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::clients::{Client, PATIENCE, count};
use super::world::{SPARE, World};

/// What some run must have met.
pub(super) const MET: &[&str] = &[ADDED, REMOVED, REPLACED, REFUSED, WIPED];
const ADDED: &str = "a member is added";
const REMOVED: &str = "a member is removed";
const REPLACED: &str = "a member is replaced";
const REFUSED: &str = "a change of the members is refused";
const WIPED: &str = "a member loses its disk";
pub(super) const AGAIN: Duration = Duration::from_millis(100);

/// Changes that concern one member and the spare machine.
pub(super) struct Turnover {
    victim: usize,
    wiped_at: u64,
    task: AbortHandle,
}

impl Turnover {
    pub(super) fn begin(world: &mut World, client: &Client) -> Self {
        let (mut chance, client) = (Rng::new(world.chance.next()), client.clone());
        let (victim, wiped_at) = (chance.index(3), world.now + chance.between(100, 8_000));
        let both = [victim, SPARE - 1].map(|at| world.members[at].address());
        let task = world.clients.spawn(async move {
            loop {
                sleep(Duration::from_millis(chance.between(20, 500))).await;
                let [one, by] = [(); 2].map(|()| both[chance.index(2)].clone());
                let (member, by) = (one.member, Some(by));
                let (done, change) = match chance.index(5) {
                    0 => (ADDED, Change::Add(one)),
                    1 => (ADDED, Change::AddLearner(one)),
                    2 => (REMOVED, Change::Remove(member)),
                    _ => (REPLACED, Change::Replace(v1::Replacement { member, by })),
                };
                match client.change(&change).await {
                    Some(Ok(true)) => count(&client.counts, done),
                    Some(Err(_)) => count(&client.counts, REFUSED),
                    Some(Ok(false)) | None => {}
                }
            }
        });
        Self { victim, wiped_at, task }
    }

    pub(super) fn step(&self, world: &mut World) {
        if world.now == self.wiped_at {
            world.members[self.victim].wipe();
            world.met(WIPED);
        }
    }

    /// Goes back to the first three members, by the manual.
    pub(super) fn end(self, world: &mut World, client: &Client) -> Result<(), String> {
        self.task.abort();
        // Requests that a cut link has held back arrive now.
        world.pass(300)?;
        for at in [self.victim, SPARE - 1] {
            insist(world, client, Change::Remove(world.members[at].address().member))?;
        }
        world.members[self.victim].wipe();
        insist(world, client, Change::Add(world.members[self.victim].address()))
    }
}

/// Repeats a change until it is done, or its member is gone.
pub(super) fn insist(world: &mut World, client: &Client, change: Change) -> Result<(), String> {
    let (what, client) = (format!("{change:?}"), client.clone());
    world.tell(&what);
    world.wait_for(&what, async move {
        let is_done = |answer: Result<bool, Status>| {
            answer.err().is_none_or(|refusal| refusal.code() == Code::NotFound)
        };
        while !client.change(&change).await.is_some_and(is_done) {
            sleep(AGAIN).await;
        }
    })
}

impl Client {
    pub(super) fn maintenance(&self, at: usize) -> MaintenanceServiceClient<Channel> {
        MaintenanceServiceClient::new(self.ports[at][1].clone())
    }

    /// What a leader answers, if one does.
    async fn change(&self, change: &Change) -> Option<Result<bool, Status>> {
        for at in 0..SPARE.max(self.voters()) {
            let (change, actor) = (Some(change.clone()), String::new());
            let request = v1::ChangeMembersRequest { change, catch_up_ms: 2_000, actor };
            match timeout(PATIENCE, self.maintenance(at).change_members(request)).await {
                Ok(Ok(answer)) => return Some(Ok(answer.into_inner().changed)),
                Ok(Err(no)) if matches!(no.code(), Code::FailedPrecondition | Code::NotFound) => {
                    return Some(Err(no));
                }
                Ok(Err(_)) | Err(_) => {}
            }
        }
        None
    }
}
