//! What a group already has of a catalogue file, and the file's names as the group will spell them.
//! Called by comparison.rs.

use std::collections::{BTreeMap, BTreeSet};

use client::proto::{
    CollectionSpec, DatabaseSpec, DescribeCollectionRequest, IndexState, ListSegmentsRequest,
    Segment,
};
use client::{Error, Operator, collection_numbered};
use futures::{StreamExt, TryStreamExt, stream};

use super::{CatalogFile, Collection};

/// Collections that are asked for at a time.
const READS_MAX: usize = 8;
/// The largest page that coordinators give.
const SEGMENT_PAGE: u32 = 10_000;

pub(super) struct Stored {
    pub(super) databases: BTreeMap<String, DatabaseSpec>,
    /// Only those whose id is in the file.
    pub(super) collections: BTreeMap<u64, StoredCollection>,
    groups: BTreeSet<String>,
}

#[derive(Default)]
pub(super) struct StoredCollection {
    pub(super) spec: CollectionSpec,
    /// Not read where the file says nothing about segments.
    pub(super) segments: Vec<Segment>,
}

impl Stored {
    pub(super) async fn read(operator: &Operator, file: &CatalogFile) -> Result<Self, Error> {
        let listed = operator.all_collections(Default::default()).await?;
        let ids: BTreeSet<u64> = listed.iter().map(|one| one.collection_id).collect();
        let known = file.collections.iter().filter(|one| ids.contains(&one.collection_id));
        let reads = stream::iter(known).map(|one| collection(operator, one));
        let databases = operator.all_databases(Default::default()).await?;
        let databases = databases.into_iter().filter_map(|one| one.spec);
        let groups = operator.list_resource_groups(Default::default()).await?.groups;
        Ok(Self {
            databases: databases.map(|spec| (spec.name.clone(), spec)).collect(),
            collections: reads.buffer_unordered(READS_MAX).try_collect().await?,
            groups: groups.into_iter().map(|group| group.name).collect(),
        })
    }

    /// Gives the fields that the file leaves out their stored values. Otherwise an old file would
    /// take away an alias, or an index, that was added since.
    pub(super) fn complete(&self, file: &mut CatalogFile) {
        for new in &mut file.databases {
            let Some(old) = self.databases.get(&new.name) else { continue };
            new.replica_number.keep(&old.replica_number);
            new.resource_groups.keep(&old.resource_groups);
        }
        // The file may give one of the aliases to another collection, or make it the name.
        let given = file.collections.iter().flat_map(|one| {
            let names = one.aliases.value.iter().chain([&one.name]);
            names.map(|name| (one.database.clone(), name.clone()))
        });
        let given = BTreeSet::from_iter(given);
        for new in &mut file.collections {
            let Some(StoredCollection { spec, segments }) =
                self.collections.get(&new.collection_id)
            else {
                continue;
            };
            let mut aliases = spec.aliases.clone();
            aliases.retain(|alias| !given.contains(&(spec.database.clone(), alias.clone())));
            new.aliases.keep(&aliases);
            new.schema.keep(&spec.schema.to_vec());
            new.replica_number.keep(&spec.replica_number);
            new.resource_groups.keep(&spec.resource_groups);
            let indexed = segments.iter().filter_map(|one| {
                let spec = one.spec.as_ref()?;
                match spec.index() {
                    IndexState::Building => Some((spec.segment_id, "building")),
                    IndexState::Built => Some((spec.segment_id, "built")),
                    IndexState::None | IndexState::Unspecified => None,
                }
            });
            let indexed = BTreeMap::from_iter(indexed);
            for segment in new.segments.iter_mut().flatten().filter(|one| one.index.is_none()) {
                segment.index = indexed.get(&segment.segment_id).map(ToString::to_string);
            }
        }
    }

    /// Without this a stray blank would look like a new name, or add a channel.
    pub(super) fn respell(&self, file: &mut CatalogFile) {
        let is_database = |name: &String| self.databases.contains_key(name);
        let is_group = |name: &String| self.groups.contains(name);
        for database in &mut file.databases {
            respell([&mut database.name], is_database);
            respell(&mut database.resource_groups.value, is_group);
        }
        let none = StoredCollection::default();
        for new in &mut file.collections {
            let old = &self.collections.get(&new.collection_id).unwrap_or(&none).spec;
            respell([&mut new.database], is_database);
            respell(&mut new.resource_groups.value, is_group);
            let names = new.aliases.value.iter_mut().chain([&mut new.name]);
            respell(names, |name| old.name == *name || old.aliases.contains(name));
            let partitions = new.partitions.iter_mut().map(|one| &mut one.name);
            respell(partitions, |name| old.partitions.iter().any(|one| one.name == *name));
            let sealed = new.segments.iter_mut().flatten().flat_map(|one| &mut one.channel);
            let growing = new.growing.iter_mut().flat_map(|one| &mut one.channel);
            let channels = new.channels.iter_mut().chain(sealed).chain(growing);
            respell(channels, |name| old.channels.contains(name));
        }
    }
}

fn respell<'a>(
    names: impl IntoIterator<Item = &'a mut String>,
    is_stored: impl Fn(&String) -> bool,
) {
    for name in names {
        if let Some(meant) = input::respelt(name, || is_stored(name)) {
            *name = meant;
        }
    }
}

async fn collection(
    operator: &Operator,
    named: &Collection,
) -> Result<(u64, StoredCollection), Error> {
    let collection = Some(collection_numbered(named.collection_id));
    let request = DescribeCollectionRequest { read: None, collection: collection.clone() };
    let spec = operator.describe_collection(request).await?.spec.unwrap_or_default();
    let mut segments = Vec::new();
    if named.segments.is_some() || !named.growing.is_empty() {
        let request =
            ListSegmentsRequest { collection, page_size: SEGMENT_PAGE, ..Default::default() };
        segments = operator.all_segments(request).await?;
    }
    Ok((named.collection_id, StoredCollection { spec, segments }))
}
