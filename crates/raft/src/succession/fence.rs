//! A member that has met the successor of its group takes no part in Raft and knows no leader, also
//! after a restart, until an operator lifts the fence. Only an answer from an address that it has
//! dialled itself counts.

use std::io;
use std::path::Path;
use std::sync::Arc;

use net::host;
use proto::raft::v1::ProbeResponse;
use serde::{Deserialize, Serialize};

use crate::error::StartError;
use crate::log::data_dir;
use crate::log::record::{Kind, decode_small, encode_small};
use crate::member::{ClusterId, Member};
use crate::membership::probing;
use crate::membership::trouble::Trouble;
use crate::replica::Replica;
use crate::succession::lineage::Lineage;

pub(crate) const FILE: &str = "fenced";

/// The group that has replaced that of this member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Successor {
    /// Its id.
    pub cluster_id: String,
    /// Its generation.
    pub generation: u16,
    /// The members at whose addresses it answered: their numbers, and these addresses.
    pub met_at: Vec<(u64, String)>,
}

/// A fence was not lifted.
#[derive(Debug, thiserror::Error)]
pub enum UnfenceError {
    /// Two groups would serve.
    #[error(
        "group {}, which has replaced this one, still runs at {}: stop all its members first",
        .0.cluster_id, .0.addresses()
    )]
    SuccessorRuns(Successor),
    /// The data directory cannot be written.
    #[error("the fence cannot be removed: {0}")]
    Io(#[from] io::Error),
}

impl Successor {
    /// The one that a directory is fenced for.
    ///
    /// # Errors
    /// When the file cannot be read, or is damaged.
    pub fn of_directory(dir: &Path) -> Result<Option<Self>, StartError> {
        let file = dir.join(FILE);
        match std::fs::read(&file) {
            Ok(record) => decode_small(Kind::FENCE, &record)
                .map(Some)
                .map_err(|error| StartError::Damaged { file, detail: error.to_string() }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(StartError::io(format!("cannot read {}", file.display()))(error)),
        }
    }

    /// The one among those who answer at the addresses of the other members.
    pub(crate) fn among(
        answers: &[(Member, ProbeResponse)],
        cluster: &ClusterId,
        lineage: Option<&Lineage>,
    ) -> Option<Self> {
        let (ours, strangers): (Vec<_>, Vec<_>) =
            answers.iter().partition(|(_, told)| told.cluster_id == cluster.as_str());
        // A member that was away may still know a machine that has left the group, and on which a
        // copy has been restored since.
        let has_left = |asked: &Member| {
            ours.iter().any(|(_, told)| {
                told.leader == told.member
                    && !told.member_addresses.is_empty()
                    && !told.member_addresses.contains(&asked.peer_address)
            })
        };
        let mut found: Option<Self> = None;
        for (asked, told) in strangers {
            let Some(theirs) = Lineage::decode(&told.lineage) else { continue };
            let is_ancestor = lineage.is_some_and(|it| it.predecessors.contains(&told.cluster_id));
            if theirs.replaces(cluster.as_str(), lineage) && !is_ancestor && !has_left(asked) {
                let (cluster_id, generation) = (told.cluster_id.clone(), theirs.generation);
                let found =
                    found.get_or_insert(Self { cluster_id, generation, met_at: Vec::new() });
                if found.cluster_id == told.cluster_id {
                    found.met_at.push((asked.member, asked.peer_address.clone()));
                }
            }
        }
        found
    }

    pub(crate) fn addresses(&self) -> String {
        self.met_at.iter().map(|(_, address)| address.as_str()).collect::<Vec<_>>().join(", ")
    }
}

impl Replica {
    /// What to tell operators while this member is fenced.
    pub(crate) fn fenced(&self) -> Option<Trouble> {
        let successor = self.peers.fence.borrow().clone()?;
        let members = self.status.seats().into_iter().map(|seat| seat.member.member);
        let is_taken = |member: &u64| successor.met_at.iter().any(|(at, _)| at == member);
        let old = members.filter(|member| *member == self.me.member || !is_taken(member));
        Some(Trouble::Fenced { member: self.me.member, old: old.collect(), successor })
    }
}

/// Fences this member if its successor is among these answers. `stored`: what the disk has.
pub(crate) async fn judge(
    replica: &Replica,
    answers: &[(Member, ProbeResponse)],
    stored: &mut Option<Successor>,
) {
    // In memory first: a disk that hangs or is full must not keep two groups serving.
    if let Some(met) = successor(replica, answers) {
        let before = replica.peers.fence.borrow().clone();
        let weight = |one: &Successor| (one.generation, one.met_at.len());
        if before.as_ref().map(weight) < Some(weight(&met)) {
            replica.peers.fence.send_replace(Some(met));
            replica.fenced().inspect(|trouble| tracing::error!("{trouble}"));
        }
    }
    let fence = replica.peers.fence.borrow().clone();
    if fence != *stored {
        match store(replica, fence.as_ref()).await {
            Ok(()) => *stored = fence,
            Err(error) => tracing::warn!(%error, "cannot store the fence; trying again"),
        }
    }
}

/// See `Handle::unfence`.
pub(crate) async fn lift(replica: &Replica) -> Result<bool, UnfenceError> {
    if !replica.peers.is_fenced() {
        return Ok(false);
    }
    let mut stored = replica.probes.round.lock().await;
    // Twice: a call can inherit the failure of an attempt to connect that began before it.
    for _ in 0..2 {
        if let Some(successor) = successor(replica, &probing::ask_all(replica).await) {
            return Err(UnfenceError::SuccessorRuns(successor));
        }
    }
    // If this is cut short, the next round writes the file again.
    *stored = None;
    store(replica, None).await?;
    tracing::warn!("the fence was lifted: this member serves again");
    Ok(replica.peers.fence.send_replace(None).is_some())
}

fn successor(replica: &Replica, answers: &[(Member, ProbeResponse)]) -> Option<Successor> {
    Successor::among(answers, &replica.dir.cluster()?, replica.lineage().as_ref())
}

async fn store(replica: &Replica, fence: Option<&Successor>) -> io::Result<()> {
    let (dir, record) = (Arc::clone(&replica.dir), fence.map(|it| encode_small(Kind::FENCE, it)));
    host::spawn_blocking(move || data_dir::set_file(dir.path(), FILE, record.as_deref())).await?
}
