//! When a long-running command must end: SIGINT, SIGTERM, SIGHUP unless it is a service, or a
//! closed standard input where the parent asked for that. Used by serve, worker, dev and bench.

use std::io::Read;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;

use crate::Failure;

static OUTLIVES_HANGUPS: AtomicBool = AtomicBool::new(false);

/// Resolves when the command must end.
pub async fn requested(with_stdin: bool) -> Result<(), Failure> {
    let mut interrupt = listen(SignalKind::interrupt())?;
    let mut terminate = listen(SignalKind::terminate())?;
    let mut hangup = if OUTLIVES_HANGUPS.load(Ordering::Relaxed) { None } else { hangups()? };
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
        Some(()) = async { hangup.as_mut()?.recv().await } => {}
        () = stdin_closed(), if with_stdin => {}
    }
    Ok(())
}

/// For a service: from now on SIGHUP ends nothing, and comes here. That holds under `nohup` too,
/// which only asks that the process survives its terminal.
pub fn outlive_hangups() -> Result<Signal, Failure> {
    OUTLIVES_HANGUPS.store(true, Ordering::Relaxed);
    listen(SignalKind::hangup())
}

/// None under `nohup`: to listen for a signal would end that it is ignored.
fn hangups() -> Result<Option<Signal>, Failure> {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:")).unwrap_or_default();
    // SIGHUP is signal 1, the lowest bit.
    let is_ignored = u64::from_str_radix(mask.trim(), 16).is_ok_and(|mask| mask & 1 == 1);
    (!is_ignored).then(|| listen(SignalKind::hangup())).transpose()
}

fn listen(kind: SignalKind) -> Result<Signal, Failure> {
    signal(kind).map_err(|error| Failure::failed(format!("cannot listen for signals: {error}")))
}

/// The parent holds the other end of standard input: it closes when the parent dies, however it
/// dies. A thread of its own waits for that, because a blocking read of the runtime would hold up
/// its end.
async fn stdin_closed() {
    let (closed, wait) = oneshot::channel();
    std::thread::spawn(move || {
        let mut ignored = [0_u8; 64];
        while let Ok(1..) = std::io::stdin().read(&mut ignored) {}
        // Nobody waits any more when the command ended for another reason.
        let _unheard = closed.send(());
    });
    let _closed = wait.await;
}
