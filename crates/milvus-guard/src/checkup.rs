//! A Milvus in numbers, and what is wrong with it: for `health`, `status` and the metrics. Reads
//! sessions, channels and collections, but not the keys of flushed segments, which are most.

mod oddities;

use std::collections::{BTreeMap, BTreeSet};

use proto::v1::{MilvusIncident, MilvusOverview, MilvusRole};
use remedy::{Bytes, Remedy, command, remedy};
use state::settings::Setting;

use crate::channels::{Channels, Condition};
use crate::incidents::{self, Incident};
use crate::processes::{Process, UNREGISTERED};
use crate::reasons::Reason;
use crate::roles::{self, Roles};
use crate::rule::{Cause, Evidence, Ruling};
use crate::words::{counted, listed, shown, span};
use crate::{Milvus, advice, names, reserve};

/// A broadcast takes a round trip to each of its channels.
const BROADCAST_STUCK_MS: u64 = 60_000;
/// For so long after a loss, it is pointed out that the keys do not show the end of the recovery.
const RECOVERING_MS: u64 = 5 * 60_000;
const NAMED_MAX: usize = 3;
const UNSEEN: &str = "whether a process that renews its lease answers calls, what query nodes \
    have loaded, the network between the processes, the message queue and the object store";

// What to do about each, unless more is known of the cause.
const PROCESS_UNREGISTERED: (Reason, &str) = (
    Reason::ProcessUnregistered,
    "stop every process of this Milvus before you start any: the others do not see \
        these, and would take over their work. `quorate milvus processes` lists them",
);
const PROCESS_DOWN: (Reason, &str) = (
    Reason::ProcessDown,
    "unless you stopped it, read its log and restart it; see \
        `quorate milvus processes --ended`",
);
const SESSION_STALE: (Reason, &str) = (
    Reason::SessionStale,
    "wait until it expires; with milvus.revoke_dead_processes, Quorate ends such a \
        session at once wherever it can prove the exit",
);
const SESSION_UNHEARD: (Reason, &str) = (
    Reason::SessionUnheard,
    "a running process renews within a third of its lease; after that, check that \
        Milvus runs and that its etcd.endpoints lead to this group",
);
const ONLY_STANDBY: (Reason, &str) = (
    Reason::OnlyStandby,
    "read the standby's log; from 2.6 on it waits while any older coordinator has a \
        session, see `quorate milvus processes`",
);
const CHANNEL_STUCK: (Reason, &str) = (
    Reason::ChannelStuck,
    "read that node's log, and check the message queue and the object store; \
        `quorate milvus channels NAME` has the history",
);
const BROADCAST_STUCK: (Reason, &str) = (
    Reason::BroadcastStuck,
    "look for a channel that is not Assigned in `quorate milvus channels`, and for \
        this id in the coordinator's log",
);
const CHECKPOINT_HELD: (Reason, &str) = (
    Reason::CheckpointHeld,
    "look for this channel in the logs of the coordinator and of its node; \
        `quorate milvus space` lists what dropped collections left",
);
const RECOVERING: (Reason, &str) =
    (Reason::Recovering, "check with a search of your own; this note ends within a minute");
const ROLE_MISSING: (Reason, &str) =
    (Reason::RoleMissing, "start it; `quorate milvus processes --ended` says what ran before");
const CHANNEL_ORPHANED: (Reason, &str) = (
    Reason::ChannelOrphaned,
    "Milvus reassigns channels once the old session is gone, if its coordinator and \
        another node are running; see `quorate milvus channels`",
);
const CHECKPOINT_STALLED: (Reason, &str) = (
    Reason::CheckpointStalled,
    "look for failing flushes in that node's log, and check the object store and the \
        message queue; see `quorate milvus channels`",
);
const VALUE_UNREADABLE: (Reason, &str) =
    (Reason::ValueUnreadable, "check with a flush of your own; see `quorate milvus channels`");

/// Something for the operator of a Milvus to fix.
#[derive(Debug)]
pub struct Problem {
    pub reason: Reason,
    /// Of the Milvus that has it.
    pub root: String,
    pub text: String,
    /// The next step.
    pub remedy: Remedy,
    /// The last sign of life of a process that is down, if it is safe to restart it.
    pub silent_from_ms: Option<u64>,
}

/// See the head of the file.
#[derive(Debug, Default)]
pub struct Checkup {
    pub overview: MilvusOverview,
    pub problems: Vec<Problem>,
}

impl Milvus<'_> {
    /// See [`Checkup`].
    #[must_use]
    pub fn checkup(&self) -> Checkup {
        let (roster, mut checkup) = (self.roster(), Checkup::default());
        checkup.overview.root.clone_from(&self.root);
        let is_running = roster.iter().any(|it| it.is_alive() && it.lease.is_some());
        let (roles, channels) = (Roles::of(self, &roster), Channels::of(self, &roster));
        let mut incidents = incidents::find(&roster, &roles, self.now.0);
        incidents::follow_channels(&mut incidents, &channels, &roles);
        checkup.count(&roster, &roles, &incidents);
        checkup.unregistered(&roster);
        checkup.stale_assignments(self);
        checkup.interrupted_start(self, &roster);
        checkup.losses(&incidents, self.now.0);
        checkup.unheard(&roster);
        checkup.clock(self);
        checkup.versions(&roster);
        checkup.vacancies(&roles, self.now.0, is_running);
        checkup.channels(&channels, is_running);
        if is_running {
            checkup.unfinished(self, &channels);
        }
        checkup.overview.incidents = incidents::rows(incidents, &roster, &roles);
        for what in
            self.recoveries(&roster, &checkup.overview.incidents).iter().filter(|_| is_running)
        {
            let doubt =
                "calls may still fail or miss rows, and the keys do not show when that ends";
            checkup.add(RECOVERING, &format!("{what}; {doubt}"));
        }
        checkup.overview.blind_spots = self.blind_spots(&checkup.overview.incidents);
        checkup.overview.summary = summary(&checkup.overview);
        checkup.put_first_things_first(Evidence::of(self.state, self.meta_root(), true).ruling());
        if self.keys.is_importing() {
            // It still runs on its etcd, and not all of its keys may be here.
            checkup.problems.clear();
        }
        checkup
    }

    fn blind_spots(&self, incidents: &[MilvusIncident]) -> Vec<String> {
        let mut spots = vec![String::from(UNSEEN)];
        let is_recent = |at| self.now.0.saturating_sub(at) < RECOVERING_MS;
        let mut over = incidents.iter().filter(|it| it.until_ms.is_some_and(is_recent));
        if let Some(it) = over.find(|it| it.roles.iter().any(|role| role == "querynode")) {
            let (root, ago) = (&self.root, span(self.now.0.saturating_sub(it.from_ms)));
            spots.push(format!(
                "whether Milvus {root} has loaded again what a query node lost {ago} ago; searches \
                 can fail until then"
            ));
        }
        if self.state.number(Setting::EtcdHistoryMinAgeMs) == 0
            && self.under(names::BROADCASTS).next().is_some()
        {
            spots.push(
                "without etcd_history_min_age_ms, for how long a broadcast is pending".into(),
            );
        }
        spots
    }
}

impl Checkup {
    fn add(&mut self, concern: (Reason, &'static str), text: &str) {
        self.add_with(concern, text, None);
    }

    fn add_with(
        &mut self,
        (reason, usual): (Reason, &'static str),
        text: &str,
        remedy: Option<Remedy>,
    ) {
        let text = format!("Milvus {}: {text}", self.overview.root);
        let remedy = remedy.unwrap_or_else(|| usual.into());
        let root = self.overview.root.clone();
        self.problems.push(Problem { reason, root, text, remedy, silent_from_ms: None });
    }

    /// Most remedies start a process, which is held, or does harm while others run unseen.
    fn put_first_things_first(&mut self, ruling: Ruling) {
        let has = |reason| self.problems.iter().any(|it| it.reason == reason);
        let first = if ruling == Ruling::Hold(Cause::Loss) {
            "first bring back the deleted keys, as the finding milvus_segments_lost says"
        } else if ruling == Ruling::Hold(Cause::Outdated) {
            "first choose between these keys and the backup, as the finding milvus_keys_outdated \
             says"
        } else if ruling == Ruling::Hold(Cause::Unchecked) {
            "first check Woodpecker's files, as the finding milvus_reserve_unchecked says"
        } else if has(Reason::ProcessUnregistered) {
            "first stop every process, as the finding milvus_process_unregistered says"
        } else if has(Reason::StartInterrupted) {
            "first mend Woodpecker's keys, as the finding milvus_start_interrupted says"
        } else {
            return;
        };
        let causes = [Reason::ProcessUnregistered, Reason::StartInterrupted];
        for problem in self.problems.iter_mut().filter(|it| !causes.contains(&it.reason)) {
            (problem.remedy, problem.silent_from_ms) = (first.into(), None);
        }
    }

    fn unregistered(&mut self, roster: &[Process<'_>]) {
        let all = roster.iter().filter(|it| it.is_counted() && it.row.state == UNREGISTERED);
        let names = listed(all.map(Process::name), NAMED_MAX);
        if !names.is_empty() {
            let text = format!("a client deleted the session keys of running processes: {names}");
            self.add(PROCESS_UNREGISTERED, &text);
        }
    }

    fn interrupted_start(&mut self, milvus: &Milvus<'_>, roster: &[Process<'_>]) {
        let nodes = || roster.iter().filter(|it| it.row.role == "streamingnode");
        let (keys, root) = (milvus.keys, milvus.meta_root());
        if nodes().any(Process::is_alive) {
            return;
        }
        let (left, reserved_at, closed_at) = reserve::progress(keys, root);
        let has_started =
            keys.get(&milvus.key(names::SESSION_ID)).is_some_and(|it| it.modified > reserved_at)
                && nodes().any(|it| it.row.started_at_ms >= milvus.written_by_ms(reserved_at));
        if left > 0 && (closed_at > reserved_at || has_started) {
            let text = format!(
                "its start ended before Woodpecker had closed {} that a restore reserved. On a \
                 local disk it can now crash at every start, with \"invalid footer record\"",
                counted(left, "segment")
            );
            let remedy = remedy!(
                "stop Milvus, {reserve}, and start Milvus",
                reserve = advice::reserve(keys, Some(root), None)
            );
            self.add_with((Reason::StartInterrupted, ""), &text, Some(remedy));
        }
    }

    /// One problem for each key, so that each has its command.
    fn stale_assignments(&mut self, milvus: &Milvus<'_>) {
        for key in milvus.stale_assignments() {
            let text = format!(
                "{} assigns a segment that is already flushed; once the streaming node has \
                 restarted, it acknowledges rows for that segment and discards them",
                shown(key)
            );
            let delete = command!("etcdctl del {}", [Bytes(key)]);
            let remedy = remedy!("stop Milvus, run {delete}, and start Milvus again", delete);
            self.add_with((Reason::ChannelSegmentStale, ""), &text, Some(remedy));
        }
    }

    fn count(&mut self, roster: &[Process<'_>], roles: &Roles<'_>, incidents: &[Incident<'_>]) {
        let mut counts = BTreeMap::from_iter(roles.needed.iter().map(|role| (*role, (0, 0))));
        let mut processes = BTreeSet::new();
        for alive in roster.iter().filter(|it| it.is_counted() && it.is_alive()) {
            counts.entry(roles::known(&alive.row.role)).or_default().0 += 1;
            processes.extend(alive.lease.map(|_| &alive.row.process));
        }
        let reported = incidents.iter().filter(|it| it.row.reported).flat_map(|it| &it.parts);
        for down in reported.filter(|it| it.lost_at_ms.is_some() && !it.row.replaced) {
            counts.entry(roles::known(&down.row.role)).or_default().1 += 1;
        }
        let row = |(role, (alive, down)): (&str, _)| MilvusRole { role: role.into(), alive, down };
        self.overview.roles = counts.into_iter().map(row).collect();
        self.overview.processes = processes.len().try_into().unwrap_or(u64::MAX);
    }

    fn losses(&mut self, incidents: &[Incident<'_>], now_ms: u64) {
        for incident in incidents.iter().filter(|it| it.row.reported) {
            let (concern, how) = match incident.ended_at_ms.map(|at| now_ms.saturating_sub(at)) {
                Some(ago_ms) => (PROCESS_DOWN, format!("ended {} ago", span(ago_ms))),
                None if incident.is_replaced => {
                    (SESSION_STALE, "was replaced, but still has its session".into())
                }
                None => (PROCESS_DOWN, "is down".into()),
            };
            let MilvusIncident { name, why, effect, next, .. } = &incident.row;
            let clauses = [why, effect, next].map(String::as_str).into_iter();
            let clauses = Vec::from_iter(clauses.filter(|it| !it.is_empty())).join("; ");
            self.add(concern, &format!("{name} {how}: {clauses}"));
            if let Some(problem) = self.problems.last_mut().filter(|_| !incident.is_replaced) {
                // A stuck process loses its sessions one by one; the first loss dates the cause.
                problem.silent_from_ms = incident.parts.iter().filter_map(|it| it.lost_at_ms).min();
            }
        }
    }

    fn unheard(&mut self, roster: &[Process<'_>]) {
        let sessions = roster.iter().filter(|it| it.expires_in_ms.is_some());
        let unheard = Vec::from_iter(sessions.clone().filter(|it| it.unheard_ms.is_some()));
        let Some(since_ms) = unheard.iter().filter_map(|it| it.unheard_ms).max() else { return };
        let left_ms = unheard.iter().filter_map(|it| it.expires_in_ms).max().unwrap_or_default();
        let text = format!(
            "{} of {} sessions were not heard since Quorate started to serve them {} ago, such as \
             {}; if their processes are gone, Milvus waits {} more for them",
            unheard.len(),
            sessions.count(),
            span(since_ms),
            Vec::from_iter(unheard.iter().take(NAMED_MAX).map(|it| it.name())).join(", "),
            span(left_ms),
        );
        self.add(SESSION_UNHEARD, &text);
    }

    fn vacancies(&mut self, roles: &Roles<'_>, now_ms: u64, is_running: bool) {
        let all = roles.needed.iter().map(|role| (*role, roles.staff(role)));
        let vacant = Vec::from_iter(all.filter(|(_, staff)| staff.active.is_none()));
        let since = |at_ms: Option<u64>| {
            let ago = at_ms.map(|at| span(now_ms.saturating_sub(at)));
            ago.map(|ago| format!("; the last one was seen {ago} ago")).unwrap_or_default()
        };
        if !is_running {
            let roles = Vec::from_iter(vacant.iter().map(|it| it.0)).join(", ");
            let since = since(vacant.iter().filter_map(|it| it.1.left_at_ms).max());
            return self.add(ROLE_MISSING, &format!("no process is running ({roles}){since}"));
        }
        for (role, staff) in vacant {
            let since = since(staff.left_at_ms);
            match staff.standby.map(Process::name) {
                None => self.add(ROLE_MISSING, &format!("no {role} is running{since}")),
                // The note on the lost process says when the standby takes over.
                Some(_) if staff.is_blocked => {}
                Some(name) => {
                    let text = format!("{name} is only a standby, and no {role} is active{since}");
                    self.add(ONLY_STANDBY, &text);
                }
            }
        }
    }

    /// One problem for each owner: a dead node with a thousand channels is one thing to fix.
    fn channels(&mut self, channels: &Channels<'_>, is_running: bool) {
        let (overview, mut by_owner) = (&mut self.overview, BTreeMap::<_, Vec<_>>::new());
        overview.collections = channels.catalogue.count();
        for (name, channel) in &channels.by_name {
            let (condition, age_ms) = (channels.condition(name, channel), channels.age_ms(channel));
            if condition == Condition::Dropped {
                continue;
            }
            let one = u64::from(!channel.is_physical);
            overview.channels += one;
            overview.physical_channels += 1 - one;
            overview.oldest_checkpoint_age_ms = overview.oldest_checkpoint_age_ms.max(age_ms);
            match condition {
                Condition::Orphaned => overview.channels_orphaned += one,
                Condition::Stuck => overview.channels_stuck += one,
                Condition::Stalled => overview.channels_stalled += one,
                Condition::Unreadable => {}
                Condition::Ok | Condition::Dropped => continue,
            }
            by_owner.entry((condition, channel.owner)).or_default().push((name, channel));
        }
        for ((condition, owner), all) in by_owner.into_iter().filter(|_| is_running) {
            let worst = all.iter().max_by_key(|it| (it.1.is_physical, channels.unflushed_ms(it.1)));
            let Some((name, channel)) = worst else { continue };
            let (holder, name) = (channels.holder(owner), shown(name));
            let age = span(channels.unflushed_ms(channel).unwrap_or_default());
            let (concern, text) = if condition == Condition::Orphaned {
                (CHANNEL_ORPHANED, format!("channel {name} is assigned to {holder}"))
            } else if condition == Condition::Stuck {
                (CHANNEL_STUCK, format!("channel {name} {}", channels.trouble(channel)))
            } else if condition == Condition::Unreadable {
                (VALUE_UNREADABLE, format!("a value of channel {name} is unreadable"))
            } else if channels.age_ms(channel).is_some() {
                let text = format!("the checkpoint of {name} is {age} old: stalled on {holder}");
                (CHECKPOINT_STALLED, text)
            } else {
                let text =
                    format!("{name} is {age} old and has no checkpoint: stalled on {holder}");
                (CHECKPOINT_STALLED, text)
            };
            let alike = all.iter().filter(|it| it.1.is_physical == channel.is_physical);
            let remedy = channels.remedy(channel).filter(|_| concern == CHANNEL_STUCK);
            self.add_with(concern, &(text + &like_more(alike.count())), remedy);
        }
    }

    /// DDL that never came to its end.
    fn unfinished(&mut self, milvus: &Milvus<'_>, channels: &Channels<'_>) {
        let stuck = milvus.pending_broadcasts().filter(|it| it.0 >= BROADCAST_STUCK_MS);
        let oldest = |all: Vec<(u64, &[u8])>| {
            all.iter().max().map(|(ms, name)| (shown(name), span(*ms), like_more(all.len())))
        };
        if let Some((id, age, more)) = oldest(stuck.collect()) {
            let text = format!(
                "broadcast {id} has been pending for at least {age}{more}; further DDL on the same \
                 collection or database waits for it"
            );
            self.add(BROADCAST_STUCK, &text);
        }
        if let Some((name, age, more)) = oldest(channels.leftovers()) {
            let text = format!(
                "channel {name} of a dropped collection holds a checkpoint that is {age} \
                 old{more}; a restart replays the message log from there"
            );
            self.add(CHECKPOINT_HELD, &text);
        }
    }
}

fn like_more(count: usize) -> String {
    if count > 1 { format!(", like {} more", count - 1) } else { String::new() }
}

fn summary(overview: &MilvusOverview) -> String {
    let beside =
        |count, what| if count == 0 { String::new() } else { format!(" ({count} {what})") };
    let role = |it: &MilvusRole| format!("{} {}{}", it.alive, it.role, beside(it.down, "down"));
    format!(
        "{}; {}, {}{}{}{}",
        Vec::from_iter(overview.roles.iter().map(role)).join(", "),
        counted(overview.collections, "collection"),
        counted(overview.channels, "data channel"),
        beside(overview.channels_orphaned, "orphaned"),
        beside(overview.channels_stuck, "stuck"),
        beside(overview.channels_stalled, "stalled"),
    )
}
