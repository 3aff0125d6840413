//! One process of the bare write, with its port and its log. `bench` starts it with hidden flags.

use std::fs::File;
use std::io::{self, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use console::{Failure, stop};

use super::protocol::{Member, record_bytes};
use crate::bench::Bench;

const PAGE_BYTES: usize = 4_096;
/// A log starts over when it has grown to this size.
const RING_BYTES: usize = 1 << 20;

/// Serves as the member with this number, from 1 to 3, until its parent is gone or its disk fails.
pub(in crate::bench) async fn run(number: u8, arguments: &Bench) -> Result<(), Failure> {
    let failed = |error: io::Error| Failure::failed(format!("cannot serve bare writes: {error}"));
    let ports = <[u16; 3]>::try_from(arguments.bare_ports.as_slice())
        .map_err(|_| Failure::usage("--bare-member needs three --bare-ports"))?;
    let record_bytes = record_bytes(arguments.value_bytes);
    let log = Mutex::new(Log::create(&arguments.data_dir, record_bytes).map_err(failed)?);
    let port = ports[usize::from(number - 1)];
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).map_err(failed)?;
    let (report, mut errors) = tokio::sync::mpsc::channel(1);
    let report_disk = report.clone();
    let persist = Box::new(move |records: &[u8]| {
        let appended = log.lock().unwrap_or_else(PoisonError::into_inner).append(records);
        let Err(error) = appended else { return Ok(()) };
        let _only_the_first = report_disk.try_send(error);
        // The connection closes with the process, so that the parent finds the reason in its log.
        loop {
            std::thread::park();
        }
    });
    let member = Member { is_leader: number == 1, ports, record_bytes, persist };
    let serve = move || member.serve(&listener).map_err(|error| report.try_send(error));
    std::thread::Builder::new().spawn(serve).map_err(failed)?;
    tokio::select! {
        stopped = stop::requested(true) => stopped,
        Some(error) = errors.recv() => Err(failed(error)),
    }
}

/// The cheapest kind: its blocks exist already, so a sync has no metadata to make durable.
struct Log {
    file: File,
    offset: usize,
}

impl Log {
    fn create(directory: &Path, record_bytes: usize) -> io::Result<Self> {
        let mut file = tempfile::tempfile_in(directory)?;
        // After one large write the kernel may cache, and write back, in units larger than a page.
        for _ in 0..(RING_BYTES + record_bytes).div_ceil(PAGE_BYTES) {
            file.write_all(&[0; PAGE_BYTES])?;
        }
        file.sync_all()?;
        Ok(Self { file, offset: 0 })
    }

    fn append(&mut self, records: &[u8]) -> io::Result<()> {
        self.file.write_all_at(records, self.offset.try_into().map_err(io::Error::other)?)?;
        self.offset = (self.offset + records.len()) % RING_BYTES;
        self.file.sync_data()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appends_do_not_make_the_file_grow() {
        let record = vec![7; RING_BYTES / 3];
        let mut log = Log::create(&std::env::temp_dir(), record.len()).unwrap();
        let before = log.file.metadata().unwrap().len();
        (0..6).for_each(|_| log.append(&record).unwrap());
        assert_eq!(log.file.metadata().unwrap().len(), before);
        let mut ring = vec![0; RING_BYTES];
        log.file.read_exact_at(&mut ring, 0).unwrap();
        assert!(!ring.contains(&0));
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn an_append_includes_a_sync() {
        // It takes every write, and refuses a sync.
        let file = File::options().write(true).open("/dev/null").unwrap();
        let refused = Log { file, offset: 0 }.append(b"record").unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::InvalidInput);
    }
}
