//! What a query coordinator needs of the keys of the other coordinators. They tell which collection
//! changed without a call, and what the root coordinator cannot be asked or does not say.

mod stored;

use prost::Message;
use state::State;
use state::ids::{CollectionId, PartitionId, SegmentId};
use state::keys::record::Change;

pub use self::stored::StoredLoad;
use crate::names::{COLLECTIONS, COLLECTIONS_WITHOUT_DATABASE, DATABASES, PARTITIONS, SEGMENTS};
use crate::values::{CollectionInfo, Segment, TOMBSTONE};

/// The states of a segment whose rows may still be on their way: growing, and sealed for a flush.
const FILLED: [u64; 2] = [2, 3];

/// The record of a database or of a partition.
#[derive(Message)]
struct Named {
    #[prost(string, tag = "2")]
    name: String,
}

#[derive(Message)]
struct AliasInfo {
    #[prost(uint64, tag = "2")]
    collection: u64,
}

/// What a write says has changed of a collection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Touched {
    /// Its names or partitions, or whether it exists.
    Description(CollectionId),
    /// Its segments or indexes.
    Data(CollectionId),
}

/// The keys of one Milvus in one state.
#[derive(Debug, Clone, Copy)]
pub struct Records<'a> {
    pub state: &'a State,
    pub root: &'a str,
}

impl<'a> Records<'a> {
    pub fn get(self, path: &str) -> Option<&'a [u8]> {
        let entry = self.state.keys().get(format!("{}/{path}", self.root).as_bytes())?;
        Some(&*entry.value).filter(|value| *value != TOMBSTONE)
    }

    /// The record of a collection, and the name of its database. A collection that was made before
    /// there were databases has none.
    fn collection(self, collection: CollectionId) -> Option<(&'a [u8], String)> {
        let databases = format!("{}/{DATABASES}", self.root);
        let mut all = self.state.keys().with_prefix(databases.as_bytes());
        let found = all.find_map(|(key, database)| {
            let database_id = str::from_utf8(key.strip_prefix(databases.as_bytes())?).ok()?;
            let path = format!("{COLLECTIONS}{database_id}");
            let record = self.get(&format!("{path}/{}", collection.0))?;
            Some((record, Named::decode(&*database.value).ok()?.name))
        });
        let older = || self.get(&format!("{COLLECTIONS_WITHOUT_DATABASE}{}", collection.0));
        found.or_else(|| Some((older()?, String::new())))
    }

    /// Which database a collection is in: the root coordinator of 2.3 does not say so when it is
    /// asked by id.
    pub fn database(self, collection: CollectionId) -> Option<String> {
        self.collection(collection).map(|(_, database)| database)
    }

    /// For messages about a collection that the catalogue may not have.
    pub fn name(self, collection: CollectionId) -> String {
        let named = self.collection(collection).and_then(|(record, database)| {
            let name = String::from_utf8(CollectionInfo::decode(record).ok()?.schema?.name).ok()?;
            let is_default = matches!(database.as_str(), "" | "default");
            Some(if is_default { name } else { format!("{database}/{name}") })
        });
        named.map_or_else(|| collection.to_string(), |name| name.escape_debug().to_string())
    }

    pub fn exists(self, collection: CollectionId) -> bool {
        let is_created = |record| CollectionInfo::decode(record).is_ok_and(|it| it.state == 0);
        self.collection(collection).is_some_and(|(record, _)| is_created(record))
    }

    /// The root coordinator writes it before it tells us of the partition.
    pub fn partition_name(self, of: CollectionId, partition: PartitionId) -> Option<String> {
        let record = self.get(&format!("{PARTITIONS}{}/{}", of.0, partition.0))?;
        Named::decode(record).ok().map(|named| named.name).filter(|name| !name.is_empty())
    }

    /// The partitions of a collection, also those that are being created or dropped.
    pub fn partitions(self, of: CollectionId) -> Vec<PartitionId> {
        let prefix = format!("{}/{PARTITIONS}{}/", self.root, of.0);
        self.numbered(&prefix).map(|(id, _)| PartitionId(id)).collect()
    }

    /// The segments of a partition, each with whether this channel still fills it. The data
    /// coordinator writes each before the first insert into it, long before it lists it for us.
    pub fn segments(
        self,
        (of, at): (CollectionId, PartitionId),
        channel: &str,
    ) -> Vec<(SegmentId, bool)> {
        let prefix = format!("{}/{SEGMENTS}{}/{}/", self.root, of.0, at.0);
        let is_filled =
            |it: Segment| it.channel == channel.as_bytes() && FILLED.contains(&it.state);
        let read = |(id, record)| (SegmentId(id), Segment::decode(record).is_ok_and(is_filled));
        self.numbered(&prefix).map(read).collect()
    }

    /// The records whose key is this prefix and a number.
    pub fn numbered(self, prefix: &'a str) -> impl Iterator<Item = (u64, &'a [u8])> {
        let number = |key: &[u8]| str::from_utf8(key.get(prefix.len()..)?).ok()?.parse().ok();
        let records = self.state.keys().with_prefix(prefix.as_bytes());
        let records = records.filter(|(_, entry)| *entry.value != *TOMBSTONE);
        records.filter_map(move |(key, entry)| Some((number(key)?, &*entry.value)))
    }

    pub fn has_segment(self, of: CollectionId, at: PartitionId, segment: SegmentId) -> bool {
        self.get(&format!("{SEGMENTS}{}/{}/{}", of.0, at.0, segment.0)).is_some()
    }
}

/// The collections that a write is about: an alias can go from one to another.
pub fn touched(root: &str, change: &Change) -> Vec<Touched> {
    let path = change.key.strip_prefix(root.as_bytes()).and_then(|it| str::from_utf8(it).ok());
    let Some(path) = path.and_then(|path| path.strip_prefix('/')) else { return Vec::new() };
    let parts: Vec<&str> = path.splitn(6, '/').collect();
    let (touched, collection): (fn(CollectionId) -> Touched, &str) = match parts[..] {
        ["datacoord-meta", "s", collection, ..]
        | ["segment-index" | "field-index", collection, ..] => (Touched::Data, collection),
        ["root-coord", "partitions" | "collection", collection, ..]
        | ["root-coord", "database", "collection-info", _, collection] => {
            (Touched::Description, collection)
        }
        ["root-coord", "database", "alias-info", ..] | ["root-coord", "aliases", ..] => {
            let records = change.before.iter().chain(&change.after);
            let aliases = records.filter_map(|entry| AliasInfo::decode(&*entry.value).ok());
            let collections = aliases.map(|alias| CollectionId(alias.collection));
            return collections.map(Touched::Description).collect();
        }
        _ => return Vec::new(),
    };
    collection.parse().map(|number| touched(CollectionId(number))).into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(key: &str) -> Vec<Touched> {
        touched("by-dev/meta", &Change { key: key.as_bytes().into(), before: None, after: None })
    }

    #[test]
    fn only_writes_about_a_collection_name_one() {
        let seven = CollectionId(7);
        for key in ["datacoord-meta/s/7/8/9", "segment-index/7/8/9/10", "field-index/7/3"] {
            assert_eq!(of(&format!("by-dev/meta/{key}")), [Touched::Data(seven)], "{key}");
        }
        for key in ["partitions/7/8", "database/collection-info/1/7", "collection/7"] {
            let found = of(&format!("by-dev/meta/root-coord/{key}"));
            assert_eq!(found, [Touched::Description(seven)], "{key}");
        }
        for key in [
            "by-dev/meta/datacoord-meta/statslog/7/8/9/100",
            "by-dev/meta/datacoord-meta/channel-cp/7",
            "by-dev/meta/snapshots/root-coord/partitions/7/8_ts1",
            "by-dev/meta/datacoord-meta/s/seven/8/9",
            "by-dev/meta2/datacoord-meta/s/7/8/9",
        ] {
            assert_eq!(of(key), [], "{key}");
        }
    }
}
