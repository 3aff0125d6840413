//! How a command ends: exit codes and the one line of reason on standard error. Made by every
//! command, turned into the exit of the process by the binary.

use std::process::ExitCode;

use remedy::{Code, Problem};

/// Shown at the end of `--help`.
pub const EXIT_CODES: &str = "\
Exit codes:
  0  ok
  1  failed
  2  usage: a flag, argument or configuration value is wrong
  3  not found
  4  precondition not met, or conflict
  5  unavailable, or timeout
  6  unhealthy
  7  integrity: something acknowledged is lost, or members differ
  8  not allowed: the caller is unknown, or lacks the role
 10  `balance plan --detailed-exitcode`: there is something to do
The reason is the last line on standard error.";

/// An unsuccessful end, or one that nobody listens to any more.
#[derive(Debug, PartialEq, Eq)]
pub enum Failure {
    /// Ends with that code; the reason is one line.
    Because(Code, String),
    /// Nobody reads standard output any more.
    Unread,
}

impl From<std::convert::Infallible> for Failure {
    fn from(never: std::convert::Infallible) -> Self {
        match never {}
    }
}

impl From<Problem> for Failure {
    fn from(Problem { code, reason }: Problem) -> Self {
        Self::Because(code, reason)
    }
}

impl Failure {
    pub fn new(code: Code, reason: impl Into<String>) -> Self {
        Problem::new(code, reason).into()
    }

    pub fn failed(reason: impl Into<String>) -> Self {
        Self::new(Code::Failed, reason)
    }

    pub fn usage(reason: impl Into<String>) -> Self {
        Self::new(Code::Usage, reason)
    }

    pub fn reason(&self) -> Option<&str> {
        match self {
            Self::Because(_, reason) => Some(reason),
            Self::Unread => None,
        }
    }

    pub fn code(&self) -> ExitCode {
        let Self::Because(code, _) = self else { return ExitCode::SUCCESS };
        ExitCode::from(match code {
            Code::Failed => 1,
            Code::Usage => 2,
            Code::NotFound => 3,
            Code::Conflict => 4,
            Code::Unavailable => 5,
            Code::Unhealthy => 6,
            Code::Integrity => 7,
            Code::Denied => 8,
            Code::Changes => 10,
        })
    }
}
