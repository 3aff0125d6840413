//! Memory as a limit of the keys. The leader logs the least memory of any member, and apply keeps
//! the keys and their history within it, so every member refuses the same writes.

use coordinator::Core;
use remedy::command;
use state::State;
use state::command::{Command, Request};
use state::ids::Text;
use state::keys::memory::Memory;
use state::settings::Setting;
use tracing::warn;

use crate::space::LOOK_EVERY;

/// The member with the least memory among those that have told theirs.
pub(crate) fn least(probed: &raft::Probed) -> Option<(u64, Memory)> {
    let members = probed.memory_bytes.iter().map(|(member, bytes)| (*member, Memory(*bytes)));
    members.min_by_key(|(_, memory)| *memory)
}

/// A duty of the leader.
pub(crate) async fn log_least(core: &Core) {
    loop {
        let (state, probed) = (core.views.now().state, core.raft.probed());
        let wanted = to_log(&state, least(&probed).map(|it| it.1), probed.all_have_answered());
        let is_due = wanted != state.member_memory();
        drop(state);
        if is_due {
            let name = Text::cut(Setting::MemberMemoryBytes.name());
            let value = Text::cut(&wanted.map_or(0, |it| it.0).to_string());
            let command = Command::SetPolicy { values: [(name, value)].into() };
            let request = Request { actor: Text::cut("leader"), retry: None, command };
            if let Err(error) = core.proposer.record(vec![request]).await {
                warn!(%error, "the memory of the members could not be logged");
                tokio::time::sleep(LOOK_EVERY * 25).await;
            }
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// The smallest member may be the one that is away, and it must be able to catch up.
fn to_log(state: &State, told: Option<Memory>, all_have_answered: bool) -> Option<Memory> {
    let remembered = state.member_memory().filter(|_| !all_have_answered);
    told.into_iter().chain(remembered).min().filter(|least| least.limits(state))
}

/// For the start of a member.
pub fn warn_unless_quota_fits(state: &State, memory_bytes: Option<u64>) {
    let needed = Memory::to_hold(state.weight(), state.level());
    if let Some(Err(shortage)) = memory_bytes.map(|it| Memory(it).covers(needed)) {
        warn!(
            "{shortage}. The group refuses all growth until this member has more, or data is gone"
        );
        return;
    }
    let quota = state.number(Setting::EtcdQuotaBytes);
    let level = if state.awaits_first_level() { state::level::KNOWN } else { state.level() };
    let Some(memory) = memory_bytes.map(Memory).filter(|it| it.room(level) < quota) else { return };
    let [quota_mib, memory_mib, room_mib] =
        [quota, memory.0, memory.room(level)].map(|it| it >> 20);
    warn!(
        "the quota of {quota_mib} MiB does not fit into this member's {memory_mib} MiB of memory, \
         which has room for {room_mib} MiB of keys. The group refuses more than that. Give it \
         more memory, or run {}",
        command!("quorate settings set etcd_quota_bytes={}MiB", room_mib)
    );
}

#[cfg(test)]
pub(crate) mod tests {
    use state::epoch::{Term, Timestamp};

    use super::*;

    /// At the newest level, after these commands.
    pub(crate) fn state(memory_mib: u64, commands: impl IntoIterator<Item = Command>) -> State {
        let (mut state, at) = (State::new(0), state::Context { term: Term(1), now: Timestamp(0) });
        let memory = (Text::cut("member_memory_bytes"), Text::cut(&(memory_mib << 20).to_string()));
        let first = [
            Command::SetLevel { level: state::level::KNOWN },
            Command::SetPolicy { values: [memory].into() },
        ];
        for command in first.into_iter().chain(commands) {
            state.apply(&at, &Request { actor: Text::default(), retry: None, command });
        }
        state
    }

    #[test]
    fn the_limit_falls_at_once_and_rises_only_when_all_members_have_answered() {
        let logged = |before, told: u64, all_have_answered| {
            let told = Some(Memory(told << 20));
            to_log(&state(before, []), told, all_have_answered).map(|it| it.0 >> 20)
        };
        assert_eq!([logged(0, 512, false), logged(1_024, 512, false)], [Some(512); 2]);
        assert_eq!([logged(256, 512, false), logged(256, 512, true)], [Some(256), Some(512)]);
        assert_eq!([logged(0, 16 << 10, true), logged(256, 16 << 10, true)], [None; 2]);
        assert_eq!(logged(0, 11 << 10, true), Some(11 << 10));
    }
}
