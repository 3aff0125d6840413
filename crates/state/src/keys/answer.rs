//! What a command about the key space answers. Outcomes are not stored: these may grow.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::range::{Found, Scan};
use super::record::{Entry, KeyRevision, LeaseId};
use crate::octets::Octets;

/// What a command about the key space answers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeysAnswer {
    /// To a transaction.
    Transaction(TransactionAnswer),
    /// To a grant.
    Granted {
        lease: LeaseId,
        /// Seconds without a renewal after which it ends: not always what was asked for.
        ttl_s: u64,
        /// Where the key space is.
        revision: KeyRevision,
    },
    /// To the rest: where the key space is.
    Done(KeyRevision),
}

/// What a transaction did.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionAnswer {
    /// Whether all compares held.
    pub succeeded: bool,
    /// Where the key space is, this transaction included.
    pub revision: KeyRevision,
    /// One for each operation of the branch taken, in order.
    pub answers: Vec<Answer>,
}

/// What one operation did.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// It read one key.
    Range(RangeAnswer),
    /// It read a range.
    Scan(Box<Scan>),
    /// It wrote; what was there before.
    Put(Option<Pair>),
    /// It deleted these.
    Deleted(Arc<[Pair]>),
    /// It was a transaction.
    Part(TransactionAnswer),
}

/// A key with what it holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pair {
    /// The key.
    pub key: Octets,
    /// Its entry.
    pub entry: Arc<Entry>,
}

impl From<Found<'_>> for Pair {
    fn from((key, entry): Found<'_>) -> Self {
        Self { key: key.clone(), entry: Arc::clone(entry) }
    }
}

/// What was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RangeAnswer {
    /// Where the key space is.
    pub revision: KeyRevision,
    /// In the order asked for.
    pub pairs: Vec<Pair>,
    /// Whether the limit left some out.
    pub more: bool,
    /// How many keys there are in the range.
    pub count: usize,
    /// Whether values are to be left out.
    pub keys_only: bool,
}
