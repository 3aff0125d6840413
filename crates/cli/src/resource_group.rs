//! `rg ...`: resource groups.

mod stranded;

use std::collections::BTreeMap;

use clap::{Args, Subcommand};
use client::Operator;
use client::proto::{
    CreateResourceGroupRequest, DescribeResourceGroupRequest, DropResourceGroupRequest,
    ListResourceGroupsRequest, ResourceGroup as Wire, ResourceGroupConfig, TransferNodeRequest,
    TransferReplicaRequest, UpdateResourceGroupsRequest,
};
use console::{Failure, Global, Output, columns, connect, table};
use serde_json::{Value, json};

use crate::names::Names;
use crate::operator::show_receipt;

/// Commands about resource groups.
#[derive(Debug, Subcommand)]
pub(crate) enum ResourceGroup {
    /// List resource groups.
    List,
    /// Show a resource group with its nodes.
    Describe {
        /// Name of the resource group.
        name: String,
    },
    /// Create a resource group.
    Create {
        /// Name of the resource group.
        name: String,
        #[command(flatten)]
        config: Config,
    },
    /// Change a resource group. What is not given stays; an empty value clears a list.
    Update {
        /// Name of the resource group.
        name: String,
        #[command(flatten)]
        config: Config,
        /// Do it even if a replica is left without a node.
        #[arg(long)]
        force: bool,
    },
    /// Drop a resource group.
    Drop {
        /// Name of the resource group.
        name: String,
    },
    /// Move nodes from one resource group to another.
    TransferNode {
        /// Resource group to take from.
        from: String,
        /// Resource group to give to.
        to: String,
        /// How many to move.
        #[arg(long, default_value_t = 1)]
        count: u32,
        /// Do it even if a replica is left without a node.
        #[arg(long)]
        force: bool,
    },
    /// Move replicas of a collection to another group.
    TransferReplica {
        /// Id or name of the collection.
        collection: String,
        /// Resource group to move from.
        from: String,
        /// Resource group to move to.
        to: String,
        /// How many to move.
        #[arg(long, default_value_t = 1)]
        count: u32,
    },
}

/// Settings of a group.
#[derive(Debug, Args)]
pub(crate) struct Config {
    /// Fewest nodes the group should have; default for a new group: 0.
    #[arg(long)]
    requests: Option<u32>,
    /// Most nodes the group should have; never fewer than `--requests`.
    #[arg(long)]
    limits: Option<u32>,
    /// Groups to take nodes from first.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    transfer_from: Vec<String>,
    /// Groups to give nodes to first.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    transfer_to: Vec<String>,
    /// Labels that its nodes must have.
    #[arg(long, value_name = "KEY=VALUE", value_delimiter = ',', value_parser = label)]
    label: Vec<(String, String)>,
}

fn label(text: &str) -> Result<(String, String), String> {
    if text.is_empty() {
        return Ok((String::new(), String::new()));
    }
    console::parse::assignment(text)
}

impl Config {
    /// What was given, and the rest as it is.
    fn over(self, present: ResourceGroupConfig) -> ResourceGroupConfig {
        let names = |given: Vec<String>, present: Vec<String>| match given.as_slice() {
            [] => present,
            _ => given.into_iter().filter(|name| !name.is_empty()).collect(),
        };
        let requests = self.requests.unwrap_or(present.requests);
        ResourceGroupConfig {
            requests,
            limits: self.limits.unwrap_or_else(|| present.limits.max(requests)),
            transfer_from: names(self.transfer_from, present.transfer_from),
            transfer_to: names(self.transfer_to, present.transfer_to),
            node_labels: if self.label.is_empty() {
                present.node_labels
            } else {
                self.label.into_iter().filter(|(key, _)| !key.is_empty()).collect()
            },
        }
    }
}

/// Runs one of them.
pub(crate) async fn run(
    command: ResourceGroup,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let operator = connect(global)?;
    let described = |name: &str| {
        let request = DescribeResourceGroupRequest { read: global.read(), name: name.to_owned() };
        operator.describe_resource_group(request)
    };
    let receipt = match command {
        ResourceGroup::List => {
            let request = ListResourceGroupsRequest { read: global.read() };
            let groups = operator.list_resource_groups(request).await?.groups;
            let shown: Vec<Value> = groups.iter().map(group_json).collect();
            return output.show(&shown, |groups| text(groups));
        }
        ResourceGroup::Describe { name } => return describe(&described(&name).await?, output),
        ResourceGroup::Create { name, config } => {
            let config = Some(config.over(ResourceGroupConfig::default()));
            let request = CreateResourceGroupRequest { write: None, name, config };
            operator.create_resource_group(request).await?.receipt
        }
        ResourceGroup::Update { name, config, force } => {
            let found = described(&name).await?;
            let present = found.group.as_ref().and_then(|group| group.config.clone());
            let config = config.over(present.unwrap_or_default());
            if !force {
                stranded::by_update(&operator, &found, &config).await?;
            }
            let configs = [(name, config)].into();
            let request = UpdateResourceGroupsRequest { write: None, configs };
            let update = operator.update_resource_groups(request);
            telling_numbers(&operator, update, output).await?.receipt
        }
        ResourceGroup::Drop { name } => {
            let request = DropResourceGroupRequest { write: None, name };
            operator.drop_resource_group(request).await?.receipt
        }
        ResourceGroup::TransferNode { from, to, count, force } => {
            if !force && from != to {
                let (source, _exists) = tokio::try_join!(described(&from), described(&to))?;
                stranded::by_transfer(&source, count)?;
            }
            let request = TransferNodeRequest { write: None, from, to, count };
            telling_numbers(&operator, operator.transfer_node(request), output).await?.receipt
        }
        ResourceGroup::TransferReplica { collection, from, to, count } => {
            let collection_id = Names::new(&operator, global).collection_id(&collection).await?;
            let request = TransferReplicaRequest { write: None, collection_id, from, to, count };
            operator.transfer_replica(request).await?.receipt
        }
    };
    show_receipt(output, receipt)
}

/// Makes a write, and says which requests and limits it changed: not all of them were named.
async fn telling_numbers<T>(
    operator: &Operator,
    write: impl Future<Output = Result<T, client::Error>>,
    output: &Output,
) -> Result<T, Failure> {
    let list = || operator.list_resource_groups(ListResourceGroupsRequest::default());
    let before = list().await?.groups;
    let done = write.await?;
    // The write is done, whatever becomes of this read.
    for Wire { name, config, .. } in list().await.unwrap_or_default().groups {
        let old = before.iter().find(|old| old.name == name).and_then(|old| old.config.as_ref());
        let Some((old, new)) = old.zip(config) else { continue };
        let numbers =
            [("requests", old.requests, new.requests), ("limits", old.limits, new.limits)];
        for (what, was, now) in numbers.into_iter().filter(|(_, was, now)| was != now) {
            let how = if now < was { "lowered" } else { "raised" };
            output.note(&format!("{what} of {name} {how} from {was} to {now}"));
        }
    }
    Ok(done)
}

fn group_json(group: &Wire) -> Value {
    let config = group.config.clone().unwrap_or_default();
    let labels: BTreeMap<&String, &String> = config.node_labels.iter().collect();
    json!({
        "name": group.name,
        "requests": config.requests,
        "limits": config.limits,
        "transfer_from": config.transfer_from,
        "transfer_to": config.transfer_to,
        "node_labels": labels,
        "available_nodes": group.available_nodes,
        "dirty_nodes": group.dirty_nodes,
        "missing": group.missing,
        "redundant": group.redundant,
        "replicas": group.replicas,
    })
}

fn text(groups: &[Value]) -> String {
    columns(
        groups,
        [
            ("group", "name"),
            ("requests", "requests"),
            ("limits", "limits"),
            ("nodes", "available_nodes"),
            ("dirty", "dirty_nodes"),
            ("missing", "missing"),
            ("redundant", "redundant"),
            ("replicas", "replicas"),
        ],
    )
}

fn describe(
    found: &client::proto::DescribeResourceGroupResponse,
    output: &Output,
) -> Result<(), Failure> {
    let group = group_json(&found.group.clone().unwrap_or_default());
    let node = |node: &client::proto::ResourceGroupNode| {
        json!({
            "node_id": node.node_id,
            "name": node.name,
            "address": node.address,
        })
    };
    let load = |load: &client::proto::GroupLoad| {
        json!({
            "collection_id": load.collection_id,
            "replicas": load.replicas,
            "outgoing_nodes": load.outgoing_nodes,
            "incoming_nodes": load.incoming_nodes,
        })
    };
    let shown = json!({
        "group": group,
        "nodes": found.nodes.iter().map(node).collect::<Vec<_>>(),
        "loads": found.loads.iter().map(load).collect::<Vec<_>>(),
    });
    output.show(&shown, |_| {
        let mut nodes = table(["node", "name", "address"]);
        for node in &found.nodes {
            nodes.add_row([node.node_id.to_string(), node.name.clone(), node.address.clone()]);
        }
        format!("{}\n\n{nodes}", text(std::slice::from_ref(&group)))
    })
}

#[cfg(test)]
mod tests {
    use super::{Config, ResourceGroupConfig};

    /// A group that got a label lost its nodes: what was not given was set to nothing.
    #[test]
    fn what_is_not_given_stays() {
        let present = ResourceGroupConfig {
            requests: 2,
            limits: 4,
            transfer_from: vec!["a".to_owned()],
            transfer_to: vec!["b".to_owned()],
            node_labels: [("zone".to_owned(), "x".to_owned())].into(),
        };
        let none = || Config {
            requests: None,
            limits: None,
            transfer_from: Vec::new(),
            transfer_to: Vec::new(),
            label: Vec::new(),
        };
        assert_eq!(none().over(present.clone()), present);
        let more = Config { requests: Some(6), ..none() }.over(present.clone());
        assert_eq!((more.requests, more.limits), (6, 6));
        let cleared = Config {
            transfer_from: vec![String::new()],
            label: vec![(String::new(), String::new())],
            ..none()
        };
        let cleared = cleared.over(present);
        assert!(cleared.transfer_from.is_empty() && cleared.node_labels.is_empty());
        assert_eq!(cleared.transfer_to, ["b"]);
    }
}
