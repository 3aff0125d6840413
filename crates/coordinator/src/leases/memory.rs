//! What this member remembers of the renewals that a leader hears: in memory only, and on every
//! member. No clock and no IO of its own. `telling` speaks to it, here and on the other members.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use proto::members::from_member::Answer;
use proto::members::to_member::Call;
use proto::members::{FromMember, Heard, HeardLease, Noted, Recalled, Roll, RollCall, ToMember};
use raft::AnswerError;
use state::epoch::Revision;
use state::keys::record::{LeaseId, LeaseRef};

use super::local_ms;
use crate::Core;

/// What the last leader said.
#[derive(Debug)]
struct Told {
    term: u64,
    voters: Vec<u64>,
    number: u64,
    at_ms: u64,
    /// With whether that is only when the measuring began.
    last_heard_ms: BTreeMap<LeaseRef, (u64, bool)>,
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
        let known = match self.told.take() {
            _ if heard.from == 0 => BTreeMap::new(),
            Some(told) if fits(&told) => told.last_heard_ms,
            other => {
                self.told = other;
                return Noted::Behind;
            }
        };
        let mut told = Told {
            term: heard.term,
            voters: heard.voters.clone(),
            number: heard.to,
            at_ms: now_ms,
            last_heard_ms: known,
        };
        told.last_heard_ms.extend(heard.leases.iter().map(|lease| {
            let name = LeaseRef { lease: LeaseId(lease.lease), granted: Revision(lease.granted) };
            (name, (now_ms.saturating_sub(lease.silent_ms), lease.unheard))
        }));
        self.told = Some(told);
        Noted::Done
    }

    /// Tells a new leader all, and listens to no earlier one from now on.
    pub fn recall(&mut self, term: u64, now_ms: u64) -> Recalled {
        if term < self.term {
            return Recalled { superseded: true, ..Recalled::default() };
        }
        self.term = term;
        let Some(told) = &self.told else { return Recalled::default() };
        let leases = told.last_heard_ms.iter().map(|(name, &(at_ms, unheard))| HeardLease {
            lease: name.lease.0,
            granted: name.granted.0,
            silent_ms: told.at_ms.saturating_sub(at_ms),
            unheard,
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

    /// For how long a lease has been silent, and whether it was never renewed, as far as this member
    /// was told.
    pub(crate) fn silence(&self, lease: LeaseRef, now_ms: u64) -> Option<(u64, bool)> {
        let (at_ms, is_unheard) = *self.told.as_ref()?.last_heard_ms.get(&lease)?;
        Some((now_ms.saturating_sub(at_ms), is_unheard))
    }

    /// Answers an encoded call of a leader.
    pub fn answer(
        &mut self,
        request: Bytes,
        now_ms: u64,
        roll: impl FnOnce(&RollCall) -> Roll,
    ) -> Result<Bytes, AnswerError> {
        let unknown =
            || AnswerError::Refused(String::from("this version does not support the call"));
        let call = ToMember::decode(request).ok().and_then(|request| request.call);
        let answer = match call.ok_or_else(unknown)? {
            Call::Heard(heard) => Answer::Noted(self.note(&heard, now_ms).into()),
            Call::Recall(recall) => Answer::Recalled(self.recall(recall.term, now_ms)),
            Call::RollCall(asked) => Answer::Roll(roll(&asked)),
        };
        Ok(FromMember { answer: Some(answer) }.encode_to_vec().into())
    }
}

/// Answers whoever leads, on every member.
pub(crate) fn answerer(core: &Core) -> raft::Answerer {
    let (clock, raft) = (Arc::clone(&core.clock), core.raft.clone());
    let (memory, attendance) = (Arc::clone(&core.memory), Arc::clone(&core.attendance));
    Arc::new(move |request: Bytes| {
        // That outlives a restart, unlike what is remembered here.
        memory.lock().hear_of(raft.place().term);
        let roll = |asked: &RollCall| attendance.roll(asked, &raft);
        let answer = memory.lock().answer(request, local_ms(&clock), roll);
        Box::pin(std::future::ready(answer))
    })
}
