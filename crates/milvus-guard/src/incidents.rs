//! The loss of a process as one thing, whatever its roles: since when, what fails, what comes next.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use proto::v1::{MilvusIncident, MilvusProcess};

use crate::Milvus;
use crate::channels::{Channels, HandOver};
use crate::notes::CLOSED;
use crate::processes::Process;
use crate::roles::{INDEX_NODE, Roles};
use crate::session::release;
use crate::words::{counted, span};

const LISTED_MAX: usize = 100;
/// Milvus has seven at most.
const ROLES_MAX: usize = 10;
/// After this, a crashed process without a successor is taken to be unwanted.
const MISSED_FOR_MS: u64 = 15 * 60_000;
/// The same where it may as well have been scaled down: too short for the sample alert.
const DOUBTED_FOR_MS: u64 = 3 * 60_000;

pub(crate) struct Incident<'a> {
    /// Without `until_ms`.
    pub(crate) row: MilvusIncident,
    pub(crate) parts: Vec<&'a Process<'a>>,
    /// When its last session ended.
    pub(crate) ended_at_ms: Option<u64>,
    pub(crate) is_replaced: bool,
    hand_over: HandOver,
}

impl Milvus<'_> {
    /// The last 100, newest first.
    #[must_use]
    pub fn incidents(&self) -> Vec<MilvusIncident> {
        let roster = self.roster();
        let roles = Roles::of(self, &roster);
        let mut found = find(&roster, &roles, self.now.0);
        if !found.is_empty() {
            follow_channels(&mut found, &Channels::of(self, &roster), &roles);
        }
        rows(found, &roster, &roles)
    }
}

/// Newest first.
pub(crate) fn find<'a>(
    roster: &'a [Process<'a>],
    roles: &Roles<'_>,
    now_ms: u64,
) -> Vec<Incident<'a>> {
    let mut processes = BTreeMap::<_, Vec<_>>::new();
    for part in roster.iter().filter(|it| it.is_counted()) {
        processes.entry(&part.row.process).or_default().push(part);
    }
    let found = processes.into_values().filter_map(|parts| Incident::of(parts, roles, now_ms));
    let mut found = Vec::from_iter(found);
    found.sort_by_key(|it| Reverse(it.row.from_ms));
    found
}

/// Another process in the same role is not enough: Milvus has to give it the channels.
pub(crate) fn follow_channels(
    found: &mut [Incident<'_>],
    channels: &Channels<'_>,
    roles: &Roles<'_>,
) {
    let node = |it: &Incident<'_>| {
        it.parts.iter().find(|part| part.row.role == channels.role())?.row.server_id
    };
    let lost = found.iter().filter_map(|it| Some((node(it)?, it.row.from_ms))).collect();
    let hand_overs = channels.hand_overs(&lost);
    for incident in found.iter_mut().filter(|it| it.ended_at_ms.is_some()) {
        let Some(hand_over) = node(incident).and_then(|id| hand_overs.get(&id)) else { continue };
        incident.hand_over = *hand_over;
        // Where the role is vacant, that is what the incident tells.
        if hand_over.waiting > 0 && roles.staff(channels.role()).active.is_some() {
            let (row, waiting) = (&mut incident.row, counted(hand_over.waiting, "channel"));
            if row.effect.is_empty() {
                row.effect = roles.effect(&[channels.role()]);
            }
            row.next = format!("Milvus has yet to open {waiting} of it on a running node");
            row.reported = true;
        }
    }
}

pub(crate) fn rows(
    found: Vec<Incident<'_>>,
    roster: &[Process<'_>],
    roles: &Roles<'_>,
) -> Vec<MilvusIncident> {
    let row = |it: Incident<'_>| match it.until_ms(roster, roles) {
        // A role that is vacant now belongs to a later incident.
        Some(until_ms) => MilvusIncident {
            until_ms: Some(until_ms),
            effect: String::new(),
            next: it.outcome().into(),
            ..it.row
        },
        None => it.row,
    };
    found.into_iter().take(LISTED_MAX).map(row).collect()
}

impl<'a> Incident<'a> {
    fn of(mut parts: Vec<&'a Process<'a>>, roles: &Roles<'_>, now_ms: u64) -> Option<Self> {
        let lost = || parts.iter().copied().filter(|it| it.lost_at_ms.is_some());
        let last = lost().max_by_key(|it| it.lost_at_ms)?;
        let is_replaced = lost().all(|it| it.row.replaced || roles.is_obsolete(&it.row.role));
        let expires_in_ms = lost().filter_map(|it| it.expires_in_ms).max();
        let ended_at_ms = lost().filter_map(|it| it.row.ended_at_ms).max();
        let ended_at_ms = ended_at_ms.filter(|_| expires_in_ms.is_none());
        let missed_ms = lost().map(|it| missed_for_ms(&it.row)).max()?;
        parts.truncate(ROLES_MAX);
        let row = MilvusIncident {
            process: last.row.process.clone(),
            name: name(&parts),
            roles: parts.iter().map(|it| it.row.role.clone()).collect(),
            from_ms: last.lost_at_ms?,
            why: last.row.why.clone(),
            expires_in_ms,
            reported: ended_at_ms
                .is_none_or(|at| !is_replaced && now_ms.saturating_sub(at) < missed_ms),
            ..MilvusIncident::default()
        };
        let mut incident =
            Self { row, parts, ended_at_ms, is_replaced, hand_over: HandOver::default() };
        (incident.row.effect, incident.row.next) = incident.outlook(roles);
        Some(incident)
    }

    /// The roles in which it did something that this Milvus needs.
    fn duties(&self, roles: &Roles<'_>) -> Vec<&'a str> {
        let active = self.parts.iter().filter(|it| !it.row.standby).map(|it| &*it.row.role);
        active.filter(|role| roles.needed.contains(role)).collect()
    }

    /// What fails, and what comes next.
    fn outlook(&self, roles: &Roles<'_>) -> (String, String) {
        let duties = self.duties(roles);
        let is_vacant = |role: &&str| roles.staff(role).active.is_none();
        let vacant = Vec::from_iter(duties.iter().copied().filter(is_vacant));
        let has_standby = vacant.iter().all(|role| roles.staff(role).standby.is_some());
        let Some(left) = self.row.expires_in_ms.map(span) else {
            let next = match (vacant.is_empty(), has_standby) {
                (true, _) => self.outcome(),
                (false, true) => "the standby has not taken over yet",
                (false, false) => "nothing takes its place until it is restarted",
            };
            return (roles.effect(&vacant), next.into());
        };
        let next = match (vacant.is_empty(), has_standby) {
            _ if self.parts.iter().all(|it| it.row.standby) => {
                format!("it is only a standby, and its session expires in {left}")
            }
            _ if duties.is_empty() => format!("its session expires in {left}"),
            (true, _) => format!("Milvus waits for it until its session expires in {left}"),
            (false, true) => format!("the standby takes over in {left}, when its session expires"),
            (false, false) => format!("its session expires in {left}, and it has no replacement"),
        };
        (roles.effect(&duties), next)
    }

    fn outcome(&self) -> &'static str {
        let was_active = |it: &&Process<'_>| !it.row.standby;
        if self.is_replaced {
            "a new process has replaced it"
        } else if !self.parts.iter().any(was_active) {
            "it was only a standby"
        } else if self.parts.iter().all(|it| it.row.role.ends_with("coord")) {
            "the standby has taken over"
        } else if self.parts.iter().any(|it| it.row.role == "querynode") {
            "other query nodes are running, but the keys do not show what they have loaded"
        } else {
            "its work went to the other processes"
        }
    }

    fn until_ms(&self, roster: &[Process<'_>], roles: &Roles<'_>) -> Option<u64> {
        let ended_at_ms = self.ended_at_ms.filter(|_| self.hand_over.waiting == 0)?;
        let handed_over_ms = ended_at_ms.max(self.hand_over.opened_at_ms);
        self.duties(roles).into_iter().try_fold(handed_over_ms, |until_ms, role| {
            let others = roster.iter().filter(|it| {
                it.row.role == role
                    && it.is_counted()
                    && !it.row.standby
                    && it.left_at_ms().is_none_or(|at| at > ended_at_ms)
            });
            Some(until_ms.max(others.map(|it| it.active_at_ms.unwrap_or_default()).min()?))
        })
    }
}

fn name(parts: &[&Process<'_>]) -> String {
    if let [only] = parts {
        return only.name();
    }
    let id = parts.iter().find_map(|it| it.row.server_id).map(|id| format!(" {id}"));
    let roles = parts.iter().map(|it| format!("{} at {}", it.row.role, it.row.address));
    format!("process{} ({})", id.unwrap_or_default(), Vec::from_iter(roles).join(", "))
}

/// Before 2.6 only query nodes and index nodes leave a sign of a clean shutdown.
fn missed_for_ms(process: &MilvusProcess) -> u64 {
    let is_crash = process.cause != CLOSED
        || ["querynode", INDEX_NODE].contains(&&*process.role)
        || release(&process.version) >= Some((2, 6));
    if is_crash { MISSED_FOR_MS } else { DOUBTED_FOR_MS }
}
