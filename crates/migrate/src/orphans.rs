//! Keys whose lease etcd has lost. It keeps them forever, so they move without a lease, as they do
//! from its files; with one, the group would delete them.

use std::collections::BTreeSet;

use proto::mvccpb::KeyValue;

/// A revoked lease takes its keys along. So a key that was written before the leases were listed,
/// and is still there afterwards, has one of them or has lost its own.
#[derive(Default)]
pub(crate) struct Orphans {
    listed_after: i64,
    living: BTreeSet<i64>,
    /// The first that was met.
    pub(crate) example: Option<String>,
}

impl Orphans {
    pub(crate) const fn new(listed_after: i64, living: BTreeSet<i64>) -> Self {
        Self { listed_after, living, example: None }
    }

    /// Only for a key that was there after the leases were listed.
    pub(crate) fn detach(&mut self, pair: &mut KeyValue) {
        let is_older = pair.mod_revision <= self.listed_after;
        if pair.lease != 0 && is_older && !self.living.contains(&pair.lease) {
            pair.lease = 0;
            self.example.get_or_insert_with(|| crate::shown(&pair.key));
        }
    }
}
