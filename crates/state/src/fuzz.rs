//! Sound envelopes around any bytes, so that checksums do not keep a fuzzer from the decoders.
//! Called by `tests/fuzz` only.

use alloc::vec::Vec;

use crate::codec::{Kind, seal};

/// The payload as the body of a log entry.
#[must_use]
pub fn batch(payload: &[u8]) -> Vec<u8> {
    seal(Kind::Batch, |out| out.extend_from_slice(payload))
}

/// The payload as an event record.
#[must_use]
pub fn record(payload: &[u8]) -> Vec<u8> {
    seal(Kind::Record, |out| out.extend_from_slice(payload))
}

/// The payload as a section of a snapshot.
#[must_use]
pub fn section(payload: &[u8]) -> Vec<u8> {
    seal(Kind::Section, |out| out.extend_from_slice(payload))
}
