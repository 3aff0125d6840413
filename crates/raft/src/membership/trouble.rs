//! Why this very member cannot take part in its group: it lost its data, was removed, runs at
//! another address, or is fenced. The others know; all that it would notice by itself is silence.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::MutexGuard;
use proto::raft::v1::PeerHeader;
use remedy::{Command, Remedy, command, remedy};
use tokio::time::Instant;

use crate::log::data_dir;
use crate::member::{ClusterId, Member};
use crate::membership::bootstrap::is_advertised;
use crate::replica::Replica;
use crate::succession::fence::Successor;

const LOOK: Duration = Duration::from_secs(1);
const JOIN_LOOK: Duration = Duration::from_millis(50);
const ASK_DEADLINE: Duration = Duration::from_millis(500);
const RECOVER: &str = "if most members have lost theirs, stop one that has its data, and run \
    `quorate member recover --data-dir DIR` on its machine";

/// What keeps a member out of its group.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}: {}", self.cause(), self.remedy())]
pub enum Trouble {
    /// It has no data, and a group looks for it.
    Wiped {
        /// Its number.
        member: u64,
        /// The group.
        cluster: ClusterId,
        /// It asks the leader to replace it.
        rejoins: bool,
    },
    /// It runs on an old volume: its group has given its number to a newer directory.
    Superseded {
        /// Its number.
        member: u64,
    },
    /// Its group goes on without it.
    Removed {
        /// Its number.
        member: u64,
    },
    /// It advertises other addresses than its group has.
    Moved {
        /// What it advertises.
        here: Member,
        /// What the group has in its place.
        expected: String,
        /// The other members that do not answer, if there can be no quorum without them.
        missing: Vec<u64>,
    },
    /// Another group has taken the place of its own.
    Fenced {
        /// Its number.
        member: u64,
        /// The members whose addresses that group has not taken.
        old: Vec<u64>,
        /// That group.
        successor: Successor,
    },
}

impl Trouble {
    /// Whether its group goes on without this directory for good, so that it must serve nobody.
    #[must_use]
    pub fn is_final(&self) -> bool {
        match self {
            Self::Removed { .. } | Self::Superseded { .. } => true,
            Self::Wiped { .. } | Self::Moved { .. } | Self::Fenced { .. } => false,
        }
    }

    /// What is wrong.
    pub fn cause(&self) -> String {
        match self {
            Self::Wiped { member, cluster, .. } => {
                format!("member {member} belonged to group {cluster} and has lost its data")
            }
            Self::Superseded { member } => {
                format!("member {member} runs on an old volume, which its group has replaced")
            }
            Self::Removed { member } => format!("member {member} was removed from its group"),
            Self::Moved { here, expected, .. } => {
                format!("the group expects member {} at another address, {expected}", here.member)
            }
            Self::Fenced { member, successor, .. } => format!(
                "member {member} is fenced: a recovery or restore has replaced its group by group \
                 {}, generation {}, which it has met at {}",
                successor.cluster_id,
                successor.generation,
                successor.addresses()
            ),
        }
    }

    /// What mends it.
    pub fn remedy(&self) -> Remedy {
        let recover = Remedy::from(RECOVER);
        let replace = |member: &u64| command!("quorate member replace {}", member);
        match self {
            Self::Wiped { member, rejoins: true, .. } => remedy!(
                "it rejoins by itself, unless `quorate health` on another member says why not; \
                 then run {replace}; {recover}",
                replace = replace(member),
                recover
            ),
            Self::Superseded { member } => remedy!(
                "start it on its newest volume; if that is lost, start it on an empty directory \
                 and run {replace}",
                replace = replace(member)
            ),
            Self::Wiped { member, rejoins: false, .. } => {
                remedy!("run {replace}; {recover}", replace = replace(member), recover)
            }
            Self::Removed { member } => remedy!(
                "stop it; to add it again, empty its directory and run {add}",
                add = command!("quorate member add {}=PEER,CLIENT", member)
            ),
            Self::Moved { here, missing, .. } => update(here, missing),
            Self::Fenced { old, .. } => remedy!(
                "stop the old members {old:?}, then start them on empty directories and run \
                 `quorate member add N=PEER,CLIENT` for each; if the new group is a mistake, stop \
                 that one instead and run `quorate member unfence`"
            ),
        }
    }
}

/// The update of one member needs a quorum. That of several forms it first.
fn update(here: &Member, missing: &[u64]) -> Remedy {
    let Member { member, peer_address: peer, client_address: client } = here;
    let others = Command::from_iter(missing.iter().map(|it| command!("{}=PEER,CLIENT", it)));
    let update = command!("quorate member update {}={},{} {}", member, peer, client, [others]);
    if missing.is_empty() {
        return remedy!("run {update}", update);
    }
    remedy!(
        "start the other members, and run {update} with the addresses at which they run",
        update
    )
}

impl Replica {
    fn seen_trouble(&self) -> MutexGuard<'_, Option<(Trouble, Instant)>> {
        self.trouble.lock()
    }

    /// See `Handle::trouble`.
    pub(crate) fn trouble(&self) -> Option<Trouble> {
        if let Some(fenced) = self.fenced() {
            return Some(fenced);
        }
        let (trouble, seen) = self.seen_trouble().clone()?;
        let is_over = matches!(trouble, Trouble::Wiped { .. })
            && (self.dir.cluster().is_some() || seen.elapsed() > self.visit_lasts());
        (!is_over).then_some(trouble)
    }

    /// The group that looks for this member, which has none.
    pub(crate) fn wanted_by(&self) -> Option<ClusterId> {
        match self.trouble()? {
            Trouble::Wiped { cluster, .. } => Some(cluster),
            Trouble::Removed { .. }
            | Trouble::Superseded { .. }
            | Trouble::Moved { .. }
            | Trouble::Fenced { .. } => None,
        }
    }

    /// Takes in a call that came while this member has no group.
    pub(crate) fn note_wanted(&self, header: &PeerHeader) {
        let member = self.me.member;
        self.note_visitor(&header.cluster_id, header.from_member, None);
        if let Some(cluster) = ClusterId::parse(&header.cluster_id)
            && header.to_member == member
        {
            let rejoins = self.options.auto_rejoin;
            self.note_trouble(Some(Trouble::Wiped { member, cluster, rejoins }));
        }
    }

    /// Stores it first: after a restart, those who know it may be down.
    pub(crate) async fn note_superseded(&self) {
        let dir = Arc::clone(&self.dir);
        let store = move || match dir.is_replaced() {
            true => Ok(()),
            false => data_dir::set_file(dir.path(), data_dir::REPLACED, Some(&[])),
        };
        if let Ok(Err(error)) = net::host::spawn_blocking(store).await {
            tracing::warn!(%error, "cannot note in this directory that it was replaced");
        }
        self.note_trouble(Some(Trouble::Superseded { member: self.me.member }));
    }

    pub(crate) fn note_trouble(&self, trouble: Option<Trouble>) {
        let mut seen = self.seen_trouble();
        if self.removed.is_cancelled() {
            return;
        }
        if trouble.as_ref().is_some_and(Trouble::is_final) {
            self.removed.cancel();
            self.election.given_up.send_replace(Some(self.log.voted_term()));
        }
        if let Some(trouble) = &trouble
            && seen.as_ref().is_none_or(|(before, _)| before != trouble)
        {
            tracing::error!("{trouble}");
        }
        *seen = trouble.map(|trouble| (trouble, Instant::now()));
    }
}

/// Runs until the member stops.
pub(crate) async fn watch(replica: Arc<Replica>) {
    let watching = async {
        loop {
            // One that is joining goes through the members of the past.
            if replica.dir.cluster().is_some() && replica.election.lost_entries.is_none() {
                match find(&replica).await {
                    Some(Trouble::Superseded { .. }) => replica.note_superseded().await,
                    other => replica.note_trouble(other),
                }
            }
            tokio::time::sleep(LOOK).await;
        }
    };
    replica.tasks_end.run_until_cancelled(replica.removed.run_until_cancelled(watching)).await;
}

/// See `Handle::joined`.
pub(crate) async fn joined(replica: &Replica) {
    let mut leadership = replica.leadership.subscribe();
    let is_new = replica.dir.cluster().is_none() || !replica.election.lost_entries.is_none();
    let is_founder =
        || replica.dir.cluster().is_some() && matches!(replica.dir.joined_at(), Ok(None));
    while is_new && !is_founder() && !replica.caught_up.load(Ordering::Relaxed) {
        let _unchanged = tokio::time::timeout(JOIN_LOOK, leadership.changed()).await;
    }
}

async fn find(replica: &Replica) -> Option<Trouble> {
    let here = &replica.me;
    let moved = |expected: &str, advertised: &str, missing: &[u64]| {
        let expected = Some(expected).filter(|expected| !is_advertised(expected, advertised))?;
        let missing = missing.to_vec();
        Some(Trouble::Moved { here: here.clone(), expected: expected.to_owned(), missing })
    };
    let mut missing = Vec::new();
    if replica.place().leader.is_none() {
        let answers = replica.peers.survey(&replica.others().0, ASK_DEADLINE).await;
        if answers.iter().any(|told| told.caller_incarnation > replica.dir.incarnation()) {
            return Some(Trouble::Superseded { member: here.member });
        }
        // Only a leader is sure to know the present members.
        if let Some(told) = answers.iter().find(|told| told.leader == told.member) {
            return match told.caller_address.as_str() {
                "" => Some(Trouble::Removed { member: here.member }),
                expected => moved(expected, &here.peer_address, &[]),
            };
        }
        let voters = replica.status.seats().into_iter().filter(|seat| seat.voter);
        let is_there =
            |it: &u64| *it == here.member || answers.iter().any(|told| told.member == *it);
        let (there, silent): (Vec<u64>, _) = voters.map(|it| it.member.member).partition(is_there);
        if there.len() <= silent.len() {
            missing = silent;
        }
    }
    let known = replica.status.member(here.member)?;
    moved(&known.client_address, &here.client_address, &missing).or_else(|| {
        // The others may reach it by a name that it does not know, unless it advertises one.
        let is_doubtful =
            replica.place().leader.is_none() || !replica.options.peer_address.is_empty();
        moved(&known.peer_address, &here.peer_address, &missing).filter(|_| is_doubtful)
    })
}
