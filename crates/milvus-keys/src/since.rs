//! What Milvus has done between two moments that a return to the earlier keys does not take back.
//! Called by restores and by undo.

use std::collections::BTreeSet;

use state::keys::Keys;
use state::keys::catalogue::{has_rows, segments_prefix};

use crate::words::shown;

const NAMED_MAX: usize = 20;
const ROOTS_MAX: usize = 10;

/// A sentence on the dropped collections of each Milvus, and one on the compacted ones.
#[must_use]
pub fn warnings(then: &Keys, later: &Keys) -> Vec<String> {
    let of_root = |root| [dropped(then, later, root), compacted(then, later, root)];
    then.milvus_roots().flat_map(of_root).flatten().take(2 * ROOTS_MAX).collect()
}

pub(crate) fn dropped(then: &Keys, later: &Keys, root: &[u8]) -> Option<String> {
    // Milvus never deletes its whole catalogue.
    if !later.has_catalogue(root) {
        return None;
    }
    let mut kept = BTreeSet::from_iter(later.living_collections(root).into_keys());
    kept.extend(later.lost_collections(root).map(|(id, _)| id));
    let gone = then.living_collections(root).into_iter().filter(|(id, _)| !kept.contains(id));
    Some(format!(
        "Milvus {} later dropped {}, and going back does not undo a drop: Milvus replays it from \
         its own log. A dropped collection may be listed and even answer at first, but then is \
         empty or does not load; copy its files from the object store before Milvus starts",
        shown(root),
        named(gone.map(|(_, name)| name))?
    ))
}

pub(crate) fn compacted(then: &Keys, later: &Keys, root: &[u8]) -> Option<String> {
    let is_retired = |key: &[u8]| match later.get(key) {
        Some(entry) => !has_rows(&entry.value),
        None => !later.is_lost(key),
    };
    let changed = later.living_collections(root).into_iter().filter(|(id, _)| {
        let prefix = segments_prefix(root, *id);
        then.with_prefix(&prefix).any(|(key, entry)| has_rows(&entry.value) && is_retired(key))
    });
    Some(format!(
        "Milvus {} later compacted or removed segments of {}. If it has deleted their files since, \
         such a collection does not load: choose a later moment if you can",
        shown(root),
        named(changed.map(|(_, name)| name))?
    ))
}

fn named<'a>(mut names: impl Iterator<Item = &'a [u8]>) -> Option<String> {
    let first = Vec::from_iter(names.by_ref().take(NAMED_MAX).map(shown));
    match (first.len(), names.count()) {
        (0, _) => None,
        (1, _) => Some(format!("collection {}", first.concat())),
        (_, 0) => Some(format!("collections {}", first.join(", "))),
        (_, more) => Some(format!("collections {} and {more} more", first.join(", "))),
    }
}
