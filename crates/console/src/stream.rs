//! Standard output and error of a command that must go on when nobody reads them, as when a
//! container's log driver hangs. Once a stream is detached, a thread of its own does the writing.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Write};
use std::sync::{Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

/// Lines beyond this backlog are dropped. A count of lines would not bound the memory.
const BACKLOG_BYTES_MAX: usize = 1 << 20;
/// Within this, a reader that works has taken the backlog.
const PATIENCE: Duration = Duration::from_secs(1);

pub static STDOUT: Stream = Stream::new(|bytes| {
    let mut out = io::stdout().lock();
    out.write_all(bytes).and_then(|()| out.flush())
});
pub static STDERR: Stream = Stream::new(|bytes| io::stderr().write_all(bytes));

/// Who hears of lines that a detached stream has lost.
#[derive(Debug, Clone, Copy)]
pub struct Losses {
    /// Called for each.
    pub count: fn(),
    /// Called with their number, once the stream takes lines again.
    pub report: fn(u64),
}

#[derive(Debug)]
pub struct Stream {
    sink: fn(&[u8]) -> io::Result<()>,
    /// Set once it is detached.
    losses: OnceLock<Losses>,
    backlog: Mutex<Backlog>,
    changed: Condvar,
}

#[derive(Debug)]
struct Backlog {
    lines: VecDeque<Vec<u8>>,
    /// With the line that is being written.
    bytes: usize,
    unreported: u64,
    /// Somebody has waited in vain since the last line was written.
    is_stalled: bool,
    is_closed: bool,
}

impl Default for Losses {
    fn default() -> Self {
        let report = |lines| {
            let line = format!("quorate: {lines} lines were dropped, because nobody took them\n");
            let _unheard = STDERR.write(line.as_bytes());
        };
        Self { count: || (), report }
    }
}

impl Stream {
    const fn new(sink: fn(&[u8]) -> io::Result<()>) -> Self {
        let lines = VecDeque::new();
        let backlog =
            Backlog { lines, bytes: 0, unreported: 0, is_stalled: false, is_closed: false };
        Self {
            sink,
            losses: OnceLock::new(),
            backlog: Mutex::new(backlog),
            changed: Condvar::new(),
        }
    }

    /// From now on no write waits. If no thread can be made, the stream stays as it is.
    pub fn detach(&'static self, losses: Losses) {
        let writer = std::thread::Builder::new().name("output".into());
        if self.losses.get().is_none() && writer.spawn(move || self.forward(losses)).is_ok() {
            self.losses.get_or_init(|| losses);
        }
    }

    /// Writes whole lines. A detached stream fails only when its reader is known to be gone.
    pub fn write(&self, line: &[u8]) -> io::Result<()> {
        let Some(losses) = self.losses.get() else { return (self.sink)(line) };
        let mut backlog = self.backlog();
        if backlog.bytes >= BACKLOG_BYTES_MAX {
            backlog.unreported += 1;
            (losses.count)();
        } else if !line.is_empty() {
            backlog.bytes += line.len();
            backlog.lines.push_back(line.to_vec());
            self.changed.notify_all();
        }
        if backlog.is_closed { Err(ErrorKind::BrokenPipe.into()) } else { Ok(()) }
    }

    /// Waits a moment until all is written, unless that has been in vain before.
    pub fn flush(&self) {
        let is_open = |backlog: &mut Backlog| backlog.bytes > 0 && !backlog.is_stalled;
        let waited = self.changed.wait_timeout_while(self.backlog(), PATIENCE, is_open);
        let (mut backlog, wait) = waited.unwrap_or_else(PoisonError::into_inner);
        backlog.is_stalled |= wait.timed_out();
    }

    fn forward(&self, losses: Losses) {
        loop {
            let waited = self.changed.wait_while(self.backlog(), |it| it.lines.is_empty());
            let line = waited.unwrap_or_else(PoisonError::into_inner).lines.pop_front();
            let line = line.unwrap_or_default();
            let written = (self.sink)(&line);
            let mut backlog = self.backlog();
            backlog.bytes -= line.len();
            backlog.is_stalled = false;
            backlog.is_closed =
                written.as_ref().is_err_and(|it| it.kind() == ErrorKind::BrokenPipe);
            self.changed.notify_all();
            if written.is_err() {
                backlog.unreported += 1;
                (losses.count)();
            } else if backlog.bytes == 0 && backlog.unreported > 0 {
                let lines = std::mem::take(&mut backlog.unreported);
                drop(backlog);
                (losses.report)(lines);
            }
        }
    }

    fn backlog(&self) -> MutexGuard<'_, Backlog> {
        self.backlog.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A line for people on standard error. It is out before whatever the command prints next.
pub fn say(line: &str) {
    // Without anybody to read it, the answer and the exit code count.
    let _unheard = STDERR.write(format!("{line}\n").as_bytes());
    STDERR.flush();
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn every_line_is_either_written_in_order_or_counted_and_reported() {
        static WRITTEN: Mutex<Vec<u8>> = Mutex::new(Vec::new());
        static COUNTED: AtomicU64 = AtomicU64::new(0);
        static REPORTS: OnceLock<mpsc::SyncSender<u64>> = OnceLock::new();
        static STREAM: Stream = Stream::new(|line| WRITTEN.lock().unwrap().write_all(&line[..1]));
        let (reports, reported) = mpsc::sync_channel(1);
        REPORTS.set(reports).unwrap();
        STREAM.detach(Losses {
            count: || _ = COUNTED.fetch_add(1, Ordering::Relaxed),
            report: |lines| REPORTS.get().unwrap().send(lines).unwrap(),
        });
        let stall = WRITTEN.lock().unwrap();
        (0..20).for_each(|number| STREAM.write(&vec![number; BACKLOG_BYTES_MAX / 8]).unwrap());
        STREAM.flush();
        drop(stall);
        assert_eq!([reported.recv().unwrap(), COUNTED.load(Ordering::Relaxed)], [12, 12]);
        assert_eq!(*WRITTEN.lock().unwrap(), Vec::from_iter(0..8));
    }
}
