//! Gathers the facts, asks the rules, and acts. Raft's own election timer is off, so apart from a
//! group's first election, every election and every hand-over begins here.

mod leading;
mod standing;
pub(crate) mod voting;

use std::sync::Arc;

use tokio::time::{Instant, sleep};

pub(crate) use self::leading::{hand_over, resign};
use super::evidence::{TICK, TICK_MAX};
use super::facts::Role;
use super::rules::stay;
use super::waiting::Progress;
use super::{gather, leadership, sensors};
use crate::replica::Replica;
use crate::status::Leadership;

/// Runs until the member stops. Each part waits for other members now and then, and must not hold
/// up the others.
pub(crate) async fn run(replica: Arc<Replica>) {
    tokio::select! {
        biased;
        () = replica.tasks_end.cancelled() => {}
        _ = keep_time(&replica) => {}
        () = during_each_leadership(&replica) => {}
    }
}

/// What waits for nobody.
async fn keep_time(replica: &Replica) -> Option<()> {
    let (election, mut looked, mut tried) = (&replica.election, Instant::now(), None);
    loop {
        let passed = std::mem::replace(&mut looked, Instant::now()).elapsed().min(TICK_MAX);
        election.heard.tick();
        let facts = gather::facts(replica)?;
        let (term, shown) = (facts.vote.term, leadership::term(&replica.leadership.borrow()));
        election.recent_commit.lock().note(replica.log.committed(), facts.timers.election_min());
        match facts.role {
            Role::Leading { .. } => {
                let (last, committed) = (replica.log.end().index, replica.log.committed());
                let has_quorum = !stay::lacks_quorum(&facts);
                election
                    .commits
                    .lock()
                    .note(Progress { term, last, committed, has_quorum }, passed);
            }
            Role::Following { .. } => election.heard.follow(term),
            Role::Resigned { .. } | Role::Leaderless => {}
        }
        if term > shown || (term == shown && stay::is_deposed(&facts)) {
            election.given_up.send_if_modified(|it| it.replace(shown) != Some(shown));
        }
        standing::by_timeout(replica.raft()?, &facts, &mut tried).await;
        sleep(TICK).await;
    }
}

/// Answers that are under way say nothing about the next leader.
async fn during_each_leadership(replica: &Replica) {
    let mut leadership = replica.leadership.subscribe();
    loop {
        let now = leadership.borrow_and_update().clone();
        let duties = async {
            match &now {
                Leadership::Follower { term, leader } => {
                    replica.election.heard.follow(*term);
                    let replacing = standing::after_loss(replica, *term, leader);
                    tokio::join!(sensors::watch(replica, *term, leader), replacing);
                }
                // A leader is not known as one before it has committed an entry.
                Leadership::Leader { .. } | Leadership::Unknown { .. } => {
                    tokio::join!(leading::keep_audience(replica), leading::seek_relief(replica));
                }
            }
        };
        tokio::select! {
            biased;
            changed = leadership.changed() => if changed.is_err() { return },
            () = duties => return,
        }
    }
}
