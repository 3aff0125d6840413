//! Changes of one collection that depend on what it is now. A client that read it first and then
//! put it would overwrite whatever another client has changed in between.

use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::put::{known, put_catalog, refuse};
use super::{CatalogChange, Collection, CollectionSpec, retired};
use crate::ids::{CollectionId, Text};
use crate::loads::settle::emit;
use crate::outcome::Rejection;
use crate::serving::event::QueryEvent;
use crate::serving::reject::QueryRejection;
use crate::state::State;
use crate::tx::{ALREADY, Handled, Tx, Verdict};
use crate::{garbage, release};

/// One change of a collection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CollectionEdit {
    /// It is put, unless its id is in use.
    Create(CollectionSpec),
    /// It gets another name.
    Rename { collection: CollectionId, name: Text },
    /// It gets this alias, which another collection of its database may lose.
    SetAlias { collection: CollectionId, alias: Text },
    /// No collection of the database has this alias any more.
    RemoveAlias { database: Text, alias: Text },
    /// It is released and dropped.
    Drop {
        collection: CollectionId,
        /// Its data channels are dropped too: those that name it, and are named by it.
        with_channels: bool,
    },
}

pub(crate) fn edit(tx: &mut Tx<'_>, edit: &CollectionEdit) -> Handled {
    let state = tx.state();
    let specs = match edit {
        CollectionEdit::Create(spec) => match state.collection(spec.collection) {
            Some(found) => return check_same(found, spec).and(ALREADY),
            None => Vec::from([spec.clone()]),
        },
        CollectionEdit::Rename { collection, name } => {
            let mut spec = spec_of(state, *collection)?;
            spec.aliases.retain(|alias| alias != name);
            Vec::from([CollectionSpec { name: name.clone(), ..spec }])
        }
        CollectionEdit::SetAlias { collection, alias } => {
            let mut spec = spec_of(state, *collection)?;
            if alias.as_str().is_empty() {
                return Err(refuse(
                    *collection,
                    "alias is empty; 1 to 256 bytes are allowed".into(),
                ));
            }
            let former = without_alias(state, &spec.database, alias)?;
            spec.aliases.retain(|other| other != alias);
            spec.aliases.push(alias.clone());
            former.into_iter().chain([spec]).collect()
        }
        CollectionEdit::RemoveAlias { database, alias } => {
            Vec::from_iter(without_alias(state, database, alias)?)
        }
        CollectionEdit::Drop { collection, with_channels } => {
            return drop_collection(tx, *collection, *with_channels);
        }
    };
    put_catalog(tx, &Vec::from_iter(specs.into_iter().map(CatalogChange::Collection)))
}

/// What a repeated creation leaves unset may have been changed since.
fn check_same(found: &Collection, spec: &CollectionSpec) -> Result<(), Rejection> {
    let has_channels = found.channels.len() == spec.channels.len()
        && found.channels.iter().all(|it| spec.channels.contains(&it.name));
    let has_partition = |(id, name): &(_, Text)| found.partitions.get(id) == Some(name);
    let fields = [
        ("name", found.name == spec.name),
        ("database", found.database == spec.database),
        ("channels", has_channels),
        ("partitions", spec.partitions.iter().all(has_partition)),
        ("aliases", spec.aliases.iter().all(|it| found.aliases.contains(it))),
        ("schema", spec.schema.is_empty() || spec.schema == found.schema.bytes),
        ("replica number", [0, found.replica_number].contains(&spec.replica_number)),
        ("resource groups", spec.groups.is_empty() || spec.groups == found.groups),
    ];
    let Some((field, _)) = fields.into_iter().find(|(_, is_same)| !is_same) else { return Ok(()) };
    let (collection, name) = (spec.collection, found.name.clone());
    Err(QueryRejection::CollectionExists { collection, name, field }.into())
}

/// What changes nothing when it is put.
fn spec_of(state: &State, collection: CollectionId) -> Result<CollectionSpec, Rejection> {
    let found = known(state.query(), collection)?;
    Ok(CollectionSpec {
        collection,
        name: found.name.clone(),
        aliases: found.aliases.clone(),
        database: found.database.clone(),
        schema: found.schema.bytes.clone(),
        replica_number: found.replica_number,
        groups: found.groups.clone(),
        partitions: Vec::new(),
        channels: Vec::new(),
    })
}

/// The collection that has this alias, without it; none: no collection has it.
fn without_alias(
    state: &State,
    database: &Text,
    alias: &Text,
) -> Result<Option<CollectionSpec>, Rejection> {
    let Some(holder) = state.collection_named(database, alias) else { return Ok(None) };
    let mut spec = spec_of(state, holder)?;
    if spec.name == *alias {
        return Err(refuse(holder, format!("{:?} is its name, not an alias", alias.as_str())));
    }
    spec.aliases.retain(|other| other != alias);
    Ok(Some(spec))
}

fn drop_collection(tx: &mut Tx<'_>, collection: CollectionId, with_channels: bool) -> Handled {
    let found = Arc::clone(known(tx.state().query(), collection)?);
    let present = tx.state().segments_of(collection).filter(|(_, it)| it.is_present());
    garbage::check_room(tx.state(), present.count())?;
    if tx.state().load(collection).is_some() {
        emit(tx, QueryEvent::CollectionReleased { collection });
    }
    retired::retire_channels(tx, collection);
    let changes = Arc::new(Vec::from([CatalogChange::DropCollection { collection }]));
    emit(tx, QueryEvent::CatalogChanged { changes });
    for channel in found.channels.iter().filter(|_| with_channels) {
        if tx.state().channel(&channel.name).is_some_and(|it| it.spec.collection == collection) {
            // Without a claim, only a channel that does not exist is refused.
            drop(release::mark_dropped(tx, &channel.name, None));
        }
    }
    Ok(Verdict::Done)
}
