//! Writes the file that `etcdutl snapshot restore` takes: keys and leases, without history, alarms,
//! users or members.

use std::io::{self, Write};

use prost::Message;
use ring::digest::{Context, SHA256, SHA256_OUTPUT_LEN};

use crate::bolt::{Bucket, Layout, Pair};
use crate::records::{COMPACTIONS, Key, Lease, place};
use crate::wide;

const PAGE_BYTES: usize = 4096;
const EMPTY: [&str; 7] =
    ["alarm", "auth", "authRoles", "authUsers", "cluster", "members", "members_removed"];

type Keys<'a> = Box<dyn Iterator<Item = Key> + 'a>;

/// A snapshot whose size is known, and which can be written without being held in memory.
pub struct Snapshot<'a> {
    revision: i64,
    leases: &'a [(i64, i64)],
    keys: Box<dyn Fn() -> Keys<'a> + 'a>,
    layout: Layout,
}

impl<'a> Snapshot<'a> {
    /// `leases` are ids with their seconds. Each call of `keys` must give the same keys, by
    /// ascending `modified`. An etcd that is restored from it is at `revision + 1`.
    pub fn new<I: Iterator<Item = Key> + 'a>(
        revision: i64,
        leases: &'a [(i64, i64)],
        keys: impl Fn() -> I + 'a,
    ) -> Self {
        let keys = Box::new(move || -> Keys<'a> { Box::new(keys()) });
        let layout = Layout::new(PAGE_BYTES, buckets(revision, leases, keys()));
        Self { revision, leases, keys, layout }
    }

    /// The size of the database, without the hash.
    #[must_use]
    pub fn database_bytes(&self) -> u64 {
        self.layout.bytes()
    }

    /// The size of the file.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.database_bytes() + wide(SHA256_OUTPUT_LEN)
    }

    /// Writes the database, flushes, and writes its hash.
    ///
    /// # Errors
    /// Those of `sink`.
    pub fn write(&self, sink: &mut dyn Write) -> io::Result<()> {
        let mut hash = Context::new(&SHA256);
        self.layout.write(buckets(self.revision, self.leases, (self.keys)()), &mut |pages| {
            hash.update(pages);
            sink.write_all(pages)
        })?;
        sink.flush()?;
        sink.write_all(hash.finish().as_ref())?;
        sink.flush()
    }
}

pub(crate) fn buckets<'a>(revision: i64, leases: &[(i64, i64)], keys: Keys<'a>) -> Vec<Bucket<'a>> {
    let keys = keys.scan((0, 0), |(revision, within), key| {
        *within = if key.modified == *revision { *within + 1 } else { 0 };
        *revision = key.modified;
        Some((place(*revision, *within), key.encode_to_vec()))
    });
    let lease =
        |&(id, ttl_s): &(i64, i64)| (id.to_be_bytes().into(), Lease { id, ttl_s }.encode_to_vec());
    let mut leases: Vec<Pair> = leases.iter().map(lease).collect();
    leases.sort();
    // Were it compacted at `revision` itself, a watch from there would silently miss a delete.
    let meta = COMPACTIONS.map(|name| (name.to_vec(), place(revision.saturating_add(1), 0)));
    let mut buckets: Vec<Bucket<'a>> = vec![
        ("key", Box::new(keys)),
        ("lease", Box::new(leases.into_iter())),
        ("meta", Box::new(meta.into_iter())),
    ];
    buckets.extend(EMPTY.map(|name| -> Bucket<'a> { (name, Box::new(std::iter::empty())) }));
    buckets.sort_by_key(|(name, _)| *name);
    buckets
}
