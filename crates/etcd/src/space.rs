//! What the keys take of quota, memory and disks: the findings of `health`, and the leader's duty
//! to keep the history short while a disk is nearly full.

use std::time::Duration;

use crate::reasons::Reason;
use coordinator::Core;
use coordinator::verdict::findings::Verdict;
use coordinator::verdict::pods::Pod;
use state::State;
use state::command::{Command, Request};
use state::ids::Text;
use state::keys::command::KeysCommand;
use state::keys::memory::Memory;
use state::keys::{Alarm, AlarmKind};
use tracing::warn;

const WARN_PERCENT: u64 = 80;
/// A member that installs a snapshot has two states in memory.
const MEMORY_FACTOR: u64 = 2;
/// Every snapshot has the history.
const LOW_DISK_HISTORY_BYTES: u64 = 32 << 20;
pub(crate) const LOOK_EVERY: Duration = Duration::from_millis(200);

/// `least`: the member with the least memory, as far as that is known.
pub(crate) fn judge(state: &State, least: Option<(u64, Memory)>, verdict: &mut Verdict) {
    let (keys, quota) = (state.keys(), state.key_quota());
    let percent = |bytes: u64, of: u64| bytes.saturating_mul(100) / of.max(1);
    let (share, quota_mib) = (percent(keys.bytes(), quota), quota >> 20);
    let scarce = state
        .member_memory()
        .filter(|_| quota < state.number(state::settings::Setting::EtcdQuotaBytes));
    let used = match scarce {
        Some(memory) => {
            let whose = least.filter(|it| it.1 == memory).map(|it| format!("member {}", it.0));
            format!(
                "keys take {share} % of the {quota_mib} MiB that fit into the {} MiB of memory \
                 of {}",
                memory.0 >> 20,
                whose.as_deref().unwrap_or("the smallest member")
            )
        }
        None => format!("keys take {share} % of the quota of {quota_mib} MiB"),
    };
    let remedy = more_room(quota.max(keys.bytes()), scarce.or(least.map(|it| it.1)), verdict.pod());
    if state.is_key_quota_used_up() {
        let text = format!("NOSPACE: {used}; new keys that do not fit are refused");
        verdict.add(Reason::QuotaFull, || (text, remedy));
    } else if share >= WARN_PERCENT {
        verdict.add(Reason::QuotaLow, || (used, remedy));
    }
    let needed = keys.bytes().saturating_add(keys.history_size().1).saturating_mul(MEMORY_FACTOR);
    if let Some((member, memory)) = least.filter(|it| percent(needed, it.1.0) >= WARN_PERCENT) {
        let text = format!(
            "keys and their history can need {} MiB of memory; member {member} has {} MiB",
            needed >> 20,
            memory.0 >> 20
        );
        let more = more_memory(memory, verdict.pod());
        let remedy = format!("delete keys, lower `etcd_history_max_bytes`, or {more}");
        verdict.add(Reason::MemoryLow, || (text, remedy));
    }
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

/// Raises the quota to twice so many bytes, but no further than the members have memory for it.
fn more_room(bytes: u64, memory: Option<Memory>, pod: Option<&Pod>) -> String {
    let raised =
        bytes.saturating_mul(2).min(memory.map_or(u64::MAX, |it| it.room(state::level::KNOWN)));
    match memory.filter(|_| raised < bytes + bytes / 2) {
        Some(memory) => format!("delete keys, or {}", more_memory(memory, pod)),
        None => format!(
            "delete keys, or raise the quota{}: `quorate settings set etcd_quota_bytes={raised}`",
            memory.map_or(" if all members have the memory", |_| "")
        ),
    }
}

fn more_memory(present: Memory, pod: Option<&Pod>) -> String {
    let mib = (present.0 >> 20) * 2;
    let values = format!("resources.limits.memory={mib}Mi,resources.requests.memory={mib}Mi");
    match pod.and_then(|pod| pod.helm_upgrade(&values)) {
        Some(command) => format!("give the members more memory with {command}"),
        None => "give each member more memory, and restart them in turn".into(),
    }
}

/// The minimum age of the history must not be what fills a disk.
pub(crate) async fn spare_low_disks(core: &Core) {
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let state = core.views.now().state;
        if state.keys().history_size().1 <= LOW_DISK_HISTORY_BYTES
            || state.keys().has_alarm(AlarmKind::Corrupt)
            || state.keys().is_importing()
            || !core.raft.probed().has_low_disk
        {
            continue;
        }
        let Some(revision) = state.keys().compaction_to(LOW_DISK_HISTORY_BYTES / 2) else {
            continue;
        };
        let command = Command::Keys(KeysCommand::Compact { revision });
        let request = Request { actor: Text::cut("leader"), retry: None, command };
        if let Err(error) = core.proposer.record(vec![request]).await {
            warn!(%error, "a disk is nearly full, and the history could not be compacted");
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

    #[test]
    fn memory_is_low_from_four_fifths_of_what_it_can_hold() {
        let state = state(0, [hold(400_000)]);
        let warnings = [1_000_000, 1_010_000].map(|bytes| {
            let mut verdict = Verdict::default();
            judge(&state, Some((1, Memory(bytes))), &mut verdict);
            verdict.count(Reason::MemoryLow)
        });
        assert_eq!(warnings, [1, 0]);
    }

    #[test]
    fn a_quota_that_memory_has_lowered_names_the_member_and_is_not_raised() {
        let mut verdict = Verdict::default();
        judge(&state(4, [hold(450_000)]), Some((2, Memory(4 << 20))), &mut verdict);
        let found = verdict.into_findings().next().unwrap();
        assert_eq!(found.reason.name, "quota_full");
        assert!(found.text.contains("4 MiB of memory of member 2"), "{found:?}");
        assert!(found.remedy.contains("more memory"), "{found:?}");
    }

    #[test]
    fn the_quota_that_is_advised_fits_into_memory() {
        let advised = |gib: u64| more_room(1 << 30, Some(Memory(gib << 30)), None);
        assert!(advised(16).ends_with("etcd_quota_bytes=2147483648`"));
        assert!(advised(1).contains("more memory"));
    }
}
