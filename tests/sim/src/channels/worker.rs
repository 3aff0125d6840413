//! What a data worker has beside its session: the leader it obeys, the acknowledgements it repeats,
//! the positions it commits, and its lies. What it runs is in `consuming`.

use std::collections::{BTreeMap, BTreeSet};

use state::DirectiveKind;
use state::channel::AckResult;
use state::command::{NodeAck, OwnerClaim};
use state::epoch::{ChannelTerm, Op, Revision, Term};
use state::ids::{ChannelName, Text};
use state::node::{NodeRef, Registration, Role};

use super::consuming::{Job, Stage};
use super::message::{Message, Progress};
use super::{Channels, QUERY, Scene, TWIN, Worker};
use crate::broken::Broken;
use crate::coverage::Kind;
use crate::message::Message::Other;
use crate::parts::Works;
use crate::worker::registration;

#[derive(Debug, Default)]
pub(crate) struct Work {
    /// It also reports what it has no business to report.
    pub(super) lies: bool,
    seen_leader: (Term, Revision),
    /// Highest term and directive seen of each channel; outlives a session, not the process.
    pub(super) highest: BTreeMap<ChannelName, (ChannelTerm, Op)>,
    pub(super) jobs: BTreeMap<ChannelName, Job>,
    pub(super) answered: BTreeMap<ChannelName, (Op, DirectiveKind)>,
    pub(super) ignores: BTreeSet<Op>,
    pub(super) acks: Vec<NodeAck>,
    pub(super) acks_from_ms: u64,
    commits: u64,
}

impl Works for Channels {
    const FENCES: bool = true;
    const STREAMS: bool = false;

    /// Two names and one address for each worker.
    fn registration(slot: usize, session: u64, renamed: bool) -> Registration {
        let worker = if slot == TWIN { 0 } else { slot };
        let letter = if renamed { 'v' } else { 'w' };
        let role = if slot == QUERY { Role::Query } else { Role::Data };
        let address = format!("10.0.0.{worker}:7000");
        registration(&format!("{letter}{worker}"), &address, role, &format!("{slot}-{session}"))
    }

    fn forget(work: &mut Work, process: bool) {
        work.jobs.clear();
        work.acks.clear();
        work.answered.clear();
        work.ignores.clear();
        if process {
            work.highest.clear();
            work.seen_leader = (Term(0), Revision(0));
        }
    }

    fn work(worker: &mut Worker, session: NodeRef, scene: &mut Scene<'_>) {
        worker.consume(session, scene);
        worker.commit(session, scene);
    }

    fn pause_ms(worker: &Worker, now: u64) -> u64 {
        let acks_due =
            !worker.own.acks.is_empty() && worker.local_ms(now) >= worker.own.acks_from_ms;
        if acks_due { 100 } else { worker.ttl_ms / 4 }
    }

    fn report(worker: &mut Worker, session: NodeRef, scene: &mut Scene<'_>) -> Message {
        let ready = worker.local_ms(scene.now) >= worker.own.acks_from_ms;
        let mut acks = if ready { worker.own.acks.clone() } else { Vec::new() };
        let lies = worker.own.lies && scene.trouble;
        if lies {
            scene.seen.hit(Kind::Fault, "worker_lied");
            acks.extend(lie(session, scene));
        }
        let jobs = worker.own.jobs.iter();
        let starting = jobs.filter(|(_, job)| matches!(job.stage, Stage::Starting { .. }));
        let progress = starting.map(|(channel, job)| Progress {
            channel: channel.clone(),
            term: job.term,
            op: job.op,
            progress: if lies { scene.rng.between(0, job.progress) } else { job.progress },
        });
        Message::Report { progress: progress.collect(), acks }
    }

    fn hear(worker: &mut Worker, told: Message, scene: &mut Scene<'_>) {
        match told {
            Message::Directives { session, leader_term, revision, set }
                if worker.session == Some(session) =>
            {
                let careless = worker.broken == Some(Broken::LowerLeaders);
                let seen = &mut worker.own.seen_leader;
                if leader_term < seen.0 && !careless {
                    scene.seen.hit(Kind::Refusal, "F10 node refused a lower leader term");
                    return;
                }
                // Without F10 whoever speaks last is the leader, and sets are ordered by revision
                // only among those of one leader.
                let newest = leader_term != seen.0 || revision >= seen.1;
                if newest {
                    *seen = (leader_term, revision);
                }
                worker.obey(session, &set, newest.then_some((leader_term, revision)), scene);
            }
            Message::Recorded { session, channel, op, result }
                if worker.session == Some(session) =>
            {
                let recorded = (&channel, op, result);
                worker.own.acks.retain(|ack| (&ack.channel, ack.op, ack.result) != recorded);
            }
            Message::Committed { index, command, outcome } => {
                scene.oracle.replied(index, command, outcome);
            }
            _ => {}
        }
    }
}

/// Acknowledges what it does not own, an old term, another's channel.
fn lie(session: NodeRef, scene: &mut Scene<'_>) -> Option<NodeAck> {
    let (channel, owner, term, op) = scene.oracle.gossip(scene.rng)?;
    if owner == Some(session) {
        return None;
    }
    let results = [AckResult::Ok, AckResult::FailedStopped, AckResult::Failed, AckResult::Conflict];
    let result = *scene.rng.pick(&results)?;
    let reason = Text::cut("a lie");
    Some(NodeAck { node: session, channel, term, op, result, reason })
}

impl Worker {
    /// Records positions for a channel it runs, now and then.
    fn commit(&mut self, session: NodeRef, scene: &mut Scene<'_>) {
        if self.own.jobs.is_empty() || !scene.trouble || !scene.rng.permille(20) {
            return;
        }
        let jobs = self.own.jobs.iter();
        let running: Vec<_> = jobs.map(|(channel, job)| (channel.clone(), job.term)).collect();
        let Some((channel, term)) = scene.rng.pick(&running).cloned() else { return };
        self.own.commits += 1;
        let commits = self.own.commits;
        let positions = format!("{} {} {commits}", self.slot, self.sessions).into_bytes();
        let claim = OwnerClaim { node: session, term };
        scene.out.push((self.member, Other(Message::Commit { channel, claim, positions })));
    }
}
