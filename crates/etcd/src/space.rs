//! What the state takes of quota, memory and disks: the findings of `health`, and the leader's duty
//! to keep the history short while a disk is nearly full, or memory is needed for the state.

use std::time::Duration;

use crate::reasons::Reason;
use coordinator::Core;
use coordinator::verdict::findings::Verdict;
use coordinator::verdict::pods::Pod;
use remedy::{Remedy, command, remedy};
use state::State;
use state::command::{Command, Request};
use state::ids::Text;
use state::keys::command::KeysCommand;
use state::keys::memory::Memory;
use state::keys::{Alarm, AlarmKind};
use state::limits::{ALL_LEASES_MAX, LEASES_MAX};
use state::settings::Setting;
use state::weight::Share;
use tracing::warn;

const WARN_PERCENT: u64 = 80;
/// Every snapshot has the history.
const LOW_DISK_HISTORY_BYTES: u64 = 32 << 20;
pub(crate) const LOOK_EVERY: Duration = Duration::from_millis(200);

pub(crate) fn judge(state: &State, probed: &raft::Probed, verdict: &mut Verdict) {
    let least = crate::memory::least(probed);
    judge_quota(state, least, verdict);
    judge_memory(state, least, probed, verdict);
    judge_sessions(state, verdict);
    let keys = state.keys();
    for alarm in keys.alarms() {
        let refused = match alarm.kind {
            AlarmKind::NoSpace => "puts and new leases are refused",
            AlarmKind::Corrupt => "all writes of keys are refused, and no lease expires",
        };
        let remedy = match alarm {
            Alarm::FREEZE => "finish the move to etcd, or run `quorate etcd unfreeze`",
            _ => {
                "`quorate events --audit` shows when it was raised; `etcdctl alarm disarm` ends it"
            }
        };
        verdict.add(Reason::AlarmRaised, || (format!("alarm {alarm}: {refused}"), remedy));
    }
}

pub(crate) fn judge_headroom(headroom: Option<u64>, verdict: &mut Verdict) {
    if headroom == Some(0) {
        let text = "a member has used up its memory, so writes that add data are refused";
        let remedy = "give the member that uses most more memory, or restart it";
        verdict.add(Reason::MemoryFull, || (String::from(text), remedy));
    }
}

/// `least`: the member with the least memory, as far as that is known.
fn judge_quota(state: &State, least: Option<(u64, Memory)>, verdict: &mut Verdict) {
    let (keys, quota) = (state.keys(), state.key_quota());
    let (share, quota_mib) = (percent(keys.bytes(), quota), quota >> 20);
    let is_scarce = quota < state.number(Setting::EtcdQuotaBytes) || state.is_room_used_up();
    let is_of_keys = !is_scarce || keys.weight() >= state.weight() / 2;
    let (used, remedy) = match state.member_memory().filter(|_| is_scarce) {
        Some(memory) => {
            let member = least.filter(|it| it.1 == memory).map(|it| it.0);
            let used = if is_of_keys {
                format!("keys take {share} % of the {quota_mib} MiB {}", fit(state, memory, member))
            } else {
                taken(state, memory, member)
            };
            (used, less_or_more(state, memory, verdict.pod()))
        }
        None => (
            format!("keys take {share} % of the quota of {quota_mib} MiB"),
            more_room(state, least.map(|it| it.1), verdict.pod()),
        ),
    };
    if state.is_key_quota_used_up() {
        let what = if is_of_keys { "new keys that do not fit are" } else { "all growth is" };
        verdict.add(Reason::QuotaFull, || (format!("NOSPACE: {used}; {what} refused"), remedy));
    } else if share >= WARN_PERCENT && is_of_keys {
        verdict.add(Reason::QuotaLow, || (used, remedy));
    }
}

fn judge_memory(
    state: &State,
    least: Option<(u64, Memory)>,
    probed: &raft::Probed,
    verdict: &mut Verdict,
) {
    let is_told = verdict.count(Reason::QuotaFull) + verdict.count(Reason::QuotaLow) > 0;
    let is_low =
        |memory: Memory| percent(state.weight(), memory.room(state.level())) >= WARN_PERCENT;
    if let Some((member, memory)) = least.filter(|it| !is_told && is_low(it.1)) {
        let remedy = less_or_more(state, memory, verdict.pod());
        verdict.add(Reason::MemoryLow, || (taken(state, memory, Some(member)), remedy));
    }
    for (member, (memory, needed)) in &probed.too_small {
        let (mib, needed_mib) = (memory >> 20, needed >> 20);
        let text = format!("member {member} cannot rejoin with its {mib} MiB of memory");
        let remedy = remedy!("give it at least {needed_mib} MiB, and restart it");
        verdict.add(Reason::MemoryLow, || (text, remedy));
    }
}

fn judge_sessions(state: &State, verdict: &mut Verdict) {
    const REVOKE: &str = "stop the client that leaves leases behind, and revoke them";
    let leases = state.keys().lease_count();
    if leases >= ALL_LEASES_MAX {
        let text = format!("there are {leases} leases, and no more are granted");
        verdict.add(Reason::SessionsRefused, || (text, REVOKE));
    } else if let Some(memory) = state.member_memory().filter(|_| state.refuses_sessions()) {
        let sessions = state.nodes().count();
        let text = format!("{leases} leases and {sessions} sessions leave no memory for another");
        let more = more_memory(memory, verdict.pod());
        verdict
            .add(Reason::SessionsRefused, || (text, remedy!("end some of them, or {more}", more)));
    } else if leases >= LEASES_MAX / 5 * 4 {
        let text = format!("there are {leases} leases; beyond {LEASES_MAX}, long ones are refused");
        verdict.add(Reason::LeasesLow, || (text, REVOKE));
    }
}

fn percent(bytes: u64, of: u64) -> u64 {
    bytes.saturating_mul(100) / of.max(1)
}

/// Whose memory is the limit, and how much it would need if the state is beyond that.
fn fit(state: &State, memory: Memory, member: Option<u64>) -> String {
    let whose = member.map_or("the smallest member".into(), |member| format!("member {member}"));
    let text = format!("that fit into the {} MiB of memory of {whose}", memory.0 >> 20);
    if memory.covers(Memory::to_hold(state.weight(), state.level())).is_ok() {
        return text;
    }
    let needed_mib = Memory::to_grow(state.weight(), state.level()).0 >> 20;
    format!("{text}, which is too small and needs {needed_mib} MiB")
}

fn taken(state: &State, memory: Memory, member: Option<u64>) -> String {
    let (room, most) = (memory.room(state.level()), state.heaviest());
    format!(
        "the state takes {} % of the {} MiB {}; {most} take {} MiB",
        percent(state.weight(), room),
        room >> 20,
        fit(state, memory, member),
        state.weight_of(most) >> 20
    )
}

fn less_or_more(state: &State, memory: Memory, pod: Option<&Pod>) -> Remedy {
    let less = match state.heaviest() {
        Share::Keys | Share::Other => "delete keys".into(),
        Share::Leases => "revoke leases".into(),
        Share::Placement => "release collections".into(),
        most @ (Share::Channels | Share::Catalogue | Share::Sessions | Share::Users) => {
            format!("remove {most}")
        }
    };
    remedy!("{less}, or {more}", more = more_memory(memory, pod))
}

/// Raises the quota to twice as much, but no further than the members have memory for it.
fn more_room(state: &State, memory: Option<Memory>, pod: Option<&Pod>) -> Remedy {
    let bytes = state.key_quota().max(state.keys().bytes());
    let raised = bytes.saturating_mul(2).min(memory.map_or(u64::MAX, |it| it.room(state.level())));
    match memory.filter(|_| raised < bytes + bytes / 2) {
        Some(memory) => remedy!("delete keys, or {more}", more = more_memory(memory, pod)),
        None => remedy!(
            "delete keys, or raise the quota{condition}: {set}",
            condition = Remedy::from(memory.map_or(" if all members have the memory", |_| "")),
            set = command!("quorate settings set etcd_quota_bytes={}", raised)
        ),
    }
}

fn more_memory(present: Memory, pod: Option<&Pod>) -> Remedy {
    let mib = (present.0 >> 20) * 2;
    let values = format!("resources.limits.memory={mib}Mi,resources.requests.memory={mib}Mi");
    match pod.and_then(|pod| pod.helm_upgrade(&values)) {
        Some(upgrade) => remedy!("give the members more memory with {upgrade}", upgrade),
        None => "give each member more memory, and restart them in turn".into(),
    }
}

/// The minimum age of the history must not be what fills a disk. And only writes of keys trim it,
/// although all growth of the state takes from its room.
pub(crate) async fn spare_low_disks(core: &Core) {
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let state = core.views.now().state;
        let (keys, room) = (state.keys(), state.history_room());
        if keys.has_alarm(AlarmKind::Corrupt) || keys.is_importing() {
            continue;
        }
        let bytes = keys.history_size().1;
        let max_bytes = if bytes > LOW_DISK_HISTORY_BYTES && core.raft.probed().has_low_disk {
            room.min(LOW_DISK_HISTORY_BYTES / 2)
        } else if bytes > room.saturating_add(room / 8) {
            room
        } else {
            continue;
        };
        let Some(revision) = keys.compaction_to(max_bytes) else {
            continue;
        };
        let command = Command::Keys(KeysCommand::Compact { revision });
        let request = Request { actor: Text::cut("leader"), retry: None, command };
        if let Err(error) = core.proposer.record(vec![request]).await {
            warn!(%error, "the history takes too much room, and could not be compacted");
            tokio::time::sleep(LOOK_EVERY * 25).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::tests::state;

    fn hold(bytes: usize) -> Command {
        let [key, value, unless_prefix] = [1, bytes, 0].map(|bytes| vec![1; bytes].into());
        Command::Keys(KeysCommand::Hold { key, value, unless_prefix })
    }

    fn channels(count: usize) -> impl Iterator<Item = Command> {
        (0..count).map(|number| {
            Command::WatchChannels(vec![state::channel::ChannelSpec {
                name: state::ids::ChannelName::new(&number.to_string()).unwrap(),
                collection: state::ids::CollectionId(1),
                pchannel: Text::default(),
                positions: vec![1; 9_000],
                schema_ref: Text::default(),
            }])
        })
    }

    /// Of a group whose member 2 has 4 MiB.
    fn found(state: &State) -> Vec<String> {
        let (mut verdict, memory_bytes) = (Verdict::default(), [(2, 4 << 20)].into());
        judge(state, &raft::Probed { memory_bytes, ..Default::default() }, &mut verdict);
        let lines = verdict.into_findings();
        lines.map(|it| format!("{}: {}: {}", it.reason.name, it.text, it.remedy)).collect()
    }

    #[test]
    fn what_fills_the_memory_is_named_before_and_when_it_is_full() {
        assert_eq!(found(&state(4, channels(30))), [""; 0]);
        for (state, words) in [
            (state(4, channels(38)), ["memory_low", "channels take", "remove channels"]),
            (state(4, channels(60)), ["quota_full", "channels take", "remove channels"]),
            (state(4, [hold(450_000)]), ["quota_full", "keys take", "delete keys"]),
        ] {
            let [line] = &found(&state)[..] else { panic!("{:?}", found(&state)) };
            let always = ["4 MiB of memory of member 2", "more memory"];
            assert!(words.iter().chain(&always).all(|it| line.contains(it)), "{line}");
        }
    }

    #[test]
    fn leases_that_keep_sessions_out_are_named() {
        let grants = |count, ttl_s| {
            let lease = state::keys::record::LeaseId(0);
            vec![Command::Keys(KeysCommand::Grant { lease, ttl_s }); count]
        };
        let has = |state: &State, words| found(state).iter().any(|it| it.starts_with(words));
        assert!(has(&state(4, grants(2_000, 60)), "sessions_refused"));
        assert!(has(&state(0, grants(160_000, 86_400)), "leases_low: there are 160000 leases"));
    }

    #[test]
    fn the_quota_that_is_advised_fits_into_memory() {
        let advised = |gib: u64| more_room(&state(0, []), Some(Memory(gib << 30)), None);
        assert!(advised(16).ends_with("etcd_quota_bytes=8589934592`"));
        assert!(advised(9).ends_with(&format!("={}`", Memory(9 << 30).room(10))));
        assert!(advised(7).contains("more memory"));
    }
}
