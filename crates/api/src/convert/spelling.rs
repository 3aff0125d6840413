//! Names of collections, databases, partitions and resource groups as they are meant: exactly what
//! is stored, else trimmed and normalised. Done before the log, so apply only compares bytes.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::mem::take;

use state::State;
use state::catalog::edit::CollectionEdit;
use state::catalog::{CatalogChange, CollectionSpec};
use state::groups::GroupConfig;
use state::ids::{CollectionId, GroupName, PartitionId, Text};
use state::serving::command::QueryCommand;
use tonic::Status;

use super::catalog;
use crate::{ApiContext, status};

/// The command with the names that it means.
pub(crate) async fn meant(
    context: &ApiContext,
    mut command: QueryCommand,
) -> Result<QueryCommand, Status> {
    // A member that has only just started may not have applied the exact name yet.
    context.writes.leader_term().await?;
    Spelling::new(&context.core.views.now().state).command(&mut command)?;
    Ok(command)
}

/// Corrects names in place. Each method refuses one that is empty or too long afterwards.
pub struct Spelling<'a> {
    state: &'a State,
    /// Those that have collections. Finding them visits all collections, and is rarely needed.
    databases: OnceCell<BTreeSet<&'a Text>>,
}

impl<'a> Spelling<'a> {
    pub fn new(state: &'a State) -> Self {
        Self { state, databases: OnceCell::new() }
    }

    pub fn database(&self, name: &mut Text) -> Result<(), Status> {
        let used = || self.state.collections_after(None).map(|(_, one)| &one.database).collect();
        let is_stored = || {
            self.state.database(name).is_some() || self.databases.get_or_init(used).contains(&*name)
        };
        if let Some(meant) = input::respelt(name.as_str(), is_stored) {
            *name = super::text("database", &meant)?;
        }
        Ok(())
    }

    pub fn collection(&self, database: &Text, name: &mut Text) -> Result<(), Status> {
        let is_stored = || self.state.collection_named(database, name).is_some();
        if let Some(meant) = input::respelt(name.as_str(), is_stored) {
            *name = catalog::name("collection.name", &meant)?;
        }
        Ok(())
    }

    pub fn group(&self, name: &mut GroupName) -> Result<(), Status> {
        if let Some(meant) = input::respelt(name.as_str(), || self.state.group(name).is_some()) {
            *name = catalog::group_name("resource_group", &meant)?;
        }
        Ok(())
    }

    pub fn command(&self, command: &mut QueryCommand) -> Result<(), Status> {
        match command {
            QueryCommand::PutCatalog { changes } | QueryCommand::ChangeCatalog { changes } => {
                changes.iter_mut().try_for_each(|change| self.change(change))
            }
            QueryCommand::CreateGroup { name, config } => self.configured(name, config),
            QueryCommand::UpdateGroups { configs } => {
                for (mut name, mut config) in take(configs) {
                    self.configured(&mut name, &mut config)?;
                    if configs.insert(name.clone(), config).is_some() {
                        return Err(status::bad_field("configs", name, "it is named twice"));
                    }
                }
                Ok(())
            }
            QueryCommand::EditCollection(edit) => self.edit(edit),
            QueryCommand::DropGroup { name } => self.group(name),
            QueryCommand::TransferNodes { from, to, .. }
            | QueryCommand::TransferReplicas { from, to, .. } => {
                self.group(from)?;
                self.group(to)
            }
            QueryCommand::Load(load) => self.groups(&mut load.groups),
            QueryCommand::UpdateLoad(update) => self.groups(&mut update.groups),
            _ => Ok(()),
        }
    }

    fn groups(&self, names: &mut [GroupName]) -> Result<(), Status> {
        names.iter_mut().try_for_each(|name| self.group(name))
    }

    fn configured(&self, name: &mut GroupName, config: &mut GroupConfig) -> Result<(), Status> {
        for others in [&mut config.transfer_from, &mut config.transfer_to] {
            for mut other in take(others) {
                self.group(&mut other)?;
                others.insert(other);
            }
        }
        self.group(name)
    }

    fn change(&self, change: &mut CatalogChange) -> Result<(), Status> {
        match change {
            CatalogChange::Database { name, properties } => {
                self.database(name)?;
                self.groups(&mut properties.groups)
            }
            CatalogChange::Collection(spec) => self.spec(spec),
            CatalogChange::Partition { collection, partition, name } => {
                self.partition(*collection, *partition, name)
            }
            _ => Ok(()),
        }
    }

    fn spec(&self, spec: &mut CollectionSpec) -> Result<(), Status> {
        self.database(&mut spec.database)?;
        for name in spec.aliases.iter_mut().chain([&mut spec.name]) {
            self.collection(&spec.database, name)?;
        }
        for (partition, name) in &mut spec.partitions {
            self.partition(spec.collection, *partition, name)?;
        }
        self.groups(&mut spec.groups)
    }

    fn edit(&self, edit: &mut CollectionEdit) -> Result<(), Status> {
        match edit {
            CollectionEdit::Create(spec) => self.spec(spec),
            CollectionEdit::Rename { collection, name }
            | CollectionEdit::SetAlias { collection, alias: name } => {
                let database = self.state.collection(*collection).map(|it| it.database.clone());
                self.collection(&database.unwrap_or_default(), name)
            }
            CollectionEdit::RemoveAlias { database, alias } => {
                self.database(database)?;
                self.collection(database, alias)
            }
            CollectionEdit::Drop { .. } => Ok(()),
        }
    }

    fn partition(
        &self,
        collection: CollectionId,
        partition: PartitionId,
        name: &mut Text,
    ) -> Result<(), Status> {
        let stored = || self.state.collection(collection)?.partitions.get(&partition);
        if let Some(meant) = input::respelt(name.as_str(), || stored() == Some(&*name)) {
            *name = catalog::name("partition.name", &meant)?;
        }
        Ok(())
    }
}
