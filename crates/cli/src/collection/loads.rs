//! `collection load`, `update` and `release`. What `--wait` waits for is in `wait`.

use clap::{Args, ValueEnum};
use client::Operator;
use client::proto::{
    LoadCollectionRequest, LoadPriority, ReleaseCollectionRequest, UpdateLoadRequest, WriteReceipt,
};
use console::{Failure, Global, Output};

use super::collection_ref;
use super::wait::Goal;
use crate::change::ChangeFlags;
use crate::names::Names;

/// Arguments of `collection load`.
#[derive(Debug, Args)]
pub(crate) struct Load {
    /// Id or name of the collection.
    pub(super) collection: String,
    /// Only these partitions, by id or name.
    #[arg(long, value_delimiter = ',')]
    partition: Vec<String>,
    /// Number of replicas; default: that of the collection, its database or the settings, else 1.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=64))]
    replicas: Option<u32>,
    /// Resource groups to use: one for all replicas, or one for each.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    group: Vec<String>,
    /// Priority of the load; default: as it is loaded, else high.
    #[arg(long, value_enum)]
    priority: Option<Priority>,
    /// Only these fields; default: those that are loaded, else all.
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    field: Vec<u64>,
    #[command(flatten)]
    flags: ChangeFlags,
}

/// Arguments of `collection release`.
#[derive(Debug, Args)]
pub(crate) struct Release {
    /// Id or name of the collection.
    pub(super) collection: String,
    /// Only these partitions, by id or name.
    #[arg(long, value_delimiter = ',')]
    partition: Vec<String>,
    #[command(flatten)]
    flags: ChangeFlags,
}

/// Arguments of `collection update`.
#[derive(Debug, Args)]
pub(crate) struct Update {
    /// Id or name of the collection.
    pub(super) collection: String,
    /// Number of replicas.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=64))]
    replicas: Option<u32>,
    /// Resource groups to use: one for all replicas, or one for each.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    group: Vec<String>,
    #[command(flatten)]
    flags: ChangeFlags,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Priority {
    High,
    Low,
}

impl Load {
    pub(super) async fn run(
        self,
        operator: &Operator,
        global: &Global,
        output: &Output,
    ) -> Result<WriteReceipt, Failure> {
        let names = Names::new(operator, global);
        let priority = match self.priority {
            None => LoadPriority::Unspecified,
            Some(Priority::High) => LoadPriority::High,
            Some(Priority::Low) => LoadPriority::Low,
        };
        let request = LoadCollectionRequest {
            write: None,
            collection: Some(collection_ref(&self.collection)),
            partition_ids: names.partition_ids(&self.collection, &self.partition).await?,
            replica_number: self.replicas.unwrap_or(0),
            resource_groups: self.group,
            priority: priority.into(),
            field_ids: self.field,
        };
        let write =
            async |operator: &Operator| Ok(operator.load_collection(request).await?.receipt);
        let receipt = self.flags.write(operator, output, write).await?;
        Goal::Loaded.wait(operator, &self.collection, &self.flags, output).await?;
        Ok(receipt)
    }
}

impl Release {
    pub(super) async fn run(
        self,
        operator: &Operator,
        global: &Global,
        output: &Output,
    ) -> Result<WriteReceipt, Failure> {
        let names = Names::new(operator, global);
        let partitions = names.partition_ids(&self.collection, &self.partition).await?;
        let request = ReleaseCollectionRequest {
            write: None,
            collection: Some(collection_ref(&self.collection)),
            partition_ids: partitions.clone(),
        };
        let write =
            async |operator: &Operator| Ok(operator.release_collection(request).await?.receipt);
        let receipt = self.flags.write(operator, output, write).await?;
        Goal::Released(partitions).wait(operator, &self.collection, &self.flags, output).await?;
        Ok(receipt)
    }
}

impl Update {
    pub(super) async fn run(
        self,
        operator: &Operator,
        global: &Global,
        output: &Output,
    ) -> Result<WriteReceipt, Failure> {
        let names = Names::new(operator, global);
        let request = UpdateLoadRequest {
            write: None,
            collection_ids: vec![names.collection_id(&self.collection).await?],
            replica_number: self.replicas.unwrap_or(0),
            resource_groups: self.group,
        };
        let write = async |operator: &Operator| Ok(operator.update_load(request).await?.receipt);
        let receipt = self.flags.write(operator, output, write).await?;
        Goal::Updated.wait(operator, &self.collection, &self.flags, output).await?;
        Ok(receipt)
    }
}
