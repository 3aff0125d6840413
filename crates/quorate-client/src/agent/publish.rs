//! Publications of one channel under one term: their sequence, and the one whose outcome is open.
//! Called by the worker's own tasks, through its session handle.

use std::collections::HashMap;

use bytes::Bytes;
use tokio::sync::Mutex;

use crate::agent::handle::SessionHandle;
use crate::error::{Error, ErrorKind};
use crate::proto;

/// After these refusals, only a new term finds out where to go on.
const FINAL: [&str; 5] =
    ["NOT_OWNER", "DROPPED", "UNKNOWN_CHANNEL", "OUT_OF_SEQUENCE", "WRONG_POSITION"];

/// Changes to the segments of a channel, and the position up to which they then hold its rows.
#[derive(Debug, Clone, PartialEq)]
#[must_use]
pub struct Publication {
    start: Option<Bytes>,
    position: Bytes,
    put: Vec<proto::SegmentSpec>,
    grow: Vec<proto::GrowingSpec>,
    remove: Vec<u64>,
    metadata: HashMap<u64, Bytes>,
}

impl Publication {
    /// Afterwards the sealed segments hold exactly what the channel has before this position.
    pub fn up_to(position: impl Into<Bytes>) -> Self {
        let (put, grow, remove, metadata) = Default::default();
        Self { start: None, position: position.into(), put, grow, remove, metadata }
    }

    /// Names where the writer began to read these rows, so that the group refuses a gap or an
    /// overlap. The default is where this term has last published, or else where it was to begin.
    pub fn starting_at(mut self, position: impl Into<Bytes>) -> Self {
        self.start = Some(position.into());
        self
    }

    /// Adds a sealed segment. Whoever loads it gets the metadata, such as a path.
    pub fn put(mut self, segment: proto::SegmentSpec, metadata: impl Into<Bytes>) -> Self {
        let metadata = metadata.into();
        if !metadata.is_empty() {
            self.metadata.insert(segment.segment_id, metadata);
        }
        self.put.push(segment);
        self
    }

    /// Adds or updates a growing segment.
    pub fn grow(mut self, segment: proto::GrowingSpec) -> Self {
        self.grow.push(segment);
        self
    }

    /// Removes segments, such as those that were compacted.
    pub fn remove(mut self, segment_ids: impl IntoIterator<Item = u64>) -> Self {
        self.remove.extend(segment_ids);
        self
    }
}

/// Why a publication is not known to have taken effect, by what the writer has to do.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum PublishError {
    /// It changed nothing. Another may take its place.
    #[error("the publication was refused: {0}")]
    Refused(#[source] Error),
    /// It may have taken effect, or may yet. Publish the same again.
    #[error("the outcome of the publication is unknown, so repeat it: {0}")]
    Unknown(#[source] Error),
    /// Nothing was sent, because the outcome of this earlier one is unknown. Publish it again.
    #[error("not sent: an earlier publication has to be repeated first")]
    Pending(Box<Publication>),
    /// Stop, and say so by `consumer_died`. Keep the files: an attempt may have taken effect.
    #[error("nothing more can be published under this term: {0}")]
    Lost(#[source] Error),
}

/// Shared by the clones of the handle that came with one assignment.
#[derive(Debug)]
pub(crate) struct Publisher {
    channel: String,
    term: u64,
    /// Held during a call: publications go out one at a time.
    progress: Mutex<Progress>,
}

#[derive(Debug, Default)]
struct Progress {
    accepted: u64,
    /// Where the next publication begins; none: a commit may have moved that.
    position: Option<Bytes>,
    pending: Option<Publication>,
    lost: Option<Error>,
}

impl Publisher {
    pub(crate) fn new(channel: &str, term: u64, position: Option<Bytes>) -> Self {
        let progress = Mutex::new(Progress { position, ..Progress::default() });
        Self { channel: channel.to_owned(), term, progress }
    }

    /// A commit moves the position of a channel that has not published yet.
    pub(crate) async fn before_commit(&self) {
        let mut progress = self.progress.lock().await;
        if progress.accepted == 0 {
            progress.position = None;
        }
    }
}

impl SessionHandle {
    /// Publishes for the channel and term with which `watch` got this handle, all or none. To drop
    /// the future is the same as [`PublishError::Unknown`].
    pub async fn publish(
        &self,
        publication: &Publication,
    ) -> Result<proto::WriteReceipt, PublishError> {
        let mut progress = self.publisher.progress.lock().await;
        if let Some(error) = &progress.lost {
            return Err(PublishError::Lost(error.clone()));
        }
        let operator = self.fenced_operator().map_err(PublishError::Lost)?;
        let pending = progress.pending.get_or_insert_with(|| publication.clone());
        if pending != publication {
            return Err(PublishError::Pending(Box::new(pending.clone())));
        }
        let Publication { start, position, put, grow, remove, metadata } = publication.clone();
        let request = proto::PublishSegmentsRequest {
            write: None,
            channel: self.publisher.channel.clone(),
            claim: Some(self.claim(self.publisher.term)),
            sequence: progress.accepted + 1,
            start_position: start.or_else(|| progress.position.clone()),
            position,
            put,
            grow,
            remove,
            metadata,
        };
        match operator.publish_segments(request).await {
            Ok(answer) => {
                (progress.accepted, progress.pending) = (progress.accepted + 1, None);
                progress.position = Some(publication.position.clone());
                Ok(answer.receipt.unwrap_or_default())
            }
            Err(_) if !self.may_commit() => Err(PublishError::Lost(Error::Fenced)),
            Err(error) => Err(progress.failed(error)),
        }
    }
}

impl Progress {
    fn failed(&mut self, error: Error) -> PublishError {
        use ErrorKind::{Conflict, Invalid, NotFound, Precondition};
        match (error.reason(), error.kind()) {
            (Some(reason), _) if FINAL.contains(&reason) => {
                self.lost = Some(error.clone());
                PublishError::Lost(error)
            }
            (Some(reason), Conflict | Invalid | NotFound | Precondition)
                if reason != "REQUEST_TOO_OLD" =>
            {
                self.pending = None;
                PublishError::Refused(error)
            }
            // A refusal of the caller, or of the request's age, says nothing of earlier attempts.
            _ => PublishError::Unknown(error),
        }
    }
}
