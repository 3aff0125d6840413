//! `snapshot restore`: reads and checks a backup here, and has the listed members found a group
//! with it.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use client::ErrorKind;
use client::proto::MemberAddress;
use console::{Code, Failure, Global, Output, Progress, connect_to};
use futures::future::select_ok;
use serde::Serialize;

use super::point::{Chosen, Outlook, Point};
use crate::member::{found, member_address};

/// The addresses may include machines that are gone.
const ORIGIN_WAIT: Duration = Duration::from_secs(3);
const DONE_BEFORE: &str = "these members were already restored from this backup: nothing was \
    changed, and later writes stay. To go back again, start every member on an empty directory";

#[derive(Debug, Args)]
pub(crate) struct Restore {
    /// The directory or s3:// address of a continuous backup, a file of `snapshot save`, `-` for
    /// standard input, or a stopped member's data directory.
    backup: PathBuf,
    /// All members of the new group, each as NUMBER=PEER_ADDRESS,CLIENT_ADDRESS.
    #[arg(required_unless_present = "dry_run", value_parser = member_address)]
    #[arg(value_name = "N=PEER,CLIENT")]
    members: Vec<MemberAddress>,
    #[command(flatten)]
    point: Point,
}

#[derive(Serialize)]
struct Restored {
    #[serde(flatten)]
    outlook: Outlook,
    #[serde(flatten)]
    group: NewGroup,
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
    let point = &arguments.point;
    let mut chosen = point.read(&arguments.backup, output).await?;
    point.read_record(&mut chosen).await?;
    let backup = point.beginning(&chosen, output)?;
    if let Some(shown) = done_before(&arguments, &chosen, backup.witness(), global).await {
        output.note(DONE_BEFORE);
        return output.show(&shown, text);
    }
    let outlook = point.announce(&chosen, &arguments.backup, output)?;
    if point.dry_run {
        return output.show(&outlook, Outlook::text);
    }
    let (Chosen { record, used, .. }, generation) = (chosen, outlook.generation);
    let (members, voters) = (arguments.members.clone(), arguments.members.len());
    let operator =
        console::waiting::aloud(connect_to(&found::addresses(&members, global), global)?);
    let sections = backup.sections();
    let sections = sections.map_err(|error| Failure::new(Code::Integrity, error.to_string()))?;
    // Noted first: the group may come to be although this command never hears of it.
    record.note(generation, output).await;
    let progress = Progress::spinner(output, "forming the group");
    let answer = operator.restore(members, generation, sections).await;
    if answer.as_ref().is_err_and(had_no_effect) {
        // A generation that is left out does no harm.
        let _skipped = record.write(used).await;
    }
    let answer = answer.map_err(not_restored)?;
    drop(progress);
    found::warn_if_fragile(voters, output);
    let client::proto::RestoreResponse { cluster_id, revision, key_revision } = answer;
    let group = NewGroup { cluster_id, revision, key_revision, created: true };
    output.show(&Restored { outlook, group }, text)
}

/// The group that exactly this restore has made, as when a job is run again. Whatever keeps it from
/// being found is met again by the restore itself, which reports it.
async fn done_before(
    arguments: &Restore,
    chosen: &Chosen,
    witness: [u8; 16],
    global: &Global,
) -> Option<Restored> {
    let members = Some(&arguments.members).filter(|_| !arguments.point.dry_run)?;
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
    let (contents, generation) = (chosen.backup.contents(), u16::try_from(origin.generation).ok()?);
    let client::proto::RestoreResponse { cluster_id, revision, key_revision } = origin.group?;
    let began_with_it =
        origin.backup_cluster_id == contents.cluster_id && *origin.backup_witness == witness;
    let is_same = (began_with_it || (chosen.is_newest && cluster_id == contents.cluster_id))
        && arguments.point.generation.allows(generation)
        && found::existing(&member, members).await.ok()?.is_some()
        // It is not finished before a majority has the state.
        && member.list_members(client::proto::ListMembersRequest::default()).await.is_ok();
    let group = NewGroup { cluster_id, revision, key_revision, created: false };
    is_same.then(|| Restored { outlook: chosen.outlook(generation), group })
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

fn text(
    Restored { outlook, group: NewGroup { cluster_id, key_revision, .. } }: &Restored,
) -> String {
    let generation = outlook.generation;
    outlook.above(&format!(
        "group {cluster_id} exists, generation {generation}; keys go on at revision {key_revision}"
    ))
}
