//! The processes of a Milvus: those with a session, those that ended, and who replaced whom.

mod identity;

use std::collections::{BTreeMap, BTreeSet};

use proto::v1::MilvusProcess;
use state::keys::LeaseEnd;
use state::keys::milvus::diary::{Happening, Note, Topic, TroubleKind};
use state::keys::record::{Entry, Hearing, Lease, LeaseId, LeaseRef};

use self::identity::{mark_processes, mark_replaced};
use crate::notes::{self, ANNOUNCED, STOPPED, UNREADABLE};
use crate::roles::{COORDINATORS, INDEX_COORDINATOR, MIXED};
use crate::session::{Session, name_parts, still_runs};
use crate::words::{shown, span};
use crate::{Milvus, Placed, names};

const SESSIONS_MAX: usize = 20_000;
/// The longest default of Milvus, for a lease whose length the diary does not tell.
const LEASE_MS: u64 = 60_000;
const TROUBLES_MAX: usize = 10;
const STOPPING: &str = "stopping";
const DISCONNECTED: &str = "disconnected";
pub(crate) const UNHEARD: &str = "unheard";
pub(crate) const UNREGISTERED: &str = "unregistered";
/// Clients renew after a third of the lease, and may be this much later.
const LATE_MS: u64 = 2_000;
/// The leader has begun to measure a new lease within this time.
const MEASURED_WITHIN_MS: u64 = 10_000;
/// A new leader counts every lease from its own start, within this time, if nobody knows better.
const TAKE_OVER_MS: u64 = 2_000;
/// Silence is accounted from the start of a group, and its first note is written within this time.
const FIRST_NOTE_MS: u64 = 5_000;

/// One role of a process.
pub(crate) struct Process<'a> {
    pub(crate) row: MilvusProcess,
    /// None: this group holds the key, as query coordinator.
    pub(crate) lease: Option<LeaseId>,
    /// Its last sign of life, if it is gone without having stopped properly.
    pub(crate) lost_at_ms: Option<u64>,
    /// When it began or, as a coordinator, took over.
    pub(crate) active_at_ms: Option<u64>,
    /// Unless it renews.
    pub(crate) expires_in_ms: Option<u64>,
    /// For how long it has been [`UNHEARD`].
    pub(crate) unheard_ms: Option<u64>,
    end: Option<&'a Note>,
}

impl Process<'_> {
    fn new(row: MilvusProcess, lease: Option<LeaseId>) -> Self {
        let [lost_at_ms, active_at_ms, expires_in_ms, unheard_ms] = [None; 4];
        Self { row, lease, lost_at_ms, active_at_ms, expires_in_ms, unheard_ms, end: None }
    }

    /// False: it is only a second session of another role.
    pub(crate) fn is_counted(&self) -> bool {
        self.row.role != INDEX_COORDINATOR && !self.row.embedded
    }

    pub(crate) fn left_at_ms(&self) -> Option<u64> {
        self.lost_at_ms.or(self.row.ended_at_ms)
    }

    pub(crate) fn is_alive(&self) -> bool {
        self.end.is_none() && self.lost_at_ms.is_none() && self.row.state != DISCONNECTED
    }

    /// Such as `datanode 7 at 10.0.0.4:21124`.
    pub(crate) fn name(&self) -> String {
        let MilvusProcess { role, server_id, address, .. } = &self.row;
        let id = server_id.map(|id| format!(" {id}")).unwrap_or_default();
        format!("{role}{id}{}{address}", if address.is_empty() { "" } else { " at " })
    }

    fn place(&self) -> String {
        let ended = self.end.map_or(0, |note| note.revision.0);
        let id = self.row.server_id.unwrap_or_default();
        format!("{ended:020}\t{}\t{id:020}\t{:?}", self.row.role, self.lease)
    }
}

impl<'a> Milvus<'a> {
    /// Adds what the answering member knows of renewals; of the past it knows none.
    #[must_use]
    pub fn heard(mut self, hearing: Option<impl Fn(LeaseRef) -> Hearing>) -> Self {
        let keys = self.keys;
        let leases = self.under(names::SESSIONS).take(SESSIONS_MAX).filter_map(|it| it.1.lease());
        let leases = leases.chain(keys.unregistered().map(|it| it.lease.lease));
        self.hearing.extend(leases.filter_map(|lease| {
            Some((
                lease,
                hearing.as_ref()?(LeaseRef { lease, granted: keys.lease(lease)?.granted }),
            ))
        }));
        self
    }

    /// A row for each role of a process.
    #[must_use]
    pub fn processes(&self, with_ended: bool) -> Vec<Placed<MilvusProcess>> {
        let renewed =
            |lease| self.hearing.get(&lease).filter(|it| it.unheard_ms.is_none())?.silent_ms;
        let wanted = self.roster().into_iter().filter(|it| with_ended || it.end.is_none());
        let placed = wanted.map(|mut process| {
            match process.end {
                Some(note) => process.row.troubles = self.troubles_before(note),
                None => process.row.renewed_ago_ms = process.lease.and_then(renewed),
            }
            // On a stalled disk the log says nothing of it.
            let lease = process.lease.and_then(|lease| self.keys.lease(lease));
            if process.row.state == "running"
                && process.row.renewed_ago_ms > lease.map(silent_after_ms)
            {
                process.row.state = "silent".into();
            }
            (process.place(), process.row)
        });
        BTreeMap::from_iter(placed).into_iter().collect()
    }

    /// All that are known, by role and server id.
    pub(crate) fn roster(&self) -> Vec<Process<'a>> {
        let (folder, mut found) = (self.key(names::SESSIONS), BTreeMap::new());
        // By lease, its first and its last key: a standby gets a second one when it takes over.
        let mut starts = BTreeMap::new();
        let mut add = |mut process: Process<'a>, start: Option<&(u64, u64)>| {
            let row = &mut process.row;
            let identity = (row.role.clone(), row.embedded, row.server_id, process.lease);
            let is_unregistered = |it: &Process| it.row.state == UNREGISTERED && !it.row.standby;
            if row.standby && found.get(&identity).is_some_and(is_unregistered) {
                // It has kept its key as a standby, but acts as the active one.
                return;
            }
            row.standby &= found.get(&identity).is_none_or(|it: &Process| {
                // Without its active key it serves nothing, although its other key is left.
                it.row.standby || (it.end.is_some() && process.end.is_none())
            });
            (row.started_at_ms, process.active_at_ms) = start.copied().unzip();
            found.insert(identity, process);
        };
        let (running, firsts_ms) = (self.running_unregistered(), self.first_notes_ms());
        for note in self.keys.notes(Topic::Processes) {
            let name = note.what.key().and_then(|key| key.strip_prefix(&*folder));
            let Some(name) = name else { continue };
            if let Happening::Started { lease, .. } = note.what {
                starts.entry(Some(lease)).or_insert((note.at.0, 0)).1 = note.at.0;
            } else if let Happening::Ended { key, lease, session, .. } = &note.what {
                let start = starts.get(&Some(*lease));
                let process = if running.contains(&(&**key, *lease)) {
                    Some(self.unregistered(name, session, *lease))
                } else {
                    let first_ms = firsts_ms.get(&note.revision.generation()).copied();
                    self.ended(name, note, first_ms.filter(|at| start.is_none_or(|it| it.0 < *at)))
                };
                process.into_iter().for_each(|process| add(process, start));
            }
        }
        // `id` and `version` are in the same folder, without a lease.
        for (name, entry) in self.under(names::SESSIONS).take(SESSIONS_MAX) {
            if entry.lease().is_some() || entry.is_held() {
                let start = starts.get(&entry.lease());
                add(self.registered(name, entry, start.map(|it| it.0)), start);
            }
        }
        let mut all = Vec::from_iter(found.into_values());
        let mixed = all.iter().filter(|it| it.row.role == MIXED).map(|it| it.lease);
        let mixed = BTreeSet::from_iter(mixed);
        all.retain(|it| !(COORDINATORS.contains(&&*it.row.role) && mixed.contains(&it.lease)));
        all.chunk_by_mut(|a, b| (&a.row.role, a.row.embedded) == (&b.row.role, b.row.embedded))
            .for_each(mark_replaced);
        mark_processes(&mut all);
        all
    }

    /// Key and lease of the sessions whose processes run without their key.
    fn running_unregistered(&self) -> BTreeSet<(&'a [u8], LeaseId)> {
        let own = self.keys.unregistered().filter(|it| it.root == self.meta_root());
        let running =
            own.filter(|it| still_runs(self.keys, it, self.hearing.get(&it.lease.lease), self.now));
        running.map(|it| (&**it.key, it.lease.lease)).collect()
    }

    /// When each generation of the group wrote its first note that is still kept.
    fn first_notes_ms(&self) -> BTreeMap<u16, u64> {
        let mut firsts = BTreeMap::new();
        for note in self.keys.notes(Topic::Processes).chain(self.keys.notes(Topic::Troubles)) {
            let first_ms = firsts.entry(note.revision.generation()).or_insert(note.at.0);
            *first_ms = note.at.0.min(*first_ms);
        }
        firsts
    }

    fn unregistered(&self, name: &[u8], value: &[u8], lease: LeaseId) -> Process<'a> {
        let why = String::from("a client deleted its session key, but its lease goes on");
        let row = MilvusProcess { state: UNREGISTERED.into(), why, ..self.session(name, value) };
        Process::new(row, Some(lease))
    }

    fn session(&self, name: &[u8], value: &[u8]) -> MilvusProcess {
        let ((role, number), session) = (name_parts(name), Session::read(value));
        let (state, why) = match session.as_ref().map(|it| it.is_stopping) {
            None => (UNREADABLE, "the value of its session key is not a Milvus session"),
            Some(true) => (STOPPING, "it is handing over its work before it exits"),
            Some(false) => ("running", ""),
        };
        let session = session.unwrap_or_default();
        MilvusProcess {
            root: self.root.clone(),
            role: shown(role),
            server_id: number.or(session.server_id),
            address: shown(session.address.as_bytes()),
            host: shown(session.host.as_bytes()),
            version: shown(session.version.as_bytes()),
            state: state.into(),
            why: why.into(),
            standby: number.is_some() && role.ends_with(b"coord"),
            embedded: session.is_embedded && role == b"querynode",
            ..MilvusProcess::default()
        }
    }

    fn registered(&self, name: &[u8], entry: &Entry, started_at_ms: Option<u64>) -> Process<'a> {
        let mut process = Process::new(self.session(name, &entry.value), entry.lease());
        let Process { row, lost_at_ms, expires_in_ms, unheard_ms, .. } = &mut process;
        let Some((id, lease)) = entry.lease().and_then(|id| Some((id, self.keys.lease(id)?)))
        else {
            row.why = String::from("this Quorate group is the query coordinator");
            return process;
        };
        let (hearing, ago) = (self.hearing.get(&id), |at| self.now.0.saturating_sub(at));
        let closed_at_ms = self.keys.disconnected_at(id).map(|at| at.0);
        let silent_ms = hearing.and_then(|it| it.silent_ms).or(closed_at_ms.map(ago));
        let silent_ms = silent_ms.unwrap_or_default().max(lease.silent_ms);
        *expires_in_ms = Some(lease.ttl_ms().saturating_sub(silent_ms));
        if let Some(at) = closed_at_ms {
            if row.state == STOPPING {
                row.why = ANNOUNCED.into();
            } else {
                let ago = span(ago(at));
                row.why = format!("its connection closed {ago} ago, and it has not come back");
                *lost_at_ms = Some(at);
            }
            row.state = DISCONNECTED.into();
            return process;
        }
        if lease.silent_ms >= silent_after_ms(lease) {
            let (ttl, silence) = (span(lease.ttl_ms()), span(lease.silent_ms));
            row.why = format!("it has not renewed its lease of {ttl} for at least {silence}");
            row.state = "silent".into();
            *lost_at_ms = Some(self.now.0.saturating_sub(silent_ms));
        }
        // One that has registered since then was heard, even if it has not renewed yet.
        if let Some(running_ms) = hearing.and_then(|it| it.unheard_ms)
            && started_at_ms.is_none_or(|at| {
                // Log time lacks the time in which the group was down.
                self.state.calendar().restarted_at().is_some_and(|restart| at < restart.0)
                    || ago(at) > running_ms.min(silent_ms.saturating_add(MEASURED_WITHIN_MS))
            })
        {
            let since = span(*unheard_ms.insert(silent_ms.min(running_ms)));
            row.why =
                format!("it has not been heard since Quorate started to serve it {since} ago");
            row.state = UNHEARD.into();
        }
        process
    }

    /// `inherited_ms`: when the diary began, if the session is older than that.
    fn ended(&self, name: &[u8], note: &'a Note, inherited_ms: Option<u64>) -> Option<Process<'a>> {
        let Happening::Ended { lease, session, disconnected_at, silent_ms, .. } = &note.what else {
            return None;
        };
        let last = self.session(name, session);
        let heard_ms = disconnected_at.map_or(note.at.0.saturating_sub(*silent_ms), |at| at.0);
        let guess = if inherited_ms.is_some_and(|at| heard_ms <= at.saturating_add(FIRST_NOTE_MS)) {
            ", and may have ended before its keys were moved or restored here"
        } else {
            ", as if frozen or cut off"
        };
        let (cause, why) = notes::end(&note.what, guess)?;
        let row = MilvusProcess {
            state: "ended".into(),
            ended_at_ms: Some(note.at.0),
            cause: cause.into(),
            why,
            ..last
        };
        let lost_at_ms = (cause != STOPPED).then_some(heard_ms);
        Some(Process { lost_at_ms, end: Some(note), ..Process::new(row, Some(*lease)) })
    }

    /// A process gives up, and hangs up, when it has had no answer for the length of its lease.
    fn troubles_before(&self, end: &Note) -> Vec<String> {
        let Happening::Ended { cause, disconnected_at, silent_ms, .. } = end.what else {
            return Vec::new();
        };
        let lease_ms = if cause == Some(LeaseEnd::Expired) { silent_ms } else { LEASE_MS };
        let gone_ms = disconnected_at.unwrap_or(end.at).0;
        let overlapping = self.keys.troubles().rev().filter(|it| {
            it.until.0 >= gone_ms.saturating_sub(lease_ms).saturating_sub(TAKE_OVER_MS)
                && it.until.0.saturating_sub(it.lasted_ms) <= gone_ms
        });
        let what = disconnected_at.map_or("session ended", |_| "connection closed");
        let sentences = overlapping.take(TROUBLES_MAX).map(|it| {
            let side = if it.until.0 <= gone_ms { "before" } else { "after" };
            let when = format!("{} {side} its {what}", span(it.until.0.abs_diff(gone_ms)));
            if it.kind == TroubleKind::LeaderChange && it.lasted_ms < 100 {
                return format!("member {} had just started or taken the lead, {when}", it.member);
            }
            format!("{it}; that ended {when}")
        });
        Vec::from_iter(sentences).into_iter().rev().collect()
    }
}

fn silent_after_ms(lease: &Lease) -> u64 {
    (lease.ttl_ms() / 3 + LATE_MS).min(lease.ttl_ms() / 2)
}
