//! The bytes of an entry. Entries are shared whole, so a small value needs no counts of its own.

use alloc::boxed::Box;
use core::fmt;
use core::ops::Deref;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::octets::Octets;

/// A longer value is not copied out of its command, or from one version to the next.
pub(super) const OWN_BYTES_MAX: usize = 1_024;

/// Opaque bytes, encoded and shown as [`Octets`] are.
#[derive(Clone, PartialEq, Eq)]
pub struct Value(Kept);

/// The length alone decides which.
#[derive(Clone, PartialEq, Eq)]
enum Kept {
    Own(Box<[u8]>),
    /// Boxed, so that the two need no tag.
    Shared(Box<Octets>),
}

impl Value {
    /// For a command or an event.
    #[must_use]
    pub fn to_octets(&self) -> Octets {
        match &self.0 {
            Kept::Own(bytes) => Octets::from(&**bytes),
            Kept::Shared(bytes) => Octets::clone(bytes),
        }
    }

    fn of(bytes: &[u8], shared: impl FnOnce() -> Octets) -> Self {
        let is_short = bytes.len() <= OWN_BYTES_MAX;
        Self(if is_short { Kept::Own(bytes.into()) } else { Kept::Shared(shared().into()) })
    }
}

impl From<&[u8]> for Value {
    fn from(bytes: &[u8]) -> Self {
        Self::of(bytes, || bytes.into())
    }
}

impl From<Octets> for Value {
    fn from(bytes: Octets) -> Self {
        Self::of(&bytes, || bytes.clone())
    }
}

impl Deref for Value {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match &self.0 {
            Kept::Own(bytes) => bytes,
            Kept::Shared(bytes) => bytes,
        }
    }
}

impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_octets().fmt(f)
    }
}

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self)
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        <&[u8]>::deserialize(deserializer).map(Self::from)
    }
}
