//! Notices when the voters or their addresses change. Every member does, since any may upload next.

use std::time::Duration;

use coordinator::Core;
use raft::Member;
use tokio::sync::watch;
use tokio::time::sleep;

const LOOK: Duration = Duration::from_millis(500);

/// Sends the applied index after each change, and never returns.
pub(super) async fn follow(core: &Core, changed_at: &watch::Sender<u64>) {
    let mut known = of(core);
    loop {
        sleep(LOOK).await;
        let before = std::mem::replace(&mut known, of(core));
        if !before.is_empty() && before != known {
            changed_at.send_replace(core.views.now().index);
        }
    }
}

pub(crate) fn of(core: &Core) -> Vec<Member> {
    core.raft.status().members.into_iter().filter(|it| it.voter).map(|it| it.member).collect()
}
