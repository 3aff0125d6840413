//! The answer of `milvus verify` for people.

use console::{render, table};
use milvus_files::{Damage, Report, Verdict};

use super::verify::Verified;

const ROWS_MAX: usize = 50;
const PATHS_MAX: usize = 3;

/// The sentence with any other verdict than a sound one is the command's error.
pub(super) fn text(verified: &Verified) -> String {
    let report = &verified.report;
    let mut parts = vec![format!("Milvus {} in {}", report.root, report.storage)];
    if report.present.files > 0 || report.verdict != Verdict::WrongPlace {
        let tallies = [
            ("needed, and there", report.present),
            ("of dropped segments and indexes", report.dropped),
            ("not named by a key yet", report.pending),
            ("unknown, which Milvus deletes", report.unknown.all),
            ("not judged", report.other),
        ];
        let lines = tallies
            .iter()
            .filter(|it| it.1.files > 0)
            .map(|(what, it)| format!("\n  {what}: {it}"));
        parts[0].extend(lines);
    }
    parts.extend(damaged(report));
    if report.verdict == Verdict::KeysOlder {
        parts.extend(unknown(report));
        parts.push(backups(verified));
    }
    parts.extend(report.remarks.iter().map(|it| format!("note: {it}")));
    if matches!(report.verdict, Verdict::Sound | Verdict::Garbage) {
        parts.push(report.summary());
    }
    parts.join("\n\n")
}

/// What the garbage collector would take, by collection.
fn unknown(report: &Report) -> Option<String> {
    let mut table = table(["collection", "segments", "unknown files", "size"]);
    for it in report.unknown.collections.iter().take(ROWS_MAX) {
        let name = name(&it.database, &it.collection, it.collection_id);
        table.add_row([
            name,
            it.segments.to_string(),
            it.tally.files.to_string(),
            render::bytes(it.tally.bytes),
        ]);
    }
    let count = report.unknown.collections.len();
    (count > 0).then(|| format!("{table}{}", rest(count)))
}

fn damaged(report: &Report) -> Vec<String> {
    let mut parts = Vec::new();
    if !report.damaged.is_empty() {
        let mut table = table(["collection", "segment", "rows at stake", "files"]);
        for it in report.damaged.iter().take(ROWS_MAX) {
            let segment = &it.segment;
            let rows = if it.only_indexes { "none".into() } else { it.rows_at_stake.to_string() };
            let name = name(&segment.database, &segment.collection, segment.collection_id);
            table.add_row([name, segment.segment_id.to_string(), rows, problems(it)]);
        }
        parts.push(format!("{table}{}", rest(report.damaged.len())));
    }
    if !report.missing_log_segments.is_empty() {
        let first =
            Vec::from_iter(report.missing_log_segments.iter().take(ROWS_MAX).cloned()).join(", ");
        parts.push(format!(
            "Woodpecker's segments without files: {first}{}",
            rest(report.missing_log_segments.len())
        ));
    }
    if report.verdict != Verdict::FilesMissing {
        return parts;
    }
    let without_rows = report.damaged.iter().filter(|it| it.only_indexes);
    let problems = Vec::from_iter(without_rows.flat_map(|it| &it.problems));
    if problems.iter().any(|it| it.can_be_rebuilt()) {
        let advice = "Milvus can build a file in index_files again: release the collection, drop \
            that index, create it again, and load the collection.";
        parts.push(advice.into());
    }
    if problems.iter().any(|it| !it.can_be_rebuilt()) {
        let advice = "The files of a text match or a JSON field belong to no index that you can \
            drop. Put them back from a copy of the storage, or from earlier versions in the \
            bucket.";
        parts.push(advice.into());
    }
    if report.damaged.iter().any(|it| !it.only_indexes) || !report.missing_log_segments.is_empty() {
        let advice = "Milvus cannot make the other files again. Put them back from a copy of the \
            storage, or from earlier versions in the bucket. If these keys are a backup's, Milvus \
            has probably compacted those segments since: try a newer backup.";
        parts.push(advice.into());
    }
    parts
}

fn problems(damage: &Damage) -> String {
    if damage.files == 0 {
        return "no key lists its insert logs".into();
    }
    let shown = damage.problems.iter().take(PATHS_MAX);
    let mut lines = Vec::from_iter(shown.map(|it| format!("{}: {}", it.problem, it.path)));
    let more = damage.files.saturating_sub(lines.len().try_into().unwrap_or(0));
    lines.extend((more > 0).then(|| format!("and {more} more")));
    lines.join("\n")
}

fn backups(verified: &Verified) -> String {
    if verified.backups.is_empty() {
        return "No backup was found that knows these files. If you have backups elsewhere, add \
            --backups-in LOCATION."
            .into();
    }
    let all = verified.report.unknown_data_files();
    let mut table = table(["backup", "timeline", "written", "knows"]);
    for it in &verified.backups {
        let knows = format!("{} of {all} files with rows or deletes", it.known_files);
        let timeline = it.timeline.clone().unwrap_or_default();
        table.add_row([it.source.clone(), timeline, render::time(it.written_ms), knows]);
    }
    table.to_string()
}

fn name(database: &str, collection: &str, id: i64) -> String {
    match (database, collection) {
        (_, "") => id.to_string(),
        ("default", name) => name.to_owned(),
        (database, name) => format!("{database}.{name}"),
    }
}

fn rest(count: usize) -> String {
    match count.saturating_sub(ROWS_MAX) {
        0 => String::new(),
        more => format!("\nand {more} more, which -o json lists"),
    }
}
