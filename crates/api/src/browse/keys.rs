//! The keys as folders, and the versions of one key.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use bytes::Bytes;
use milvus_guard::secrets::Secrets;
use proto::v1;
use state::keys::record::Entry;
use state::keys::{Keys, size};

use crate::pages;

const VERSIONS_MAX: usize = 100;
const NEWEST_BYTES_MAX: usize = 64 << 10;
const OLDER_BYTES_MAX: usize = 4 << 10;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Row<'a> {
    path: &'a [u8],
    folder: bool,
    keys: u64,
    bytes: u64,
    modified: i64,
}

fn rows<'a>(keys: &'a Keys, prefix: &'a [u8]) -> impl Iterator<Item = Row<'a>> {
    let mut all = keys.with_prefix(prefix).peekable();
    std::iter::from_fn(move || {
        let (key, entry) = all.next()?;
        let slash = key[prefix.len()..].iter().position(|byte| *byte == b'/');
        let (path, folder) =
            (slash.map_or(&**key, |at| &key[..=prefix.len() + at]), slash.is_some());
        let (bytes, modified) = (size(&[key, &entry.value]), entry.modified.0);
        let mut row = Row { path, folder, keys: 1, bytes, modified };
        while let Some((key, entry)) = all.next_if(|(key, _)| folder && key.starts_with(path)) {
            row.keys += 1;
            row.bytes += size(&[key, &entry.value]);
            row.modified = row.modified.max(entry.modified.0);
        }
        Some(row)
    })
}

pub(super) fn list(keys: &Keys, asked: &v1::ListKeysRequest, most: usize) -> v1::ListKeysResponse {
    let (mut answer, mut best, mut count) = (v1::ListKeysResponse::default(), BinaryHeap::new(), 0);
    for row in rows(keys, &asked.prefix) {
        answer.keys += row.keys;
        answer.bytes += row.bytes;
        if *row.path <= *asked.after {
            continue;
        }
        count += 1;
        let rank = Reverse(if asked.by_size { row.bytes } else { 0 });
        if best.len() < most {
            best.push((rank, row));
        } else if let Some(mut worst) = best.peek_mut().filter(|worst| rank < worst.0) {
            *worst = (rank, row);
        }
    }
    let sorted = best.into_sorted_vec().into_iter().map(|(_, row)| v1::KeyRow {
        path: Bytes::copy_from_slice(row.path),
        folder: row.folder,
        keys: row.keys,
        bytes: row.bytes,
        mod_revision: row.modified,
    });
    (answer.rows, _) = pages::page(most, sorted);
    answer.more = u64::try_from(count - answer.rows.len()).unwrap_or(u64::MAX);
    answer
}

pub(super) fn scan(keys: &Keys, asked: &v1::ScanKeysRequest, most: usize) -> v1::ScanKeysResponse {
    let v1::ScanKeysRequest { prefix, from, raw, .. } = asked;
    let secrets = Secrets::of(keys);
    let found = keys.starting_at(from.max(prefix)).take_while(|(key, _)| key.starts_with(prefix));
    let pairs = found.map(|(key, entry)| {
        let is_masked = !raw && secrets.masks(key, &entry.value);
        let value = if is_masked { Vec::new() } else { entry.value.to_vec() };
        v1::scan_keys_response::Pair { key: key.to_vec().into(), value: value.into() }
    });
    let (pairs, more) = crate::pages::page_of(most, pairs, prost::Message::encoded_len);
    v1::ScanKeysResponse { header: None, pairs, more }
}

pub(super) fn describe(keys: &Keys, asked: &v1::DescribeKeyRequest) -> v1::DescribeKeyResponse {
    let key = &*asked.key;
    let secrets = Secrets::of(keys);
    let is_masked = |entry: &Entry| !asked.raw && secrets.masks(key, &entry.value);
    // The oldest version has no change of its own any more.
    let oldest = keys.history_of(key).next().map_or(keys.get(key), |(_, it)| it.before.as_ref());
    let changed = keys.history_of(key).rev().map(|(at, it)| (at.revision, it.after.as_ref()));
    let all = changed.chain(oldest.map(|entry| (entry.modified, Some(entry))));
    let mut all = all.skip_while(|(at, _)| (1..at.0).contains(&asked.max_mod_revision));
    let first = (asked.value_offset.try_into().unwrap_or(usize::MAX), NEWEST_BYTES_MAX);
    let limits = [first].into_iter().chain([(0, OLDER_BYTES_MAX); VERSIONS_MAX - 1]);
    let versions =
        Vec::from_iter(limits.zip(all.by_ref()).map(|(most, (at, entry))| match entry {
            Some(entry) => version(key, entry, most, is_masked(entry)),
            None => v1::KeyVersion { mod_revision: at.0, deleted: true, ..Default::default() },
        }));
    let (more, kept_from) = (all.next().is_some(), keys.kept_from().0);
    v1::DescribeKeyResponse { header: None, versions, more, kept_from }
}

/// A text that is cut within a character would pass for a binary value.
fn cut(value: &[u8], bytes_max: usize) -> &[u8] {
    let Some(part) = value.get(..bytes_max).filter(|it| it.len() < value.len()) else {
        return value;
    };
    match std::str::from_utf8(part) {
        Err(error) if error.error_len().is_none() => &part[..error.valid_up_to()],
        Ok(_) | Err(_) => part,
    }
}

/// Beside a scan, the only place where this API hands out a value: `diff`, events and the plan of
/// an undo have sizes and decoded fields.
fn version(
    key: &[u8],
    entry: &Entry,
    (offset, bytes_max): (usize, usize),
    masked: bool,
) -> v1::KeyVersion {
    let shown: &[u8] = if masked { &[] } else { &entry.value };
    v1::KeyVersion {
        mod_revision: entry.modified.0,
        deleted: false,
        value: Bytes::copy_from_slice(cut(shown.get(offset..).unwrap_or_default(), bytes_max)),
        masked,
        value_bytes: entry.value.len().try_into().unwrap_or(u64::MAX),
        create_revision: entry.created.0,
        version: entry.version,
        lease: entry.lease().map_or(0, |lease| lease.0),
        at_ms: None,
        decoded: milvus_guard::decode::value(key, &entry.value),
    }
}
