//! Canonical encoding of what is stored or sent: an envelope with magic, kind, version, length and
//! checksum around bincode (standard, limited). Never panics on hostile bytes; refuses what it does
//! not know. Called by the log (batches), event files (records) and snapshots (sections).

use alloc::string::{String, ToString};
use alloc::vec::Vec;

use bincode::config;
use bincode::enc::write::Writer;
use bincode::error::EncodeError;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::command::Request;
use crate::epoch::Revision;
use crate::event::EventRecord;
use crate::limits;

/// Version of every encoding in this module; raised when a type it covers changes.
pub const FORMAT: u16 = 1;

const MAGIC: [u8; 4] = *b"QRMS";
const HEAD_BYTES: usize = 12;
const ENVELOPE_BYTES: usize = HEAD_BYTES + 4;
const UNENCODED: [u8; 16] = [u8::MAX; 16];
pub(crate) const SHORT_BYTES: usize = 512;

/// What an envelope holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[doc(hidden)]
pub enum Kind {
    /// Requests of one log entry.
    Batch,
    /// Events of one accepted command.
    Record,
    /// Part of a snapshot.
    Section,
}

impl Kind {
    const fn tag(self) -> u8 {
        match self {
            Self::Batch => 1,
            Self::Record => 2,
            Self::Section => 3,
        }
    }

    const fn bytes_max(self) -> usize {
        match self {
            Self::Batch => limits::BATCH_BYTES_MAX,
            Self::Record => limits::RECORD_BYTES_MAX,
            Self::Section => limits::SECTION_BYTES_MAX,
        }
    }
}

/// Why bytes are not what they should be.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// Too short, or no envelope of ours.
    #[error("not an envelope of this program ({bytes} bytes)")]
    NotOurs {
        /// How many bytes there were.
        bytes: usize,
    },
    /// An envelope of another kind.
    #[error("an envelope of kind {found} where kind {wanted} is expected")]
    Kind { wanted: u8, found: u8 },
    /// Written by a newer program.
    #[error("format {found} is not known; this program knows up to {known}")]
    Version {
        found: u16,
        /// The newest known.
        known: u16,
    },
    /// Flags that this program does not know.
    #[error("flags {found:#04x} are not known")]
    Flags { found: u8 },
    /// Length does not fit the bytes, or is beyond the bound of its kind.
    #[error("length {claimed} with {found} bytes present; at most {max} are allowed")]
    Length {
        /// By the head.
        claimed: u64,
        found: usize,
        max: usize,
    },
    /// The checksum does not fit.
    #[error("checksum {found:#010x} instead of {wanted:#010x}: the bytes are damaged")]
    Checksum {
        /// By the envelope.
        wanted: u32,
        found: u32,
    },
    /// The payload is not of the expected type.
    #[error("the payload does not decode: {problem}")]
    Payload {
        /// In the words of the decoder.
        problem: String,
    },
    /// Bytes after the payload.
    #[error("{bytes} bytes after the payload")]
    Trailing { bytes: usize },
    /// A state that does not fit into the memory of its reader.
    #[error(transparent)]
    Memory(#[from] crate::keys::memory::Shortage),
    /// Well encoded, but not a state: an order, a count, a digest or an invariant does not hold.
    #[error("not a state: {problem}")]
    NotAState { problem: String },
}

struct Sink<'a>(&'a mut Vec<u8>);

impl Writer for Sink<'_> {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> Result<(), EncodeError> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }
}

/// Appends the canonical encoding. Our types have no form that does not encode, and memory takes
/// any bytes: should it fail after all, a mark that decodes to nothing follows, the same on every
/// replica.
#[doc(hidden)]
pub fn append<T: Serialize + ?Sized>(out: &mut Vec<u8>, value: &T) {
    if bincode::serde::encode_into_writer(value, Sink(out), config::standard()).is_err() {
        out.extend_from_slice(&UNENCODED);
    }
}

/// Lends the canonical encoding. Nearly every record fits on the stack.
pub(crate) fn with_encoded<R>(value: &impl Serialize, read: impl FnOnce(&[u8]) -> R) -> R {
    let (mut short, mut long) = ([0; SHORT_BYTES], Vec::new());
    let whole = encode_or_spill(value, &mut short, &mut |piece| {
        long.reserve(piece.len().saturating_add(SHORT_BYTES));
        long.extend_from_slice(piece);
    });
    read(whole.unwrap_or(&long))
}

/// The canonical encoding, if it fits into `short`. Otherwise `long` gets all of it, in pieces.
pub(crate) fn encode_or_spill<'a, T: Serialize + ?Sized>(
    value: &T,
    short: &'a mut [u8; SHORT_BYTES],
    long: &mut dyn FnMut(&[u8]),
) -> Option<&'a [u8]> {
    let mut sink = Scratch { short, length: 0, long };
    if bincode::serde::encode_into_writer(value, &mut sink, config::standard()).is_err() {
        let _never_fails = sink.write(&UNENCODED);
    }
    let length = sink.length;
    short.get(..length)
}

/// All bytes move to `long` once they do not fit into `short`.
struct Scratch<'a> {
    short: &'a mut [u8; SHORT_BYTES],
    length: usize,
    long: &'a mut dyn FnMut(&[u8]),
}

impl Scratch<'_> {
    #[cold]
    fn spill(&mut self, bytes: &[u8]) {
        if let Some(written) = self.short.get(..self.length) {
            (self.long)(written);
        }
        (self.long)(bytes);
    }
}

impl Writer for Scratch<'_> {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> Result<(), EncodeError> {
        let end = self.length.saturating_add(bytes.len());
        match self.short.get_mut(self.length..end) {
            Some(room) => room.copy_from_slice(bytes),
            None => self.spill(bytes),
        }
        self.length = end;
        Ok(())
    }
}

/// Decodes a value at the start of `bytes`; returns it with the number of bytes read.
#[doc(hidden)]
pub fn take<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, usize), CodecError> {
    // Nothing is longer than the longest payload; what claims to be is refused before it is
    // allocated.
    let limited = config::standard().with_limit::<{ limits::RECORD_BYTES_MAX }>();
    bincode::serde::decode_from_slice(bytes, limited)
        .map_err(|error| CodecError::Payload { problem: error.to_string() })
}

/// Puts an envelope around what `fill` appends.
#[doc(hidden)]
pub fn seal(kind: Kind, fill: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut out = Vec::with_capacity(512);
    out.resize(ENVELOPE_BYTES, 0);
    fill(&mut out);
    let payload = out.get(ENVELOPE_BYTES..).unwrap_or_default();
    let length = u32::try_from(payload.len()).unwrap_or(u32::MAX);
    let [version_low, version_high] = FORMAT.to_le_bytes();
    let [a, b, c, d] = length.to_le_bytes();
    let [m0, m1, m2, m3] = MAGIC;
    let head = [m0, m1, m2, m3, kind.tag(), version_low, version_high, 0, a, b, c, d];
    let check = crc32c(&[&head, payload]);
    for (place, byte) in out.iter_mut().zip(head.into_iter().chain(check.to_le_bytes())) {
        *place = byte;
    }
    out
}

/// Checks the envelope and returns the payload.
#[doc(hidden)]
pub fn open(kind: Kind, bytes: &[u8]) -> Result<&[u8], CodecError> {
    let not_ours = || CodecError::NotOurs { bytes: bytes.len() };
    let (head, rest) = bytes.split_at_checked(HEAD_BYTES).ok_or_else(not_ours)?;
    let (check, payload) = rest.split_first_chunk::<4>().ok_or_else(not_ours)?;
    let &[m0, m1, m2, m3, tag, version_low, version_high, flags, a, b, c, d] = head else {
        return Err(not_ours());
    };
    if [m0, m1, m2, m3] != MAGIC {
        return Err(not_ours());
    }
    let version = u16::from_le_bytes([version_low, version_high]);
    if version != FORMAT {
        return Err(CodecError::Version { found: version, known: FORMAT });
    }
    if tag != kind.tag() {
        return Err(CodecError::Kind { wanted: kind.tag(), found: tag });
    }
    if flags != 0 {
        return Err(CodecError::Flags { found: flags });
    }
    let claimed = u64::from(u32::from_le_bytes([a, b, c, d]));
    let max = kind.bytes_max();
    if payload.len() > max || u64::try_from(payload.len()) != Ok(claimed) {
        return Err(CodecError::Length { claimed, found: payload.len(), max });
    }
    let (wanted, found) = (u32::from_le_bytes(*check), crc32c(&[head, payload]));
    if wanted != found {
        return Err(CodecError::Checksum { wanted, found });
    }
    Ok(payload)
}

fn decode<T: DeserializeOwned>(kind: Kind, bytes: &[u8]) -> Result<T, CodecError> {
    let payload = open(kind, bytes)?;
    let (value, read) = take(payload)?;
    match payload.len().saturating_sub(read) {
        0 => Ok(value),
        bytes => Err(CodecError::Trailing { bytes }),
    }
}

/// The body of one log entry. The caller keeps the sum below [`limits::BATCH_BYTES_MAX`]: a longer
/// body is refused by [`decode_batch`].
#[must_use]
pub fn encode_batch(requests: &[Request]) -> Vec<u8> {
    seal(Kind::Batch, |out| append(out, requests))
}

/// Requests that are encoded, to share a log entry with others.
#[derive(Debug)]
pub struct BatchPart {
    count: usize,
    encoded: Vec<u8>,
}

impl BatchPart {
    /// Encodes the requests.
    #[must_use]
    pub fn new(requests: &[Request]) -> Self {
        let mut encoded = Vec::with_capacity(SHORT_BYTES);
        requests.iter().for_each(|request| append(&mut encoded, request));
        Self { count: requests.len(), encoded }
    }

    /// How many requests it has.
    #[must_use]
    pub const fn count(&self) -> usize {
        self.count
    }

    /// What they take in an entry.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.encoded.len()
    }

    /// What [`encode_batch`] makes of all their requests.
    #[must_use]
    pub fn join(parts: &[Self]) -> Vec<u8> {
        let total = |of: fn(&Self) -> usize| parts.iter().map(of).fold(0, usize::saturating_add);
        seal(Kind::Batch, |out| {
            append(out, &total(Self::count));
            out.reserve(total(Self::bytes));
            parts.iter().for_each(|part| out.extend_from_slice(&part.encoded));
        })
    }
}

/// The requests of one log entry.
///
/// # Errors
/// [`CodecError`] if the bytes are damaged, of another kind or version, or if anything follows.
pub fn decode_batch(bytes: &[u8]) -> Result<Vec<Request>, CodecError> {
    decode(Kind::Batch, bytes)
}

/// An event record for files and streams.
#[must_use]
pub fn encode_record(record: &EventRecord) -> Vec<u8> {
    seal(Kind::Record, |out| append(out, record))
}

/// Whether these bytes are an event record as it was written, told without decoding it.
#[must_use]
pub fn is_record(bytes: &[u8]) -> bool {
    open(Kind::Record, bytes).is_ok()
}

/// The revision of the event record in these bytes, told without decoding the rest.
///
/// # Errors
/// As [`decode_batch`].
pub fn record_revision(bytes: &[u8]) -> Result<Revision, CodecError> {
    take(open(Kind::Record, bytes)?).map(|(revision, _)| revision)
}

/// The event record in these bytes.
///
/// # Errors
/// As [`decode_batch`].
pub fn decode_record(bytes: &[u8]) -> Result<EventRecord, CodecError> {
    decode(Kind::Record, bytes)
}

/// CRC-32C (Castagnoli) of the parts as if they were one.
#[doc(hidden)]
#[must_use]
pub fn crc32c(parts: &[&[u8]]) -> u32 {
    parts.iter().fold(0, |crc, part| crc32c::crc32c_append(crc, part))
}
