//! The file of `collection put`: a catalogue as JSON, judged as a whole before anything is sent,
//! and cut into messages of bounded size.

mod bounds;
mod comparison;
mod json;
mod messages;
mod pruning;
mod stored;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use client::Operator;
use client::proto::catalog_change::Change;
use client::proto::{
    CatalogChange, CollectionSpec, DatabaseSpec, GrowingSpec, IndexState, Partition,
    PutCatalogRequest, SegmentChange, SegmentLevel, SegmentSpec,
};
use serde::Deserialize;
use serde::de::IgnoredAny;

use self::json::Field;
use crate::{Code, Failure};

pub use comparison::{Comparison, Counts, Difference};
pub use pruning::Pruned;

/// Largest file that is read.
const FILE_BYTES_MAX: u64 = 1 << 30;
const ROWS_MAX: u64 = 1 << 40;
const BYTES_MAX: u64 = 1 << 40;

/// A catalogue file. Fields that are not known are refused: a misspelt one would be left out
/// without a word. What people note about the data has names of its own.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CatalogFile {
    #[serde(default, rename = "about")]
    _about: IgnoredAny,
    #[serde(default, deserialize_with = "json::nullable")]
    databases: Vec<Database>,
    #[serde(deserialize_with = "json::nullable")]
    pub collections: Vec<Collection>,
}

/// What collections of a database have unless they say otherwise.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a database in braces")]
struct Database {
    /// Empty: the default one.
    name: String,
    #[serde(default, deserialize_with = "json::replicas")]
    replica_number: Field<u32>,
    #[serde(default)]
    resource_groups: Field<Vec<String>>,
}

/// A collection of the file.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a collection in braces")]
pub struct Collection {
    #[serde(default, rename = "dim")]
    _dim: IgnoredAny,
    #[serde(default, rename = "rows")]
    _rows: IgnoredAny,
    #[serde(deserialize_with = "json::number")]
    pub collection_id: u64,
    pub name: String,
    #[serde(default)]
    aliases: Field<Vec<String>>,
    #[serde(default, deserialize_with = "json::nullable")]
    database: String,
    #[serde(default, deserialize_with = "json::bytes")]
    schema: Field<Vec<u8>>,
    #[serde(default, deserialize_with = "json::replicas")]
    replica_number: Field<u32>,
    #[serde(default)]
    resource_groups: Field<Vec<String>>,
    #[serde(default, deserialize_with = "json::nullable")]
    partitions: Vec<FilePartition>,
    #[serde(default, deserialize_with = "json::nullable")]
    pub channels: Vec<String>,
    #[serde(default)]
    pub segments: Option<Vec<Segment>>,
    #[serde(default, deserialize_with = "json::nullable")]
    growing: Vec<Growing>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a partition in braces")]
struct FilePartition {
    #[serde(deserialize_with = "json::number")]
    partition_id: u64,
    name: String,
}

/// A sealed segment of the file.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a segment in braces")]
pub struct Segment {
    #[serde(deserialize_with = "json::number")]
    segment_id: u64,
    #[serde(deserialize_with = "json::number")]
    partition_id: u64,
    #[serde(default)]
    channel: Option<String>,
    #[serde(deserialize_with = "json::number")]
    rows: i128,
    #[serde(deserialize_with = "json::number")]
    pub bytes: i128,
    #[serde(default)]
    level: Option<String>,
    #[serde(default)]
    index: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a growing segment in braces")]
struct Growing {
    #[serde(deserialize_with = "json::number")]
    segment_id: u64,
    #[serde(deserialize_with = "json::number")]
    partition_id: u64,
    #[serde(default)]
    channel: Option<String>,
    #[serde(deserialize_with = "json::number")]
    rows: i128,
}

fn wrong(place: &str, value: impl std::fmt::Display, allowed: &str) -> Failure {
    Failure::usage(format!("{place} = {value}: expected: {allowed}"))
}

/// Reads and judges a file, or standard input for `-`.
pub fn read(path: &Path) -> Result<CatalogFile, Failure> {
    let shown =
        if input::file::is_stdin(path) { "standard input".into() } else { path.to_string_lossy() };
    let failed = |error: std::io::Error| {
        let code = match error.kind() {
            std::io::ErrorKind::NotFound => Code::NotFound,
            std::io::ErrorKind::FileTooLarge => Code::Usage,
            _ => Code::Failed,
        };
        Failure::new(code, format!("{shown}: {error}"))
    };
    parse(&input::file::read(path, FILE_BYTES_MAX).map_err(failed)?, &shown)
}

/// Judges what is in a file of that name.
pub fn parse(bytes: &[u8], shown: &str) -> Result<CatalogFile, Failure> {
    let file = json::parse(bytes)
        .map_err(|error| Failure::usage(format!("{shown} is not a valid catalogue: {error}")))?;
    file.check()?;
    Ok(file)
}

impl CatalogFile {
    fn check(&self) -> Result<(), Failure> {
        let mut databases = BTreeSet::new();
        for (at, database) in self.databases.iter().enumerate() {
            let place = format!("databases[{at}]");
            let (name, at_name) = (&database.name, format!("{place}.name"));
            if !databases.insert(name) {
                return Err(wrong(&at_name, format!("{name:?}"), "each only once"));
            }
            bounds::text(&at_name, name)?;
            bounds::replicas(
                &place,
                database.replica_number.value,
                &database.resource_groups.value,
            )?;
        }
        let (mut ids, mut names, mut channels) =
            (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        for (at, collection) in self.collections.iter().enumerate() {
            let place = format!("collections[{at}]");
            let id = collection.collection_id;
            if id == 0 || !ids.insert(id) {
                let place = format!("{place}.collection_id");
                return Err(wrong(&place, id, "not 0, and each only once"));
            }
            collection.check_names(&place, &mut names)?;
            for (number, channel) in collection.channels.iter().enumerate() {
                if channel.is_empty() || !channels.insert(channel) {
                    let place = format!("{place}.channels[{number}]");
                    let allowed = "not empty, and each only once in the whole file";
                    return Err(wrong(&place, format!("{channel:?}"), allowed));
                }
                bounds::text(&format!("{place}.channels[{number}]"), channel)?;
            }
            collection.check(&place)?;
        }
        Ok(())
    }

    /// Makes this the catalogue; `stale`: segments of its collections that go. Returns the revision
    /// from which on it is.
    pub async fn put(
        &self,
        operator: &Operator,
        stale: &BTreeMap<u64, Vec<u64>>,
    ) -> Result<Option<u64>, Failure> {
        let mut receipt = None;
        for changes in self.messages(stale) {
            receipt =
                operator.store_catalog(PutCatalogRequest { write: None, changes }).await?.receipt;
        }
        Ok(receipt.map(|it| it.revision))
    }

    /// Everything as messages of bounded size: databases, then collections, then their segments,
    /// with the `stale` ones of each collection going as the last of the others come.
    pub fn messages(&self, stale: &BTreeMap<u64, Vec<u64>>) -> Vec<Vec<CatalogChange>> {
        let change = |change| CatalogChange { change: Some(change) };
        let databases = self.databases.iter().map(|one| Change::Database(one.spec()));
        let collections = self.collections.iter().map(|one| Change::Collection(one.spec()));
        let stale = |id| stale.get(&id).map_or(&[][..], Vec::as_slice);
        let segments =
            self.collections.iter().flat_map(|one| one.changes(stale(one.collection_id)));
        messages::cut(
            databases.chain(collections).chain(segments.map(Change::Segments)).map(change),
        )
    }

    /// Segments in the file, growing ones not counted.
    pub fn segments(&self) -> usize {
        self.collections.iter().map(|collection| collection.sealed().len()).sum()
    }

    /// Memory that one copy of everything takes.
    pub fn bytes(&self) -> u64 {
        let segments = self.collections.iter().flat_map(Collection::sealed);
        segments.map(|segment| u64::try_from(segment.bytes).unwrap_or_default()).sum()
    }

    /// Channels in the file.
    pub fn channels(&self) -> usize {
        self.collections.iter().map(|collection| collection.channels.len()).sum()
    }
}

impl Database {
    fn spec(&self) -> DatabaseSpec {
        DatabaseSpec {
            name: self.name.clone(),
            replica_number: self.replica_number.value,
            resource_groups: self.resource_groups.value.clone(),
        }
    }
}

impl Collection {
    /// Names and aliases are unique in their database; `names`: those before.
    fn check_names<'a>(
        &'a self,
        place: &str,
        names: &mut BTreeSet<(&'a str, &'a str)>,
    ) -> Result<(), Failure> {
        bounds::aliases(&format!("{place}.aliases"), &self.aliases.value)?;
        bounds::text(&format!("{place}.database"), &self.database)?;
        bounds::text(&format!("{place}.name"), &self.name)?;
        let aliases = self.aliases.value.iter().enumerate();
        let aliases = aliases.map(|(at, alias)| (format!("{place}.aliases[{at}]"), alias));
        for (place, name) in [(format!("{place}.name"), &self.name)].into_iter().chain(aliases) {
            if name.is_empty() || !names.insert((&self.database, name)) {
                let allowed = "not empty, and each only once in its database, aliases included";
                return Err(wrong(&place, format!("{name:?}"), allowed));
            }
        }
        Ok(())
    }

    fn check(&self, place: &str) -> Result<(), Failure> {
        bounds::schema(&format!("{place}.schema"), &self.schema.value)?;
        bounds::replicas(place, self.replica_number.value, &self.resource_groups.value)?;
        let (partitions, channels) = (self.partitions.len(), self.channels.len());
        bounds::at_most(&format!("{place}.partitions"), partitions, bounds::PARTITIONS_MAX)?;
        bounds::at_most(&format!("{place}.channels"), channels, bounds::CHANNELS_MAX)?;
        let mut partitions = BTreeSet::new();
        for (at, partition) in self.partitions.iter().enumerate() {
            let place = format!("{place}.partitions[{at}]");
            if partition.name.is_empty() {
                return Err(wrong(&format!("{place}.name"), "\"\"", "not empty"));
            }
            bounds::text(&format!("{place}.name"), &partition.name)?;
            if partition.partition_id == 0 || !partitions.insert(partition.partition_id) {
                let place = format!("{place}.partition_id");
                return Err(wrong(&place, partition.partition_id, "not 0, and each only once"));
            }
        }
        let mut ids = BTreeSet::new();
        let mut one =
            |place: &str, id: u64, partition: u64, channel: &Option<String>, rows: i128| {
                if id == 0 || !ids.insert(id) {
                    let place = format!("{place}.segment_id");
                    return Err(wrong(&place, id, "not 0, and each only once in its collection"));
                }
                if !partitions.contains(&partition) {
                    let place = format!("{place}.partition_id");
                    return Err(wrong(&place, partition, "a partition of its collection"));
                }
                let known = channel.as_ref().is_some_and(|name| self.has_channel(name));
                if !known {
                    let shown =
                        channel.as_ref().map_or("none".to_owned(), |name| format!("{name:?}"));
                    let place = format!("{place}.channel");
                    return Err(wrong(&place, shown, "a channel of its collection"));
                }
                bounds::number(&format!("{place}.rows"), rows, ROWS_MAX).map(|_| ())
            };
        for (at, segment) in self.sealed().iter().enumerate() {
            let place = format!("{place}.segments[{at}]");
            let Segment { segment_id, partition_id, channel, rows, .. } = segment;
            one(&place, *segment_id, *partition_id, channel, *rows)?;
            bounds::number(&format!("{place}.bytes"), segment.bytes, BYTES_MAX)?;
            segment.level(&place)?;
            segment.index(&place)?;
        }
        for (at, segment) in self.growing.iter().enumerate() {
            let place = format!("{place}.growing[{at}]");
            let Growing { segment_id, partition_id, channel, rows } = segment;
            one(&place, *segment_id, *partition_id, channel, *rows)?;
        }
        Ok(())
    }

    fn spec(&self) -> CollectionSpec {
        let partition = |partition: &FilePartition| Partition {
            partition_id: partition.partition_id,
            name: partition.name.clone(),
        };
        CollectionSpec {
            collection_id: self.collection_id,
            name: self.name.clone(),
            aliases: self.aliases.value.clone(),
            database: self.database.clone(),
            schema: self.schema.value.clone().into(),
            replica_number: self.replica_number.value,
            resource_groups: self.resource_groups.value.clone(),
            partitions: self.partitions.iter().map(partition).collect(),
            channels: self.channels.clone(),
        }
    }

    fn has_channel(&self, name: &String) -> bool {
        let clean = |name: &String| input::respelt(name, || false).unwrap_or_else(|| name.clone());
        self.channels.contains(name) || self.channels.iter().any(|one| clean(one) == clean(name))
    }

    fn sealed(&self) -> &[Segment] {
        self.segments.as_deref().unwrap_or_default()
    }

    /// Its segments, sealed or growing.
    fn segment_ids(&self) -> impl Iterator<Item = u64> {
        let growing = self.growing.iter().map(|segment| segment.segment_id);
        self.sealed().iter().map(|segment| segment.segment_id).chain(growing)
    }

    /// `stale`: segments that go with that.
    fn changes(&self, stale: &[u64]) -> Vec<SegmentChange> {
        let put: Vec<SegmentSpec> = self.sealed().iter().map(Segment::spec).collect();
        let grow: Vec<GrowingSpec> = self.growing.iter().map(Growing::spec).collect();
        messages::segments(self.collection_id, &put, &grow, stale)
    }
}

impl Segment {
    fn level(&self, place: &str) -> Result<SegmentLevel, Failure> {
        match self.level.as_deref().map(|level| input::trim(level).to_uppercase()).as_deref() {
            None | Some("L1") => Ok(SegmentLevel::L1),
            Some("L0") => Ok(SegmentLevel::L0),
            Some("L2") => Ok(SegmentLevel::L2),
            Some(other) => Err(wrong(&format!("{place}.level"), other, "L0, L1 or L2")),
        }
    }

    fn index(&self, place: &str) -> Result<IndexState, Failure> {
        match self.index.as_deref().map(|index| input::trim(index).to_lowercase()).as_deref() {
            None | Some("none") => Ok(IndexState::None),
            Some("building") => Ok(IndexState::Building),
            Some("built") => Ok(IndexState::Built),
            Some(other) => Err(wrong(&format!("{place}.index"), other, "none, building or built")),
        }
    }

    /// Judged before: what cannot be is not reached.
    fn spec(&self) -> SegmentSpec {
        SegmentSpec {
            segment_id: self.segment_id,
            partition_id: self.partition_id,
            channel: self.channel.clone().unwrap_or_default(),
            rows: u64::try_from(self.rows).unwrap_or_default(),
            bytes: u64::try_from(self.bytes).unwrap_or_default(),
            level: self.level("").unwrap_or_default().into(),
            index: self.index("").unwrap_or_default().into(),
        }
    }
}

impl Growing {
    fn spec(&self) -> GrowingSpec {
        GrowingSpec {
            segment_id: self.segment_id,
            partition_id: self.partition_id,
            channel: self.channel.clone().unwrap_or_default(),
            rows: u64::try_from(self.rows).unwrap_or_default(),
        }
    }
}
