//! Asks for snapshots and purges by bytes, by the room on the disk and by what followers need;
//! openraft itself counts entries only. Tells the throttle how far the log may still grow.

use std::sync::Arc;
use std::time::Duration;

use net::host;
use tokio::time::{Instant, sleep};

use crate::replica::Replica;
use crate::snapshot::past;
use crate::space::disk::{RESERVE_BYTES, Usage};

/// A busy log grows by tens of megabytes a second.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// For so long after a write, the next is expected.
const BUSY: Duration = Duration::from_millis(500);
/// A large state is written again only after so much log that this is worth it: a share of its
/// bytes, or so many entries that it adds a quarter to the page that the sync of each may write.
const BUSY_SHARE: u64 = 2;
const QUIET_SHARE: u64 = 16;
const SNAPSHOT_BYTES_PER_ENTRY: u64 = 1_024;
/// For so long after a snapshot, the next waits for twice its bytes, up to so many times the least
/// interval. Many writes would otherwise leave no pause between them.
const RECENT: Duration = Duration::from_secs(20);
const RECENT_INTERVALS: u64 = 4;
/// In place of the options while the disk is low.
const LOW_SNAPSHOT_EVERY_BYTES: u64 = 8 << 20;
const LOW_KEEP_LOG_BYTES: u64 = 4 << 20;
/// Each purge takes a sync, so it is done neither more often nor for fewer entries.
const PURGE_EVERY: Duration = Duration::from_millis(200);
const PURGE_ENTRIES: u64 = 1_024;

/// Runs until the member stops.
pub(crate) async fn watch(replica: Arc<Replica>) {
    tokio::select! {
        biased;
        () = replica.tasks_end.cancelled() => {}
        () = replica.disk.follow() => {}
        _ = run(&replica) => {}
    }
    replica.snapshots.yield_to_log(false);
}

/// Ends when the core has stopped.
async fn run(replica: &Arc<Replica>) -> Option<()> {
    let (raft, options) = (replica.raft()?, &replica.options);
    let (mut applied, mut quiet_since, mut asked_at) = (None, Instant::now(), Instant::now());
    let (mut purging, mut purged_at) = (None, Instant::now());
    let newest = || replica.snapshots.newest().map(|file| file.info.index);
    let (mut snapshot, mut snapshot_at) = (newest(), Instant::now());
    loop {
        // Whoever has asked for it, and however long it took.
        if snapshot != newest() {
            (snapshot, snapshot_at) = (newest(), Instant::now());
        }
        let low = usage(replica).await;
        replica.disk.note(low);
        let headroom = headroom(replica, low);
        replica.throttle.set(headroom);
        if applied != replica.status.applied() {
            (applied, quiet_since) = (replica.status.applied(), Instant::now());
        }
        // Not once writes would have to wait for the snapshot, or its old state fills the memory.
        let has_room = low.is_none() && headroom.is_none() && !options.budget.is_tight();
        replica.snapshots.yield_to_log(has_room && quiet_since.elapsed() < BUSY);
        let is_quiet = quiet_since.elapsed() >= options.snapshot_quiet;
        let mut due_bytes = due_bytes(replica, low.is_some(), is_quiet, snapshot_at.elapsed());
        if replica.disk.is_full() && asked_at.elapsed() >= options.snapshot_quiet {
            // A delete of a few bytes may have made the state much smaller.
            due_bytes = 1;
        }
        // Raft ignores the wish while it writes another snapshot, and the bytes then stay counted.
        if replica.log.grown_bytes() >= due_bytes.max(1) || has_enough_entries(replica) {
            raft.trigger().snapshot().await.ok()?;
            asked_at = Instant::now();
        }
        if let Some(overdue) = purging.filter(|upto| *upto >= replica.log.first()) {
            replica.peers.followers.break_streams_before(overdue);
        }
        if purged_at.elapsed() >= PURGE_EVERY
            && let Some(upto) = purge_upto(replica, low)
        {
            raft.trigger().purge_log(upto).await.ok()?;
            (purging, purged_at) = (Some(upto), Instant::now());
        }
        sleep(LOOK_EVERY).await;
    }
}

/// By how much the log has to grow before the next snapshot.
fn due_bytes(replica: &Replica, is_low: bool, is_quiet: bool, since: Duration) -> u64 {
    let options = &replica.options;
    if is_low {
        let low = if is_quiet { options.snapshot_quiet_bytes } else { LOW_SNAPSHOT_EVERY_BYTES };
        return low.min(options.snapshot_every_bytes);
    }
    let newest = replica.snapshots.newest().map_or(0, |file| file.info.bytes);
    let busy = busy_bytes(options.snapshot_every_bytes, newest, since < RECENT && !is_quiet);
    let share = newest / QUIET_SHARE;
    // So that a restart of a group at rest replays little.
    if is_quiet { busy.min(options.snapshot_quiet_bytes.max(share)) } else { busy }
}

fn busy_bytes(least: u64, snapshot: u64, is_recent: bool) -> u64 {
    let longer = snapshot.saturating_mul(2).min(least.saturating_mul(RECENT_INTERVALS));
    least.max(if is_recent { longer } else { 0 }).max(snapshot / BUSY_SHARE)
}

fn has_enough_entries(replica: &Replica) -> bool {
    let newest = replica.snapshots.newest();
    let (index, bytes) = newest.map_or((0, 0), |file| (file.info.index, file.info.bytes));
    let entries = replica.status.applied().map_or(0, |at| at.index).saturating_sub(index);
    entries >= due_entries(replica.options.snapshot_every_entries, bytes)
}

fn due_entries(least: u64, snapshot: u64) -> u64 {
    least.max(snapshot / SNAPSHOT_BYTES_PER_ENTRY).max(1)
}

/// None unless the disk is low.
async fn usage(replica: &Arc<Replica>) -> Option<Usage> {
    let replica = replica.disk.is_low().then(|| Arc::clone(replica))?;
    let measure = move || {
        let newest_snapshot = replica.snapshots.newest().map_or(0, |file| file.info.bytes);
        let free = &replica.disk.measure;
        // Before a snapshot or the log runs into the end of the disk.
        if free()? < newest_snapshot.saturating_add(RESERVE_BYTES * 4) {
            replica.snapshots.remove_older();
        }
        // A file that is removed meanwhile counts twice for a moment, and never not at all.
        let other_snapshots = replica.snapshots.size_bytes().saturating_sub(newest_snapshot);
        let log = replica.log.size_bytes();
        Some(Usage { free: free()?, log, newest_snapshot, other_snapshots })
    };
    host::spawn_blocking(measure).await.ok()?
}

/// By how many bytes the log may still grow; none: by more than half of its bound.
fn headroom(replica: &Replica, low: Option<Usage>) -> Option<u64> {
    let (options, newest) = (&replica.options, replica.snapshots.newest());
    let (index, bytes) = newest.map_or((0, 0), |file| (file.info.index, file.info.bytes));
    let interval = busy_bytes(options.snapshot_every_bytes, bytes, true);
    let bound = options.log_bound_bytes.max(interval.saturating_mul(4));
    let uncovered = replica.log.bytes_after(index);
    // On a low disk these bytes count twice: they may make the next snapshot that much larger.
    let headroom = bound.min(low.map_or(u64::MAX, Usage::headroom)).saturating_sub(uncovered);
    Some(headroom).filter(|left| *left < bound / 2)
}

/// The last entry that should go now.
fn purge_upto(replica: &Replica, low: Option<Usage>) -> Option<u64> {
    let (options, log, snapshot) = (&replica.options, &replica.log, replica.snapshots.newest()?);
    let (first, index) = (log.first(), snapshot.info.index);
    let beyond = |bytes| log.newest(bytes).map(|kept| kept.saturating_sub(1));
    let batch = options.keep_log_entries.clamp(1, PURGE_ENTRIES);
    let mut by_count = index.checked_sub(options.keep_log_entries);
    if options.keeps_past && low.is_none() {
        let older = past::reach(replica).bases.into_iter().filter(|base| *base < index).max();
        by_count = by_count.map(|upto| upto.min(older.unwrap_or(upto)));
    }
    let by_count = by_count.filter(|upto| upto.saturating_add(1) >= first.saturating_add(batch));
    let keep_bytes = options.keep_log_bytes.min(low.map_or(u64::MAX, |_| LOW_KEEP_LOG_BYTES));
    let upto = by_count.max(beyond(keep_bytes))?.min(index);

    // A follower gets at most half of the room that the log could have.
    let free = || replica.disk.free_bytes().saturating_sub(snapshot.info.bytes);
    let room = low.map_or_else(free, Usage::headroom).saturating_add(log.bytes_after(0));
    let wanted = options.catch_up_log_bytes.max(snapshot.info.bytes.saturating_mul(4));
    let least = first.saturating_sub(1).max(beyond(wanted.min(room / 2)).unwrap_or(0));
    let needed = replica.peers.followers.need_after(least);
    Some(upto.min(needed.unwrap_or(u64::MAX))).filter(|upto| *upto >= first.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshots_add_little_to_a_small_write_however_large_the_state_is() {
        for snapshot in [1 << 20, 1 << 27, 1 << 29, 4 << 30] {
            for entry_bytes in [100, 500] {
                let by_bytes = busy_bytes(32 << 20, snapshot, false) / entry_bytes;
                let entries = due_entries(100_000, snapshot).min(by_bytes);
                assert!(snapshot / entries <= 1_024, "{snapshot} bytes after {entries} entries");
            }
        }
    }
}
