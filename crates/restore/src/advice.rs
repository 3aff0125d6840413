//! The restore that is printed for whoever has no data beside a backup: by an empty member, and by
//! `standalone`. People run it as it stands, so it is a whole command.

use std::cmp::Reverse;
use std::path::Path;

use backup::Location;
use coordinator::verdict::pods::Pod;
use proto::v1::{FindBackupsResponse, MemberAddress};
use remedy::{Code, Command, Problem, Remedy, command, remedy};

use crate::Backup;
use crate::destination;
use crate::known::{Known, families, newest};
use crate::listing::{Listing, is_blank};

const CHOICES_MAX: usize = 3;
const OVERRIDE: &str = "`quorate member bootstrap MEMBERS --ignore-backup` begins an empty group";

/// The newest backup of each group that may be the one, and the command that restores it.
#[derive(Debug, Default)]
pub(crate) struct Choices(Vec<(Known, Command)>);

impl Choices {
    /// `target` has the flags that name where it goes. `is_shared`: there are other groups' backups
    /// beside these. The groups of `own` come first: those backups are in a place that no stranger
    /// writes to. Reads the files that it chooses to their end, and so blocks.
    pub(crate) fn among(known: &[Known], own: &[Known], is_shared: bool, target: &Command) -> Self {
        let families = families(known);
        let mut chosen = Vec::from_iter(families.into_iter().flat_map(heads));
        // Old volumes and trials have the newest writes, and people run the first command.
        let all = chosen.clone();
        chosen.sort_by_key(|it| {
            let is_succeeded = all.iter().any(|other| other.position.succeeds(&it.position));
            let is_stranger = !own.iter().any(|own| own.position.is_related_to(&it.position));
            (is_stranger, !it.doubt().is_empty(), is_succeeded, Reverse(it.position.written_ms))
        });
        let is_shared = is_shared || chosen.len() > 1;
        let with_command = |it: &Known| (it.clone(), command(it, is_shared, target));
        Self(chosen.into_iter().take(CHOICES_MAX).map(with_command).collect())
    }

    /// In words that follow "there is".
    fn found(&self, location: &Location) -> String {
        if self.0.is_empty() {
            return format!("a damaged backup in {location}");
        }
        let one = |(known, _): &(Known, Command)| {
            let (group, end) = (&known.position.group, time(known));
            format!("a backup of group {group} that ends at {end}, in {}", known.source)
        };
        Vec::from_iter(self.0.iter().map(one)).join(", and ")
    }

    /// In words that follow "run".
    pub(crate) fn commands(&self, target: &Command) -> Remedy {
        let for_group = |(known, command): &(Known, Command)| {
            let which = if known.doubt().is_empty() { "" } else { ", whose backup " };
            let (group, end, doubt) = (&known.position.group, time(known), known.doubt());
            remedy!("{command} for group {group} (up to {end}){which}{doubt}", command)
        };
        match self.0.as_slice() {
            [] => remedy!(
                "{restore} with another backup, since none of these can be read as it is",
                restore = command!("quorate backup restore SOURCE {}", [target])
            ),
            [(Known { before_loss: Some(_), .. }, command)] => {
                remedy!(
                    "{command}, which goes back before a delete of keys that Milvus needs",
                    command
                )
            }
            [(_, command)] => command.clone().into(),
            several => Remedy::join(several.iter().map(for_group), ", or "),
        }
    }
}

/// What a member without a group says of its `backup.to`, and the remedy in that. Blocks.
#[must_use]
pub fn for_empty_member(listing: &Listing) -> (FindBackupsResponse, Remedy) {
    let target = &command!("--same-members");
    let (location, known) = (listing.location.to_string(), listing.known());
    let (finding, remedy) = match &listing.error {
        _ if !listing.is_empty() => {
            let choices = Choices::among(&known, &[], false, target);
            let remedy = remedy!(
                "if no member of that group has its data any more, stop Milvus, start all members, \
                 and run {restore}. If the group still runs, `quorate member add N=PEER,CLIENT` \
                 takes this member into it. {otherwise}, on which a Milvus would delete its files",
                restore = choices.commands(target),
                otherwise = Remedy::from(OVERRIDE)
            );
            (format!("there is {}", choices.found(&listing.location)), remedy)
        }
        Some(error) => unreadable(&location, error),
        None => Default::default(),
    };
    let (backups, error) = (known.iter().map(Into::into).collect(), listing.error.clone());
    let error = error.unwrap_or_default();
    (FindBackupsResponse { location, backups, error, finding, remedy: remedy.to_string() }, remedy)
}

/// The same while the place has not answered.
#[must_use]
pub fn for_silent_place(location: &Location) -> (FindBackupsResponse, Remedy) {
    for_empty_member(&Listing::unanswered(location, "it has not answered yet"))
}

/// # Errors
/// When one of the members that are to found an empty group sees a backup, or cannot tell.
pub fn check_bootstrap(reported: &[FindBackupsResponse]) -> Result<(), Problem> {
    let Some(found) = reported.iter().find(|it| !it.finding.is_empty()) else { return Ok(()) };
    let FindBackupsResponse { finding, remedy, .. } = found;
    let reason = format!("no empty group was formed, because {finding}: {remedy} (BACKUP_FOUND)");
    Err(Problem::new(Code::Conflict, reason))
}

/// The same for backups in `dir`, which the members cannot see. `release`: of their Helm chart.
///
/// # Errors
/// When they are to found an empty group beside one, or `dir` cannot be read.
pub async fn check_files(
    dir: &Path,
    members: &[MemberAddress],
    release: Option<&str>,
) -> Result<(), Problem> {
    let listing = Listing::of(&Location::Directory(dir.to_owned())).await;
    let (mut known, dir) = (listing.known(), dir.display());
    known.retain(|it| !is_blank(it));
    let target = Command::from_iter(members.iter().map(destination::words));
    let choices = Choices::among(&known, &[], false, &target);
    let pod = members.first().and_then(|it| Pod::at(&it.peer_address, it.member, release));
    let why = match (&listing.error, known.is_empty()) {
        (None, true) => return Ok(()),
        (Some(error), true) => format!("{dir} may hold a backup, and cannot be read ({error})"),
        (_, false) => format!(
            "there is {}: {}. To do without it, move it away",
            choices.found(&listing.location),
            pod.map_or_else(
                || remedy!("stop Milvus and run {restore}", restore = choices.commands(&target)),
                |pod| pod.restore()
            )
        ),
    };
    let reason = format!("no empty group was formed, because {why} (BACKUP_FOUND)");
    Err(Problem::new(Code::Conflict, reason))
}

fn unreadable(location: &str, error: &str) -> (String, Remedy) {
    let finding = format!("it is not known whether {location} holds a backup ({error})");
    let remedy = remedy!(
        "make `backup.to` readable, and ask again. If you are sure that there never was data, \
         {otherwise}",
        otherwise = Remedy::from(OVERRIDE)
    );
    (finding, remedy)
}

/// The newest backup of a family, and every other timeline there that has gone on beside it.
fn heads(family: Vec<&Known>) -> Vec<&Known> {
    let open = || family.iter().copied().filter(|it| it.timeline.is_some() && !it.is_replaced);
    let originals = Vec::from_iter(family.iter().copied().filter(|it| !it.position.is_copy));
    let best = newest_sound(originals).or_else(|| newest_sound(family.clone()));
    let Some(best) = best else { return Vec::new() };
    // A file does not say of which timeline it is, and would hide them all.
    let has_rival = |it: &&Known| open().any(|other| other.source == it.source && other != *it);
    let is_in_place =
        |it: &&Known| best.timeline.is_none() && it.position.is_of(&best.position.group);
    let best = newest(open().filter(is_in_place).filter(has_rival)).unwrap_or(best);
    [best].into_iter().chain(open().filter(|it| it.source == best.source && *it != best)).collect()
}

/// A file in which a Milvus has lost keys is taken only if there is nothing else.
fn newest_sound(mut family: Vec<&Known>) -> Option<&Known> {
    let mut with_loss = None;
    while let Some(best) = newest(family.iter().copied()) {
        if best.timeline.is_some() || best.unpacker.is_some() {
            return Some(best);
        }
        let path = Path::new(&best.source);
        match path.is_file().then(|| Backup::read(path, None).map(|it| it.before_loss())) {
            Some(Ok(None)) => return Some(best),
            Some(Ok(Some(_))) => with_loss = with_loss.or(Some(best)),
            Some(Err(_)) | None => {}
        }
        family.retain(|other| *other != best);
    }
    with_loss
}

fn command(known: &Known, is_shared: bool, target: &Command) -> Command {
    let source = &known.source;
    let at = known.before_loss.map(|revision| command!("--at {}", revision));
    match (&known.timeline, known.unpacker) {
        (Some(timeline), _) if is_shared => {
            command!(
                "quorate backup restore {} --timeline {} {} {}",
                source,
                timeline,
                [at],
                [target]
            )
        }
        (_, Some(unpack)) => {
            // With its folder, no name can pass for a flag.
            let file = if source.starts_with('-') { "./" } else { "" };
            let unpack = Command::constant(unpack);
            command!("{} {}{} | quorate backup restore - {}", [unpack], file, source, [target])
        }
        (_, None) => command!("quorate backup restore {} {} {}", source, [at], [target]),
    }
}

/// A member's log does not turn milliseconds into dates, as the command line does.
fn time(known: &Known) -> String {
    input::moments::time(known.position.written_ms)
}
