//! The state machine of each member, watched from outside: after one entry all have the same state.
//! One fault is put in here, see [`Planted::SkippedEntry`].

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use raft::{EntryMeta, Fault, Machine, Reply, RestoreError, SectionReader, SnapshotJob};

use super::seeds::Planted;
use super::world::MACHINES_MAX;

const TERMS_OF_A_GENERATION: u64 = 1_000_000_000;

/// What members had after each entry.
#[derive(Debug, Default)]
pub(super) struct Applied {
    planted: Option<Planted>,
    /// By generation and index.
    witnesses: BTreeMap<(u64, u64), (u64, [u8; 16])>,
    last: [u64; MACHINES_MAX + 1],
    pub(super) restored: u64,
    /// The first difference.
    pub(super) differs: Option<String>,
}

impl Applied {
    pub(super) fn new(planted: Option<Planted>) -> Self {
        Self { planted, ..Self::default() }
    }

    /// The last entry that each member applied.
    pub(super) fn last(&self) -> [u64; MACHINES_MAX + 1] {
        self.last
    }

    fn note(&mut self, member: u64, index: u64, term: u64, witness: [u8; 16]) {
        if let Some(last) = usize::try_from(member).ok().and_then(|at| self.last.get_mut(at)) {
            *last = index;
        }
        let known =
            *self.witnesses.entry((term / TERMS_OF_A_GENERATION, index)).or_insert((term, witness));
        if known != (term, witness) && self.differs.is_none() {
            self.differs = Some(format!(
                "after entry {index} member {member} has another state: {:?}, not {known:?}",
                (term, witness)
            ));
        }
    }
}

/// A state machine that tells what it has.
pub(super) struct Watched {
    pub(super) member: u64,
    pub(super) machine: Box<dyn Machine>,
    pub(super) applied: Arc<Mutex<Applied>>,
}

impl Watched {
    fn note(&self, index: u64, term: u64) {
        let witness = self.machine.witness();
        let mut applied = self.applied.lock().unwrap_or_else(PoisonError::into_inner);
        applied.note(self.member, index, term, witness);
    }
}

impl Machine for Watched {
    fn apply(&mut self, meta: &EntryMeta, body: &[u8]) -> Result<Reply, Fault> {
        let planted = self.applied.lock().unwrap_or_else(PoisonError::into_inner).planted;
        if planted == Some(Planted::SkippedEntry) && self.member == 2 && meta.index % 64 == 7 {
            return Ok(Reply::new(()));
        }
        self.machine.apply(meta, body)
    }

    fn is_quick(&self, stamp_ms: u64, body: &[u8]) -> bool {
        self.machine.is_quick(stamp_ms, body)
    }

    fn applied(&mut self, index: u64, term: u64) {
        self.machine.applied(index, term);
        self.note(index, term);
    }

    fn witness(&self) -> [u8; 16] {
        self.machine.witness()
    }

    fn digest(&self) -> [u8; 16] {
        self.machine.digest()
    }

    fn snapshot(&self) -> Box<dyn SnapshotJob> {
        self.machine.snapshot()
    }

    fn vacate(&mut self) {
        self.machine.vacate();
    }

    fn restore(
        &mut self,
        index: u64,
        term: u64,
        sections: &mut dyn SectionReader,
    ) -> Result<(), RestoreError> {
        self.machine.restore(index, term, sections)?;
        self.applied.lock().unwrap_or_else(PoisonError::into_inner).restored += 1;
        self.note(index, term);
        Ok(())
    }
}
