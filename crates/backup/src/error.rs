//! What can go wrong in writing or reading a backup. No text holds a secret.

/// Times are written as `N ms`, which the command line shows as dates.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The store did not answer, or refused.
    #[error("{0}")]
    Store(String),
    /// An object is not there, or no longer.
    #[error("{0} does not exist")]
    Missing(String),
    #[error("{0}")]
    Damaged(String),
    /// The member could not provide its log or its state.
    #[error("{0}")]
    Member(String),
    /// The backup has no such timeline or moment.
    #[error("{0}")]
    OutOfReach(String),
    #[error("more than one timeline went on: {0}; choose one with --timeline")]
    Ambiguous(String),
}
