//! What a call that takes long is waiting for, so that a program can tell its user.

use std::fmt;
use std::time::Duration;

use crate::error::Error;

/// People notice a wait from here on.
pub(crate) const NOTICED_AFTER: Duration = Duration::from_secs(1);

/// A call has had no usable answer for a second, and goes on.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum Delay {
    /// A coordinator said why it cannot answer now, or named a leader that is out of reach.
    Refused(Error),
    /// No coordinator could be reached; this is what the last attempt met.
    Unreachable(Error),
    /// These addresses were asked and have not answered yet.
    Silent(Vec<String>),
}

impl fmt::Display for Delay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(error) | Self::Unreachable(error) => error.fmt(f),
            Self::Silent(addresses) => write!(f, "no answer yet from {}", addresses.join(", ")),
        }
    }
}
