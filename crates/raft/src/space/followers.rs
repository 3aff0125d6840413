//! What the followers of this leader still need of its log. Only those that make progress count:
//! one that is down or hangs gets a snapshot when it is back.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::log::record::Position;

/// A follower that has acknowledged nothing new for so long is not waited for.
const PROGRESS_LASTS: Duration = Duration::from_secs(10);
/// A follower that has been silent for longer applies nothing either.
const HEADROOM_LASTS: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(crate) struct Followers(Mutex<BTreeMap<u64, Follower>>);

#[derive(Default)]
struct Follower {
    /// The last entry that it holds, and since when.
    matched: Option<(u64, Instant)>,
    /// The last entry of the snapshot that it is being sent, until this is cancelled.
    snapshot: Option<(u64, CancellationToken)>,
    /// Breaks its stream of entries.
    stream: CancellationToken,
    /// The last entry that it has acknowledged, and the term of the leader that it told.
    acknowledged: Option<(u64, Position)>,
    /// It has refused an append that followed an entry which it had acknowledged.
    has_lost: bool,
    /// The bytes of memory that it had left, and when it said so.
    headroom: Option<(u64, Instant)>,
}

impl Followers {
    /// The log after this entry is needed until the guard is dropped.
    pub(crate) fn sends_snapshot(&self, member: u64, index: u64) -> DropGuard {
        let over = CancellationToken::new();
        let mut all = self.0.lock();
        let follower = all.entry(member).or_default();
        (follower.matched, follower.snapshot) = (None, Some((index, over.clone())));
        over.drop_guard()
    }

    /// Cancelled when this stream holds up a purge.
    pub(crate) fn streams(&self, member: u64) -> CancellationToken {
        let broken = CancellationToken::new();
        self.0.lock().entry(member).or_default().stream = broken.clone();
        broken
    }

    /// Takes in that a follower holds this entry. News of commits is answered with an older one,
    /// also right after a snapshot.
    pub(crate) fn holds(&self, member: u64, index: u64) {
        let mut all = self.0.lock();
        let matched = &mut all.entry(member).or_default().matched;
        if matched.is_none_or(|(before, _)| before < index) {
            *matched = Some((index, Instant::now()));
        }
    }

    /// Takes in that a follower has acknowledged this entry to the leader of this term.
    pub(crate) fn acknowledges(&self, member: u64, term: u64, entry: Position) {
        let mut all = self.0.lock();
        let follower = all.entry(member).or_default();
        if follower.acknowledged.is_none_or(|(to, it)| (to, it.index) <= (term, entry.index)) {
            (follower.acknowledged, follower.has_lost) = (Some((term, entry)), false);
        }
    }

    /// Takes in that a follower lacks this entry. True: it is news that it has lost some.
    pub(crate) fn lacks(&self, member: u64, term: u64, index: u64) -> bool {
        let mut all = self.0.lock();
        let follower = all.entry(member).or_default();
        follower.acknowledged.is_some_and(|(to, it)| to == term && index <= it.index)
            && !std::mem::replace(&mut follower.has_lost, true)
    }

    /// The last entry that a follower has acknowledged in this term, while it does not hold that.
    /// openraft forgets it at the first conflict.
    pub(crate) fn lost(&self, member: u64, term: u64) -> Option<Position> {
        let all = self.0.lock();
        let (to, entry) = all.get(&member).filter(|it| it.has_lost)?.acknowledged?;
        (to == term).then_some(entry)
    }

    pub(crate) fn has_headroom(&self, member: u64, bytes: Option<u64>) {
        self.0.lock().entry(member).or_default().headroom = bytes.map(|it| (it, Instant::now()));
    }

    /// The least memory that a follower has left.
    pub(crate) fn headroom(&self) -> Option<u64> {
        let (all, now) = (self.0.lock(), Instant::now());
        let told = all.values().filter_map(|follower| follower.headroom);
        told.filter(|(_, at)| now - *at < HEADROOM_LASTS).map(|(bytes, _)| bytes).min()
    }

    /// The lowest entry, from `least` on, after which some follower needs the log.
    pub(crate) fn need_after(&self, least: u64) -> Option<u64> {
        let all = self.0.lock();
        let needs = all.values().flat_map(|Follower { matched, snapshot, .. }| {
            let matched = matched.filter(|(_, since)| since.elapsed() < PROGRESS_LASTS);
            let snapshot = snapshot.as_ref().filter(|(_, over)| !over.is_cancelled());
            [matched.map(|(index, _)| index), snapshot.map(|(index, _)| *index)]
        });
        needs.flatten().filter(|index| *index >= least).min()
    }

    /// openraft purges nothing that a stream has yet to send, however slow that one is.
    pub(crate) fn break_streams_before(&self, index: u64) {
        let all = self.0.lock();
        let behind = all.values().filter(|it| it.matched.is_none_or(|(held, _)| held < index));
        behind.for_each(|follower| follower.stream.cancel());
    }

    pub(crate) fn retain(&self, is_member: impl Fn(u64) -> bool) {
        self.0.lock().retain(|member, _| is_member(*member));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_answer_does_not_give_up_the_log_behind_a_snapshot() {
        let followers = Followers::default();
        let sending = followers.sends_snapshot(2, 100);
        followers.holds(2, 7);
        assert_eq!(followers.need_after(50), Some(100));
        followers.holds(2, 100);
        drop(sending);
        followers.holds(2, 7);
        assert_eq!([50, 101].map(|least| followers.need_after(least)), [Some(100), None]);
    }
}
