//! Tells what a file is by its first bytes, and checks the hash at the end of a snapshot.

use std::fs::{File, TryLockError};
use std::io::{BufRead, BufReader, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;

use ring::digest::{Context, SHA256, SHA256_OUTPUT_LEN};

use crate::bolt::{Bolt, MAGIC, PAGE_HEAD};
use crate::error::{Cause, damaged};
use crate::wide;

const COMPRESSED: [(&[u8], &str); 5] = [
    (b"\x1f\x8b", "gzip -dc"),
    (b"\x28\xb5\x2f\xfd", "zstd -dc"),
    (b"\xfd7zXZ", "xz -dc"),
    (b"BZh", "bzip2 -dc"),
    (b"PK\x03\x04", "unzip -p"),
];
const QUORATE: &[u8] = b"QRR1";
const TAR_MAGIC_AT: usize = 257;
/// A database is a whole number of these, so what is left over is the hash.
const BLOCK: u64 = 512;

/// Whether it begins like a snapshot of etcd or the `db` of a member.
#[must_use]
pub fn is_database(path: &Path) -> bool {
    has_at(&head(path), PAGE_HEAD, &MAGIC.to_le_bytes())
}

/// If it is compressed, the command that unpacks it to standard output.
#[must_use]
pub fn unpacker(path: &Path) -> Option<&'static str> {
    let head = head(path);
    COMPRESSED.iter().find(|(magic, _)| head.starts_with(magic)).map(|(_, command)| *command)
}

/// No etcd can start on the file while it is open.
pub(crate) fn lock(path: &Path) -> Result<File, Cause> {
    let found = path.metadata()?;
    if !found.is_file() {
        return Err(Cause::Foreign(if found.is_dir() {
            "a directory"
        } else {
            "a pipe or device"
        }));
    }
    let file = File::open(path)?;
    match file.try_lock_shared() {
        Err(TryLockError::WouldBlock) => Err(Cause::InUse),
        // No etcd runs on a file system without locks.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(file),
    }
}

pub(crate) fn snapshot(path: &Path, needs_hash: bool) -> Result<Bolt, Cause> {
    let bolt = Bolt::open(lock(path)?)?.ok_or_else(|| what_else(path))?;
    let (file, hash_bytes) = (bolt.file(), wide(SHA256_OUTPUT_LEN));
    let length = file.metadata()?.len();
    if length % BLOCK != hash_bytes {
        return if needs_hash { Err(Cause::NoHash) } else { Ok(bolt) };
    }
    let (mut hash, mut stated) = (Context::new(&SHA256), [0; SHA256_OUTPUT_LEN]);
    file.read_exact_at(&mut stated, length - hash_bytes)?;
    let mut body = BufReader::with_capacity(1 << 16, file.take(length - hash_bytes));
    while !body.fill_buf()?.is_empty() {
        hash.update(body.buffer());
        body.consume(body.buffer().len());
    }
    let matches = hash.finish().as_ref() == stated;
    if matches { Ok(bolt) } else { Err(damaged("its SHA-256 checksum does not match")) }
}

fn what_else(path: &Path) -> Cause {
    match (unpacker(path), head(path).as_slice()) {
        (Some(command), _) => Cause::Compressed(command),
        (_, []) => Cause::Foreign("empty"),
        (_, head) if head.starts_with(QUORATE) => Cause::OfQuorate,
        (_, head) if has_at(head, TAR_MAGIC_AT, b"ustar") => Cause::Foreign("a tar archive"),
        _ if is_database(path) => damaged("neither of its two headers is whole"),
        _ => Cause::Foreign("some other file"),
    }
}

/// Empty if it cannot be read; a pipe is left alone.
fn head(path: &Path) -> Vec<u8> {
    let mut head = Vec::new();
    if path.is_file() {
        let _stays_empty = File::open(path).and_then(|it| it.take(BLOCK).read_to_end(&mut head));
    }
    head
}

fn has_at(head: &[u8], at: usize, magic: &[u8]) -> bool {
    head.get(at..).is_some_and(|rest| rest.starts_with(magic))
}
