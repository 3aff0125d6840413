//! What this member remembers of the renewals that a leader hears: in memory only, and on every
//! member. No clock and no IO of its own. `replication` speaks to it, on every member.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use proto::members::from_member::Answer;
use proto::members::to_member::Call;
use proto::members::{
    self, FromMember, Gap, Heard, HeardLease, Noted, Recalled, Roll, RollCall, ToMember,
};
use raft::AnswerError;
use state::epoch::Revision;
use state::keys::record::{Hearing, LeaseId, LeaseRef};

use super::local_ms;
use crate::Core;
use crate::access::limits_hit::LimitsHit;

/// A leader speaks twice a second.
const IN_TOUCH_MS: u64 = 3_000;

/// What the last leader said.
#[derive(Debug)]
struct Told {
    term: u64,
    voters: Vec<u64>,
    number: u64,
    at_ms: u64,
    leases: BTreeMap<LeaseRef, Last>,
}

/// The last renewal of a lease.
#[derive(Debug, Clone, Copy, Default)]
struct Last {
    at_ms: u64,
    /// There was none, and `at_ms` is only when the measuring began.
    is_unheard: bool,
    /// A time without renewals is kept until as much has passed again.
    gap_ms: u64,
    gap_ended_ms: u64,
}

impl Last {
    fn after(before: Option<&Self>, at_ms: u64, is_unheard: bool) -> Self {
        let kept = Self { at_ms, is_unheard, ..before.copied().unwrap_or_default() };
        let gap_ms = before.filter(|_| !is_unheard).map_or(0, |it| at_ms.saturating_sub(it.at_ms));
        if gap_ms.max(at_ms.saturating_sub(kept.gap_ended_ms)) < kept.gap_ms {
            return kept;
        }
        Self { gap_ms, gap_ended_ms: at_ms, ..kept }
    }
}

/// See the head of the file.
///
/// 1. Leader 1 acknowledges a renewal once a majority remembers it.
/// 2. Leader 2 asks a majority what it remembers. One of them is in both, so leader 2 learns of the
///    renewal.
/// 3. Whoever told leader 2 listens to leader 1 no more: that can't acknowledge any that leader 2
///    does not know of.
#[derive(Debug, Default)]
pub struct Memory {
    /// The latest term that spoke or asked.
    term: u64,
    told: Option<Told>,
}

impl Memory {
    /// The group has come to this term: no earlier leader is listened to.
    pub fn hear_of(&mut self, term: u64) {
        self.term = self.term.max(term);
    }

    /// Takes in what a leader heard.
    pub fn note(&mut self, heard: &Heard, now_ms: u64) -> Noted {
        if heard.term < self.term {
            return Noted::Superseded;
        }
        self.term = heard.term;
        let fits = |told: &Told| {
            (told.term, told.number) == (heard.term, heard.from) && told.voters == heard.voters
        };
        if heard.from > 0 && !self.told.as_ref().is_some_and(fits) {
            return Noted::Behind;
        }
        // A member that was cut off has missed renewals, which is no gap of the client's.
        let was_in_touch =
            self.told.as_ref().is_some_and(|it| now_ms.saturating_sub(it.at_ms) < IN_TOUCH_MS);
        let mut leases = self.told.take().map(|told| told.leases).unwrap_or_default();
        let news = Vec::from_iter(heard.leases.iter().map(|lease| {
            let name = LeaseRef { lease: LeaseId(lease.lease), granted: Revision(lease.granted) };
            let before = leases.get(&name).filter(|_| was_in_touch);
            (name, Last::after(before, now_ms.saturating_sub(lease.silent_ms), lease.unheard))
        }));
        if heard.from == 0 {
            leases.clear();
        }
        leases.extend(news);
        let (term, voters) = (heard.term, heard.voters.clone());
        self.told = Some(Told { term, voters, number: heard.to, at_ms: now_ms, leases });
        Noted::Done
    }

    /// Tells a new leader all, and listens to no earlier one from now on.
    pub fn recall(&mut self, term: u64, now_ms: u64) -> Recalled {
        if term < self.term {
            return Recalled { superseded: true, ..Recalled::default() };
        }
        self.term = term;
        let Some(told) = &self.told else { return Recalled::default() };
        let leases = told.leases.iter().map(|(name, last)| HeardLease {
            lease: name.lease.0,
            granted: name.granted.0,
            silent_ms: told.at_ms.saturating_sub(last.at_ms),
            unheard: last.is_unheard,
        });
        let heard = Heard {
            term: told.term,
            voters: told.voters.clone(),
            from: 0,
            to: told.number,
            leases: leases.collect(),
        };
        let age_ms = now_ms.saturating_sub(told.at_ms);
        Recalled { superseded: false, heard: Some(heard), age_ms }
    }

    /// `running_ms`: for how long this member has run, if leaders tell it who was never heard.
    pub(crate) fn hearing(&self, lease: LeaseRef, running_ms: Option<u64>, now_ms: u64) -> Hearing {
        let Some(last) = self.told.as_ref().and_then(|told| told.leases.get(&lease)) else {
            return Hearing { unheard_ms: running_ms, ..Hearing::default() };
        };
        Hearing {
            silent_ms: Some(now_ms.saturating_sub(last.at_ms)),
            unheard_ms: running_ms.filter(|_| last.is_unheard),
            gap_ms: last.gap_ms,
            gap_ended_ago_ms: now_ms.saturating_sub(last.gap_ended_ms),
        }
    }

    /// Answers an encoded call of a leader.
    pub fn answer(
        &mut self,
        request: Bytes,
        now_ms: u64,
        roll: impl FnOnce(&RollCall) -> Roll,
        gap: impl FnOnce() -> Gap,
        limits: &LimitsHit,
    ) -> Result<Bytes, AnswerError> {
        let unknown =
            || AnswerError::Refused(String::from("this version does not support the call"));
        let call = ToMember::decode(request).ok().and_then(|request| request.call);
        let answer = match call.ok_or_else(unknown)? {
            Call::Heard(heard) => Answer::Noted(self.note(&heard, now_ms).into()),
            Call::Recall(recall) => Answer::Recalled(self.recall(recall.term, now_ms)),
            Call::RollCall(asked) => Answer::Roll(roll(&asked)),
            Call::TellGap(_) => Answer::Gap(gap()),
            Call::TellLimits(_) => Answer::LimitsHit(members::LimitsHit { hits: limits.lasting() }),
        };
        Ok(FromMember { answer: Some(answer) }.encode_to_vec().into())
    }
}

/// Answers whoever leads, on every member.
pub(crate) fn answerer(core: &Core) -> raft::Answerer {
    let (clock, raft) = (Arc::clone(&core.clock), core.raft.clone());
    let (memory, lease_connections) =
        (Arc::clone(&core.memory), Arc::clone(&core.lease_connections));
    let (contact, gate) = (Arc::clone(&core.contact), Arc::clone(&core.gate));
    Arc::new(move |request: Bytes| {
        // That outlives a restart, unlike what is remembered here.
        memory.lock().hear_of(raft.place().term);
        let roll = |asked: &RollCall| lease_connections.roll(asked, &raft);
        let (now_ms, gap) = (local_ms(&clock), || contact.tell());
        let answer = memory.lock().answer(request, now_ms, roll, gap, &gate.limits_hit);
        Box::pin(std::future::ready(answer))
    })
}
