//! The collections and databases in the keys of Milvus' root coordinator.

use std::collections::BTreeMap;

use proto::v1::MilvusCollection;

use crate::notes::UNREADABLE;
use crate::values::{
    CollectionInfo, CollectionState, DatabaseInfo, TOMBSTONE, milliseconds, number, read,
    split_last,
};
use crate::words::shown;
use crate::{Milvus, Placed, names};

const DEFAULT_DATABASE: i64 = 1;
const DROPPING: u64 = 2;
const DROPPED: u64 = 3;

/// Values are decoded only when they are asked for.
pub(crate) struct Catalogue<'a> {
    milvus: &'a Milvus<'a>,
    databases: BTreeMap<i64, String>,
    /// With their database.
    collections: BTreeMap<i64, (i64, &'a [u8])>,
}

impl Milvus<'_> {
    /// Without those dropped completely. `wanted`: NAME, DATABASE/NAME or an id; empty: any.
    #[must_use]
    pub fn collections(&self, wanted: &str) -> Vec<Placed<MilvusCollection>> {
        let catalogue = Catalogue::of(self);
        let rows = catalogue.collections.keys().map(|id| catalogue.row(*id));
        let rows = rows.filter(|row| wanted.is_empty() || is_meant(row, wanted));
        let place =
            |it: &MilvusCollection| format!("{}\t{}\t{}", it.database, it.name, it.collection_id);
        BTreeMap::from_iter(rows.map(|row| (place(&row), row))).into_iter().collect()
    }
}

/// A name alone means that name in any database.
pub(crate) fn is_meant(row: &MilvusCollection, text: &str) -> bool {
    let named = text.split_once('/').unwrap_or((&row.database, text));
    text.parse() == Ok(row.collection_id) || named == (&row.database, &row.name)
}

impl<'a> Catalogue<'a> {
    pub(crate) fn of(milvus: &'a Milvus<'a>) -> Self {
        let databases = milvus.under(names::DATABASES).filter_map(|(id, entry)| {
            Some((number(id)?, shown(&read::<DatabaseInfo>(&entry.value)?.name)))
        });
        let keys = milvus
            .under(names::COLLECTIONS_WITHOUT_DATABASE)
            .chain(milvus.under(names::COLLECTIONS));
        let collections =
            keys.filter(|it| *it.1.value != *TOMBSTONE).filter_map(|(path, entry)| {
                let (database, id) = ids(path)?;
                Some((id, (database, &*entry.value)))
            });
        Self { milvus, databases: databases.collect(), collections: collections.collect() }
    }

    pub(crate) fn count(&self) -> u64 {
        self.collections.values().map(|it| u64::from(!says_dropped(it.1))).sum()
    }

    /// Those that are not dropped, or on their way there.
    pub(crate) fn kept(&self) -> impl Iterator<Item = i64> {
        self.collections.iter().filter(|(_, it)| !says_dropped(it.1)).map(|(id, _)| *id)
    }

    /// Id and value of those whose creation is complete.
    pub(crate) fn created(&self) -> impl Iterator<Item = (i64, &'a [u8])> {
        let all = self.collections.iter().map(|(id, it)| (*id, it.1));
        all.filter(|it| read(it.1).is_some_and(|it: CollectionState| it.state == 0))
    }

    /// Or on its way there. One that cannot be read is not.
    pub(crate) fn is_dropped(&self, id: i64) -> bool {
        self.collections.get(&id).is_none_or(|it| says_dropped(it.1))
    }

    /// Milvus keeps earlier versions of these keys for a while, which still name what was dropped.
    pub(crate) fn former(&self) -> Self {
        let folders = [names::COLLECTIONS_WITHOUT_DATABASE, names::COLLECTIONS]
            .map(|it| format!("snapshots/{it}"));
        let keys = folders.iter().flat_map(|folder| self.milvus.under(folder));
        let former = keys.filter(|it| *it.1.value != *TOMBSTONE).filter_map(|(path, entry)| {
            let (database, id) = ids(split_last(path, b'_')?.0)?;
            Some((id, (database, &*entry.value)))
        });
        let mut collections = BTreeMap::from_iter(former);
        collections.append(&mut self.collections.clone());
        Self { milvus: self.milvus, databases: self.databases.clone(), collections }
    }

    pub(crate) fn row(&self, collection_id: i64) -> MilvusCollection {
        let root = self.milvus.root.clone();
        let mut row = MilvusCollection { root, collection_id, ..MilvusCollection::default() };
        let Some((database, value)) = self.collections.get(&collection_id) else { return row };
        row.database = match self.databases.get(database) {
            Some(name) => name.clone(),
            None if *database == DEFAULT_DATABASE => String::from("default"),
            None => database.to_string(),
        };
        let Some(CollectionInfo { schema: Some(schema), create_time, shards, state }) = read(value)
        else {
            return MilvusCollection { state: UNREADABLE.into(), ..row };
        };
        let state = match state {
            0 => "created",
            1 => "creating",
            DROPPING => "dropping",
            DROPPED => "dropped",
            _ => UNREADABLE,
        };
        let (name, created_at_ms) = (shown(&schema.name), milliseconds(create_time));
        MilvusCollection { name, state: state.into(), shards, created_at_ms, ..row }
    }
}

fn says_dropped(value: &[u8]) -> bool {
    read(value).is_some_and(|it: CollectionState| matches!(it.state, DROPPING | DROPPED))
}

/// Of database and collection.
fn ids(path: &[u8]) -> Option<(i64, i64)> {
    match split_last(path, b'/') {
        Some((database, id)) => Some((number(database)?, number(id)?)),
        None => Some((DEFAULT_DATABASE, number(path)?)),
    }
}
