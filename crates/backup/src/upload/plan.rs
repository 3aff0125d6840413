//! What to merge, what to delete, and when to start a chain with a new snapshot. Pure.

use super::Policy;
use crate::object::Object;
use crate::timeline::{Timeline, rank};

/// Before compression. The newest small piece is written again by each merge until it is larger.
const SMALL_BYTES: u64 = 512 << 10;
/// The least with which a full merge is no longer small. Each thread that has helped with a merge
/// keeps buffers of this size for a while.
const MERGED_BYTES_MAX: u64 = 2 * SMALL_BYTES;
const MERGED_PIECES_MIN: usize = 16;
/// So much log is replayed in some ten seconds.
const CHAIN_BYTES: u64 = 128 << 20;
const CHAIN_MS: u64 = 6 * 60 * 60 * 1_000;
/// Chains are deleted whole, so each is at most this share of what is kept.
const CHAINS_KEPT: u64 = 4;

/// Runs of small pieces that follow each other, and are no larger as stored than the store takes.
pub(super) fn merges(timeline: &Timeline, stored_bytes_max: u64) -> Vec<Vec<&Object>> {
    let mut runs = Vec::new();
    for span in timeline.spans() {
        let (mut run, mut bytes, mut stored_bytes) = (Vec::new(), 0_u64, 0_u64);
        for piece in timeline.path(span.from.index) {
            let is_small = piece.raw_bytes() < SMALL_BYTES;
            // A run that went on across snapshots could never be pruned.
            let begun = run.first().map_or(u64::MAX, |first: &&Object| first.after());
            let is_crossed = |it: &Object| begun < it.end.index && it.end.index <= piece.after();
            let begins_chain = timeline.snapshots.iter().any(is_crossed);
            let is_full = bytes.saturating_add(piece.raw_bytes()) > MERGED_BYTES_MAX
                || stored_bytes.saturating_add(piece.bytes) > stored_bytes_max;
            if !is_small || begins_chain || is_full {
                runs.extend(Some(std::mem::take(&mut run)).filter(|run| run.len() > 1));
                (bytes, stored_bytes) = (0, 0);
            }
            if is_small {
                bytes += piece.raw_bytes();
                stored_bytes = stored_bytes.saturating_add(piece.bytes);
                run.push(piece);
            }
        }
        runs.extend(Some(run).filter(|run| run.len() >= MERGED_PIECES_MIN));
    }
    runs
}

/// Each piece that makes others needless, with those.
pub(super) fn covers(timeline: &Timeline) -> Vec<(&Object, Vec<&Object>)> {
    let needed = timeline.spans().into_iter().flat_map(|span| timeline.path(span.from.index));
    let with_covered = needed.map(|cover| {
        let before = timeline.pieces.partition_point(|it| it.after() < cover.after());
        let begun = timeline.pieces.iter().skip(before);
        let inside = begun.take_while(|it| it.after() < cover.end.index);
        (cover, Vec::from_iter(inside.filter(|it| rank(it) < rank(cover))))
    });
    with_covered.filter(|(_, covered)| !covered.is_empty()).collect()
}

/// What is beyond the retention, snapshots first. Never a part of the newest chain.
pub(super) fn expired(timeline: &Timeline, policy: Policy) -> Vec<&Object> {
    // Counted from the last upload, by the group's clock and by the store's: one of them may jump.
    let logged_ms = timeline.end().unwrap_or_default().time_ms;
    let stored_ms = timeline.objects().map(|it| it.stored_ms).max().unwrap_or(0);
    let is_old = |it: &Object| {
        logged_ms.saturating_sub(it.end.time_ms).min(stored_ms - it.stored_ms) >= policy.keep_ms
    };
    let is_before = |it: &Object, first: u64| it.after() < first && it.end.index <= first;
    let is_too_much = |first: u64| {
        let usable = timeline.snapshots.iter().chain(&timeline.pieces);
        let kept = usable.filter(|it| !is_before(it, first)).map(|it| it.bytes);
        kept.fold(0, u64::saturating_add) > policy.keep_bytes
    };
    let mut first = 0;
    for snapshot in &timeline.snapshots {
        if is_old(snapshot) || is_too_much(first) {
            first = snapshot.end.index;
        }
    }
    timeline.objects().filter(|it| is_before(it, first)).collect()
}

pub(super) fn is_snapshot_due(timeline: &Timeline, policy: Policy) -> bool {
    let Some(newest) = timeline.snapshots.last() else { return false };
    // A piece that began before the snapshot would make one due again at once.
    let mut log = timeline.path(newest.end.index);
    let age_ms = log.last().map_or(0, |last| last.end.time_ms.saturating_sub(newest.end.time_ms));
    log.retain(|piece| piece.after() >= newest.end.index);
    let sum = |of: fn(&Object) -> u64| log.iter().map(|it| of(it)).fold(0, u64::saturating_add);
    age_ms >= CHAIN_MS.min(policy.keep_ms / CHAINS_KEPT)
        || sum(Object::raw_bytes) >= CHAIN_BYTES.max(newest.bytes.saturating_mul(4))
        || sum(|it| it.bytes) >= newest.bytes.max(policy.keep_bytes / CHAINS_KEPT)
}
