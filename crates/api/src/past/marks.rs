//! The notable records. A burst of one sort becomes one mark, and routine never pushes out trouble.

mod outages;
mod sentences;

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;

use coordinator::access::caller::split_address;
use coordinator::history::ended::{Ended, EndedSessions};
use proto::v1;
use state::State;
use state::epoch::Revision;
use state::event::{Event, EventRecord};
use state::ids::NodeId;
use state::keys::KeysEvent;
use state::keys::milvus::diary::Happening;
use state::node::Registration;

pub(super) use self::outages::{GroupOutages, outages};
use self::sentences::{Names, Sentence};
use crate::events::audit;

/// Of each rank.
const MARKS_MAX: usize = 2_000;
const ENDED_MAX: usize = 2_000;
/// Sessions whose end fell into a gap of the records would otherwise stay forever.
const SESSIONS_MAX: usize = 20_000;
/// Of one sort, only so many within this time get a mark of their own.
const BURST_MARKS: usize = 8;
const BURST_MS: u64 = 10_000;
/// A delete of so many keys is a warning.
const MASS_DELETE_KEYS: u64 = 100;

/// What is shown first where not all can be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Error,
    Warning,
    Asked,
    Info,
    /// Milvus deletes ranges all day, by the same call as a person with etcdctl.
    Deleted,
    Routine,
}

#[derive(Debug)]
struct Mark {
    /// The kind of its event, or of its note.
    sort: &'static str,
    is_about_users: bool,
    shown: v1::TimelineMark,
}

#[derive(Debug, Default)]
pub(super) struct Marks {
    ranks: BTreeMap<Rank, VecDeque<Mark>>,
    sessions: BTreeMap<NodeId, Registration>,
    ended: VecDeque<Ended>,
    /// When a Milvus process hung up, and the revision that says so.
    pub(super) disconnects: BTreeMap<u64, u64>,
}

impl Marks {
    /// `present` and `ended` know the names of what is older than the records.
    pub(super) fn take(&mut self, record: &EventRecord, present: &State, ended: &EndedSessions) {
        let is_asked = audit::is_asked(record);
        let names = Names { sessions: &self.sessions, present, ended };
        let told = record.events.iter().filter_map(|it| Some((it, names.tell(record, it)?)));
        let mut told = Vec::from_iter(told);
        if is_asked && let Some(first) = record.events.first() {
            // One mark for what a person did; its other events are consequences.
            let text = record.events.iter().find_map(|event| names.asked(record, event));
            let text = text.or_else(|| told.first().map(|(_, it)| it.text.clone()));
            let text = text.unwrap_or_else(|| record.caused_by.to_string());
            if record.events.iter().all(is_of_etcd_write) {
                let deleted: u64 = record.events.iter().map(deleted_keys).sum();
                let rank = if deleted < MASS_DELETE_KEYS { Rank::Deleted } else { Rank::Warning };
                if told.iter().all(|(_, it)| it.text != text) {
                    told.push((first, Sentence { kind: "keys", rank, text }));
                }
            } else {
                told = vec![(first, Sentence { kind: "operator", rank: Rank::Asked, text })];
            }
        }
        for (event, sentence) in told {
            self.add(record, event, sentence);
        }
        for event in &record.events {
            self.follow_sessions(record, event);
        }
    }

    fn add(
        &mut self,
        record: &EventRecord,
        event: &Event,
        Sentence { kind, rank, text }: Sentence,
    ) {
        let marks = self.ranks.entry(rank).or_default();
        let sort = noted(event).map_or(event.kind(), milvus_guard::notes::sort);
        let is_recent = |it: &&mut Mark| record.at.0.saturating_sub(it.shown.at_ms) < BURST_MS;
        let mut burst = marks.iter_mut().rev().take_while(is_recent).filter(|it| it.sort == sort);
        if let Some(newest) = burst.next()
            && (rank == Rank::Routine || burst.count() + 1 >= BURST_MARKS)
        {
            newest.shown.more += 1;
            return;
        }
        let severity = match rank {
            Rank::Error => "error",
            Rank::Warning => "warning",
            Rank::Asked | Rank::Info | Rank::Deleted | Rank::Routine => "info",
        };
        let has_caller = rank == Rank::Asked || kind == "keys";
        let (actor, address) = split_address(&record.actor);
        let from = address.filter(|_| has_caller).map(|address| format!(", from {address}"));
        let shown = v1::TimelineMark {
            revision: record.revision.0,
            at_ms: record.at.0,
            kind: kind.into(),
            severity: severity.into(),
            text: text + &from.unwrap_or_default(),
            actor: if has_caller { actor.into() } else { String::new() },
            reason: record.events.iter().find_map(audit::reason).unwrap_or_default(),
            ..v1::TimelineMark::default()
        };
        if marks.len() >= MARKS_MAX {
            marks.pop_front();
        }
        let is_about_users = record.events.iter().any(|it| matches!(it, Event::Access(_)));
        marks.push_back(Mark { sort, is_about_users, shown });
    }

    fn follow_sessions(&mut self, record: &EventRecord, event: &Event) {
        if let Event::NodeCameUp { node, registration } = event {
            if self.sessions.len() >= SESSIONS_MAX {
                self.sessions.pop_first();
            }
            self.sessions.insert(node.node, registration.clone());
        } else if let Event::NodeWentDown { node, cause } = *event
            && let Some(registration) = self.sessions.remove(&node.node)
        {
            if self.ended.len() >= ENDED_MAX {
                self.ended.pop_front();
            }
            self.ended.push_back(Ended::new(record, node.node, registration, cause));
        } else if let Event::Keys(KeysEvent::LeaseConnectionChanged { disconnected_at, .. }) = event
        {
            self.disconnects.extend(disconnected_at.map(|at| (at.0, record.revision.0)));
            if self.disconnects.len() > ENDED_MAX {
                self.disconnects.pop_first();
            }
        }
    }

    pub(super) fn ended_until(&self, revision: Revision) -> Vec<Ended> {
        self.ended.iter().take_while(|ended| ended.revision <= revision).cloned().collect()
    }

    /// The marks of a span of time, oldest first, and how many were left out.
    pub(super) fn within(
        &self,
        span_ms: &RangeInclusive<u64>,
        most: usize,
        hides_users: bool,
        [of_group, of_milvus]: [&[v1::TimelineMark]; 2],
    ) -> (Vec<v1::TimelineMark>, usize) {
        let all = self.ranks.values().flat_map(|marks| marks.iter().rev());
        let allowed = all.filter(|it| !(hides_users && it.is_about_users)).map(|it| &it.shown);
        // The ends of sessions remain only where they are older than all outages that are known.
        let known_from_ms = of_milvus.last().map_or(u64::MAX, |it| it.at_ms);
        let is_told = |it: &v1::TimelineMark| {
            it.kind == "milvus" && it.severity == "error" && it.at_ms >= known_from_ms
        };
        let outages = of_group.iter().chain(of_milvus);
        let mut found = outages.chain(allowed.filter(|it| !is_told(it))).filter(|it| {
            it.at_ms <= *span_ms.end() && it.until_ms.unwrap_or(it.at_ms) >= *span_ms.start()
        });
        let mut marks = Vec::from_iter(found.by_ref().take(most).cloned());
        marks.reverse();
        marks.sort_by_key(|mark| (mark.revision, mark.at_ms));
        (marks, found.count())
    }
}

fn noted(event: &Event) -> Option<&Happening> {
    if let Event::Keys(KeysEvent::MilvusNoted(note)) = event { Some(&note.what) } else { None }
}

const fn deleted_keys(event: &Event) -> u64 {
    if let Event::Keys(KeysEvent::KeysDeleted { count, .. }) = event { *count } else { 0 }
}

const fn is_of_etcd_write(event: &Event) -> bool {
    use KeysEvent::{
        HistoryCompacted, KeyPut, KeysDeleted, MilvusCollectionDropped, MilvusKeysLost,
        MilvusLogLost, MilvusNoted, MilvusRowsDropped,
    };
    matches!(
        event,
        Event::Keys(KeyPut { .. } | KeysDeleted { .. } | MilvusNoted(_) | HistoryCompacted { .. })
            | Event::Keys(MilvusKeysLost { .. } | MilvusCollectionDropped { .. })
            | Event::Keys(MilvusLogLost { .. } | MilvusRowsDropped { .. })
    )
}
