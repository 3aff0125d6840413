//! The processes of a Milvus: those with a session, those that ended, and who replaced whom.

use std::collections::{BTreeMap, BTreeSet};

use proto::v1::MilvusProcess;
use serde_json::Value;
use state::keys::LeaseEnd;
use state::keys::diary::{Happening, Note, Topic, TroubleKind};
use state::keys::record::{Entry, LeaseId, LeaseRef};

use crate::notes::{self, ANNOUNCED, STOPPED, UNREADABLE};
use crate::values::{number, split_last};
use crate::words::{shown, span};
use crate::{Milvus, Placed};

const SESSIONS_MAX: usize = 20_000;
const SESSION_BYTES_MAX: usize = 16 * 1_024;
/// The longest default of Milvus, for a lease whose length the diary does not tell.
const LEASE_MS: u64 = 60_000;
const TROUBLES_MAX: usize = 10;
const STOPPING: &str = "stopping";
const DISCONNECTED: &str = "disconnected";
/// A new leader counts every lease from its own start, within this time, if nobody knows better.
const TAKE_OVER_MS: u64 = 2_000;

pub(crate) struct Process<'a> {
    pub(crate) row: MilvusProcess,
    /// None: this group holds the key, as query coordinator.
    pub(crate) lease: Option<LeaseId>,
    /// Its last sign of life, if it is gone without having stopped properly.
    pub(crate) lost_at_ms: Option<u64>,
    end: Option<&'a Note>,
}

impl Process<'_> {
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
    /// `renewed_ago_ms` is what the answering member has heard; no note of `health` uses it.
    pub fn processes(
        &self,
        with_ended: bool,
        renewed_ago_ms: &dyn Fn(LeaseRef) -> Option<u64>,
    ) -> Vec<Placed<MilvusProcess>> {
        let renewed =
            |lease| renewed_ago_ms(LeaseRef { lease, granted: self.keys.lease(lease)?.granted });
        let elected = self.keys.troubles().rfind(|it| it.kind == TroubleKind::LeaderChange);
        let is_sure = |ago_ms: &u64| {
            elected.is_none_or(|it| {
                it.until.0.abs_diff(self.now.0.saturating_sub(*ago_ms)) > TAKE_OVER_MS
            })
        };
        let wanted = self.roster().into_iter().filter(|it| with_ended || it.end.is_none());
        let placed = wanted.map(|mut process| {
            match process.end {
                Some(note) => process.row.troubles = self.troubles_before(note),
                None => {
                    process.row.renewed_ago_ms = process.lease.and_then(renewed).filter(is_sure)
                }
            }
            // On a stalled disk the log says nothing of it.
            let lease = process.lease.and_then(|lease| self.keys.lease(lease));
            if process.row.state == "running"
                && process.row.renewed_ago_ms > lease.map(|it| it.ttl_ms() / 2)
            {
                process.row.state = "silent".into();
            }
            (process.place(), process.row)
        });
        BTreeMap::from_iter(placed).into_iter().collect()
    }

    /// All that are known, by role and server id.
    pub(crate) fn roster(&self) -> Vec<Process<'a>> {
        let (folder, mut found, mut starts) =
            (self.key("session/"), BTreeMap::new(), BTreeMap::new());
        // An active coordinator that can have standbys has two keys.
        let mut add = |mut process: Process<'a>, starts: &BTreeMap<LeaseId, u64>| {
            let identity = (process.row.role.clone(), process.row.server_id, process.lease);
            process.row.standby &= found.get(&identity).is_none_or(|it: &Process| it.row.standby);
            process.row.started_at_ms = process.lease.and_then(|it| starts.get(&it).copied());
            found.insert(identity, process);
        };
        for note in self.keys.notes(Topic::Processes) {
            let name = note.what.key().and_then(|key| key.strip_prefix(&*folder));
            let Some(name) = name else { continue };
            if let Happening::Started { lease, .. } = note.what {
                starts.entry(lease).or_insert(note.at.0);
            } else if let Some(process) = self.ended(name, note) {
                add(process, &starts);
            }
        }
        // `id` and `version` are in the same folder, without a lease.
        for (name, entry) in self.under("session/").take(SESSIONS_MAX) {
            if entry.lease().is_some() || entry.is_held() {
                add(self.registered(name, entry), &starts);
            }
        }
        let mut all = Vec::from_iter(found.into_values());
        all.chunk_by_mut(|one, other| one.row.role == other.row.role).for_each(mark_replaced);
        all
    }

    fn session(&self, name: &[u8], value: &[u8]) -> MilvusProcess {
        let numbered = split_last(name, b'-').and_then(|(role, id)| Some((role, number(id)?)));
        let role = shown(numbered.map_or(name, |it| it.0));
        let value = if value.len() <= SESSION_BYTES_MAX { value } else { &[] };
        let json: Value = serde_json::from_slice(value).unwrap_or_default();
        let text = |field: &str| shown(json[field].as_str().unwrap_or_default().as_bytes());
        let (state, why) = match (json["Address"].is_string(), json["Stopping"] == true) {
            (false, _) => (UNREADABLE, "the value of its session key is not a Milvus session"),
            (true, true) => (STOPPING, "it is handing over its work before it exits"),
            (true, false) => ("running", ""),
        };
        MilvusProcess {
            root: self.root.clone(),
            server_id: numbered.map(|it| it.1).or(json["ServerID"].as_i64()),
            address: text("Address"),
            host: text("HostName"),
            version: text("Version"),
            state: state.into(),
            why: why.into(),
            standby: numbered.is_some() && role.ends_with("coord"),
            role,
            ..MilvusProcess::default()
        }
    }

    fn registered(&self, name: &[u8], entry: &Entry) -> Process<'a> {
        let (mut row, mut lost_at_ms) = (self.session(name, &entry.value), None);
        let lease = entry.lease().and_then(|lease| self.keys.lease(lease));
        if entry.is_held() {
            row.why = String::from("this Quorate group is the query coordinator");
        } else if let Some(at) = entry.lease().and_then(|it| self.keys.disconnected_at(it)) {
            if row.state == STOPPING {
                row.why = ANNOUNCED.into();
            } else {
                let ago = span(self.now.0.saturating_sub(at.0));
                row.why = format!("its connection closed {ago} ago, and it has not come back");
                lost_at_ms = Some(at.0);
            }
            row.state = DISCONNECTED.into();
        } else if let Some(lease) = lease.filter(|it| it.silent_ms >= it.ttl_ms() / 2) {
            // Clients renew after a third of the time.
            let (ttl, silence) = (span(lease.ttl_ms()), span(lease.silent_ms));
            row.why = format!("it has not renewed its lease of {ttl} for at least {silence}");
            row.state = "silent".into();
            lost_at_ms = Some(self.now.0.saturating_sub(lease.silent_ms));
        }
        Process { row, lease: entry.lease(), lost_at_ms, end: None }
    }

    fn ended(&self, name: &[u8], note: &'a Note) -> Option<Process<'a>> {
        let Happening::Ended { lease, session, disconnected_at, silent_ms, .. } = &note.what else {
            return None;
        };
        let last = self.session(name, session);
        let (cause, why) = notes::end(&note.what)?;
        let heard_ms = disconnected_at.map_or(note.at.0.saturating_sub(*silent_ms), |at| at.0);
        let row = MilvusProcess {
            state: "ended".into(),
            ended_at_ms: Some(note.at.0),
            cause: cause.into(),
            why,
            ..last
        };
        let lost_at_ms = (cause != STOPPED).then_some(heard_ms);
        Some(Process { row, lease: Some(*lease), lost_at_ms, end: Some(note) })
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
        let what = disconnected_at.map_or("session did", |_| "connection closed");
        let sentences = overlapping.take(TROUBLES_MAX).map(|it| {
            let side = if it.until.0 <= gone_ms { "before" } else { "after" };
            format!("{it}; that ended {} {side} its {what}", span(it.until.0.abs_diff(gone_ms)))
        });
        Vec::from_iter(sentences).into_iter().rev().collect()
    }
}

/// Within one role, by server id. A successor has the same address or, as a new pod, began after
/// the loss. Each replaces only one, so that one restart does not hide two crashes.
fn mark_replaced(role: &mut [Process<'_>]) {
    let is_ours = role.iter().any(|it| it.lease.is_none());
    let starts = role.iter().enumerate().filter_map(|(at, it)| Some((it.row.started_at_ms?, at)));
    let (mut free, mut next_at, mut lost) = (BTreeSet::from_iter(starts), BTreeMap::new(), vec![]);
    for (at, Process { row, lost_at_ms, .. }) in role.iter_mut().enumerate().rev() {
        let next = next_at.insert(row.address.clone(), (row.started_at_ms.unwrap_or(0), at));
        match (*lost_at_ms, next.filter(|_| !row.address.is_empty())) {
            (Some(_), Some(next)) => {
                free.remove(&next);
                row.replaced = true;
            }
            (Some(lost_at_ms), None) => lost.push((lost_at_ms, at)),
            (None, _) => {}
        }
    }
    // The latest loss first: one of long ago, never made good, must not take its successor.
    lost.sort_unstable();
    for (lost_at_ms, at) in lost.into_iter().rev() {
        let successor = free.range((lost_at_ms, 0)..).find(|it| it.1 > at).copied();
        role[at].row.replaced = is_ours || successor.is_some_and(|it| free.remove(&it));
    }
}
