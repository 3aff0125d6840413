//! `collection rename`, `alias`, `drop`, `remove-segment` and `on-demand`. Each looks its
//! collection up first, so that a request which is repeated still means the same one.

use clap::Args;
use client::proto::catalog_change::Change;
use client::proto::{
    CatalogChange, DescribeChannelRequest, DropCollectionRequest, ListSegmentsRequest,
    PutCatalogRequest, RenameCollectionRequest, SegmentChange, SegmentLevel, SetAliasRequest,
    SetOnDemandRequest, WriteOptions, WriteReceipt,
};
use client::{Operator, collection_numbered};
use console::{Code, Failure, Global, Output};

use super::collection_ref;
use crate::confirm;
use crate::names::Names;

type Receipt = Result<Option<WriteReceipt>, Failure>;

/// Arguments of `collection rename`.
#[derive(Debug, Args)]
pub(crate) struct Rename {
    /// Id or name of the collection.
    pub(super) collection: String,
    /// Its new name, in the same database.
    name: String,
}

/// Arguments of `collection alias`.
#[derive(Debug, Args)]
pub(crate) struct Alias {
    /// The alias; with --remove, DATABASE/ALIAS outside the default database.
    alias: String,
    /// Id or name of the collection that it is to mean.
    #[arg(required_unless_present = "remove")]
    pub(super) collection: Option<String>,
    /// Remove the alias.
    #[arg(long, conflicts_with = "collection")]
    remove: bool,
}

/// Arguments of `collection drop`.
#[derive(Debug, Args)]
pub(crate) struct Drop {
    /// Id or name of the collection.
    pub(super) collection: String,
    /// Drop it with its data channels even while it is loaded.
    #[arg(long)]
    with_channels: bool,
}

/// Arguments of `collection remove-segment`.
#[derive(Debug, Args)]
pub(crate) struct RemoveSegment {
    /// Id or name of the collection.
    pub(super) collection: String,
    /// Id of the segment.
    segment: u64,
    /// Do not ask; without a terminal, nothing is removed unless this is given.
    #[arg(long)]
    yes: bool,
}

/// Arguments of `collection on-demand`.
#[derive(Debug, Args)]
pub(crate) struct OnDemand {
    /// Id or name of the collection; with --database, a database, or '' for the default one.
    pub(super) name: String,
    /// With `inherit`, a collection follows its database.
    #[arg(value_parser = ["on", "off", "inherit"])]
    mark: String,
    /// Mark all collections of a database, also those that are created later.
    #[arg(long)]
    pub(super) database: bool,
}

impl OnDemand {
    pub(super) async fn run(self, operator: &Operator, global: &Global) -> Receipt {
        let on_demand = (self.mark != "inherit").then_some(self.mark == "on");
        let mut request = SetOnDemandRequest { on_demand, ..Default::default() };
        if self.database {
            request.database = self.name;
        } else {
            let id = Names::new(operator, global).collection(&self.name).await?.collection_id;
            request.collection = Some(collection_numbered(id));
        }
        Ok(operator.set_on_demand(request).await?.receipt)
    }
}

impl RemoveSegment {
    pub(super) async fn run(
        self,
        operator: &Operator,
        global: &Global,
        output: &Output,
    ) -> Receipt {
        let collection = Names::new(operator, global).collection(&self.collection).await?;
        let collection_id = collection.collection_id;
        // A request that names the segment is refused while no node serves it.
        let request = ListSegmentsRequest {
            collection: Some(collection_numbered(collection_id)),
            ..Default::default()
        };
        let listed = operator.all_segments(request).await?.into_iter();
        let named = format!("segment {} of {:?}", self.segment, collection.name);
        let mut present = listed.filter(|it| it.until_revision == 0).filter_map(|it| it.spec);
        let Some(spec) = present.find(|it| it.segment_id == self.segment) else {
            return Err(Failure::new(Code::NotFound, format!("the catalogue has no {named}")));
        };
        let loss = match spec.level() {
            SegmentLevel::L0 => "deletions, whose rows searches would find again",
            _ => "rows, which no search would find any more",
        };
        let stake = format!("{named}, in channel {:?}, has {} {loss}", spec.channel, spec.rows);
        confirm::require(&stake, self.yes, output)?;
        let remove =
            SegmentChange { collection_id, remove: vec![self.segment], ..Default::default() };
        let changes = vec![CatalogChange { change: Some(Change::Segments(remove)) }];
        Ok(operator.store_catalog(PutCatalogRequest { write: None, changes }).await?.receipt)
    }
}

impl Rename {
    pub(super) async fn run(self, operator: &Operator, global: &Global) -> Receipt {
        let id = Names::new(operator, global).collection(&self.collection).await?.collection_id;
        let collection = Some(collection_numbered(id));
        let request = RenameCollectionRequest { write: None, collection, name: self.name };
        Ok(operator.rename_collection(request).await?.receipt)
    }
}

impl Alias {
    pub(super) async fn run(self, operator: &Operator, global: &Global) -> Receipt {
        let request = if let Some(collection) = &self.collection {
            let id = Names::new(operator, global).collection(collection).await?.collection_id;
            let collection = Some(collection_numbered(id));
            SetAliasRequest { alias: self.alias, collection, ..Default::default() }
        } else {
            let named = collection_ref(&self.alias);
            let alias = if named.name.is_empty() { self.alias } else { named.name };
            SetAliasRequest { alias, database: named.database, ..Default::default() }
        };
        Ok(operator.set_alias(request).await?.receipt)
    }
}

impl Drop {
    pub(super) async fn run(
        self,
        operator: &Operator,
        global: &Global,
        output: &Output,
    ) -> Receipt {
        let spec = Names::new(operator, global).collection(&self.collection).await?;
        if !self.with_channels {
            // A drop by a put is refused while the collection is loaded.
            let change = CatalogChange { change: Some(Change::DropCollection(spec.collection_id)) };
            let write = Some(WriteOptions { validate_only: true, ..WriteOptions::default() });
            operator.store_catalog(PutCatalogRequest { write, changes: vec![change] }).await?;
        }
        let collection = Some(collection_numbered(spec.collection_id));
        let request = DropCollectionRequest { write: None, collection, with_channels: true };
        let receipt = operator.drop_collection(request).await?.receipt;
        for name in spec.channels {
            let request = DescribeChannelRequest { name: name.clone(), ..Default::default() };
            let found = operator.describe_channel(request).await.ok().and_then(|it| it.channel);
            let Some(fed) = found.filter(|it| !it.dropping).and_then(|it| it.spec) else {
                continue;
            };
            let owner = fed.collection;
            output.note(&format!("the data channel {name} remains: it is of collection {owner}"));
        }
        Ok(receipt)
    }
}
