//! What was committed a moment ago. Under writes every follower is some entries behind, so only
//! time tells one that keeps up from one that is catching up.

use std::time::Duration;

use tokio::time::Instant;

#[derive(Default)]
pub(super) struct RecentCommit {
    older: u64,
    newer: Option<(u64, Instant)>,
}

impl RecentCommit {
    /// Afterwards [`Self::index`] is between one and two `moment`s old.
    pub(super) fn note(&mut self, committed: u64, moment: Duration) {
        if self.newer.is_none_or(|(_, at)| at.elapsed() >= moment) {
            let before = self.newer.replace((committed, Instant::now()));
            self.older = before.map_or(committed, |(index, _)| index);
        }
    }

    pub(super) fn index(&self) -> u64 {
        self.older
    }
}
