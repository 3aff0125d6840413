//! What putting a catalogue file would create, change and remove, and whether it mistakes one
//! collection for another. The API does not ask that: a program that owns the ids may do both.

use std::collections::{BTreeMap, BTreeSet};

use client::Operator;
use client::proto::catalog_change::Change;
use client::proto::{CollectionSpec, DatabaseSpec, PutCatalogRequest, SegmentSpec, WriteOptions};
use serde::Serialize;

use super::stored::{Stored, StoredCollection};
use super::{CatalogFile, Collection, Growing, Pruned, Segment};
use crate::{Code, Failure};

/// A file held against the catalogue of a group.
#[derive(Debug, Default, Serialize)]
pub struct Comparison {
    /// Those that the file lists under `databases`.
    pub databases: Counts,
    pub collections: Counts,
    /// Sealed and growing.
    pub segments: Counts,
    /// The collections that are created or changed.
    pub differences: Vec<Difference>,
    /// The segments that `--prune` removes.
    pub pruned: Vec<Pruned>,
    /// Their ids, by collection.
    #[serde(skip)]
    pub stale: BTreeMap<u64, Vec<u64>>,
    /// Collection and id of the segments that the catalogue knows in another form, or may have had.
    #[serde(skip)]
    altered: BTreeSet<(u64, u64)>,
}

/// What becomes of the things of one kind.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Counts {
    pub created: usize,
    pub changed: usize,
    pub unchanged: usize,
    pub removed: usize,
}

/// A collection that does not stay as it is.
#[derive(Debug, Serialize)]
pub struct Difference {
    pub collection_id: u64,
    pub name: String,
    pub created: bool,
    pub renamed_from: Option<String>,
    /// The fields of the file that differ; none if it is created.
    pub fields: Vec<&'static str>,
}

impl CatalogFile {
    /// Spells the names as the group will, and compares. Writes nothing.
    pub async fn compare(
        &mut self,
        operator: &Operator,
        prune: bool,
    ) -> Result<Comparison, Failure> {
        let stored = Stored::read(operator, self).await?;
        stored.respell(self);
        stored.complete(self);
        // Two names may have become one.
        self.check()?;
        let mut found = Comparison::default();
        let used: BTreeSet<&String> = self.collections.iter().map(|one| &one.database).collect();
        for database in &self.databases {
            // A database with neither properties nor collections is not stored.
            let bare = DatabaseSpec { name: database.name.clone(), ..Default::default() };
            let is_void = database.spec() == bare && !used.contains(&database.name);
            let same = stored.databases.get(&database.name).map(|old| *old == database.spec());
            found.databases.count(same.or(is_void.then_some(true)));
        }
        for (at, new) in self.collections.iter().enumerate() {
            let old = stored.collections.get(&new.collection_id);
            if let Some(old) = old {
                refuse_stranger(at, new, &old.spec)?;
            }
            found.add(new, old, prune);
        }
        Ok(found)
    }

    /// Has the leader judge the file without applying it.
    pub async fn rehearse(&self, operator: &Operator, found: &Comparison) -> Result<(), Failure> {
        for mut changes in self.messages(&BTreeMap::new()) {
            // The others may need a channel from an earlier message, which was not applied. They
            // contradict nothing, and `check` has judged them.
            changes.retain_mut(|change| {
                let Some(Change::Segments(segments)) = &mut change.change else { return true };
                let is_altered = |id| found.altered.contains(&(segments.collection_id, id));
                segments.put.retain(|one| is_altered(one.segment_id));
                segments.grow.retain(|one| is_altered(one.segment_id));
                !segments.put.is_empty() || !segments.grow.is_empty()
            });
            if !changes.is_empty() {
                let write = Some(WriteOptions { validate_only: true, ..Default::default() });
                operator.store_catalog(PutCatalogRequest { write, changes }).await?;
            }
        }
        Ok(())
    }
}

impl Counts {
    /// `same`: whether it equals what is stored; none: nothing is.
    fn count(&mut self, same: Option<bool>) {
        match same {
            None => self.created += 1,
            Some(false) => self.changed += 1,
            Some(true) => self.unchanged += 1,
        }
    }
}

impl Comparison {
    fn add(&mut self, new: &Collection, old: Option<&StoredCollection>, prune: bool) {
        let mut fields = Vec::new();
        if let Some(old) = old {
            fields = differing(&new.spec(), &old.spec);
            if self.add_segments(new, old, prune) {
                fields.push("segments");
            }
        } else {
            self.segments.created += new.segment_ids().count();
        }
        let same = old.map(|_| fields.is_empty());
        self.collections.count(same);
        if same != Some(true) {
            self.differences.push(Difference {
                collection_id: new.collection_id,
                name: new.name.clone(),
                created: old.is_none(),
                renamed_from: old.map(|old| old.spec.name.clone()).filter(|old| *old != new.name),
                fields,
            });
        }
    }

    /// Says whether any differ.
    fn add_segments(&mut self, new: &Collection, old: &StoredCollection, prune: bool) -> bool {
        // Backwards, so that a sealed segment wins over the growing one that it came from.
        let listed = old.segments.iter().rev();
        let mut left: BTreeMap<u64, _> =
            listed.filter_map(|one| Some((one.spec.as_ref()?.segment_id, one))).collect();
        let sealed = new.sealed().iter().map(Segment::spec).map(|spec| (spec, false));
        let mut differ = false;
        let mut newest_listed = 0;
        for (spec, growing) in sealed.chain(new.growing.iter().map(|one| (as_listed(one), true))) {
            let same = left.remove(&spec.segment_id).map(|old| {
                newest_listed = newest_listed.max(old.since_revision);
                (old.spec.as_ref(), old.growing, old.until_revision) == (Some(&spec), growing, 0)
            });
            self.segments.count(same);
            differ |= same != Some(true);
            let has_place = old.spec.channels.contains(&spec.channel)
                && old.spec.partitions.iter().any(|it| it.partition_id == spec.partition_id);
            if same == Some(false) || (same.is_none() && has_place) {
                self.altered.insert((new.collection_id, spec.segment_id));
            }
        }
        // Growing segments belong to whoever writes them; without a list, a collection keeps all.
        left.retain(|_, one| !one.growing && one.until_revision == 0);
        if !prune || new.segments.is_none() || left.is_empty() {
            return differ;
        }
        self.segments.removed += left.len();
        self.pruned
            .extend(left.values().map(|it| Pruned::new(new.collection_id, it, newest_listed)));
        self.stale.insert(new.collection_id, left.into_keys().collect());
        true
    }
}

fn as_listed(growing: &Growing) -> SegmentSpec {
    let client::proto::GrowingSpec { segment_id, partition_id, channel, rows } = growing.spec();
    SegmentSpec { segment_id, partition_id, channel, rows, ..SegmentSpec::default() }
}

/// Channels can never be taken from a collection again, so a mistyped id must not add any.
fn refuse_stranger(at: usize, new: &Collection, old: &CollectionSpec) -> Result<(), Failure> {
    let foreign = new.channels.iter().find(|channel| !old.channels.contains(channel));
    let Some(channel) = foreign.filter(|_| new.name != old.name) else { return Ok(()) };
    let reason = format!(
        "collections[{at}].collection_id = {}: that is the collection {:?}, not {:?}, and it has \
         no channel {channel:?}; nothing was changed. Correct the id, or rename it first and add \
         channels with a second put",
        new.collection_id, old.name, new.name
    );
    Err(Failure::new(Code::Conflict, reason))
}

/// Partitions and channels that the file leaves out stay, so they are no difference.
fn differing(new: &CollectionSpec, old: &CollectionSpec) -> Vec<&'static str> {
    let fields = [
        ("name", new.name == old.name),
        ("aliases", BTreeSet::from_iter(&new.aliases) == BTreeSet::from_iter(&old.aliases)),
        ("database", new.database == old.database),
        ("schema", new.schema == old.schema),
        ("replica_number", new.replica_number == old.replica_number),
        ("resource_groups", new.resource_groups == old.resource_groups),
        ("partitions", new.partitions.iter().all(|one| old.partitions.contains(one))),
        ("channels", new.channels.iter().all(|one| old.channels.contains(one))),
    ];
    fields.into_iter().filter(|(_, same)| !same).map(|(field, _)| field).collect()
}
