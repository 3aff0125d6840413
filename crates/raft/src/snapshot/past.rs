//! What a running member had at an earlier entry: a kept snapshot and the log after it, replayed
//! beside its own machine. Nothing is written.

use bytes::Bytes;

use crate::error::Fault;
use crate::log::record::Position;
use crate::machine::{EntryMeta, RestoreError, SectionReader};
use crate::proposal::Proposal;
use crate::replica::Replica;
use crate::snapshot::snapshot_file::SnapshotFile;
use crate::snapshot::snapshot_store::SnapshotStore;
use crate::types::{Body, Entry, Payload};
use net::{background, host};

/// Bytes of entries that are read at a time.
const CHUNK_BYTES_MAX: usize = 8 << 20;

/// What is brought to an earlier entry: whatever it is made of at the beginning, then a snapshot if
/// one fits, then entry after entry.
pub trait Replay: Send + 'static {
    /// Takes the state of a snapshot. False: that is later than what is looked for; nothing was
    /// taken, and an older one is tried.
    ///
    /// # Errors
    /// When the sections cannot be decoded.
    fn restore(&mut self, sections: &mut dyn SectionReader) -> Result<bool, RestoreError>;

    /// Applies the body of one committed entry.
    ///
    /// # Errors
    /// When it cannot be decoded.
    fn apply(&mut self, meta: &EntryMeta, body: &[u8]) -> Result<(), Fault>;

    /// The witness of its state; none once it has what is looked for, and takes nothing more.
    fn witness(&self) -> Option<[u8; 16]>;
}

/// Why the past is not to be had.
#[derive(Debug, thiserror::Error)]
pub enum PastError {
    /// Neither a snapshot nor the log reaches back so far.
    #[error("entry {index} is gone: this member reaches back to entry {oldest}")]
    Gone {
        /// The entry that was asked for.
        index: u64,
        /// The oldest one after which a state can still be made.
        oldest: u64,
    },
    /// A file or an entry cannot be read.
    #[error("the past cannot be read: {0}")]
    Unreadable(String),
}

/// Where a replay can begin.
#[derive(Debug)]
pub struct Reach {
    /// The log has every entry after this index.
    pub floor: u64,
    /// The indexes of the snapshots that the log continues, and 0 if it is whole.
    pub bases: Vec<u64>,
}

/// An entry of the log, as far as a machine needs it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedEntry {
    /// The stamp is 0 without a body.
    pub meta: EntryMeta,
    /// An earlier index, and the proposer's witness there.
    pub attested: Option<(u64, [u8; 16])>,
    /// None: it began a term or changed the members.
    pub body: Option<Bytes>,
}

impl AppliedEntry {
    fn of(entry: &Entry) -> Result<Self, PastError> {
        let Position { index, term } = Position::of(&entry.log_id);
        let meta = EntryMeta { index, term, stamp_ms: 0 };
        let Payload::Normal(Body(bytes)) = &entry.payload else {
            return Ok(Self { meta, attested: None, body: None });
        };
        let Proposal { stamp_ms, attest, body } =
            Proposal::decode(bytes).map_err(|error| PastError::Unreadable(error.to_string()))?;
        let attested = attest.map(|it| (it.index, it.witness));
        Ok(Self { meta: EntryMeta { stamp_ms, ..meta }, attested, body: Some(body) })
    }
}

/// See `Handle::entries`.
pub(crate) async fn entries(
    replica: &Replica,
    first: u64,
    last: u64,
) -> Result<Vec<AppliedEntry>, PastError> {
    // They have no share of the budget, and the continuous backup holds them three times over.
    let bytes_max = CHUNK_BYTES_MAX.min(replica.options.budget.buffer_bytes() / 8);
    let read = replica.log.read(first, last.saturating_add(1), bytes_max).await;
    let oldest = replica.log.first();
    match read {
        Ok(entries) if entries.first().is_some_and(|entry| entry.log_id.index == first) => {
            let decode = move || entries.iter().map(AppliedEntry::of).collect();
            let decoded = host::spawn_blocking(decode).await;
            decoded.map_err(|error| PastError::Unreadable(error.to_string()))?
        }
        _ if first < oldest => Err(PastError::Gone { index: first, oldest }),
        Ok(_) => Err(PastError::Unreadable(format!("entry {first} is missing"))),
        Err(error) => Err(PastError::Unreadable(error.to_string())),
    }
}

pub(crate) fn reach(replica: &Replica) -> Reach {
    let (first, mut bases) = (replica.log.first(), replica.snapshots.indexes());
    let floor = first.saturating_sub(1);
    bases.retain(|index| *index >= floor);
    bases.extend((first == 0).then_some(0));
    Reach { floor, bases }
}

/// Brings `past` to what this member had after the entry at `index`, or to an earlier part of that
/// entry, where it refuses what is later.
pub(crate) async fn replay<R: Replay>(
    replica: &Replica,
    past: R,
    index: u64,
) -> Result<R, PastError> {
    let first = replica.log.first();
    let dir = replica.snapshots.dir().to_owned();
    let unreadable = |error: String| PastError::Unreadable(error);
    let begun = background::run("raft-past", move || begin(&dir, past, first, index)).await;
    let (past, next) = begun.map_err(|error| unreadable(error.to_string()))??;
    apply(replica, past, next, index).await
}

/// Applies the entries from `next` to `index`.
pub(crate) async fn apply<R: Replay>(
    replica: &Replica,
    mut past: R,
    mut next: u64,
    index: u64,
) -> Result<R, PastError> {
    let unreadable = PastError::Unreadable;
    while next <= index {
        let entries = entries(replica, next, index).await?;
        next = entries.last().map_or(index, |last| last.meta.index).saturating_add(1);
        let applied = background::run("raft-past", move || {
            for AppliedEntry { meta, body, .. } in &entries {
                let Some(body) = body else { continue };
                past.apply(meta, body).map_err(|fault| fault.to_string())?;
            }
            Ok(past)
        })
        .await
        .map_err(|error| unreadable(error.to_string()))?;
        past = applied.map_err(unreadable)?;
    }
    Ok(past)
}

/// Restores the newest snapshot that is not too late; with the entry that follows it.
fn begin<R: Replay>(
    dir: &std::path::Path,
    mut past: R,
    first: u64,
    index: u64,
) -> Result<(R, u64), PastError> {
    let unreadable = |error: String| PastError::Unreadable(error);
    let paths = SnapshotStore::paths(dir).map_err(|error| unreadable(error.to_string()))?;
    let mut oldest = first;
    for path in paths {
        // As at a start, an older one may do in place of one that is damaged.
        let Ok(file) = SnapshotFile::open(&path) else { continue };
        let at = file.info.index;
        if at.saturating_add(1) < first {
            break;
        }
        oldest = at;
        if at > index {
            continue;
        }
        let mut sections = file.sections().map_err(|error| unreadable(error.to_string()))?;
        if past.restore(&mut sections).map_err(|error| unreadable(error.to_string()))? {
            return Ok((past, at.saturating_add(1)));
        }
    }
    // A log from which nothing was purged begins with nothing.
    if first == 0 { Ok((past, 0)) } else { Err(PastError::Gone { index, oldest }) }
}
