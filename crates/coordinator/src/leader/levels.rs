//! Up to which behaviour level a group may be raised. A member that does not know a level judges
//! the command that raises to it unlike the others, and differs from them from then on.
//! Used when a leadership begins, while a group is new, and before an operator's command.

use std::collections::BTreeMap;
use std::time::Duration;

use state::command::Command;
use state::keys::memory::Memory;
use state::{State, level};
use tracing::warn;

use super::Parts;

/// What a program knows that does not tell: the first released one.
pub const UNTOLD: u32 = 5;
/// How often members of a new group are asked again.
const ASK_AGAIN: Duration = Duration::from_secs(1);

/// The newest level that each member knows; none where it does not answer.
pub async fn known(raft: &raft::Handle) -> BTreeMap<u64, Option<u32>> {
    let told = raft.known_levels().await.into_iter();
    let known = |told| if told == 0 { UNTOLD } else { told };
    told.map(|(member, told)| (member, told.map(known))).collect()
}

/// The newest level that nobody in the group can fail to know: whoever does not answer may be as
/// old as a released program gets.
pub fn common(known: &BTreeMap<u64, Option<u32>>) -> u32 {
    let least = known.values().map(|known| known.unwrap_or(UNTOLD)).min();
    least.unwrap_or(UNTOLD).min(level::KNOWN)
}

/// Why new keys would be refused once the level lets a member's memory limit the quota. Below that
/// level members do not tell each other their memory, so each has to be asked.
pub fn memory_shortage(state: &State, member: u64, memory_bytes: u64) -> Option<String> {
    let room = Memory(memory_bytes).key_bytes();
    let is_short =
        state.level() < level::MEMORY && room < state.key_quota() && state.keys_use_up(room);
    is_short.then(|| {
        let [keys, memory, room] = [state.keys().bytes(), memory_bytes, room].map(|it| it >> 20);
        format!(
            "from level {}, new keys would be refused with NOSPACE: the keys take {keys} MiB, and \
             the {memory} MiB of memory of member {member} have room for {room} MiB",
            level::MEMORY
        )
    })
}

/// Raises a group in which nothing happened yet to the newest level that all members know. A leader
/// that dies before leaves that to the next one. Older groups wait for an operator, who knows which
/// versions run.
pub(super) async fn raise_new_group(parts: &Parts) -> Option<()> {
    let state = parts.views.now().state;
    if !state.is_untouched() || state.level() >= level::KNOWN {
        return Some(());
    }
    let level = common(&known(&parts.raft).await);
    if level <= state.level() {
        return Some(());
    }
    match parts.record(vec![parts.request("leader", Command::SetLevel { level })]).await {
        Ok(_) => Some(()),
        Err(error) => {
            warn!(%error, "the level of the new group was not recorded");
            None
        }
    }
}

/// Goes on asking while the group is new: a member may have been late, or is replaced by a newer
/// program.
pub(super) async fn run(parts: Parts) {
    while parts.views.now().state.is_untouched() {
        tokio::time::sleep(ASK_AGAIN).await;
        raise_new_group(&parts).await;
    }
    std::future::pending().await
}
