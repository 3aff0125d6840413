//! What can hang in the streaming service of Milvus 2.6 and later without a process being down.

use std::collections::BTreeSet;

use prost::Message;

use crate::values::{milliseconds, read};
use crate::{Milvus, names};

/// Pending, and waiting for acknowledgements.
const UNFINISHED: [u64; 2] = [1, 3];

#[derive(Message)]
struct Broadcast {
    #[prost(uint64, tag = "2")]
    state: u64,
    #[prost(message, repeated, tag = "4")]
    acks: Vec<Ack>,
}

#[derive(Message)]
struct Ack {
    #[prost(uint64, tag = "3")]
    timestamp: u64,
}

#[derive(Message)]
struct LogCheckpoint {
    #[prost(uint64, tag = "2")]
    timestamp: u64,
}

impl<'a> Milvus<'a> {
    /// The DDL that not every channel has acknowledged: its least age, and its id.
    pub(crate) fn pending_broadcasts(&self) -> impl Iterator<Item = (u64, &'a [u8])> {
        self.under(names::BROADCASTS).filter_map(|(id, entry)| {
            let task =
                read(&entry.value).filter(|it: &Broadcast| UNFINISHED.contains(&it.state))?;
            let acked = task.acks.iter().filter_map(|it| milliseconds(it.timestamp));
            let since_ms = acked.chain(self.written_by_ms(entry.created)).min();
            Some((since_ms.map_or(0, |at| self.now.0.saturating_sub(at)), id))
        })
    }

    /// The channels of collections that a streaming node recovers when it opens this one.
    pub(crate) fn recovered_channels(&self, physical: &str) -> BTreeSet<&'a [u8]> {
        let keys = self.under(&format!("{}{physical}/vchannel/", names::LOGS));
        keys.filter_map(|(path, _)| path.split(|byte| *byte == b'/').next()).collect()
    }

    /// Of the position from which it then replays.
    pub(crate) fn replay_age_ms(&self, physical: &str) -> Option<u64> {
        let key = self.key(&format!("{}{physical}/consume-checkpoint", names::LOGS));
        let checkpoint: LogCheckpoint = read(&self.keys.get(&key)?.value)?;
        self.now.0.checked_sub(milliseconds(checkpoint.timestamp)?)
    }
}
