//! The place of the only member in its group: what `member bootstrap` and `member update` would do.

use std::net::SocketAddr;
use std::time::Duration;

use coordinator::Core;
use raft::{BootstrapError, Member, MemberChange, Requirements};
use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};

use crate::config::Config;

const LOOK: Duration = Duration::from_millis(10);
const TRY_AGAIN: Duration = Duration::from_secs(5);
/// A member that cannot lead, as on a full disk, must get to say so.
const LEADER_WAIT: Duration = Duration::from_secs(30);

pub(super) fn advertised(config: &Config, peer: SocketAddr, client: SocketAddr) -> Member {
    Member {
        member: config.member,
        peer_address: config.advertise_peer.clone().unwrap_or_else(|| peer.to_string()),
        client_address: config.advertise_client.clone().unwrap_or_else(|| client.to_string()),
    }
}

/// Returns once an only member takes writes. Its etcd clients have nobody else to ask, and Milvus
/// exits at any error of its first reads.
pub(crate) async fn first_leader(core: &Core) {
    let led = async {
        while core.leading().is_none() && core.raft.status().members.len() < 2 {
            sleep(LOOK).await;
        }
    };
    core.stop.run_until_cancelled(timeout(LEADER_WAIT, led)).await;
}

pub(super) async fn establish(core: &Core, me: Member, may_bootstrap: bool) {
    if may_bootstrap {
        bootstrap(core, &me).await;
    }
    first_leader(core).await;
    while matches!(&core.raft.status().members[..], [only] if has_moved(&only.member, &me)) {
        let none = Requirements { level: 0, catch_up: Duration::ZERO };
        match core.raft.change_members(MemberChange::Update(me.clone()), none).await {
            Ok(_) => return info!(member = %me, "recorded the new addresses of this member"),
            Err(error) => warn!(%error, "cannot record the new addresses; trying again"),
        }
        sleep(TRY_AGAIN).await;
    }
}

fn has_moved(known: &Member, me: &Member) -> bool {
    known.member == me.member && known != me
}

async fn bootstrap(core: &Core, me: &Member) {
    while core.raft.status().members.is_empty() {
        match core.raft.bootstrap(vec![me.clone()]).await {
            Ok(group) => return info!(%group, "bootstrapped an empty group of one"),
            Err(BootstrapError::Failed(error)) => error!(error, "cannot bootstrap; trying again"),
            Err(why) => return info!(%why, "no new group is bootstrapped"),
        }
        sleep(TRY_AGAIN).await;
    }
}
