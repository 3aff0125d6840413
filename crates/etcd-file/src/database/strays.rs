//! What can be found in a database without its tree. bbolt writes each change to another page, so
//! free pages hold earlier copies, and the record of a revision is the same wherever it lies.

use std::collections::BTreeMap;
use std::ops::Bound::Excluded;

use bytes::Bytes;

use super::{Image, Record};
use crate::bolt::{Bolt, Node};
use crate::error::Error;
use crate::records::Place;

/// A file usually has a handful.
const ROOTS_MAX: usize = 256;

/// The pages that list the buckets.
pub(super) fn roots(bolt: &Bolt) -> Result<Vec<u64>, Error> {
    let mut pages = Vec::new();
    bolt.scan(|page, node| {
        let has = |bucket: &str| node.items.iter().any(|(name, _)| name == bucket);
        pages.extend((has("key") && has("meta") && pages.len() < ROOTS_MAX).then_some(page));
    })?;
    Ok(pages)
}

pub(super) fn records(
    image: &Image,
    is_wanted: impl Fn(i64) -> bool,
) -> Result<BTreeMap<Place, Record>, Error> {
    let Some(bolt) = &image.bolt else { return Ok(BTreeMap::new()) };
    let (mut found, mut compacted_away) = (BTreeMap::<Place, (_, Record)>::new(), Vec::new());
    let mut take = |node: Node, is_in_tree: bool| {
        let records: Vec<_> = node.items.iter().filter_map(Record::parse).collect();
        let is_sound = node.is_sound && records.len() == node.items.len();
        // A leaf had all records between its first and its last.
        for [one, next] in records.array_windows().filter(|_| is_sound) {
            let is_certain = one.change.after.is_some() && next.change.after.is_some();
            if is_certain && one.place < next.place && !next.place.follows(one.place) {
                compacted_away.push((Excluded(one.place), Excluded(next.place)));
            }
        }
        for mut record in records.into_iter().filter(|it| is_wanted(it.place.revision)) {
            let rank = (!record.zeros.fill_sectors, is_sound, is_in_tree);
            if found.get(&record.place).is_none_or(|(best, _)| *best < rank) {
                record.change.name = Bytes::copy_from_slice(&record.change.name);
                found.insert(record.place, (rank, record));
            }
        }
    };
    bolt.scan(|_, node| take(node, false))?;
    let mut leaves = bolt.leaves(image.tree("key"));
    while let Some(leaf) = leaves.next()? {
        take(leaf, true);
    }
    let compacted = image.applied.map_or(Some(i64::MAX), |_| image.tables.compacted);
    for between in compacted_away {
        let is_dead = |place: &Place, (_, record): &mut (_, Record)| {
            Some(place.revision) < compacted && record.change.after.is_some()
        };
        found.extract_if(between, is_dead).for_each(drop);
    }
    Ok(found.into_iter().map(|(place, (_, record))| (place, record)).collect())
}
