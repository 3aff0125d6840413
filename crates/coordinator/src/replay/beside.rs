//! A replay in a running member. It shares with the present keys what is the same, so nobody knows
//! beforehand what it will take: it asks the budget before each step.

use std::sync::{Arc, OnceLock};

use memory::{Budget, Reader, Share, Shortage};
use raft::{EntryMeta, Fault, Replay, RestoreError, SectionReader};
use state::State;
use state::epoch::Revision;
use state::keys::Keys;
use state::snapshot::Restore;

use crate::machine::{applying_bytes, decode};

/// The most that encoded records grow by in memory, and the most that this adds to a step: only
/// small records grow so much, and a step has about a MiB of those.
const GROWTH: usize = 12;
const GROWTH_BYTES_MAX: usize = 8 << 20;
/// The budget is asked once for so many bytes of small steps.
const STEP_BYTES_MIN: u64 = 1 << 20;

/// Why a replay has given up.
#[derive(Debug, Clone, Copy)]
pub enum Stop {
    Short(Shortage),
    /// Its reader was ended.
    Ended,
}

/// What a replay may take.
#[derive(Debug)]
pub struct Allowance {
    pub budget: Budget,
    pub reader: Arc<Reader>,
    /// The error of a replay has only words.
    pub stop: OnceLock<Stop>,
}

/// A state that is brought to a revision and no further.
#[derive(Debug)]
pub struct Beside {
    state: State,
    until: Revision,
    like: Keys,
    allowance: Arc<Allowance>,
    share: Share,
    unspent_bytes: u64,
}

impl Beside {
    /// Begins at `state`, unless a snapshot is restored.
    #[must_use]
    pub fn new(mut state: State, until: Revision, like: Keys, allowance: Arc<Allowance>) -> Self {
        state.share_keys_with(&like);
        Self { state, until, like, allowance, share: Share::default(), unspent_bytes: 0 }
    }

    /// As far as it has come.
    #[must_use]
    pub fn state(&self) -> Arc<State> {
        let mut state = self.state.clone();
        state.share_keys_with(&Keys::default());
        Arc::new(state)
    }

    fn spend(&mut self, bytes: u64) -> Result<(), String> {
        let Allowance { budget, reader, stop } = &*self.allowance;
        let give_up = |why| format!("{:?}", stop.get_or_init(|| why));
        if reader.is_ended() {
            return Err(give_up(Stop::Ended));
        }
        if bytes > self.unspent_bytes {
            reader.note_progress();
            self.share.settle();
            self.unspent_bytes = bytes.max(STEP_BYTES_MIN);
            let share = budget.take_for_job(self.unspent_bytes);
            self.share = share.map_err(|shortage| give_up(Stop::Short(shortage)))?;
        }
        self.unspent_bytes -= bytes;
        Ok(())
    }
}

impl Replay for Beside {
    fn restore(&mut self, sections: &mut dyn SectionReader) -> Result<bool, RestoreError> {
        let refused = |error: state::codec::CodecError| RestoreError::Refused(error.to_string());
        let mut restore = Restore::beside(&self.like);
        while let Some((kind, bytes)) = sections.section()? {
            self.spend(decoded_bytes(&bytes)).map_err(RestoreError::Refused)?;
            restore.section(kind, &bytes).map_err(refused)?;
        }
        self.spend(wide(restore.finishing_bytes())).map_err(RestoreError::Refused)?;
        let state = restore.finish().map_err(refused)?;
        let fits = state.revision() <= self.until;
        if fits {
            self.state = state;
            self.state.share_keys_with(&self.like);
        }
        Ok(fits)
    }

    fn apply(&mut self, meta: &EntryMeta, body: &[u8]) -> Result<(), Fault> {
        let stopped = |detail| Fault::Entry { index: meta.index, detail };
        self.spend(decoded_bytes(body)).map_err(stopped)?;
        let (context, batch) = decode(meta, body)?;
        for request in &batch {
            if self.state.revision() >= self.until {
                break;
            }
            let bytes = applying_bytes(&self.state, &request.command);
            self.spend(bytes).map_err(stopped)?;
            self.state.apply(&context, request);
        }
        Ok(())
    }

    fn witness(&self) -> Option<[u8; 16]> {
        (self.state.revision() < self.until).then(|| self.state.witness().0)
    }
}

fn decoded_bytes(encoded: &[u8]) -> u64 {
    wide(encoded.len().saturating_add(encoded.len().saturating_mul(GROWTH).min(GROWTH_BYTES_MAX)))
}

fn wide(bytes: usize) -> u64 {
    u64::try_from(bytes).unwrap_or(u64::MAX)
}
