//! Level 7: the bytes of its commands, and that none is admitted before. What they do is in the
//! script `level-7.txt`.

use std::collections::BTreeMap;

use super::build::{accept, text};
use super::golden::golden;
use state::State;
use state::catalog::{CatalogChange, Database};
use state::codec;
use state::command::{Command, Request};
use state::epoch::NodeEpoch;
use state::groups::GroupConfig;
use state::ids::{CollectionId, GroupName, NodeId, PartitionId};
use state::loads::replica::Priority;
use state::loads::{LoadRequest, LoadUpdate};
use state::node::NodeRef;
use state::outcome::Rejection;
use state::overrides::command::BalanceCommand;
use state::overrides::reason::Deed;
use state::serving::command::QueryCommand;

const ONE: CollectionId = CollectionId(1);

fn commands() -> [Command; 3] {
    let partitions = Vec::from([PartitionId(2)]);
    [
        Command::NodeExited { node: NodeRef { node: NodeId(1), epoch: NodeEpoch(2) } },
        Command::Query(QueryCommand::RequestRefresh { collection: ONE }),
        Command::Query(QueryCommand::ExcludePartitions { collection: ONE, partitions }),
    ]
}

/// Every way in which a caller can bring the name of a resource group into the log.
fn naming(bytes: usize) -> Vec<Command> {
    let name = || GroupName::new(&"g".repeat(bytes)).unwrap();
    let (other, groups) = (GroupName::default_group, || Vec::from([name()]));
    let giving = GroupConfig { transfer_to: [name()].into(), ..GroupConfig::default() };
    let properties = Database { replica_number: 0, groups: groups() };
    let load = QueryCommand::Load(LoadRequest {
        collection: ONE,
        partitions: Vec::new(),
        replica_number: 1,
        groups: groups(),
        priority: Priority::High,
        fields: Vec::new(),
    });
    let deed = Deed::Query(Box::new(load.clone()));
    let update = LoadUpdate { collections: [ONE].into(), replica_number: 0, groups: groups() };
    let database = CatalogChange::Database { name: text("shop"), properties };
    let queries = [
        QueryCommand::CreateGroup { name: name(), config: GroupConfig::default() },
        QueryCommand::UpdateGroups { configs: BTreeMap::from([(other(), giving)]) },
        QueryCommand::DropGroup { name: name() },
        QueryCommand::TransferNodes { from: other(), to: name(), count: 1 },
        QueryCommand::TransferReplicas { collection: ONE, from: name(), to: other(), count: 1 },
        QueryCommand::PutCatalog { changes: [database].into() },
        QueryCommand::UpdateLoad(update),
        load,
    ];
    let reasoned = Command::Balance(BalanceCommand::GiveReason { reason: text("why"), deed });
    queries.into_iter().map(Command::Query).chain([reasoned]).collect()
}

#[test]
fn commands_of_level_7_keep_their_bytes() {
    let request = |command| Request { actor: text("milvus"), retry: None, command };
    let fresh = [codec::encode_batch(&commands().map(request))];
    assert_eq!(golden("commands-level-7", &fresh), fresh);
}

#[test]
fn what_level_6_cannot_decode_is_not_admitted_there() {
    let mut state = State::new(0);
    accept(&mut state, 1, Command::SetLevel { level: 6 });
    naming(128).iter().for_each(|command| assert_eq!(state.admits(command), Ok(()), "{command}"));
    let newer: Vec<Command> = [naming(129), naming(255), commands().into()].concat();
    for command in &newer {
        let refused = state.admits(command);
        assert!(matches!(refused, Err(Rejection::LevelTooLow { needed: 7, .. })), "{command}");
    }
    accept(&mut state, 2, Command::SetLevel { level: 7 });
    newer.iter().for_each(|command| assert_eq!(state.admits(command), Ok(()), "{command}"));
}
