//! Opaque bytes in records: a length and the bytes as they are, in one step instead of one per
//! byte. The encoding is that of a list of numbers below 256.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::borrow::Borrow;
use core::fmt;
use core::ops::Deref;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Bytes that nobody here looks into. A clone shares them.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Octets(Arc<[u8]>);

impl Default for Octets {
    fn default() -> Self {
        Self(Arc::from([]))
    }
}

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

/// As text for people: what is not printable is escaped, and what is long is cut.
impl fmt::Display for Octets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut width = 0_usize;
        let fits = |byte: &&u8| {
            width = width.saturating_add(core::ascii::escape_default(**byte).len());
            width <= SHOWN_MAX
        };
        let shown = self.0.iter().take_while(fits).count();
        write!(f, "{}", self.0.get(..shown).unwrap_or_default().escape_ascii())?;
        if shown < self.0.len() { write!(f, "... ({} bytes)", self.0.len()) } else { Ok(()) }
    }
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

#[cfg(test)]
mod tests {
    use std::string::ToString;

    use super::Octets;

    #[test]
    fn people_see_the_beginning_of_what_is_long() {
        let shown = |bytes: &[u8]| Octets::from(bytes).to_string();
        assert_eq!(shown(b"a\0b"), "a\\x00b");
        assert_eq!(shown(&[b'k'; 64]), "k".repeat(64));
        assert_eq!(shown(&[b'k'; 65]), "k".repeat(64) + "... (65 bytes)");
        assert_eq!(shown(&[0; 1_000]), "\\x00".repeat(16) + "... (1000 bytes)");
    }
}
