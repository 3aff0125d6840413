//! Writes the file that `etcdutl snapshot restore` takes: keys, leases and accounts, without
//! history, alarms or members.

use std::collections::BTreeMap;
use std::io::{self, Write};

use prost::Message;
use ring::digest::{Context, SHA256, SHA256_OUTPUT_LEN};

use crate::accounts::Accounts;
use crate::bolt::{Bucket, Layout, Pair};
use crate::records::{AUTH_ENABLED, AUTH_REVISION, FINISHED_COMPACTION, SCHEDULED_COMPACTION};
use crate::records::{Key, Lease, Place};
use crate::wide;

const PAGE_BYTES: usize = 4096;
const EMPTY: [&str; 4] = ["alarm", "cluster", "members", "members_removed"];

type Keys<'a> = Box<dyn Iterator<Item = Key> + 'a>;

/// A snapshot whose size is known, and which can be written without being held in memory.
pub struct Snapshot<'a> {
    revision: i64,
    leases: &'a [(i64, i64)],
    accounts: Accounts,
    keys: Box<dyn Fn() -> Keys<'a> + 'a>,
    layout: Layout,
}

impl<'a> Snapshot<'a> {
    /// `leases` are ids with their seconds. Each call of `keys` must give the same keys, by
    /// ascending `modified`. An etcd that is restored from it is at `revision + 1`.
    pub fn new<I: Iterator<Item = Key> + 'a>(
        revision: i64,
        leases: &'a [(i64, i64)],
        accounts: &Accounts,
        keys: impl Fn() -> I + 'a,
    ) -> Self {
        let keys = Box::new(move || -> Keys<'a> { Box::new(keys()) });
        let layout = Layout::new(PAGE_BYTES, buckets(revision, leases, accounts, keys()));
        Self { revision, leases, accounts: accounts.clone(), keys, layout }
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
        let buckets = buckets(self.revision, self.leases, &self.accounts, (self.keys)());
        self.layout.write(buckets, &mut |pages| {
            hash.update(pages);
            sink.write_all(pages)
        })?;
        sink.flush()?;
        sink.write_all(hash.finish().as_ref())?;
        sink.flush()
    }
}

pub(crate) fn buckets<'a>(
    revision: i64,
    leases: &[(i64, i64)],
    accounts: &Accounts,
    keys: Keys<'a>,
) -> Vec<Bucket<'a>> {
    let keys = keys.scan((0, 0), |(revision, within), key| {
        *within = if key.modified == *revision { *within + 1 } else { 0 };
        *revision = key.modified;
        Some((Place { revision: *revision, within: *within }.to_bytes(), key.encode_to_vec()))
    });
    let lease =
        |&(id, ttl_s): &(i64, i64)| (id.to_be_bytes().into(), Lease { id, ttl_s }.encode_to_vec());
    // Were it compacted at `revision` itself, a watch from there would silently miss a delete.
    let compacted = Place::first_of(revision.saturating_add(1)).to_bytes();
    let meta = [FINISHED_COMPACTION, SCHEDULED_COMPACTION].map(|it| (it.into(), compacted.clone()));
    let login = [
        (AUTH_ENABLED.into(), vec![accounts.enabled.into()]),
        (AUTH_REVISION.into(), accounts.revision.to_be_bytes().into()),
    ];
    // etcd finds a user's roles and a role's permissions by binary search.
    let users = accounts.users.iter().cloned().map(|mut user| {
        user.roles.sort();
        (user.name.to_vec(), user.encode_to_vec())
    });
    let roles = accounts.roles.iter().cloned().map(|mut role| {
        role.permissions.sort_by(|one, other| one.key.cmp(&other.key));
        (role.name.to_vec(), role.encode_to_vec())
    });
    let mut buckets: Vec<Bucket<'a>> = vec![
        ("key", Box::new(keys)),
        sorted("lease", leases.iter().map(lease)),
        sorted("meta", meta),
        sorted("auth", login),
        sorted("authUsers", users),
        sorted("authRoles", roles),
    ];
    buckets.extend(EMPTY.map(|name| sorted(name, [])));
    buckets.sort_by_key(|(name, _)| *name);
    buckets
}

pub(crate) fn sorted<'a>(name: &'static str, items: impl IntoIterator<Item = Pair>) -> Bucket<'a> {
    (name, Box::new(BTreeMap::from_iter(items).into_iter()))
}
