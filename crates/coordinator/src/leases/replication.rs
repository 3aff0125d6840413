//! Has a majority remember each renewal before it is acknowledged, and learns from a majority what
//! the leader before has heard: a change of leader neither ends a lease early nor lets a dead one
//! live longer. The other side is `memory`.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use futures::stream::{FuturesUnordered, StreamExt};
use prost::Message;
use proto::members::from_member::Answer;
use proto::members::to_member::Call;
use proto::members::{FromMember, Noted, Recall, Recalled, ToMember};
use tokio::time::{sleep, timeout};
use tracing::info;

use super::renewal_tracker;
use crate::leader::{LeaderTerm, Parts};

/// Members hear from a leader at least this often while there are leases: what it does not say when
/// it dies is not known to the next.
const BEAT: Duration = Duration::from_millis(500);
/// One call to one member.
const CALL: Duration = Duration::from_secs(1);
/// Wait for one more member once a majority has told, if that does not remember enough.
const LATE: Duration = Duration::from_millis(300);
const AGAIN: Duration = Duration::from_millis(50);

/// What each member that votes remembers.
#[derive(Debug, Default, Clone)]
pub(super) struct Known {
    voters: Vec<u64>,
    numbers: BTreeMap<u64, u64>,
}

impl Known {
    /// Whether a majority remembers everything up to a number.
    pub(super) fn by_majority(&self, number: u64) -> bool {
        let known = self.numbers.values().filter(|known| **known >= number).count();
        !self.voters.is_empty() && known > self.voters.len() / 2
    }
}

pub(crate) fn voters(parts: &Parts) -> Vec<u64> {
    let members = parts.raft.status().members;
    members.iter().filter(|seat| seat.voter).map(|seat| seat.member.member).collect()
}

/// Tells all that vote, for as long as this member leads.
pub(super) async fn tell_all(parts: &Parts, leader: &LeaderTerm) {
    loop {
        let voters = voters(parts);
        let fresh = Known { voters: voters.clone(), numbers: BTreeMap::new() };
        leader.leases.known.send_replace(fresh);
        let told = join_all(voters.iter().map(|member| tell(parts, leader, *member, &voters)));
        tokio::select! {
            _ = told => {}
            () = changed(parts, &voters) => {}
        }
    }
}

/// Resolves when others vote than before.
async fn changed(parts: &Parts, before: &[u64]) {
    while voters(parts) == before {
        sleep(BEAT).await;
    }
}

/// Before the next try with a member that does not answer.
async fn wait(pause: &mut Duration) {
    sleep(*pause).await;
    *pause = BEAT.min(*pause * 2);
}

pub(crate) async fn call(raft: &raft::Handle, member: u64, call: Call) -> Option<Answer> {
    let request = ToMember { call: Some(call) }.encode_to_vec();
    let answer = raft.ask_member(member, request.into(), CALL).await.ok()?;
    FromMember::decode(answer).ok()?.answer
}

/// Keeps one member informed. One that a later leader has asked listens no more: this leadership is
/// about to end.
async fn tell(parts: &Parts, leader: &LeaderTerm, member: u64, voters: &[u64]) {
    let mut number = leader.leases.number.subscribe();
    let (mut from, mut pause) = (0, AGAIN);
    loop {
        // The next leader takes the age of the newest copy for the length of the outage.
        if parts.raft.place().leader != Some(parts.member.0) {
            sleep(AGAIN).await;
            continue;
        }
        number.mark_unchanged();
        let Some(heard) = leader.leases.say(voters, from) else {
            // There is no lease.
            let _ = timeout(BEAT, number.changed()).await;
            continue;
        };
        let to = heard.to;
        let noted = match call(&parts.raft, member, Call::Heard(heard)).await {
            Some(Answer::Noted(noted)) => Noted::try_from(noted).unwrap_or_default(),
            Some(Answer::Recalled(_) | Answer::Roll(_) | Answer::Gap(_) | Answer::LimitsHit(_))
            | None => Noted::Unspecified,
        };
        match noted {
            Noted::Done => {
                (from, pause) = (to, AGAIN);
                leader.leases.known.send_modify(|known| {
                    known.numbers.insert(member, to);
                });
                let _ = timeout(BEAT, number.wait_for(|number| *number > to)).await;
            }
            Noted::Behind if from > 0 => from = 0,
            Noted::Behind | Noted::Superseded | Noted::Unspecified => wait(&mut pause).await,
        }
    }
}

/// Asks until a majority has told, and takes over what it remembers; if it does not, every lease
/// has all its time from now on.
pub(super) async fn recall(parts: &Parts, leader: &LeaderTerm) {
    let voters = voters(parts);
    let ask = |member: u64| async move {
        let mut pause = AGAIN;
        loop {
            let recall = Recall { term: leader.term.0 };
            match call(&parts.raft, member, Call::Recall(recall)).await {
                Some(Answer::Recalled(recalled)) if !recalled.superseded => return recalled,
                _ => wait(&mut pause).await,
            }
        }
    };
    let mut asked: FuturesUnordered<_> = voters.iter().map(|member| ask(*member)).collect();
    let mut told: Vec<Recalled> = Vec::new();
    while renewal_tracker::newest(&told, &voters).is_none() {
        // The leader before is gone, most likely: without it, one that forgot decides.
        let enough = told.len() > voters.len() / 2;
        let next = if enough { timeout(LATE, asked.next()).await } else { Ok(asked.next().await) };
        match next {
            Ok(Some(recalled)) => told.push(recalled),
            Ok(None) | Err(_) => break,
        }
    }
    let newest = renewal_tracker::newest(&told, &voters);
    if let Some((heard, age_ms)) = newest.filter(|(heard, _)| !heard.leases.is_empty()) {
        let leases = heard.leases.len();
        info!(leases, age_ms, "took over what the previous leader heard of leases");
    }
    leader.leases.take_over(newest);
}
