//! The format of bbolt, in which etcd keeps its data: named buckets, each a B+ tree of pages.
//! All numbers are little endian. What etcd puts into the buckets is in `records`.

mod read;
mod write;

pub(crate) use read::{Bolt, Leaves, Node, Tree};
pub(crate) use write::{Bucket, Layout, Pair};

pub(crate) const MAGIC: u32 = 0xED0C_DAED;
const VERSION: u32 = 2;

/// Its number (8 bytes), kind (2), count of items (2) and of further pages that it covers (4).
pub(crate) const PAGE_HEAD: usize = 16;
const BRANCH: u16 = 1;
const LEAF: u16 = 2;
const META: u16 = 4;
const FREE_LIST: u16 = 16;

/// In a branch: offset (4), length of the key (4), child (8). In a leaf: flags, offset, lengths of
/// key and value (4 each). Offsets count from the item.
const ITEM: usize = 16;
const IS_BUCKET: u32 = 1;
/// Root page and a counter (8 each). With root 0, the only leaf follows.
const BUCKET_HEAD: usize = 16;

/// Magic, version, page size, flags (4 each); root, counter, free list, count of pages, transaction
/// (8 each). Its checksum follows.
pub(crate) const META_BYTES: usize = 56;

/// FNV-1a.
pub(crate) fn checksum(meta: &[u8]) -> [u8; 8] {
    let step = |sum: u64, byte: &u8| (sum ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    meta.iter().fold(0xcbf2_9ce4_8422_2325, step).to_le_bytes()
}
