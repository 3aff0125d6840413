//! Opaque bytes in records: a length and the bytes as they are, in one step instead of one per
//! byte. The encoding is that of a list of numbers below 256.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::borrow::Borrow;
use core::fmt;
use core::ops::Deref;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Bytes that nobody here looks into. A clone shares them.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Octets(Arc<[u8]>);

impl From<&[u8]> for Octets {
    fn from(bytes: &[u8]) -> Self {
        Self(Arc::from(bytes))
    }
}

impl From<Vec<u8>> for Octets {
    fn from(bytes: Vec<u8>) -> Self {
        Self(Arc::from(bytes))
    }
}

impl Deref for Octets {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl Borrow<[u8]> for Octets {
    fn borrow(&self) -> &[u8] {
        &self.0
    }
}

/// Characters that people are shown.
const SHOWN_MAX: usize = 64;

/// As text for people: what is not printable is escaped, and what is long is cut in the middle,
/// since keys under one prefix differ at their end.
impl fmt::Display for Octets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Apply names the key of each put, and nearly all are short and plain.
        let is_plain =
            |byte: &u8| matches!(byte, b' '..=b'~') & !matches!(byte, b'"' | b'\'' | b'\\');
        if self.len() <= 2 * SHOWN_MAX
            && self.iter().fold(true, |all, byte| all & is_plain(byte))
            && let Ok(text) = str::from_utf8(self)
        {
            return f.write_str(text);
        }
        let (start, rest) = self.0.split_at(fitting(self.0.iter()));
        let (left_out, end) = rest.split_at(rest.len().saturating_sub(fitting(rest.iter().rev())));
        let (start, end) = (start.escape_ascii(), end.escape_ascii());
        if left_out.is_empty() {
            return write!(f, "{start}{end}");
        }
        write!(f, "{start}...{end} ({} bytes)", self.0.len())
    }
}

/// How many of these bytes are shown.
fn fitting<'a>(bytes: impl Iterator<Item = &'a u8>) -> usize {
    let mut width = 0_usize;
    let fits = |byte: &&u8| {
        width = width.saturating_add(core::ascii::escape_default(**byte).len());
        width <= SHOWN_MAX
    };
    bytes.take_while(fits).count()
}

impl fmt::Debug for Octets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "b\"{}\"", self.0.escape_ascii())
    }
}

impl Serialize for Octets {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Octets {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        <&[u8]>::deserialize(deserializer).map(Self::from)
    }
}

pub(crate) fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    // Borrowed: for a buffer, bincode reserves the claimed length before it reads a byte.
    <&[u8]>::deserialize(deserializer).map(Vec::from)
}
