//! The answers of MilvusService for people.

use client::proto::{
    GetMilvusSpaceResponse, MilvusChannel, MilvusCollection, MilvusProcess, MilvusShares,
};
use console::{pairs, render, table};

/// Sentences would make the table too wide, so they follow it.
pub(super) fn processes(rows: &[MilvusProcess]) -> String {
    let mut table = table(["root", "role", "id", "address", "host", "version", "state", "renewed"]);
    let mut sentences = String::new();
    for row in rows {
        let marks = [
            (true, &*row.state),
            (row.standby, ", standby"),
            (row.embedded, ", embedded"),
            (row.replaced, ", replaced"),
        ];
        let state = String::from_iter(marks.into_iter().filter(|it| it.0).map(|it| it.1));
        let (id, renewed) = (id(row.server_id), ago(row.renewed_ago_ms));
        let MilvusProcess { root, role, address, host, version, why, .. } = row;
        table.add_row([root, role, &id, address, host, version, &state, &renewed]);
        if !why.is_empty() {
            let end = row.ended_at_ms.map(|at| format!(" ended at {}", render::time(at)));
            sentences += &format!("\n{role} {id} of {root}{}: {why}", end.unwrap_or_default());
            sentences.extend(row.troubles.iter().map(|it| format!("\n  in Quorate, {it}")));
        }
    }
    format!("{table}\n{sentences}")
}

pub(super) fn channels(rows: &[MilvusChannel]) -> String {
    let mut table =
        table(["root", "channel", "collection", "owner", "state", "checkpoint", "condition"]);
    for row in rows {
        let (owner, age) = (id(row.owner), ago(row.checkpoint_age_ms));
        let MilvusChannel { root, channel, state, condition, .. } = row;
        table.add_row([root, channel, &collection(row), &owner, state, &age, condition]);
    }
    table.to_string()
}

pub(super) fn histories(rows: &[MilvusChannel]) -> String {
    let one = |row: &MilvusChannel| {
        let facts = pairs([
            ("channel", row.channel.clone()),
            ("root", row.root.clone()),
            ("collection", collection(row)),
            ("state", row.state.clone()),
            ("checkpoint", ago(row.checkpoint_age_ms)),
        ]);
        let mut steps = table(["revision", "at", "node", "state"]);
        for step in &row.history {
            let (revision, at) = (render::revision(step.revision), render::time(step.at_ms));
            steps.add_row([revision, at, id(step.node), step.state.clone()]);
        }
        let steps =
            if steps.is_empty() { "no change is on record".into() } else { steps.to_string() };
        format!("{}\n\n{facts}\n\n{steps}", row.summary)
    };
    Vec::from_iter(rows.iter().map(one)).join("\n\n")
}

pub(super) fn collections(rows: &[MilvusCollection]) -> String {
    let mut table = table([
        "root",
        "database",
        "collection",
        "id",
        "state",
        "shards",
        "created",
        "load",
        "segments",
        "rows",
    ]);
    for row in rows {
        let (id, shards) = (row.collection_id.to_string(), render::number(row.shards.into()));
        let created = render::time(row.created_at_ms());
        let contents = row.contents.as_ref().map(|it| {
            let load = match it.replicas.len() {
                0 | 1 => it.load.clone(),
                count => format!("{}, {count} replicas", it.load),
            };
            [load, it.segments.to_string(), it.rows.to_string()]
        });
        let cells = [&row.root, &row.database, &row.name, &id, &row.state, &shards, &created];
        table.add_row(Vec::from_iter(cells.into_iter().chain(contents.iter().flatten())));
    }
    if rows.iter().all(|it| it.contents.is_none()) {
        return table.to_string();
    }
    format!("{table}\n\nUnflushed rows may be missing, and deleted ones count until a compaction.")
}

pub(super) fn space(space: &GetMilvusSpaceResponse) -> String {
    let [used, quota] = [space.bytes, space.quota_bytes].map(render::bytes);
    let mut parts = vec![format!("The store has {} keys: {used} of {quota}", space.keys)];
    if let Some(kinds) = space.kinds.as_ref().filter(|it| it.count > 0) {
        let mut table = table(["root", "kind", "keys", "size"]);
        for row in &kinds.largest {
            table.add_row([&row.root, &row.name, &row.keys.to_string(), &render::bytes(row.bytes)]);
        }
        parts.push(render::with_rest(&table, kinds.count));
    }
    parts.extend(space.collections.iter().map(|it| shares("Collections", it)));
    parts.extend(space.dropped.iter().map(|it| shares("Left by dropped collections", it)));
    parts.join("\n\n")
}

fn shares(title: &str, shares: &MilvusShares) -> String {
    if shares.count == 0 {
        return format!("{title}: no keys");
    }
    let mut table = table(["root", "database", "collection", "id", "keys", "size"]);
    for row in &shares.largest {
        let (keys, size) = (row.keys.to_string(), render::bytes(row.bytes));
        table.add_row([&row.root, &row.database, &row.name, &id(row.collection_id), &keys, &size]);
    }
    let (size, rows) = (render::bytes(shares.bytes), render::with_rest(&table, shares.count));
    format!("{title}: {} keys, {size}\n{rows}", shares.keys)
}

fn collection(row: &MilvusChannel) -> String {
    match (&*row.database, &*row.collection) {
        (_, "") => id(row.collection_id),
        ("default", name) => name.into(),
        (database, name) => format!("{database}/{name}"),
    }
}

fn id(id: Option<i64>) -> String {
    id.map_or(String::from("-"), |id| id.to_string())
}

fn ago(ms: Option<u64>) -> String {
    match ms.map(|ms| ms / 1_000) {
        None => String::from("-"),
        Some(seconds @ ..120) => format!("{seconds} s ago"),
        Some(seconds) => format!("{} min ago", seconds / 60),
    }
}
