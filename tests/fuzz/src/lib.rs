//! Fuzz targets for the decoders, as ordinary functions with their seeds: one file for each.
//! `main.rs` hands them to libFuzzer; `tests/it/fuzzed.rs` replays seeds and what is in `found`.

mod authority;
mod catalogue;
mod continuous;
mod entry;
mod etcd_files;
mod event_file;
mod gateway;
mod log_record;
mod memory;
mod messages;
mod pieces;
mod samples;
mod snapshot;
mod widen;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

pub use widen::widen;

/// All targets; `xtask/src/fuzz.rs` repeats their names.
pub static TARGETS: [Target; 10] = [
    Target { name: "log-record", seeds: log_record::seeds, body: log_record::run },
    Target { name: "entry", seeds: entry::seeds, body: entry::run },
    Target { name: "snapshot", seeds: snapshot::seeds, body: snapshot::run },
    Target { name: "event-file", seeds: event_file::seeds, body: event_file::run },
    Target { name: "catalogue", seeds: catalogue::seeds, body: catalogue::run },
    Target { name: "messages", seeds: messages::seeds, body: messages::run },
    Target { name: "etcd-files", seeds: etcd_files::seeds, body: etcd_files::run },
    Target { name: "authority", seeds: authority::seeds, body: authority::run },
    Target { name: "gateway", seeds: gateway::seeds, body: gateway::run },
    Target { name: "backup", seeds: continuous::seeds, body: continuous::run },
];

/// A decoder, or several that work together.
pub struct Target {
    pub name: &'static str,
    /// Inputs that are accepted.
    pub seeds: fn() -> Vec<Vec<u8>>,
    body: fn(&[u8], &Path) -> bool,
}

impl Target {
    /// Whether the input is accepted. `scratch` is an empty folder, and is left empty.
    ///
    /// # Panics
    /// On a finding.
    pub fn run(&self, input: &[u8], scratch: &Path) -> bool {
        // Reading the samples must not count against the first input.
        LazyLock::force(&samples::STATES);
        let accepted = memory::in_proportion(input.len(), || (self.body)(input, scratch));
        files(scratch).iter().for_each(|file| fs::remove_file(file).unwrap());
        accepted
    }

    /// The inputs that once were findings.
    pub fn found(&self) -> Vec<PathBuf> {
        let folder = repository("tests/fuzz/found").join(self.name);
        if folder.exists() { files(&folder) } else { Vec::new() }
    }
}

fn repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let mut files: Vec<_> = fs::read_dir(folder).unwrap().map(|one| one.unwrap().path()).collect();
    files.sort();
    files
}
