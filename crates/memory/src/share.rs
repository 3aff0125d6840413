//! Bytes that count against the budget for as long as their owner keeps them.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;

use crate::account::Line;
use crate::{Budget, KIB, MIB, narrow};

/// Each has a bound of its own, and a call takes them in this order, so that none waits for
/// itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    Connections,
    /// Calls that stay open, and their watches.
    Streams,
    /// Calls that end soon, and messages as they arrive.
    Requests,
    /// What is made of a request.
    Decoding,
    Sorting,
    /// Encoded, and not yet written to the connection.
    Answers,
    /// The same as JSON.
    Text,
    /// Long work that belongs to no connection, such as a past state.
    Jobs,
}

impl Purpose {
    /// They last, so they are allocated long before they are given back.
    pub(crate) const LASTING: [Self; 2] = [Self::Connections, Self::Streams];
    pub(crate) const PASSING: [Self; 6] =
        [Self::Requests, Self::Decoding, Self::Sorting, Self::Answers, Self::Text, Self::Jobs];
    /// What only the end of a connection takes from a caller that stands still.
    pub(crate) const STUCK: [Self; 4] =
        [Self::Connections, Self::Streams, Self::Answers, Self::Text];

    /// The most that all callers together may hold.
    pub(crate) fn bound(self, limit: usize) -> usize {
        match self {
            Self::Connections | Self::Streams => limit / 2,
            Self::Requests => (limit / 8).min(256 * MIB),
            Self::Decoding | Self::Sorting | Self::Answers | Self::Text => {
                (limit / 32).min(128 * MIB)
            }
            Self::Jobs => usize::MAX,
        }
    }

    /// What a process needs in order to keep its session, and `health` in order to answer.
    pub(crate) const fn vital(self) -> usize {
        if matches!(self, Self::Connections) { 256 * KIB } else { 64 * KIB }
    }

    const fn words(self) -> &'static str {
        match self {
            Self::Connections => "connections",
            Self::Streams => "streams and watches",
            Self::Requests | Self::Decoding => "requests",
            Self::Sorting => "sorting",
            Self::Answers | Self::Text => "unsent answers",
            Self::Jobs => "this work",
        }
    }
}

/// Bytes that are held, by purpose.
#[derive(Debug, Default)]
pub(crate) struct Ledger([AtomicUsize; 8]);

impl Ledger {
    const fn cell(&self, purpose: Purpose) -> &AtomicUsize {
        let [connections, streams, requests, decoding, sorting, answers, text, jobs] = &self.0;
        match purpose {
            Purpose::Connections => connections,
            Purpose::Streams => streams,
            Purpose::Requests => requests,
            Purpose::Decoding => decoding,
            Purpose::Sorting => sorting,
            Purpose::Answers => answers,
            Purpose::Text => text,
            Purpose::Jobs => jobs,
        }
    }

    pub(crate) fn of(&self, purposes: &[Purpose]) -> usize {
        purposes.iter().map(|it| self.cell(*it).load(Ordering::Relaxed)).sum()
    }

    /// Returns what is held afterwards.
    pub(crate) fn add(&self, purpose: Purpose, bytes: usize) -> usize {
        self.cell(purpose).fetch_add(bytes, Ordering::Relaxed) + bytes
    }

    pub(crate) fn remove(&self, purpose: Purpose, bytes: usize) {
        self.cell(purpose).fetch_sub(bytes, Ordering::Relaxed);
    }
}

#[derive(Debug, Default, Clone)]
pub(crate) enum Owner {
    #[default]
    Nobody,
    Job(Budget),
    /// With whether a session depends on it.
    Connection(Arc<Line>, Purpose, bool),
}

/// Given back when it is dropped. The default belongs to no budget, and can always grow.
#[derive(Debug, Default)]
#[must_use]
pub struct Share {
    pub(crate) owner: Owner,
    pub(crate) bytes: usize,
}

impl Share {
    /// No machine has this much, and sums of it do not overflow.
    const BYTES_MAX: usize = usize::MAX >> 16;

    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// A share of nothing, for the same owner and purpose.
    pub fn another(&self) -> Self {
        Self { owner: self.owner.clone(), bytes: 0 }
    }

    /// Takes so many bytes more.
    ///
    /// # Errors
    /// When there is no room for them; it keeps what it had.
    pub fn grow(&mut self, bytes: u64) -> Result<(), Shortage> {
        self.resize(self.bytes.saturating_add(narrow(bytes)))
    }

    /// Takes or gives back the difference.
    ///
    /// # Errors
    /// As [`Self::grow`].
    pub fn resize(&mut self, bytes: usize) -> Result<(), Shortage> {
        let (before, bytes) = (self.bytes, bytes.min(Self::BYTES_MAX));
        self.set(bytes);
        if bytes <= before {
            return Ok(());
        }
        let judged = match &self.owner {
            Owner::Nobody => Ok(()),
            Owner::Job(budget) => budget.judge_job(bytes),
            Owner::Connection(line, purpose, is_vital) => line.judge(*purpose, bytes, *is_vital),
        };
        judged.inspect_err(|_| self.set(before))
    }

    /// The memory is allocated now, so the measurement of the process has it.
    pub fn settle(&mut self) {
        self.set(0);
    }

    /// The same bytes, which keep this share for as long as any part of them lives.
    pub fn with(self, bytes: impl AsRef<[u8]> + Send + 'static) -> Bytes {
        struct Counted<T> {
            bytes: T,
            _share: Share,
        }
        impl<T: AsRef<[u8]>> AsRef<[u8]> for Counted<T> {
            fn as_ref(&self) -> &[u8] {
                self.bytes.as_ref()
            }
        }
        Bytes::from_owner(Counted { bytes, _share: self })
    }

    /// Counts first, so that two who ask at once do not both get the last of the room.
    pub(crate) fn set(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.bytes, bytes);
        let count = |ledger: &Ledger, purpose: Purpose| match bytes.checked_sub(before) {
            Some(more) => _ = ledger.add(purpose, more),
            None => ledger.remove(purpose, before - bytes),
        };
        match &self.owner {
            _ if bytes == before => {}
            Owner::Nobody => {}
            Owner::Job(budget) => count(&budget.0.held, Purpose::Jobs),
            Owner::Connection(line, purpose, _) => {
                line.ledgers().into_iter().for_each(|ledger| count(ledger, *purpose));
            }
        }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        let had = self.bytes > 0;
        self.set(0);
        if let Owner::Connection(line, Purpose::Answers | Purpose::Text, _) = &self.owner
            && had
        {
            line.sent.notify_one();
        }
    }
}

/// Why there is no share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shortage {
    pub(crate) purpose: Purpose,
    pub(crate) wanted: usize,
    /// By all callers, for this purpose.
    pub(crate) held: usize,
    pub(crate) used: usize,
    pub(crate) limit: usize,
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [wanted, held] = [self.wanted, self.held].map(|it| it.div_ceil(MIB));
        let (used, limit, words) = (self.used / MIB, self.limit / MIB, self.purpose.words());
        write!(f, "too little memory for {words}")?;
        if self.purpose == Purpose::Jobs {
            write!(f, ", which needs {wanted} MiB: this member uses {used} of its {limit} MiB")
        } else {
            write!(f, ": callers hold {held} MiB, and this member uses {used} of its {limit} MiB")
        }
    }
}

impl std::error::Error for Shortage {}
