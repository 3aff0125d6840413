//! Why something that an operator has asked for cannot be done. Libraries return it, and the
//! command line turns it into an exit code and a line on standard error.

use alloc::string::String;
use alloc::vec::Vec;

/// The class of an unsuccessful end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Code {
    Failed,
    Usage,
    NotFound,
    Conflict,
    Unavailable,
    Unhealthy,
    Integrity,
    Denied,
    Changes,
}

/// An error with its class.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    pub code: Code,
    /// One line.
    pub reason: String,
}

impl Problem {
    pub fn new(code: Code, reason: impl Into<String>) -> Self {
        Self { code, reason: Vec::from_iter(reason.into().split_whitespace()).join(" ") }
    }

    pub fn usage(reason: impl Into<String>) -> Self {
        Self::new(Code::Usage, reason)
    }
}
