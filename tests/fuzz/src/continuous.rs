//! The continuous backup: names, origins and pieces of the log, listed, verified and restored.

use std::path::Path;

use crate::{memory, pieces};

pub(crate) fn run(input: &[u8], _scratch: &Path) -> bool {
    memory::allow(backup::fuzz::PIECE_BYTES_MAX);
    let parts = pieces::split(input).map(|piece| (piece.kind, piece.bytes)).collect();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    runtime.block_on(backup::fuzz::read(parts))
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let parts = backup::fuzz::sample();
    let parts = Vec::from_iter(parts.iter().map(|(kind, bytes)| pieces::piece(*kind, &[bytes])));
    [2, 3, 7, parts.len()].map(|count| parts[..count].concat()).into()
}
