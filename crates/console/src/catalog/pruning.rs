//! Which of the segments that a file leaves out were added after it was written. Its author cannot
//! have meant to remove those.

use std::time::{SystemTime, UNIX_EPOCH};

use client::Operator;
use client::proto::{ListEventsRequest, Segment};
use serde::Serialize;

use super::Comparison;
use crate::Failure;

/// Ids from here on are handed out by the group.
const FIRST_ALLOCATED_ID: u64 = 1 << 32;

/// A sealed segment that the catalogue has and the file leaves out.
#[derive(Debug, Serialize)]
pub struct Pruned {
    pub collection_id: u64,
    pub segment_id: u64,
    pub rows: u64,
    /// Nothing shows that it was there when the file was written.
    pub newer_than_file: bool,
    #[serde(skip)]
    since_revision: u64,
    /// A program has added it. A fresh copy of an old file must not outrank that.
    #[serde(skip)]
    is_from_program: bool,
}

impl Pruned {
    /// `newest_listed` is the revision that added the newest segment which the file does list.
    pub(super) fn new(collection_id: u64, segment: &Segment, newest_listed: u64) -> Self {
        let spec = segment.spec.clone().unwrap_or_default();
        Self {
            collection_id,
            segment_id: spec.segment_id,
            rows: spec.rows,
            newer_than_file: segment.since_revision > newest_listed,
            since_revision: segment.since_revision,
            is_from_program: spec.segment_id >= FIRST_ALLOCATED_ID || !segment.metadata.is_empty(),
        }
    }
}

impl Comparison {
    /// Takes the file's time of modification as evidence too, for segments that a file can add.
    pub async fn date(&mut self, operator: &Operator, modified: SystemTime) -> Result<(), Failure> {
        let modified_ms = modified.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        let open = self.pruned.iter_mut().filter(|it| it.newer_than_file && !it.is_from_program);
        let mut open = Vec::from_iter(open);
        open.sort_unstable_by_key(|it| it.since_revision);
        let mut rest = open.as_mut_slice();
        while let (older, [middle, newer @ ..]) = rest.split_at_mut(rest.len() / 2) {
            if added_by_ms(operator, middle.since_revision)
                .await?
                .is_some_and(|it| it <= modified_ms)
            {
                older.iter_mut().chain([middle]).for_each(|it| it.newer_than_file = false);
                rest = newer;
            } else {
                rest = older;
            }
        }
        Ok(())
    }
}

/// The time of this revision, or of the oldest one in the history if that is later.
async fn added_by_ms(operator: &Operator, revision: u64) -> Result<Option<u128>, Failure> {
    let from =
        |from_revision| ListEventsRequest { from_revision, page_size: 1, ..Default::default() };
    let mut listed = operator.list_events(from(0)).await?;
    if listed.oldest_kept < revision {
        listed = operator.list_events(from(revision)).await?;
    }
    Ok(listed.records.first().filter(|it| it.revision >= revision).map(|it| it.at_ms.into()))
}
