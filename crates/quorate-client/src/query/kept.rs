//! Sealed segments that are still loaded from an earlier session and wait for their directives.
//! Pure. An item is here or in the ledger, never in both.
//! Called by duties.rs.

use std::collections::BTreeMap;

use crate::proto::KeptSegments;
use crate::query::item::{Item, ItemId, Wanted};

/// Segments that one registration may name.
const NAMED_MAX: usize = 100_000;

/// Equal for two loads of a segment id if one can stand in for the other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Fingerprint {
    collection_id: u64,
    digest: blake3::Hash,
}

impl Fingerprint {
    pub(crate) fn of(wanted: &Wanted) -> Self {
        let content = &wanted.content;
        let mut hasher = blake3::Hasher::new();
        hasher.update(&wanted.metadata.len().to_le_bytes()).update(&wanted.metadata);
        hasher.update(&[content.indexed.into(), content.level_zero.into()]);
        for number in [content.rows, content.bytes].iter().chain(&content.field_ids) {
            hasher.update(&number.to_le_bytes());
        }
        Self { collection_id: content.collection_id, digest: hasher.finalize() }
    }
}

/// A segment id and a replica id: copies of one segment are neighbours.
pub(crate) type CopyId = (u64, u64);

#[derive(Debug, Default)]
pub(crate) struct Kept {
    copies: BTreeMap<CopyId, Fingerprint>,
}

impl Kept {
    pub(crate) fn extend(&mut self, copies: impl Iterator<Item = (CopyId, Fingerprint)>) {
        self.copies.extend(copies);
    }

    /// Takes out the copy that a directive is about, or else one of another replica that will do.
    /// True: it is what is wanted.
    pub(crate) fn take(&mut self, item: &ItemId, wanted: &Wanted) -> Option<(ItemId, bool)> {
        let Item::Segment(segment_id) = item.item else { return None };
        let fits = |kept: &Fingerprint| !wanted.release && *kept == Fingerprint::of(wanted);
        if let Some(kept) = self.copies.remove(&(segment_id, item.replica_id)) {
            return Some((item.clone(), fits(&kept)));
        }
        let mut others = self.copies.range((segment_id, 0)..=(segment_id, u64::MAX));
        let (&(_, replica_id), _) = others.find(|(_, kept)| fits(kept))?;
        self.copies.remove(&(segment_id, replica_id));
        Some((ItemId::segment(replica_id, segment_id), true))
    }

    pub(crate) fn take_all(&mut self) -> Vec<ItemId> {
        let copies = std::mem::take(&mut self.copies).into_keys();
        copies.map(|(segment_id, replica_id)| ItemId::segment(replica_id, segment_id)).collect()
    }

    /// These and the others, for a registration.
    pub(crate) fn named_with(
        &self,
        others: impl Iterator<Item = (CopyId, Fingerprint)>,
    ) -> Vec<KeptSegments> {
        let mut named: BTreeMap<(u64, u64), Vec<u64>> = BTreeMap::new();
        let all = others.chain(self.copies.iter().map(|(copy, kept)| (*copy, *kept)));
        for ((segment_id, replica_id), kept) in all.take(NAMED_MAX) {
            named.entry((kept.collection_id, replica_id)).or_default().push(segment_id);
        }
        let wire = |((collection_id, replica_id), segment_ids)| KeptSegments {
            collection_id,
            replica_id,
            segment_ids,
        };
        named.into_iter().map(wire).collect()
    }
}
