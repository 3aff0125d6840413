//! The revisions that `--since` and `--until` select. Where a time fits several moments, they take
//! the wider span.

use std::time::Duration;

use client::Operator;
use client::proto::ListEventsRequest;
use client::proto::find_moment_request::Fit;
use console::{Failure, Global, Moment};

use crate::past::look_up;

/// The kept history, as it was when it was asked for.
pub(crate) struct Timeline<'a> {
    operator: &'a Operator,
    pub(crate) oldest: u64,
    pub(crate) newest: u64,
}

impl<'a> Timeline<'a> {
    pub(crate) async fn ask(operator: &'a Operator, global: &Global) -> Result<Self, Failure> {
        let read = global.read();
        let from_revision = u64::MAX;
        let request = ListEventsRequest { read, from_revision, page_size: 1, ..Default::default() };
        let answer = operator.list_events(request).await?;
        let newest = answer.header.unwrap_or_default().revision;
        Ok(Self { operator, oldest: answer.oldest_kept, newest })
    }

    /// The first revision at that moment or later.
    pub(crate) async fn since(&self, moment: Moment) -> Result<u64, Failure> {
        let before = match moment {
            Moment::Revision(revision) => return self.checked(revision),
            Moment::Time(at_ms) => Moment::Time(at_ms.saturating_sub(1)),
            Moment::Ago(age) => Moment::Ago(age.saturating_add(Duration::from_millis(1))),
        };
        Ok(self.last_by(before, Fit::Earliest).await?.saturating_add(1))
    }

    /// The last revision at that moment or earlier.
    pub(crate) async fn until(&self, moment: Moment) -> Result<u64, Failure> {
        match moment {
            Moment::Revision(revision) => Ok(self.checked(revision)?.min(self.newest)),
            Moment::Time(_) | Moment::Ago(_) => self.last_by(moment, Fit::Latest).await,
        }
    }

    /// A higher one is most likely a time since 1970, which would select all or nothing.
    fn checked(&self, revision: u64) -> Result<u64, Failure> {
        let newest = self.newest;
        if revision > newest.saturating_add(1) {
            return Err(Failure::usage(format!("{revision}: the newest revision is {newest}")));
        }
        Ok(revision)
    }

    async fn last_by(&self, moment: Moment, fit: Fit) -> Result<u64, Failure> {
        match look_up(self.operator, moment, fit).await {
            Ok(found) => Ok(found.moment.unwrap_or_default().revision.min(self.newest)),
            Err(error) if error.reason() == Some("PAST_GONE") => Ok(self.oldest.saturating_sub(1)),
            Err(error) => Err(error.into()),
        }
    }
}

/// The time that long ago, by the clock of this machine.
pub(crate) fn ago(age: Duration) -> u64 {
    let age_ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
    server::clock::wall_ms().saturating_sub(age_ms)
}
