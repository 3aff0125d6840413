//! Carries event records from memory to the event files, behind everything else. Losing it loses
//! only history.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use state::epoch::Revision;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::history::files::HistoryFiles;
use crate::history::{After, History};
use crate::view::Views;

/// Records written at a time.
const BATCH: usize = 2_048;
/// After a write, others get this long before the next one: the files may lag, the commit path may
/// not.
const PAUSE: Duration = Duration::from_millis(200);

/// Keeps the files up to date until `stop`.
pub(crate) async fn keep(
    history: Arc<History>,
    files: Arc<HistoryFiles>,
    views: Views,
    budget: memory::Budget,
    stop: CancellationToken,
) {
    let mut changes = views.subscribe();
    let mut written = files.last().unwrap_or_default();
    let examined = Arc::clone(&files);
    // It runs on, although nobody waits for it.
    drop(net::host::spawn_blocking(move || examined.examine()));
    loop {
        let last = changes.borrow_and_update().state.revision();
        history.bound(budget.buffer_bytes());
        let stopping = stop.is_cancelled();
        while written < last {
            match write(&history, &files, written).await {
                Some(next) if next > written => written = next,
                _ => break,
            }
        }
        if stopping {
            return;
        }
        tokio::select! {
            () = stop.cancelled() => continue,
            changed = changes.changed() => if changed.is_err() { return },
        }
        tokio::select! {
            () = stop.cancelled() => {}
            () = history.filling.notified() => {}
            () = tokio::time::sleep(PAUSE) => {}
        }
    }
}

/// Files what was applied after [`keep`] ended: a client can delay a shutdown by seconds, and what
/// a snapshot covers meanwhile is never applied again.
pub async fn file_the_rest(history: &Arc<History>, files: &Arc<HistoryFiles>) {
    let mut written = files.last().unwrap_or_default();
    while let Some(next) = write(history, files, written).await.filter(|next| *next > written) {
        written = next;
    }
}

/// Writes what follows `written`; answers how far the files are then. None: the disk refuses.
pub(crate) async fn write(
    history: &Arc<History>,
    files: &Arc<HistoryFiles>,
    written: Revision,
) -> Option<Revision> {
    let records = match history.after(written, BATCH) {
        After::Records(records) => records,
        // Memory no longer reaches back to the files: they begin anew with what memory has.
        After::Gone { oldest } => {
            match history.after(Revision(oldest.0.saturating_sub(1)), BATCH) {
                After::Records(records) => records,
                After::Gone { .. } => return None,
            }
        }
    };
    let last = records.last()?.record.revision;
    let (appended, history) = (Arc::clone(files), Arc::clone(history));
    let append = move || -> io::Result<bool> {
        appended.append(&records)?;
        history.filed(last);
        Ok(appended.is_sync_due())
    };
    let done = net::host::spawn_blocking(append).await.ok()?;
    match done {
        Ok(is_sync_due) => {
            if is_sync_due {
                let files = Arc::clone(files);
                // Not awaited: on a slow disk, records would leave memory before they are filed.
                // Not a blocking task either, since a shutdown waits for those.
                let sync = async move { files.sync() };
                let _retried_after_next_write = net::host::spawn_thread("event-sync", sync);
            }
            Some(last)
        }
        Err(error) => {
            warn!(%error, "event files cannot be written; the history beyond memory is cut");
            None
        }
    }
}
