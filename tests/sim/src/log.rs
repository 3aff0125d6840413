//! The committed log: what Raft guarantees, as a list. Entries hold encoded batches, as on disk.
//! How an entry gets committed is in `world`; who applies it, in `replica`.

use state::codec;
use state::command::Request;
use state::epoch::{Term, Timestamp};

/// A committed entry.
#[derive(Debug, Clone)]
pub(crate) struct Entry {
    pub(crate) term: Term,
    pub(crate) stamp: Timestamp,
    pub(crate) body: Vec<u8>,
}

/// All committed entries; the index is the position.
#[derive(Debug, Default)]
pub(crate) struct Log {
    entries: Vec<Entry>,
}

impl Log {
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn get(&self, index: usize) -> &Entry {
        &self.entries[index]
    }

    /// Appends a batch; returns its index.
    pub(crate) fn push(&mut self, term: Term, stamp: Timestamp, batch: &[Request]) -> usize {
        let body = codec::encode_batch(batch);
        self.entries.push(Entry { term, stamp, body });
        self.entries.len() - 1
    }
}

impl Entry {
    pub(crate) fn requests(&self) -> Vec<Request> {
        codec::decode_batch(&self.body).expect("what was encoded decodes")
    }
}
