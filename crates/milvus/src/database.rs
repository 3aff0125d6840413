//! Which database a collection is in. The root coordinator of 2.3 does not say so when it is asked
//! by id, but its own records are among our keys.

use prost::Message;
use state::State;
use state::ids::CollectionId;

/// What stays under a key that the root coordinator has deleted.
const TOMBSTONE: &[u8] = &[0xE2, 0x9B, 0xBC];

#[derive(Message)]
struct DatabaseInfo {
    #[prost(string, tag = "2")]
    name: String,
}

/// None for a collection that was made before there were databases.
pub(crate) fn of(state: &State, root: &str, collection: CollectionId) -> Option<String> {
    let folder = format!("{root}/root-coord/database");
    let databases = format!("{folder}/db-info/");
    state.keys().with_prefix(databases.as_bytes()).find_map(|(key, database)| {
        let database_id = str::from_utf8(key.strip_prefix(databases.as_bytes())?).ok()?;
        let record = format!("{folder}/collection-info/{database_id}/{}", collection.0);
        state.keys().get(record.as_bytes()).filter(|found| *found.value != *TOMBSTONE)?;
        DatabaseInfo::decode(&*database.value).ok().map(|info| info.name)
    })
}
