//! A restore takes the data back, but not the right to read it: the users come from the newest
//! state that has really followed the restored one.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::path::Path;

use backup::{Catalog, Location, Repository, Until};
use serde::Serialize;
use state::State;

use crate::Backup;
use crate::known::{Known, newest};
use crate::plan::{Facts, Wanted};

const NAMED_MAX: usize = 10;
const OWN_USERS: &str = "--users-of-backup";

/// Whose users the new group gets.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Users {
    /// The later backup with other users than the source; none: no such backup was read.
    pub later_backup: Option<String>,
    /// Whether they are taken from it.
    pub is_taken: bool,
    /// What has changed between the source and that backup.
    pub differences: Vec<String>,
    /// Why the new group may be more open than the old one was.
    #[serde(skip)]
    pub(crate) objection: Option<String>,
}

impl Users {
    /// Gives `backup` the users of its newest successor, unless it `keeps_own`. `at_hand`: other
    /// states that were read already. Returns that successor too.
    pub(crate) async fn follow(
        backup: &mut Backup,
        at_hand: &[&Backup],
        keeps_own: bool,
        facts: &mut Facts,
    ) -> (Self, Option<Backup>) {
        let (mut users, mut left) = (Self::default(), successors(facts));
        let mut later = None;
        while let Some(best) = newest(&left).cloned().filter(|_| later.is_none()) {
            left.retain(|other| *other != best);
            let is_it = |it: &&Backup| it.position().order(&best.position) == Some(Ordering::Equal);
            let state = match at_hand.iter().copied().find(is_it) {
                Some(state) => Ok(state.clone()),
                None => read(&best).await,
            };
            match state {
                Ok(state) if state.position().order(&facts.position) == Some(Ordering::Less) => {}
                Ok(state) => later = Some((best.name(), state)),
                Err(why) if facts.listed.contains(&best.source) => facts.warnings.push(format!(
                    "{} may have other users, but cannot be read ({why})",
                    best.name()
                )),
                Err(why) => drop(users.objection.get_or_insert(unreadable(&best.name(), &why))),
            }
        }
        // An etcd that is taken over is the newest that there is.
        let is_backup = facts.wanted != Wanted::TakeOver;
        let unlisted = facts.unlisted.first().filter(|_| is_backup && !facts.accepts_loss);
        let unlisted = unlisted.map(|(place, why)| unreadable(place, why));
        users.objection = users.objection.or(unlisted).filter(|_| !keeps_own);
        let Some((name, later)) = later else { return (users, None) };
        users.differences = differences(backup.state(), later.state());
        if !keeps_own {
            facts.warnings.extend(backup.take_users(&later).err());
        }
        if !users.differences.is_empty() {
            (users.later_backup, users.is_taken) = (Some(name), !keeps_own);
        }
        (users, Some(later))
    }

    /// The users of a stranger are never taken, but its place is not opened unasked either. The
    /// volume that is `replaced` may well be damaged; its `newest` backup has to be readable.
    pub(crate) async fn mind_login_of(
        &mut self,
        replaced: Option<(&Known, &Backup)>,
        newest: Option<&Known>,
        backup: &Backup,
    ) {
        let has_login = |it: &Backup| it.state().auth().status().is_enabled;
        let opened = |known: &Known| {
            format!(
                "{} has the login on, and this source has it off: to serve everybody until you \
                 turn it on again, add {OWN_USERS}",
                known.name()
            )
        };
        let objection = match (replaced, newest) {
            _ if has_login(backup) => return,
            (Some((known, state)), _) if has_login(state) => opened(known),
            (_, Some(known)) => match read(known).await {
                Ok(state) if has_login(&state) => opened(known),
                Ok(_) => return,
                Err(why) => unreadable(&known.name(), &why),
            },
            (_, None) => return,
        };
        self.objection = Some(objection);
    }

    /// For the table of a plan; empty if nothing differs.
    #[must_use]
    pub fn text(&self) -> String {
        let Some(later) = &self.later_backup else { return String::new() };
        let more = self.differences.len().checked_sub(NAMED_MAX).filter(|count| *count > 0);
        let more = more.map(|count| format!("and {count} more, which `-o json` lists"));
        let named = self.differences.iter().take(NAMED_MAX).cloned();
        let differences = Vec::from_iter(named.chain(more)).join("; ");
        if self.is_taken {
            format!("as in {later}: {differences}. {OWN_USERS} gives those of the source")
        } else {
            format!("those of the source, which takes back what {later} shows: {differences}")
        }
    }
}

fn unreadable(name: &str, why: &str) -> String {
    format!(
        "{name} may have removed users or turned the login on, and cannot be read from here \
         ({why}): make it readable, or add {OWN_USERS}"
    )
}

/// Those that have more than the source, and are neither a stranger's nor a trial's.
fn successors(facts: &Facts) -> Vec<Known> {
    let (own, all) = (&facts.position, || facts.known.iter().filter(|it| !facts.is_aside(it)));
    let has_taken_over = |later: &Known| {
        let kin = || all().filter(|it| it.position.is_of(&later.position.group));
        let has_timeline = |source| kin().any(|it| it.timeline.is_some() && it.source == source);
        let began_ms = kin().map(|it| it.began_ms.unwrap_or(it.position.written_ms)).min();
        let is_between = |it: &&Known| {
            later.position.succeeds(&it.position) && it.position.order(own) != Some(Ordering::Less)
        };
        // A group that has gone on after a restore of it was not replaced by that restore.
        let has_gone_on = |it: &Known| match it.timeline {
            Some(_) if has_timeline(it.source.clone()) => !it.is_replaced,
            _ => Some(it.position.written_ms) > began_ms,
        };
        !all().filter(is_between).any(has_gone_on)
    };
    let is_later = |it: &&Known| it.position.order(own) == Some(Ordering::Greater);
    all().filter(is_later).filter(|it| has_taken_over(it)).cloned().collect()
}

async fn read(known: &Known) -> Result<Backup, String> {
    let Some(name) = &known.timeline else {
        return Backup::read(Path::new(&known.source), None).map_err(|it| it.to_string());
    };
    let location = known.source.parse::<Location>().map_err(|it| it.to_string())?;
    let repository = Repository::open(&location);
    let replay = async {
        let catalog = Catalog::read(&repository).await?;
        Backup::replay(&repository, catalog.choose(Some(name), Until::End)?, Until::End).await
    };
    replay.await.map_err(|it| it.to_string())
}

fn differences(own: &State, later: &State) -> Vec<String> {
    let (ours, theirs) = (own.auth(), later.auth());
    let mut all = Vec::from_iter(match (ours.status().is_enabled, theirs.status().is_enabled) {
        (false, true) => Some(String::from("the login was turned on")),
        (true, false) => Some(String::from("the login was turned off, but stays on")),
        (false, false) | (true, true) => None,
    });
    let users = BTreeSet::from_iter(own.users().chain(later.users()).map(|(name, _)| name));
    let users = users.into_iter().filter_map(|name| {
        // The first login with a password changes its record, but not its time.
        let of = |state: &State| {
            let user = state.user(name)?;
            Some((user.role, user.changed_at, state.auth().account(name).cloned()))
        };
        Some(format!("user {name} was {}", change(of(own), of(later))?))
    });
    let roles = BTreeSet::from_iter(ours.roles().chain(theirs.roles()).map(|(name, _)| name));
    let roles = roles.into_iter().filter_map(|name| {
        Some(format!("role {name} was {}", change(ours.role(name), theirs.role(name))?))
    });
    all.extend(users.chain(roles));
    all
}

fn change<T: PartialEq>(before: Option<T>, after: Option<T>) -> Option<&'static str> {
    match (before, after) {
        (None, Some(_)) => Some("added"),
        (Some(_), None) => Some("removed"),
        (before, after) => (before != after).then_some("changed"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::known::Position;
    use crate::known::tests::{file, position};

    fn chosen(known: &[(&str, Position)]) -> Option<String> {
        let known = known.iter().map(|(name, at)| file(name, at.clone())).collect();
        let facts = Facts { position: position("a", 5, 10), known, ..Facts::default() };
        newest(&successors(&facts)).map(|it| it.source.clone())
    }

    #[test]
    fn the_users_are_those_of_the_newest_true_successor() {
        let own = ("own", position("a", 9, 20));
        let others = [("older", position("a", 4, 99)), ("stranger", position("fe", 99, 99))];
        assert_eq!(chosen(&others), None);
        assert_eq!(chosen(&[own.clone(), ("next", position("ba", 1, 30))]).unwrap(), "next");
        let copy = Position { is_copy: true, ..position("ba", 1, 30) };
        assert_eq!(chosen(&[own.clone(), ("copy", copy)]).unwrap(), "own");
        let trial = [("trial", position("ba", 1, 15)), ("trial", position("ba", 2, 40)), own];
        assert_eq!(chosen(&trial).unwrap(), "own");
    }
}
