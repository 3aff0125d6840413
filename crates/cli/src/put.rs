//! `collection put`: a catalogue file becomes the catalogue. Called by collection.rs.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use clap::Args;
use client::Operator;
use console::catalog::{self, Comparison, Counts, Difference, Pruned};
use console::{Failure, Output, Progress};
use serde::Serialize;

use crate::confirm;

/// More segments than these are only counted; the JSON has all.
const NAMED_MAX: usize = 20;

/// Arguments of `collection put`.
#[derive(Debug, Args)]
pub(crate) struct Put {
    /// Path of the catalogue file; `-` reads standard input.
    #[arg(long, value_name = "FILE")]
    file: PathBuf,
    /// Also remove sealed segments of these collections that the file does not list.
    #[arg(long)]
    prune: bool,
    /// With --prune, also remove segments that are newer than the file, without asking.
    #[arg(long, requires = "prune")]
    yes: bool,
    /// Show what would be created, changed and removed, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Do not wait until searches of loaded collections see the changes.
    #[arg(long, conflicts_with = "dry_run")]
    no_wait: bool,
}

#[derive(Serialize)]
struct Summary {
    collections: usize,
    channels: usize,
    segments: usize,
    removed: usize,
    dry_run: bool,
    changes: Comparison,
}

/// Reads a file, judges it and puts it.
pub(crate) async fn put(operator: &Operator, put: &Put, output: &Output) -> Result<(), Failure> {
    let modified = modified(&put.file);
    let mut file = catalog::read(&put.file)?;
    let doing = if put.dry_run { "comparing the catalogue" } else { "putting the catalogue" };
    let mut spinner = Progress::spinner(output, doing);
    let mut changes = file.compare(operator, put.prune).await?;
    if let Some(modified) = modified {
        changes.date(operator, modified).await?;
    }
    let newer = Vec::from_iter(changes.pruned.iter().filter(|it| it.newer_than_file));
    if !put.dry_run && !newer.is_empty() {
        drop(spinner);
        let named = named(newer.into_iter()).join("; ");
        confirm::require(&format!("--prune would remove {named}"), put.yes, output)?;
        spinner = Progress::spinner(output, doing);
    }
    if put.dry_run {
        file.rehearse(operator, &changes).await?;
    } else if let Some(revision) = file.put(operator, &changes.stale).await?
        && !put.no_wait
    {
        operator.until_served(file.collections.iter().map(|it| it.collection_id), revision).await?;
    }
    drop(spinner);
    let summary = Summary {
        collections: file.collections.len(),
        channels: file.channels(),
        segments: file.segments(),
        removed: changes.segments.removed,
        dry_run: put.dry_run,
        changes,
    };
    output.show(&summary, text)
}

/// None: it is a pipe, whose content may be of any age.
fn modified(path: &Path) -> Option<SystemTime> {
    let path = if input::file::is_stdin(path) { Path::new("/dev/stdin") } else { path };
    path.metadata().ok().filter(|it| it.is_file())?.modified().ok()
}

fn named<'a>(mut segments: impl Iterator<Item = &'a Pruned>) -> Vec<String> {
    let name = |one: &Pruned| {
        let Pruned { collection_id, segment_id, rows, newer_than_file, .. } = *one;
        let age = if newer_than_file { ", which may be newer than the file" } else { "" };
        format!("segment {segment_id} of collection {collection_id} with {rows} rows{age}")
    };
    let mut names = Vec::from_iter(segments.by_ref().take(NAMED_MAX).map(name));
    let rest = segments.count();
    names.extend((rest > 0).then(|| format!("{rest} more segments")));
    names
}

fn text(summary: &Summary) -> String {
    let Summary { collections, channels, segments, removed, dry_run, changes } = summary;
    let end = match (dry_run, removed) {
        (true, _) => "; dry run, nothing was changed".to_owned(),
        (false, 0) => String::new(),
        (false, _) => format!("; {removed} segments removed"),
    };
    let mut lines =
        vec![format!("{collections} collections, {channels} channels, {segments} segments{end}")];
    lines.extend(counts("databases", changes.databases));
    lines.extend(counts("collections", changes.collections));
    lines.extend(counts("segments", changes.segments));
    let told = changes.differences.iter().filter(|one| *dry_run || !one.created);
    lines.extend(told.map(difference));
    lines.extend(named(changes.pruned.iter()).iter().map(|it| format!("removed: {it}")));
    lines.join("\n")
}

fn counts(kind: &str, counts: Counts) -> Option<String> {
    let Counts { created, changed, unchanged, removed } = counts;
    (counts != Counts::default()).then(|| {
        format!(
            "{kind}: {created} created, {changed} changed, {unchanged} unchanged, {removed} removed"
        )
    })
}

fn difference(one: &Difference) -> String {
    let fields = one.fields.join(", ");
    let what = match &one.renamed_from {
        Some(old) if one.fields.len() == 1 => format!("renamed from {old:?}"),
        Some(old) => format!("renamed from {old:?}; changed {fields}"),
        None if one.created => "created".to_owned(),
        None => format!("changed {fields}"),
    };
    format!("collection {} {:?}: {what}", one.collection_id, one.name)
}
