//! A whole state as sections of about 1 MiB, in a fixed order, each in an envelope of its own.
//! Written from a clone off the apply path; the digest is recomputed from all records on the way.
//! Files, checksums of files and transport are not here.

use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::access::User;
use crate::auth;
use crate::channel::{Channel, Dropped};
use crate::codec::{self, CodecError, Kind};
use crate::digest::{Digest, Sum, Table, Witness};
use crate::epoch::{Revision, Timestamp};
use crate::ids::{ChannelName, NodeId, NodeName, RequestId, Text, UserName};
use crate::invariants;
use crate::keys;
use crate::keys::memory::{Memory, Shortage};
use crate::level;
use crate::limits;
use crate::maps::Change;
use crate::node::Node;
use crate::serving::Records;
use crate::serving::tables::{LAST, METADATA, REMOVED, TRENDS, USAGES};
use crate::state::{Mark, Remembered, Scalars, State, Tables};

/// Scalars and witness; the first section.
pub const HEAD: u16 = 1;
/// Sessions by id.
pub const NODES: u16 = 2;
/// Frozen workers by name.
pub const FROZEN: u16 = 3;
/// Channels by name.
pub const CHANNELS: u16 = 4;
/// Removed channels by name.
pub const DROPS: u16 = 5;
/// Remembered requests by id.
pub const REQUESTS: u16 = 6;
/// Counts and digest; the last section.
pub const FOOT: u16 = 7;
/// Policies chosen, by setting.
pub const CHOICES: u16 = 8;
/// Cleaners by name.
pub const CLEANERS: u16 = 9;
/// When things happened of which only the time is remembered.
pub const MARKS: u16 = 10;
/// Users by name; after those of the query side and the key space.
pub const USERS: u16 = 36;
/// The history of the key space by key, with each value once.
pub const LEAN_CHANGES: u16 = 37;
/// The diary of Milvus.
pub const NOTES: u16 = 38;
/// The changes of an undo that is under way, by key.
pub const STAGED_KEYS: u16 = 45;
/// The keys that living collections of Milvus have lost.
pub const LOST_KEYS: u16 = 46;
/// Whether `auth enable` is in force.
pub const AUTH_STATUS: u16 = 47;
/// The etcd roles and password hashes of users, by name.
pub const ACCOUNTS: u16 = 48;
/// etcd roles by name.
pub const ROLES: u16 = 49;
/// Sections with this bit may be skipped by a program that does not know them.
pub const OPTIONAL: u16 = 0x8000;

/// A change of a key, with its places in the history and in the lists that sort it.
const CHANGE_BYTES: usize = 160;

/// The digest kept along the way is not that of the records: a fault of this replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the digest kept is {kept}, that of the records is {recomputed}")]
pub struct DigestMismatch {
    /// Kept by evolve.
    pub kept: Digest,
    /// Of the records written.
    pub recomputed: Digest,
}

#[derive(Serialize, Deserialize)]
struct Head {
    scalars: Scalars,
    witness: Witness,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Counts {
    nodes: u64,
    frozen: u64,
    channels: u64,
    drops: u64,
    requests: u64,
}

#[derive(Serialize, Deserialize)]
struct Foot {
    counts: Counts,
    digest: Digest,
}

/// Takes a section: its kind and its bytes.
pub type Out<'a, E> = dyn FnMut(u16, &[u8]) -> Result<(), E> + 'a;

/// Hands out all sections in order.
///
/// # Errors
/// What `out` returns, or [`DigestMismatch`] before the last section.
pub fn write<E: From<DigestMismatch>>(state: &State, out: &mut Out<'_, E>) -> Result<(), E> {
    let head = Head { scalars: state.scalars().clone(), witness: state.witness() };
    out(HEAD, &codec::seal(Kind::Section, |bytes| codec::append(bytes, &head)))?;
    let mut sum = Sum::at_level(state.level());
    let counts = Counts {
        nodes: table(out, NODES, &mut sum, Table::Nodes, state.node_records())?,
        frozen: table(out, FROZEN, &mut sum, Table::Frozen, state.frozen())?,
        channels: table(out, CHANNELS, &mut sum, Table::Channels, state.channel_records())?,
        drops: table(out, DROPS, &mut sum, Table::Drops, state.drops())?,
        requests: table(out, REQUESTS, &mut sum, Table::Requests, state.requests())?,
    };
    // Younger than the counts of the foot: what is missing here shows in the digest.
    table(out, CHOICES, &mut sum, Table::Choices, state.choice_records())?;
    table(out, CLEANERS, &mut sum, Table::Cleaners, state.cleaners())?;
    table(out, MARKS, &mut sum, Table::Marks, state.mark_records())?;
    state.query().write(out, &mut sum)?;
    state.keys().write(out, &mut sum)?;
    table(out, USERS, &mut sum, Table::Users, state.users())?;
    state.keys().write_last(out, &mut sum)?;
    state.auth().write(out, &mut sum)?;
    let (kept, recomputed) = (state.digest(), sum.with_scalars(state.scalars()));
    if kept != recomputed {
        return Err(DigestMismatch { kept, recomputed }.into());
    }
    let foot = Foot { counts, digest: recomputed };
    out(FOOT, &codec::seal(Kind::Section, |bytes| codec::append(bytes, &foot)))
}

/// Writes one table in as many sections as it needs; none if it is empty. Returns the number of
/// records.
pub(crate) fn table<E, T: Serialize>(
    out: &mut Out<'_, E>,
    kind: u16,
    sum: &mut Sum,
    table: Table,
    records: impl Iterator<Item = T>,
) -> Result<u64, E> {
    let mut records = records.peekable();
    let mut count: u64 = 0;
    while records.peek().is_some() {
        let section = codec::seal(Kind::Section, |bytes| {
            if count > 0 {
                bytes.reserve(limits::SECTION_BYTES_AIM / 8 * 9);
            }
            while bytes.len() < limits::SECTION_BYTES_AIM {
                let Some(record) = records.next() else { break };
                let start = bytes.len();
                codec::append(bytes, &record);
                sum.add_encoded(table, bytes.get(start..).unwrap_or_default());
                count = count.saturating_add(1);
            }
        });
        out(kind, &section)?;
    }
    Ok(count)
}

/// Builds a state from sections.
#[derive(Default)]
pub struct Restore {
    head: Option<Head>,
    foot: Option<Foot>,
    last_kind: Option<u16>,
    /// Of the sections that hold neither keys nor their history.
    other_bytes: usize,
    nodes: Vec<(NodeId, Node)>,
    frozen: Vec<(NodeName, Revision)>,
    channels: Vec<(ChannelName, Channel)>,
    drops: Vec<(ChannelName, Dropped)>,
    requests: Vec<(RequestId, Remembered)>,
    choices: Vec<(Text, Text)>,
    cleaners: Vec<(NodeName, Revision)>,
    marks: Vec<(Mark, Timestamp)>,
    query: Records,
    keys: keys::Records,
    users: Vec<(UserName, User)>,
    auth: auth::Records,
    /// Of the records as they are encoded: there is one encoding, so it is that of the state too.
    sum: Sum,
    memory: Option<Memory>,
    /// What the keys and the history so far take.
    key_bytes: keys::stored::Taken,
}

impl Restore {
    /// Nothing yet.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// The same for a process with so much memory. Of a state that turns out to be too large it
    /// keeps nothing, and only weighs the rest.
    #[must_use]
    pub fn within(memory: Option<Memory>) -> Self {
        Self { memory, ..Self::default() }
    }

    /// The same for a state that shares with these keys all entries that are the same.
    #[must_use]
    pub fn beside(like: &keys::Keys) -> Self {
        let keys = keys::Records { beside: Some(keys::Beside::of(like)), ..Default::default() };
        Self { keys, ..Self::default() }
    }

    /// What [`Self::finish`] allocates for a state [beside](Self::beside) others, in bytes, about.
    #[must_use]
    pub fn finishing_bytes(&self) -> usize {
        let keys::Records { changes, lean_changes, .. } = &self.keys;
        let changes = changes.len().saturating_add(lean_changes.len());
        changes.saturating_mul(CHANGE_BYTES).saturating_add(self.other_bytes.saturating_mul(3))
    }

    /// Takes the next section.
    ///
    /// # Errors
    /// [`CodecError`] if it is damaged, unknown and not optional, or out of order.
    pub fn section(&mut self, kind: u16, bytes: &[u8]) -> Result<(), CodecError> {
        let payload = codec::open(Kind::Section, bytes)?;
        if kind & OPTIONAL != 0 {
            return Ok(());
        }
        if !(HEAD..=LAST).contains(&kind) {
            return Err(not_a_state(format!("section kind {kind} is not known")));
        }
        if let Some(last) = self.last_kind
            && (place(kind) < place(last) || (kind == last && matches!(kind, HEAD | FOOT)))
        {
            return Err(not_a_state(format!("section {kind} after section {last}")));
        }
        if self.head.is_none() && kind != HEAD {
            return Err(not_a_state(format!("section {kind} before the head")));
        }
        self.last_kind = Some(kind);
        if !matches!(kind, keys::stored::ENTRIES | LEAN_CHANGES) {
            self.other_bytes = self.other_bytes.saturating_add(payload.len());
        }
        let sum = &mut self.sum;
        match kind {
            HEAD => *sum = Sum::at_level(self.head.insert(single(payload)?).scalars.level),
            NODES => records(payload, sum, Table::Nodes, &mut self.nodes)?,
            FROZEN => records(payload, sum, Table::Frozen, &mut self.frozen)?,
            CHANNELS => records(payload, sum, Table::Channels, &mut self.channels)?,
            DROPS => records(payload, sum, Table::Drops, &mut self.drops)?,
            REQUESTS => records(payload, sum, Table::Requests, &mut self.requests)?,
            CHOICES => records(payload, sum, Table::Choices, &mut self.choices)?,
            CLEANERS => records(payload, sum, Table::Cleaners, &mut self.cleaners)?,
            MARKS => records(payload, sum, Table::Marks, &mut self.marks)?,
            USERS => records(payload, sum, Table::Users, &mut self.users)?,
            AUTH_STATUS => records(payload, sum, Table::AuthStatus, &mut self.auth.status)?,
            ACCOUNTS => records(payload, sum, Table::Accounts, &mut self.auth.accounts)?,
            ROLES => records(payload, sum, Table::Roles, &mut self.auth.roles)?,
            FOOT => self.foot = Some(single(payload)?),
            _ => {
                let _ = self.query.section(kind, payload, sum)?
                    || self.keys.section(kind, payload, sum, &mut self.key_bytes)?;
            }
        }
        if self.check_memory().is_err() {
            let Self { head, last_kind, sum, memory, key_bytes, .. } = core::mem::take(self);
            *self = Self { head, last_kind, sum, memory, key_bytes, ..Self::default() };
        }
        Ok(())
    }

    fn check_memory(&self) -> Result<(), Shortage> {
        let weight = self.key_bytes.weight.saturating_add(self.sum.weights.total());
        self.memory.map_or(Ok(()), |memory| memory.loads(weight, self.key_bytes.history))
    }

    /// The state, after all sections.
    ///
    /// # Errors
    /// [`CodecError::NotAState`] if something is missing, the digest differs, an invariant does
    /// not hold, or the level is beyond what this program knows. [`CodecError::Memory`] if it does
    /// not fit.
    pub fn finish(mut self) -> Result<State, CodecError> {
        self.check_memory()?;
        self.keys.close();
        let found = self.counts();
        let missing = |what: &str| not_a_state(format!("the {what} is missing"));
        let Foot { counts, digest } = self.foot.ok_or_else(|| missing("foot"))?;
        let Head { scalars, witness } = self.head.ok_or_else(|| missing("head"))?;
        if scalars.level > level::KNOWN {
            let (level, known) = (scalars.level, level::KNOWN);
            return Err(not_a_state(format!("level {level}; this program knows up to {known}")));
        }
        if found != counts {
            return Err(not_a_state(format!("{found:?}, but the foot says {counts:?}")));
        }
        let summed = self.sum.with_scalars(&scalars);
        if summed != digest {
            return Err(not_a_state(format!("digest {summed}, but the foot says {digest}")));
        }
        if !self.keys.fit(scalars.level) {
            return Err(not_a_state("the history does not fit the keys or the level".to_string()));
        }
        let tables = Tables {
            nodes: self.nodes,
            frozen: self.frozen,
            channels: self.channels,
            drops: self.drops,
            requests: self.requests,
            choices: self.choices,
            cleaners: self.cleaners,
            marks: self.marks,
            query: self.query,
            keys: self.keys,
            users: self.users,
            auth: self.auth,
        };
        let state = State::from_summed(scalars, witness, tables, self.sum);
        match invariants::check_records(&state).first() {
            Some(violation) => Err(not_a_state(violation.to_string())),
            None => Ok(state),
        }
    }

    /// The foot that fits the sections so far: a fuzzer cannot guess a digest.
    #[doc(hidden)]
    #[must_use]
    pub fn fitting_foot(&self) -> Option<Vec<u8>> {
        let digest = self.sum.with_scalars(&self.head.as_ref()?.scalars);
        let foot = Foot { counts: self.counts(), digest };
        Some(codec::seal(Kind::Section, |bytes| codec::append(bytes, &foot)))
    }

    fn counts(&self) -> Counts {
        let number = |length: usize| u64::try_from(length).unwrap_or(u64::MAX);
        Counts {
            nodes: number(self.nodes.len()),
            frozen: number(self.frozen.len()),
            channels: number(self.channels.len()),
            drops: number(self.drops.len()),
            requests: number(self.requests.len()),
        }
    }
}

/// Where a section stands: the query side stays together, and the foot is last.
const fn place(kind: u16) -> (u16, u16) {
    match kind {
        FOOT => (u16::MAX, kind),
        METADATA..=TRENDS | REMOVED..=LAST => (USAGES, kind),
        _ => (kind, kind),
    }
}

fn not_a_state(problem: alloc::string::String) -> CodecError {
    CodecError::NotAState { problem }
}

fn single<T: DeserializeOwned>(payload: &[u8]) -> Result<T, CodecError> {
    let (value, read) = codec::take(payload)?;
    match payload.len().saturating_sub(read) {
        0 => Ok(value),
        bytes => Err(CodecError::Trailing { bytes }),
    }
}

/// Decodes records to the end of the section and adds them to the sum; keys must ascend over all
/// sections of a table.
pub(crate) fn records<K: DeserializeOwned + Serialize + Ord, V: DeserializeOwned + Serialize>(
    mut payload: &[u8],
    sum: &mut Sum,
    table: Table,
    into: &mut Vec<(K, V)>,
) -> Result<(), CodecError> {
    while !payload.is_empty() {
        let ((key, value), read) = codec::take::<(K, V)>(payload)?;
        if into.last().is_some_and(|(last, _)| *last >= key) {
            let problem = "records are not in the order of their keys".to_string();
            return Err(CodecError::NotAState { problem });
        }
        sum.weights.count(table, &(&key, &value), Change::Add);
        into.push((key, value));
        let (record, rest) = payload.split_at_checked(read).unwrap_or_default();
        sum.add_encoded(table, record);
        payload = rest;
    }
    Ok(())
}
