//! What can go wrong in writing or reading a backup. No text holds a secret.

const BEFORE_REMEDY: &str = "; to fix it, ";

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
    /// The state does not fit into the memory of this process.
    #[error("{0}")]
    TooLarge(String),
    /// The backup has no such timeline or moment.
    #[error("{0}")]
    OutOfReach(String),
    #[error("more than one timeline went on: {0}; choose one with --timeline")]
    Ambiguous(String),
}

impl Error {
    /// Whether the store has answered that the bucket does not exist, and so holds no backup.
    #[must_use]
    pub fn is_missing_bucket(&self) -> bool {
        matches!(self, Self::Store(text) if text.contains("NoSuchBucket"))
    }

    pub(crate) fn cut_listing() -> Self {
        Self::Store(with_remedy(
            "the store cuts its listing short, so the newest objects are unknown",
            "use a store and a proxy that support ListObjectsV2, or copy the backup to a directory",
        ))
    }
}

/// The text of an error without its advice, and that advice. It is a part of the text so that it
/// reaches people through members and clients of any version.
#[must_use]
pub fn split_remedy(text: &str) -> (&str, Option<&str>) {
    text.rsplit_once(BEFORE_REMEDY).map_or((text, None), |(cause, remedy)| (cause, Some(remedy)))
}

pub(crate) fn with_remedy(cause: &str, remedy: &str) -> String {
    format!("{}{BEFORE_REMEDY}{remedy}", cause.trim_end_matches('.'))
}

/// How a request to a store fails. There is a way around the first two.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Fault {
    /// This object is in cold storage; others may be readable.
    Archived(String),
    /// A smaller one may be taken.
    TooLarge(String),
    Other(Error),
}

impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        Self::Other(error)
    }
}

impl From<Fault> for Error {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Archived(why) | Fault::TooLarge(why) => Self::Store(why),
            Fault::Other(error) => error,
        }
    }
}

/// An error of ours on its way through the S3 client.
#[derive(Debug, thiserror::Error)]
#[error("{cause}")]
pub(crate) struct Remedied {
    pub(crate) cause: String,
    pub(crate) remedy: String,
}
