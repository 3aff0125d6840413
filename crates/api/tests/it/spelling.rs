//! Names with blanks or decomposed accents, beside those that a log already holds in that form.

use proto::v1;
use proto::v1::catalog_change::Change;
use state::command::Command;
use state::ids::GroupName;
use state::serving::command::QueryCommand;

use crate::samples::{accept, led};
use api::collections::find;
use api::convert::spelling::Spelling;
use api::convert::{catalog, groups};

const RAW: &str = " cafe\u{301} ";
const CLEAN: &str = "caf\u{e9}";

/// A group, a database, a collection and a partition, all of this name.
fn commands(collection_id: u64, name: &str) -> [QueryCommand; 2] {
    let spec = v1::CollectionSpec {
        collection_id,
        name: name.into(),
        database: name.into(),
        resource_groups: vec![name.into()],
        partitions: vec![v1::Partition { partition_id: 1, name: name.into() }],
        ..Default::default()
    };
    let change = v1::CatalogChange { change: Some(Change::Collection(spec)) };
    let config = groups::config("", None).unwrap();
    [
        QueryCommand::CreateGroup { name: GroupName::new(name).unwrap(), config },
        QueryCommand::PutCatalog { changes: catalog::changes(vec![change]).unwrap() },
    ]
}

#[test]
fn new_names_are_cleaned_and_exact_ones_are_found_first() {
    let mut state = led();
    accept(&mut state, 1, Command::SetLevel { level: state::level::KNOWN });
    let meant = |state: &state::State, name| {
        commands(1, name).map(|mut one| Spelling::new(state).command(&mut one).ok().map(|()| one))
    };
    assert_eq!(meant(&state, RAW), commands(1, CLEAN).map(Some));
    assert_eq!(meant(&state, "  "), [None, None]);
    for command in commands(1, RAW).into_iter().chain(commands(2, CLEAN)) {
        accept(&mut state, 1, Command::Query(command));
    }
    assert_eq!(meant(&state, RAW), commands(1, RAW).map(Some));
    for (name, id) in [(RAW, 1), (CLEAN, 2), (RAW.trim(), 2)] {
        let named =
            v1::CollectionRef { collection_id: 0, name: name.into(), database: name.into() };
        assert_eq!(find(&state, Some(&named)).unwrap().0, id, "{name:?}");
    }
}
