//! Segments with equal metadata share their files, such as a collection and its copy. Only the last
//! of them to go stays on record, so that a file is listed once, and never while another needs it.

use alloc::sync::Arc;
use alloc::vec::Vec;

use imbl::OrdSet;

use super::Removed;
use crate::catalog::{Opaque, PRESENT, SegmentKey};
use crate::digest::hash128;
use crate::ids::{CollectionId, SegmentId};
use crate::maps::Change;
use crate::serving::{Serving, Writer};

/// Every record that has metadata, by its hash. It is kept only while garbage is collected.
pub(crate) type Files = OrdSet<([u8; 16], Standing, SegmentKey)>;

/// Those that are unneeded come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Standing {
    Unneeded,
    Held,
    Catalogued,
}

impl Serving {
    /// Begins or ends the index of files.
    pub(crate) fn index_files(&mut self, is_kept: bool) {
        self.counts.files = is_kept.then(Files::new);
        if is_kept {
            for (key, metadata) in &self.metadata.clone() {
                self.count_metadata(key, metadata, Change::Add);
            }
            for (key, removed) in &self.removed.clone() {
                self.count_removed_file(key, removed, Change::Add);
            }
        }
    }

    pub(crate) fn count_metadata(&mut self, key: &SegmentKey, metadata: &Opaque, change: Change) {
        self.count_file(key, metadata, Standing::Catalogued, change);
    }

    pub(super) fn count_removed_file(&mut self, key: &SegmentKey, it: &Removed, change: Change) {
        let standing = if it.unneeded_at.is_some() { Standing::Unneeded } else { Standing::Held };
        self.count_file(key, &it.metadata, standing, change);
    }

    fn count_file(&mut self, key: &SegmentKey, metadata: &Opaque, of: Standing, change: Change) {
        if let Some(files) = self.counts.files.as_mut().filter(|_| !metadata.0.is_empty()) {
            change.in_set(files, (hash128(&metadata.0), of, *key));
        }
    }

    fn sharing(&self, metadata: &Opaque) -> impl Iterator<Item = (Standing, SegmentKey)> {
        let files = self.counts.files.as_ref().filter(|_| !metadata.0.is_empty());
        let first = SegmentKey { collection: CollectionId(0), segment: SegmentId(0) };
        let from = |files| (files, hash128(&metadata.0));
        files.map(from).into_iter().flat_map(move |(files, hash): (&Files, _)| {
            let all = files.range((hash, Standing::Unneeded, first)..);
            all.take_while(move |it| it.0 == hash).map(|it| (it.1, it.2))
        })
    }

    /// Whether another record answers for the files of this segment.
    pub(crate) fn is_shared(&self, key: SegmentKey, metadata: &Opaque) -> bool {
        self.sharing(metadata).any(|(_, other)| other != key)
            || self.growing.get(&key).is_some_and(|it| it.until == PRESENT)
    }

    /// The removed segment whose files these are, unless somebody needs them.
    pub(crate) fn unneeded_with(&self, metadata: &Opaque) -> Option<(SegmentKey, &Arc<Removed>)> {
        let (_, key) = self.sharing(metadata).next().filter(|it| it.0 == Standing::Unneeded)?;
        Some((key, self.removed.get(&key)?))
    }
}

impl Writer<'_> {
    /// The setting `collect_garbage` has changed. What is left of a list that was turned off a
    /// moment ago may have been put again meanwhile.
    pub(crate) fn collection_of_garbage_changed(&mut self) {
        self.query.index_files(self.collects_garbage);
        let unneeded = self.query.counts.unneeded.iter().map(|(_, key)| *key);
        for key in Vec::from_iter(unneeded.filter(|_| self.collects_garbage)) {
            if let Some(removed) = self.query.removed.get(&key).cloned() {
                self.record(&key, Arc::unwrap_or_clone(removed));
            }
        }
    }

    /// Keeps this record, unless it is unneeded and another one answers for its files.
    pub(super) fn record(&mut self, key: &SegmentKey, removed: Removed) {
        if removed.unneeded_at.is_some() && self.query.is_shared(*key, &removed.metadata) {
            return self.query.take_removed(self.sum, key);
        }
        self.query.put_removed(self.sum, key, Arc::new(removed));
    }

    /// These files are needed again.
    pub(crate) fn reclaim_files(&mut self, metadata: &Opaque) {
        if let Some((key, _)) = self.query.unneeded_with(metadata) {
            self.query.take_removed(self.sum, &key);
        }
    }
}
