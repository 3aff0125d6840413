//! Tells what a file is by its first bytes, and checks the hash at the end of a snapshot.

use std::fs::{File, TryLockError};
use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use ring::digest::{Context, SHA256, SHA256_OUTPUT_LEN};

use crate::bolt::{Bolt, MAGIC, PAGE_HEAD, Tree};
use crate::database::Image;
use crate::error::{Cause, Error, damaged};
use crate::source::{Source, WINDOW_BYTES, is_zero};
use crate::{narrow, wide};

pub(crate) const WRONG_HASH: &str = "its SHA-256 checksum does not match";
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

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Hash {
    Matches,
    Differs,
    Missing,
}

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
pub(crate) fn lock(path: &Path) -> Result<Arc<Source>, Error> {
    let source = Source::open(path)?;
    match source.file.try_lock_shared() {
        Err(TryLockError::WouldBlock) => Err(Cause::InUse.at(path)),
        // No etcd runs on a file system without locks.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(source),
    }
}

pub(crate) fn snapshot(path: &Path) -> Result<(Bolt, Hash), Error> {
    let bolt = Bolt::open(lock(path)?)?;
    let (source, hash_bytes) = (&bolt.source, wide(SHA256_OUTPUT_LEN));
    if source.length % BLOCK != hash_bytes {
        return Ok((bolt, Hash::Missing));
    }
    let (mut hash, end) = (Context::new(&SHA256), source.length - hash_bytes);
    for offset in (0..end).step_by(narrow(WINDOW_BYTES)) {
        hash.update(&source.read(offset, WINDOW_BYTES.min(end - offset))?.bytes);
    }
    let matches = hash.finish().as_ref() == source.read(end, hash_bytes)?.bytes;
    Ok((bolt, if matches { Hash::Matches } else { Hash::Differs }))
}

pub(crate) fn whole_snapshot(path: &Path, needs_hash: bool) -> Result<(Image, Hash), Error> {
    let (bolt, hash) = snapshot(path)?;
    let has = bolt.source.length;
    let cause = match (bolt.metas.first(), hash) {
        (None, _) => what_else(path).unwrap_or(damaged("neither of its two headers is whole")),
        (Some(meta), _) if has < meta.file_bytes => Cause::Cut { has, needs: meta.file_bytes },
        (_, Hash::Missing) if needs_hash => Cause::NoHash,
        (_, Hash::Differs) => damaged(WRONG_HASH),
        (Some(meta), _) => {
            let image = Image::read(Some(&bolt), Tree::At(meta.root))?;
            if image.has_keys() {
                return Ok((image, hash));
            }
            damaged("it has lost its root page, or is the bolt database of another program")
        }
    };
    Err(cause.at(path))
}

/// None if it is a database, or one whose beginning a disk has lost.
pub(crate) fn what_else(path: &Path) -> Option<Cause> {
    Some(match (unpacker(path), head(path).as_slice()) {
        (Some(command), _) => Cause::Compressed(command),
        (_, []) => Cause::Foreign("empty"),
        (_, head) if head.starts_with(QUORATE) => Cause::OfQuorate,
        (_, head) if has_at(head, TAR_MAGIC_AT, b"ustar") => Cause::Foreign("a tar archive"),
        (_, head) if is_database(path) || is_zero(head) => return None,
        _ => Cause::Foreign("some other file"),
    })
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
