//! Whether a batch is little work, told before it is applied. No outcome depends on that.

use crate::command::{Command, Request};
use crate::epoch::Timestamp;
use crate::keys::command::{KeyRange, KeysCommand, Operation, Transaction};
use crate::keys::{INDEXED_BYTES, Keys, Retention, size};
use crate::state::State;

/// The most that a quick batch handles, and the most that it pushes out of the history. Each step
/// counts as a change does, so these are about 125 puts of 350 bytes.
const BYTES_MAX: u64 = 128 * 1024;

impl State {
    /// Whether applying all of these at this log time surely takes no more than a few
    /// milliseconds. Costs a search for each key.
    #[must_use]
    pub fn is_quick(&self, now: Timestamp, batch: &[Request]) -> bool {
        let mut work = Work { keys: self.keys(), changes: 0, bytes: 0 };
        // Any write may have to discard an abandoned undo.
        if self.keys().staged_undo().is_some()
            || !batch.iter().all(|request| work.request(self, request))
        {
            return false;
        }
        work.changes == 0
            || Retention::of(self)
                .displaced(self.keys(), now, (work.changes, work.bytes))
                .try_fold(BYTES_MAX, u64::checked_sub)
                .is_some()
    }
}

/// Upper bounds for a batch. Each method adds to them, and says whether it is still quick.
struct Work<'a> {
    keys: &'a Keys,
    changes: usize,
    bytes: u64,
}

impl Work<'_> {
    fn request(&mut self, state: &State, request: &Request) -> bool {
        match &request.command {
            Command::Checked(checked) => {
                state.rights(&checked.by).is_ok_and(|rights| rights.are_simple())
                    && matches!(&checked.command, KeysCommand::Transact(it) if self.transaction(it))
            }
            Command::Keys(KeysCommand::Transact(transaction)) => self.transaction(transaction),
            Command::CommitMeta { positions, .. } => self.step(&[positions]),
            Command::Keys(KeysCommand::Grant { .. }) | Command::Tick => self.step(&[]),
            Command::Keys(
                KeysCommand::Revoke { .. }
                | KeysCommand::Compact { .. }
                | KeysCommand::LeasesObserved { .. }
                | KeysCommand::ExpireLeases { .. }
                | KeysCommand::Hold { .. }
                | KeysCommand::GiveUp { .. }
                | KeysCommand::SetAlarm { .. }
                | KeysCommand::Import(_)
                | KeysCommand::AllowNewMilvusAt { .. }
                | KeysCommand::AllowNewMilvus { .. }
                | KeysCommand::Undo { .. }
                | KeysCommand::AcceptLoss { .. }
                | KeysCommand::MilvusObserved { .. },
            )
            | Command::LeaderStart { .. }
            | Command::RegisterSession(_)
            | Command::SessionsObserved { .. }
            | Command::SetStopping { .. }
            | Command::UnsetStopping { .. }
            | Command::Revoke { .. }
            | Command::ExpireSession { .. }
            | Command::WatchChannels(_)
            | Command::MarkDropped { .. }
            | Command::RemoveChannel { .. }
            | Command::Release { .. }
            | Command::NodeAck(_)
            | Command::OpTimeout { .. }
            | Command::ExtendDeadline { .. }
            | Command::EffectDone { .. }
            | Command::Place(_)
            | Command::Freeze { .. }
            | Command::Thaw { .. }
            | Command::SetPolicy { .. }
            | Command::SetLevel { .. }
            | Command::RegisterCleaner { .. }
            | Command::DeregisterCleaner { .. }
            | Command::Query(_)
            | Command::Balance(_)
            | Command::Access(_)
            | Command::RecordOutage { .. }
            | Command::SetClock { .. }
            | Command::NodeExited { .. } => false,
        }
    }

    fn transaction(&mut self, transaction: &Transaction) -> bool {
        let mut compares = transaction.parts.iter().flat_map(|part| &part.compares);
        compares.all(|compare| self.range(&compare.keys))
            && (transaction.operations().next().is_some() || self.step(&[]))
            && transaction.operations().all(|operation| self.operation(operation))
    }

    fn operation(&mut self, operation: &Operation) -> bool {
        let writes = matches!(operation, Operation::Put(_) | Operation::Delete { .. });
        self.changes = self.changes.saturating_add(writes.into());
        match operation {
            Operation::Range(query) => self.range(&query.keys),
            Operation::Delete { keys } => self.range(keys),
            // The value that a put keeps may be one that this batch has written.
            Operation::Put(put) => put.value.as_ref().is_some_and(|new| self.key(&put.key, new)),
            Operation::Part(_) => self.step(&[]),
        }
    }

    fn range(&mut self, keys: &KeyRange) -> bool {
        keys.is_one() && self.key(&keys.key, &[])
    }

    fn key(&mut self, key: &[u8], new: &[u8]) -> bool {
        self.step(&[key, new, self.keys.get(key).map_or(&[], |old| &old.value)])
    }

    fn step(&mut self, parts: &[&[u8]]) -> bool {
        self.bytes = self.bytes.saturating_add(size(parts)).saturating_add(INDEXED_BYTES);
        self.bytes <= BYTES_MAX
    }
}
