//! `snapshot restore`: reads and checks a backup here, and has the listed members found a group
//! with it.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use clap::Args;
use client::ErrorKind;
use client::proto::MemberAddress;
use console::{Code, Failure, Global, Output, Progress, connect_to};
use futures::future::select_ok;
use serde::Serialize;
use server::restore::{Backup, Contents, Reach};

use super::source;
use crate::generation::{Generation, MILVUS_WARNING, contents_text, warn_of_damage};
use crate::member::{found, member_address};

/// Beside the backups: the last generation that one of them was restored as. A backup itself cannot
/// know, and the group that did may be gone.
pub(crate) const LAST_GENERATION: &str = "quorate-generation";

/// The addresses may include machines that are gone.
const ORIGIN_WAIT: Duration = Duration::from_secs(3);
const DONE_BEFORE: &str = "these members were already restored from this backup: nothing was \
    changed, and later writes stay. To go back again, start every member on an empty directory";

#[derive(Debug, Args)]
pub(crate) struct Restore {
    /// A file of `snapshot save`, `-` for standard input, or a stopped member's data directory.
    backup: PathBuf,
    /// All members of the new group, each as NUMBER=PEER_ADDRESS,CLIENT_ADDRESS.
    #[arg(required_unless_present = "dry_run", value_parser = member_address)]
    #[arg(value_name = "N=PEER,CLIENT")]
    members: Vec<MemberAddress>,
    /// Only check the backup and say what is in it; no member is asked.
    #[arg(long)]
    dry_run: bool,
    /// Go back to this revision, as far as the history in a data directory reaches.
    #[arg(long, value_name = "REVISION")]
    at: Option<u64>,
    /// Restore a damaged data directory as far as it can be read, although later writes are lost.
    #[arg(long)]
    accept_loss: bool,
    #[command(flatten)]
    generation: Generation,
}

#[derive(Serialize)]
struct Restored {
    backup: Contents,
    generation: u16,
    /// Of a data directory that is restored to its end.
    #[serde(flatten)]
    reach: Option<Reach>,
    /// None in a dry run.
    #[serde(flatten)]
    group: Option<NewGroup>,
}

#[derive(Serialize)]
struct NewGroup {
    cluster_id: String,
    revision: u64,
    key_revision: i64,
    /// False: it existed already.
    created: bool,
}

pub(super) async fn run(
    arguments: Restore,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let progress = Progress::spinner(output, "reading the backup");
    let backup = source::read(&arguments.backup, |path| Backup::read(path, arguments.at))?;
    drop(progress);
    let record = super::folder_of(&arguments.backup).join(LAST_GENERATION);
    let record = Some(record).filter(|_| !source::is_stream(&arguments.backup));
    let used = record.as_deref().map_or(Ok(0), last_generation);
    let used = if arguments.generation.is_given() { used.unwrap_or(0) } else { used? };
    let contents = backup.contents();
    if let Some(shown) = done_before(&arguments, &backup, global).await {
        output.note(DONE_BEFORE);
        return output.show(&shown, text);
    }
    let generation = arguments.generation.choose(&backup, used)?;
    let reach = backup.reach.clone();
    reach.iter().for_each(|reach| warn_of_damage(reach, &contents, output));
    let is_refused = reach.as_ref().is_some_and(|it| it.entries_lost > 0) && !arguments.accept_loss;
    let mut shown = Restored { backup: contents, generation, reach, group: None };
    if is_refused {
        output.show(&shown, text)?;
        let remedy = "if no other member or backup has more, repeat with --accept-loss";
        let reason = format!("{} is damaged: {remedy}", arguments.backup.display());
        return Err(Failure::new(Code::Integrity, reason));
    }
    output.note(MILVUS_WARNING);
    if arguments.dry_run {
        return output.show(&shown, text);
    }
    let (members, voters) = (arguments.members.clone(), arguments.members.len());
    let operator =
        console::waiting::aloud(connect_to(&found::addresses(&members, global), global)?);
    let sections = backup.sections();
    let sections = sections.map_err(|error| Failure::new(Code::Integrity, error.to_string()))?;
    // Noted first: the group may come to be although this command never hears of it.
    note_generation(record.as_deref(), generation, output);
    let progress = Progress::spinner(output, "forming the group");
    let answer = operator.restore(members, generation, sections).await;
    if answer.as_ref().is_err_and(had_no_effect) {
        // A generation that is left out does no harm.
        let _skipped = try_note_generation(record.as_deref(), used);
    }
    let answer = answer.map_err(not_restored)?;
    drop(progress);
    found::warn_if_fragile(voters, output);
    let client::proto::RestoreResponse { cluster_id, revision, key_revision } = answer;
    shown.group = Some(NewGroup { cluster_id, revision, key_revision, created: true });
    output.show(&shown, text)
}

/// The group that exactly this restore has made, as when a job is run again. Whatever keeps it from
/// being found is met again by the restore itself, which reports it.
async fn done_before(arguments: &Restore, backup: &Backup, global: &Global) -> Option<Restored> {
    let members = Some(&arguments.members).filter(|_| !arguments.dry_run)?;
    let addresses = found::addresses(members, global);
    let operator = connect_to(&addresses, global).ok()?;
    let asked = addresses.iter().filter_map(|address| operator.pinned(address).ok());
    // Not every member knows it at once.
    let ask = async |one: client::Operator| {
        let origin = one.with_deadline(ORIGIN_WAIT).get_origin().await.ok();
        origin.filter(|origin| origin.group.is_some()).map(|origin| (one, origin)).ok_or(())
    };
    let asked: Vec<_> = asked.map(|one| Box::pin(ask(one))).collect();
    let ((member, origin), _) = select_ok(Some(asked).filter(|it| !it.is_empty())?).await.ok()?;
    let (contents, generation) = (backup.contents(), u16::try_from(origin.generation).ok()?);
    let client::proto::RestoreResponse { cluster_id, revision, key_revision } = origin.group?;
    let is_same = origin.backup_cluster_id == contents.cluster_id
        && *origin.backup_witness == backup.witness()
        && arguments.generation.allows(generation)
        && found::existing(&member, members).await.ok()?.is_some()
        // It is not finished before a majority has the state.
        && member.list_members(client::proto::ListMembersRequest::default()).await.is_ok();
    let group = Some(NewGroup { cluster_id, revision, key_revision, created: false });
    is_same.then(|| Restored { backup: contents, generation, reach: backup.reach.clone(), group })
}

pub(crate) fn note_generation(record: Option<&Path>, generation: u16, output: &Output) {
    if let Err(why) = try_note_generation(record, generation) {
        let next = generation + 1;
        output.note(&format!("warning: {why}: give the next restore `--generation {next}`"));
    }
}

fn try_note_generation(record: Option<&Path>, generation: u16) -> Result<(), String> {
    let record = record.ok_or("no generation can be noted beside a pipe")?;
    write_generation(record, generation)
        .map_err(|error| format!("{} cannot be written ({error})", record.display()))
}

/// Whole or not at all, and readable by whoever restores next.
fn write_generation(record: &Path, generation: u16) -> io::Result<()> {
    let folder = super::folder_of(record);
    let mut file = tempfile::Builder::new().make_in(folder, |path| fs::File::create_new(path))?;
    writeln!(file, "{generation}")?;
    file.as_file().sync_all()?;
    file.persist(record).map(drop).map_err(|failed| failed.error)
}

pub(crate) fn last_generation(record: &Path) -> Result<u16, Failure> {
    let unreadable = |why: &dyn std::fmt::Display| {
        let remedy = "correct it, or give --generation";
        Failure::new(Code::Conflict, format!("{}: {why}; {remedy}", record.display()))
    };
    match fs::read_to_string(record) {
        Ok(text) => {
            let number = text.trim_start_matches('\u{feff}').trim().parse();
            number.map_err(|_| unreadable(&"it must hold the last generation, as a number"))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        Err(error) => Err(unreadable(&error)),
    }
}

fn had_no_effect(error: &client::Error) -> bool {
    matches!(error, client::Error::Deadline { .. })
        || matches!(error.kind(), ErrorKind::Precondition | ErrorKind::Invalid)
}

fn not_restored(error: client::Error) -> Failure {
    if error.reason() != Some("ALREADY_BOOTSTRAPPED") {
        return error.into();
    }
    let remedy = "a restore overwrites nothing. If most members still have their data, use \
        `quorate member replace`; otherwise start every member on an empty directory";
    Failure::new(Code::Conflict, format!("{error}: {remedy}"))
}

fn text(Restored { backup, generation, reach, group }: &Restored) -> String {
    let verdict = match reach {
        Some(Reach { last_index, entries_lost, damage, .. })
            if *entries_lost > 0 || !damage.is_empty() =>
        {
            format!("the directory is damaged, and can be read up to entry {last_index}")
        }
        Some(_) | None => String::from("the backup is sound"),
    };
    let end = match group {
        Some(NewGroup { cluster_id, key_revision, .. }) => format!(
            "group {cluster_id} exists, generation {generation}; keys go on at revision \
             {key_revision}"
        ),
        None => format!("{verdict}; a group from it would have generation {generation}"),
    };
    format!("{}\n\n{end}", contents_text(backup))
}
