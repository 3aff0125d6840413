//! `collection databases`: what collections of each database have unless they say otherwise.

use client::Operator;
use client::proto::{DatabaseSummary, ListDatabasesRequest};
use console::{Failure, Global, Output, table};
use serde_json::{Value, json};

/// Lists them.
pub(crate) async fn list(
    operator: &Operator,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let request = ListDatabasesRequest { read: global.read(), ..Default::default() };
    let databases = operator.all_databases(request).await?;
    let shown: Vec<Value> = databases.iter().map(summary).collect();
    output.show(&shown, |_| {
        let mut table = table(["database", "replicas", "groups", "collections", "loaded"]);
        let has_marks = databases.iter().any(|it| it.on_demand);
        if has_marks {
            table.set_header([
                "DATABASE",
                "REPLICAS",
                "GROUPS",
                "COLLECTIONS",
                "LOADED",
                "ON DEMAND",
            ]);
        }
        for one in &databases {
            let spec = one.spec.clone().unwrap_or_default();
            let or =
                |text: String, none: &str| if text.is_empty() { none.to_owned() } else { text };
            let replicas = match spec.replica_number {
                0 => "not set".to_owned(),
                number => number.to_string(),
            };
            let row = [
                or(spec.name, "(default)"),
                replicas,
                or(spec.resource_groups.join(", "), "not set"),
                one.collections.to_string(),
                one.loaded.to_string(),
            ];
            let mark = has_marks.then(|| String::from(if one.on_demand { "yes" } else { "no" }));
            table.add_row(row.into_iter().chain(mark));
        }
        table.to_string()
    })
}

fn summary(one: &DatabaseSummary) -> Value {
    let spec = one.spec.clone().unwrap_or_default();
    json!({
        "name": spec.name,
        "replica_number": spec.replica_number,
        "resource_groups": spec.resource_groups,
        "collections": one.collections,
        "loaded": one.loaded,
        "on_demand": one.on_demand,
    })
}
