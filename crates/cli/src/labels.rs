//! Names for the ids in a table, on a terminal only: scripts count the columns of what is piped to
//! them. The way from a name to an id is in names.rs.

use std::collections::BTreeMap;
use std::io::{IsTerminal, stdout};

use client::Operator;
use client::proto::ListCollectionsRequest;
use console::{Global, Output};

/// The names of collections, or those of nodes. The default knows none.
#[derive(Debug, Default)]
pub(crate) struct Labels(BTreeMap<u64, String>);

impl Labels {
    pub(crate) async fn collections(operator: &Operator, global: &Global, output: &Output) -> Self {
        let named = async {
            let request = ListCollectionsRequest { read: global.read(), ..Default::default() };
            let all = operator.all_collections(request).await?;
            Ok(all.into_iter().map(|one| (one.collection_id, one.name)).collect())
        };
        Self::ask(named, output).await
    }

    pub(crate) async fn nodes(operator: &Operator, global: &Global, output: &Output) -> Self {
        let named = async {
            let all = operator.all_nodes(global.read()).await?;
            Ok(all.into_iter().map(|one| (one.node_id, one.name)).collect())
        };
        Self::ask(named, output).await
    }

    pub(crate) fn one(id: u64, name: &str) -> Self {
        Self(stdout().is_terminal().then(|| (id, name.to_owned())).into_iter().collect())
    }

    pub(crate) fn name(&self, id: u64) -> Option<&str> {
        self.0.get(&id).map(String::as_str)
    }

    /// The id stays first: events and JSON have only that, and databases may share a name.
    pub(crate) fn of(&self, id: u64) -> String {
        self.name(id).map_or_else(|| id.to_string(), |name| format!("{id} ({name})"))
    }

    /// A table without names is better than none.
    async fn ask(
        named: impl Future<Output = Result<BTreeMap<u64, String>, client::Error>>,
        output: &Output,
    ) -> Self {
        if output.json() || !stdout().is_terminal() {
            return Self::default();
        }
        named.await.map(Self).unwrap_or_else(|error| {
            output.note(&format!("the names are missing: {error}"));
            Self::default()
        })
    }
}
