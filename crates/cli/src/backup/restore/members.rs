//! Restores any source into running members without data, which found a new group with it.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use client::proto::{ListMembersRequest, MemberAddress, RestoreResponse};
use client::{ErrorKind, Operator};
use console::{Code, Failure, Global, Output, Progress, connect_to};
use futures::Stream;
use futures::future::join_all;
use remedy::Command;
use restore::plan::Wanted;
use restore::source::Read;
use restore::{Backup, DigestMismatch, Outlook, Places, Request, destination};
use serde::Serialize;
use tokio::sync::mpsc;

use super::{READING, SEARCHING, note_generation, outlook, shown_as};
use crate::member::founders::{self, Answers};

const ORIGIN_WAIT: Duration = Duration::from_secs(3);
/// Of about 1 MiB each: enough to encode the next ones while one is sent.
const SECTIONS_AHEAD: usize = 4;
const DONE_BEFORE: &str = "these members were already restored from this backup: nothing was \
    changed, and later writes stay. To go back again, start every member on an empty directory";
const NO_TARGET: &str = "nothing was changed: to restore this, add the members as N=PEER,CLIENT, \
    or --same-members; for `quorate standalone`, add its --data-dir and --backup-dir";

/// Which members found the group.
#[derive(Debug)]
pub(super) enum Members {
    /// None at all: the plan is only shown.
    Listed(Vec<MemberAddress>),
    /// Those that the source names, at their addresses of that time.
    OfSource,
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

/// Why no more sections come.
enum Stopped {
    Unread,
    Damaged(DigestMismatch),
}

/// # Errors
/// When the source cannot be read, the plan needs consent, or the members refuse.
pub(super) async fn restore(
    request: &Request,
    members: Members,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let read = shown_as(READING, output, request.read()).await?;
    let is_of_source = matches!(members, Members::OfSource);
    let (members, record) = (members.resolve(&read, output)?, read.record());
    let is_last = request.is_dry_run || members.is_empty();
    let operator = connect_to(&founders::addresses(&members, global), global)?;
    let operator = console::waiting::aloud(operator);
    // They may still be starting, and the plan must not be made without them.
    if !is_last && let Err(error) = operator.identify().await {
        return Err(error.into());
    }
    let answers = match members.is_empty() {
        true => Answers::default(),
        false => Answers::of(&operator, &members, global).await,
    };
    if !is_last && let Some(shown) = done_before(request, &read, &members, &answers).await {
        output.note(DONE_BEFORE);
        return output
            .show(&shown, |it| format!("{}\n\n{}", outlook::contents(&it.outlook), it.result()));
    }
    if let Some((memory, member)) = answers.smallest {
        memory.covers(read.backup.state().needed_memory()).map_err(|shortage| {
            let reason = format!("{shortage} on member {member}: give every member that much");
            Failure::new(Code::Conflict, reason)
        })?;
    }
    let places = Places::reported(answers.reported);
    let planned = shown_as(SEARCHING, output, request.plan(read, &places, record)).await?;
    outlook::announce(&planned.outlook, is_last, output)?;
    if is_last {
        return if request.is_dry_run {
            Ok(())
        } else {
            Err(Failure::new(Code::Conflict, NO_TARGET))
        };
    }
    let (backup, outlook, record) = planned.into_beginning()?;
    let (generation, voters, before) =
        (outlook.plan.generation, members.len(), record.read().await);
    // Noted first: the group may come to be although this command never hears of it.
    note_generation(&record, generation, output).await;
    let progress = Progress::spinner(output, "forming the group");
    let damage = Arc::new(OnceLock::new());
    let answer = operator.restore_from(members, generation, || sections(&backup, &damage)).await;
    if let Some(before) = before.ok().filter(|_| answer.as_ref().is_err_and(had_no_effect)) {
        // A generation that is left out does no harm.
        let _skipped = record.note(before).await;
    }
    if let Some(damage) = damage.get() {
        return Err(Failure::new(Code::Integrity, damage.to_string()));
    }
    let group = NewGroup::of(answer.map_err(|error| not_restored(error, is_of_source))?, true);
    drop(progress);
    founders::warn_if_fragile(voters, output);
    output.show(&Restored { outlook, group }, Restored::result)
}

impl Members {
    fn resolve(self, read: &Read, output: &Output) -> Result<Vec<MemberAddress>, Failure> {
        let Self::Listed(listed) = self else {
            let members = Vec::from_iter(read.backup.members.iter().map(destination::address));
            let words = Command::from_iter(members.iter().map(destination::words)).line();
            if words.is_empty() {
                let reason = "this source names no members of Quorate: list them as N=PEER,CLIENT";
                return Err(Failure::usage(reason));
            }
            output.note(&format!("the members that the backup names are {words}"));
            return Ok(members);
        };
        Ok(listed)
    }
}

impl NewGroup {
    fn of(
        RestoreResponse { cluster_id, revision, key_revision }: RestoreResponse,
        created: bool,
    ) -> Self {
        Self { cluster_id, revision, key_revision, created }
    }
}

impl Restored {
    fn result(&self) -> String {
        let NewGroup { cluster_id, key_revision, .. } = &self.group;
        let generation = self.outlook.plan.generation;
        format!(
            "group {cluster_id} exists, generation {generation}; keys go on at revision \
             {key_revision}"
        )
    }
}

impl From<DigestMismatch> for Stopped {
    fn from(mismatch: DigestMismatch) -> Self {
        Self::Damaged(mismatch)
    }
}

/// They are encoded as the member takes them. After `damage` it gets no last one, and refuses.
fn sections(
    backup: &Backup,
    damage: &Arc<OnceLock<DigestMismatch>>,
) -> impl Stream<Item = (u16, Bytes)> + use<> {
    let (sender, mut receiver) = mpsc::channel(SECTIONS_AHEAD);
    let (backup, damage) = (backup.clone(), Arc::clone(damage));
    // Not a task of the runtime, which would wait for it when the command has failed.
    std::thread::spawn(move || {
        let written = backup.write(&mut |kind, bytes| {
            sender.blocking_send((kind, Bytes::copy_from_slice(bytes))).or(Err(Stopped::Unread))
        });
        if let Err(Stopped::Damaged(mismatch)) = written {
            damage.get_or_init(|| mismatch);
        }
    });
    futures::stream::poll_fn(move |context| receiver.poll_recv(context))
}

/// The group that exactly this restore has made, as when a job is run again. Whatever keeps it from
/// being found is met again by the restore itself, which reports it.
async fn done_before(
    request: &Request,
    read: &Read,
    members: &[MemberAddress],
    answers: &Answers,
) -> Option<Restored> {
    // Not every member knows it at once.
    let ask = async |one: &Operator| {
        let origin = one.with_deadline(ORIGIN_WAIT).get_origin().await.ok();
        origin.filter(|origin| origin.group.is_some()).map(|origin| (one.clone(), origin))
    };
    let asked = join_all(answers.in_a_group.iter().map(ask)).await;
    let (member, origin) = asked.into_iter().flatten().next()?;
    let (source, generation) =
        (read.backup.contents().cluster_id, u16::try_from(origin.generation).ok()?);
    let group = NewGroup::of(origin.group?, false);
    let began_with_it =
        origin.backup_cluster_id == source && read.begins_with(&origin.backup_witness);
    // A finished restore moves the end of the default timeline.
    let is_same = (began_with_it || (read.wanted == Wanted::Latest && group.cluster_id == source))
        && request.generation.is_none_or(|given| given == generation)
        && founders::existing(&member, members).await.ok()?.is_some()
        // It is not finished before a majority has the state.
        && member.list_members(ListMembersRequest::default()).await.is_ok();
    let outlook = request.repeated(read, generation).ok()?;
    is_same.then_some(Restored { outlook, group })
}

fn had_no_effect(error: &client::Error) -> bool {
    matches!(error, client::Error::Deadline { .. })
        || matches!(error.kind(), ErrorKind::Precondition | ErrorKind::Invalid)
}

fn not_restored(error: client::Error, is_of_source: bool) -> Failure {
    if is_of_source && matches!(error.reason(), Some("MEMBER_UNREACHABLE" | "OTHER_MEMBER")) {
        let remedy = "start that member, or list the present ones as N=PEER,CLIENT in place of \
            --same-members";
        return Failure::new(Code::Conflict, format!("{error}: {remedy}"));
    }
    if error.reason() != Some("ALREADY_BOOTSTRAPPED") {
        return error.into();
    }
    let remedy = "a restore overwrites nothing. If most members still have their data, use \
        `quorate member replace`; otherwise start every member on an empty directory";
    Failure::new(Code::Conflict, format!("{error}: {remedy}"))
}
