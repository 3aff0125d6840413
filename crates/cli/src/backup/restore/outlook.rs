//! A plan as the commands print it: a table or JSON for the answer, and warnings beside it.

use console::{Failure, Output, pairs, render};
use milvus_files::Report;
use restore::Outlook;
use restore::contents::{Contents, Reach};
use restore::plan::{Kind, Newer, Plan};

const FOR_MILVUS: &str =
    "its sessions end, and it collects no garbage until `quorate milvus allow-cleanup`";

/// Shows it before anything changes. JSON is one document, so there the caller shows it with
/// its result, unless `is_last`.
///
/// # Errors
/// When it needs a consent that was not given.
pub(super) fn announce(outlook: &Outlook, is_last: bool, output: &Output) -> Result<(), Failure> {
    let consent = outlook.plan.check();
    if is_last || consent.is_err() {
        output.show(outlook, |_| format!("{}\n\n{}", table(outlook), verdict(outlook)))?;
    } else if !output.json() {
        output.text(&format!("{}\n\n", table(outlook)))?;
    }
    if let Some(timeline) = outlook.timeline.as_ref().filter(|_| output.json()) {
        let (revision, at) = (outlook.backup.revision, render::time(outlook.backup.now_ms));
        output
            .note(&format!("the state ends at revision {revision} ({at}) of timeline {timeline}"));
    }
    warn(outlook, output);
    Ok(consent?)
}

/// Names each damage, and what Milvus will make of the state.
pub(super) fn warn(outlook: &Outlook, output: &Output) {
    let say = |text: &str| output.note(&format!("warning: {text}"));
    if let Some(reach) = &outlook.reach {
        reach.damage.iter().for_each(|line| say(&format!("damaged: {line}")));
        cut(outlook, reach).inspect(|text| say(text));
    }
    outlook.plan.milvus_advice.iter().for_each(|text| output.note(text));
    outlook.plan.warnings.iter().for_each(|text| say(text));
}

fn table(outlook: &Outlook) -> String {
    let milvus = if outlook.backup.milvus.is_empty() { "" } else { FOR_MILVUS };
    let rest = pairs([
        ("lost", outlook.plan.lost.join("; ")),
        ("newer backup", newer(outlook)),
        ("users", outlook.plan.users.text()),
        ("for Milvus", milvus.into()),
        ("its files", Vec::from_iter(outlook.milvus_files.iter().map(Report::summary)).join("; ")),
    ]);
    format!("{}\n\n{rest}", contents(outlook))
}

pub(super) fn contents(outlook: &Outlook) -> String {
    let (Plan { source, source_kind, .. }, timeline) = (&outlook.plan, outlook.timeline.as_deref());
    let source = match source_kind {
        Kind::File => format!("the backup file {source}"),
        Kind::Continuous => {
            format!("the continuous backup {source}, timeline {}", timeline.unwrap_or_default())
        }
        Kind::Directory => format!("the data directory {source}"),
        Kind::EtcdSnapshot => format!("etcd's snapshot {source}"),
        Kind::EtcdDirectory => format!("etcd's data directory {source}"),
    };
    state(&outlook.backup, &source, source_kind.is_of_etcd())
}

pub(super) fn newer(outlook: &Outlook) -> String {
    let one = |Newer { source, written_ms, is_certain, cluster_id, .. }: &Newer| {
        let whose = if *is_certain { String::new() } else { format!(" of group {cluster_id}") };
        format!("{source}{whose}, up to {}", render::time(*written_ms))
    };
    let unread =
        outlook.plan.not_compared.iter().map(|it| format!("perhaps {it}, which cannot be read"));
    let all = Vec::from_iter(outlook.plan.newer.iter().map(one).chain(unread));
    if all.is_empty() { String::from("none is known") } else { all.join("; ") }
}

/// Of a restore that is not carried out.
fn verdict(outlook: &Outlook) -> String {
    let verdict = match &outlook.reach {
        Some(reach) if reach.is_lossy() || !reach.damage.is_empty() => {
            let what = if outlook.timeline.is_some() { "backup" } else { "directory" };
            format!("the {what} is damaged, and can be read up to entry {}", reach.last_index)
        }
        _ if outlook.plan.lost.len() > 1 => String::from("etcd's data is salvageable, not whole"),
        Some(_) | None => String::from("the backup is sound"),
    };
    let (generation, code) = (outlook.plan.generation, outlook.plan.confirmation());
    format!("{verdict}; a group from it would have generation {generation}\n{code}")
}

fn cut(outlook: &Outlook, reach: &Reach) -> Option<String> {
    let Reach { last_index, entries_lost, entries_behind_damage, .. } = reach;
    let behind = match entries_behind_damage {
        0 => String::new(),
        count => format!(", of which `quorate log inspect` shows {count}"),
    };
    (*entries_lost > 0).then(|| {
        format!(
            "the state ends at entry {last_index}, written at {}; later entries that are lost: \
             {entries_lost}{behind}",
            render::time(outlook.backup.now_ms)
        )
    })
}

/// Of an etcd, only the keys are worth showing: the rest was made up to hold them.
fn state(contents: &Contents, source: &str, is_of_etcd: bool) -> String {
    let Contents { cluster_id, generation, collections, collections_loaded, .. } = contents;
    let Contents { keys, leases, key_revision, .. } = contents;
    let keys = if contents.unfinished_import {
        String::from("none: those of an unfinished import are not restored")
    } else {
        format!("{keys} at revision {key_revision}, {leases} leases")
    };
    let milvus = contents.milvus.iter().map(|it| format!("{}: {}", it.root, it.summary));
    let ours = |text| if is_of_etcd { String::new() } else { text };
    // Beside a Milvus, zeros for what it does not use would read as a total loss.
    let is_used = contents.workers + contents.channels + collections > 0;
    let own = |text| if is_used || contents.milvus.is_empty() { ours(text) } else { String::new() };
    pairs([
        ("source", source.to_owned()),
        ("of group", ours(format!("{cluster_id}, generation {generation}"))),
        ("revision", ours(render::revision(contents.revision))),
        ("last write", render::time(contents.now_ms)),
        ("workers", own(contents.workers.to_string())),
        ("channels", own(contents.channels.to_string())),
        ("collections", own(format!("{collections}, {collections_loaded} loaded"))),
        ("segments", own(contents.segments.to_string())),
        ("Milvus", Vec::from_iter(milvus).join("; ")),
        ("keys", keys),
    ])
}
