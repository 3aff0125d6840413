//! Which groups a restored or recovered group has replaced. Like the id of the group it is a file
//! of each member, and no part of the state: it has to be told without a quorum.

use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use net::host;
use serde::{Deserialize, Serialize};

use crate::log::data_dir;
use crate::log::record::{Kind, decode_small, encode_small};
use crate::member::ClusterId;
use crate::replica::Replica;

const FILE: &str = "lineage";
/// It is part of every probe.
const PREDECESSORS_MAX: usize = 64;

/// Where a group comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lineage {
    /// Ids of the groups that it has replaced, first the one whose state it began with.
    pub predecessors: Vec<String>,
    /// Above theirs.
    pub generation: u16,
    /// Wall clock of the restore or recovery, in milliseconds since 1970.
    pub made_ms: u64,
    /// The witness of that state.
    pub witness: [u8; 16],
}

impl Lineage {
    /// Leaves out what is not the id of a group, and the oldest of very many.
    #[must_use]
    pub fn new(
        mut predecessors: Vec<String>,
        generation: u16,
        made_ms: u64,
        witness: [u8; 16],
    ) -> Self {
        predecessors.retain(|id| ClusterId::parse(id).is_some());
        predecessors.truncate(PREDECESSORS_MAX);
        Self { predecessors, generation, made_ms, witness }
    }

    /// That of a data directory. A member that has lost it learns it from the others again.
    #[must_use]
    pub fn of_directory(dir: &Path) -> Option<Self> {
        Self::decode(&std::fs::read(dir.join(FILE)).ok()?)
    }

    pub(crate) fn decode(record: &[u8]) -> Option<Self> {
        decode_small(Kind::LINEAGE, record).ok()
    }

    pub(crate) fn write(lineage: Option<&Self>, dir: &Path) -> io::Result<()> {
        data_dir::set_file(dir, FILE, lineage.map(Self::encode).as_deref())
    }

    /// Whether this group has taken the place of that one. Of two groups with a common ancestor the
    /// later one has, also if its backup did not know that its generation had been used.
    pub(crate) fn replaces(&self, cluster: &str, its: Option<&Self>) -> bool {
        let has = |id: &str| self.predecessors.iter().any(|known| known == id);
        has(cluster)
            || its.is_some_and(|its| {
                (its.generation < self.generation || its.made_ms < self.made_ms)
                    && its.predecessors.iter().any(|id| has(id))
            })
    }

    fn encode(&self) -> Bytes {
        encode_small(Kind::LINEAGE, self).into()
    }
}

impl Replica {
    /// See `Handle::lineage`. A restore that broke off has replaced nothing.
    pub(crate) fn lineage(&self) -> Option<Lineage> {
        self.lineage.lock().clone().filter(|_| self.snapshots.newest().is_some())
    }

    /// The same for a probe. A member that was started at an address where its group does not know
    /// it, and so serves nobody, has replaced nothing there.
    pub(crate) fn lineage_record(&self) -> Bytes {
        let seat = self.status.member(self.me.member);
        let is_astray = seat.is_some_and(|seat| seat.peer_address != self.me.peer_address)
            && self.place().leader.is_none();
        self.lineage().filter(|_| !is_astray).as_ref().map(Lineage::encode).unwrap_or_default()
    }

    /// Durable when it returns.
    pub(crate) async fn set_lineage(&self, lineage: Option<Lineage>) -> io::Result<()> {
        let (dir, written) = (Arc::clone(&self.dir), lineage.clone());
        host::spawn_blocking(move || Lineage::write(written.as_ref(), dir.path())).await??;
        *self.lineage.lock() = lineage;
        Ok(())
    }

    /// Takes in what another member of this group has told: only the first one got it by itself.
    pub(crate) async fn learn_lineage(&self, record: &[u8]) {
        let known = self.lineage.lock().as_ref().map(|known| known.generation);
        if let Some(told) = Lineage::decode(record).filter(|told| Some(told.generation) > known)
            && let Err(error) = self.set_lineage(Some(told)).await
        {
            tracing::warn!(%error, "cannot store which groups this one has replaced");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_replaces_its_ancestors_and_their_earlier_descendants() {
        let id = |digit: char| digit.to_string().repeat(32);
        let of =
            |ids: &str, number| Lineage::new(ids.chars().map(id).collect(), number, 5, [0; 16]);
        let new = of("ba", 3);
        assert!(new.replaces(&id('a'), None) && new.replaces(&id('b'), Some(&of("a", 1))));
        assert!(new.replaces(&id('c'), Some(&of("a", 2))));
        assert!(new.replaces(&id('c'), Some(&Lineage { made_ms: 4, ..of("a", 3) })));
        for its in [None, Some(of("a", 3)), Some(of("b", 4)), Some(of("f", 1))] {
            assert!(!new.replaces(&id('c'), its.as_ref()), "{its:?}");
        }
    }
}
