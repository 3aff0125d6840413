//! What a restore gives, what it loses, and whether that needs consent. Pure: every command that
//! begins a group from old data gathers its [`Facts`], and gets its [`Plan`] here.

#[cfg(test)]
mod tests;

use std::cmp::Ordering;
use std::collections::BTreeSet;

use input::moments::time;
use remedy::{Code, Problem};
use serde::Serialize;
use state::epoch::Revision;

use crate::contents::Reach;
use crate::known::{FORK, Known, Position, is_fork, newest};
use crate::users::Users;
use crate::{GENERATION_MAX, guards};

const CODE_BITS: u32 = 48;

/// What a source is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    #[default]
    File,
    Continuous,
    Directory,
    EtcdSnapshot,
    EtcdDirectory,
}

/// Which state the operator has asked for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Wanted {
    /// The last one that the group had: a location was named, and neither a moment nor a timeline.
    Latest,
    /// The one that a file, a directory, a timeline or a revision stands for.
    #[default]
    Named,
    /// The one of this time, in a continuous backup that ends at `end_ms`.
    Time { at_ms: u64, end_ms: u64 },
    /// All that the survivor of a lost quorum has, damaged or not.
    Survivor,
    /// The etcd whose place is taken. If it is whole, nothing is old and nothing needs a guard.
    TakeOver,
}

/// All that was read and asked for.
#[derive(Debug, Clone, Default)]
pub struct Facts {
    pub kind: Kind,
    /// As the operator would type it.
    pub source: String,
    pub timeline: Option<String>,
    pub position: Position,
    pub reach: Option<Reach>,
    /// What the reader of etcd's files says is or may be missing.
    pub etcd_losses: Vec<String>,
    /// Whether the operator has had keys left out.
    pub is_partial: bool,
    /// If the source is a fenced member: the group that has replaced its own, and its generation.
    pub successor: Option<(String, u16)>,
    /// The meta roots of every Milvus among the keys.
    pub milvus_roots: Vec<String>,
    /// If a Milvus has lost keys to a delete in this state: the revision before that.
    pub before_loss: Option<Revision>,
    /// Whether the operator has said so, and needs no reminder.
    pub milvus_is_stopped: bool,
    /// What the keys themselves show to be wrong.
    pub warnings: Vec<String>,
    /// Why the files of Milvus may be an old copy.
    pub old_storage: Option<String>,
    /// Other backups: beside the source, and where the target keeps its own.
    pub known: Vec<Known>,
    /// The sources among them that this process has seen itself; members have reported the others.
    pub listed: BTreeSet<String>,
    /// Places of the target's backups that could not be listed, each with the reason.
    pub unlisted: Vec<(String, String)>,
    /// The last generation that is known to have been used.
    pub used_generation: u16,
    pub now_ms: u64,
    pub wanted: Wanted,
    pub generation: Option<u16>,
    pub accepts_loss: bool,
    /// Of the state that is restored.
    pub mark: u128,
    pub users: Users,
    /// The code of the only plan that may be carried out.
    pub confirmed: Option<String>,
}

/// Nothing has changed yet.
#[derive(Debug, Clone, Serialize)]
pub struct Plan {
    pub source: String,
    pub source_kind: Kind,
    /// Of the new group.
    pub generation: u16,
    /// Names the state and the generation. Carrying a plan out uses its generation up, so a
    /// confirmation that a file or Helm has kept fits no later plan.
    pub code: String,
    /// What the new group lacks, or may lack.
    pub lost: Vec<String>,
    /// Backups that have more than the source, or may have.
    pub newer: Vec<Newer>,
    /// Places that may have such backups, and could not be read.
    pub not_compared: Vec<String>,
    /// What the operator must do about Milvus; none: it goes on as before.
    pub milvus_advice: Option<String>,
    pub users: Users,
    pub warnings: Vec<String>,
    /// Whether the keys may be old, and so need the guards.
    #[serde(skip)]
    pub is_guarded: bool,
    /// Why it must not be carried out without `--accept-loss`.
    #[serde(skip)]
    pub objection: Option<Objection>,
    /// The code that was confirmed, if it is that of another plan.
    #[serde(skip)]
    pub other_code: Option<String>,
}

/// A backup that is further on than the source.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Newer {
    pub source: String,
    pub timeline: Option<String>,
    pub cluster_id: String,
    pub written_ms: u64,
    /// False: only its time says so.
    pub is_certain: bool,
}

/// Why the result would not be what was asked for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Objection {
    /// The source itself lacks writes that it should have.
    Incomplete,
    /// Anything else, with what to do instead.
    Other(String),
}

impl Kind {
    #[must_use]
    pub const fn is_of_etcd(self) -> bool {
        matches!(self, Self::EtcdSnapshot | Self::EtcdDirectory)
    }
}

impl Facts {
    /// # Errors
    /// When no generation can be chosen. What needs consent is in the plan.
    pub fn plan(&self) -> Result<Plan, Problem> {
        let newer = self.newer();
        let is_whole = self.etcd_losses.is_empty() && !self.is_partial;
        let is_guarded = !(self.wanted == Wanted::TakeOver && is_whole);
        let mut warnings = Vec::from_iter(newer.iter().map(|it| self.words_for(it)));
        warnings.extend(self.unlisted.iter().map(|(place, why)| unlisted(place, why)));
        let objection = self.objection(warnings.first(), !newer.is_empty());
        let objection = objection.or_else(|| self.old_storage.clone().map(Objection::Other));
        warnings.extend(self.beside());
        warnings.extend([self.ends_early(), self.stranger(), self.loss()].into_iter().flatten());
        warnings.extend(self.warnings.iter().cloned());
        let generation = self.generation()?;
        // The letter keeps YAML and Helm from reading it as a number.
        let code = format!("g{generation}-{:012x}", self.mark >> (u128::BITS - CODE_BITS));
        Ok(Plan {
            other_code: self.confirmed.clone().filter(|it| *it != code),
            code,
            source: self.source.clone(),
            source_kind: self.kind,
            generation,
            lost: if is_guarded { self.lost() } else { Vec::new() },
            newer: newer.iter().map(|it| self.shown(it)).collect(),
            not_compared: self.unlisted.iter().map(|(place, _)| place.clone()).collect(),
            milvus_advice: is_guarded
                .then(|| guards::garbage_collection(&self.milvus_roots, self.milvus_is_stopped)),
            users: self.users.clone(),
            warnings,
            is_guarded,
            objection: objection.filter(|_| !self.accepts_loss),
        })
    }

    /// `elsewhere`: the first thing that there is to say about other backups.
    fn objection(&self, elsewhere: Option<&String>, has_newer: bool) -> Option<Objection> {
        let is_lossy = self.reach.as_ref().is_some_and(Reach::is_lossy);
        let other = |text: Option<&String>| text.cloned().map(Objection::Other);
        match self.wanted {
            // Its own confirmation covers what it has lost, but not what lies ready elsewhere.
            Wanted::Survivor => other(elsewhere.filter(|_| has_newer)),
            _ if is_lossy || !self.etcd_losses.is_empty() => Some(Objection::Incomplete),
            Wanted::Latest => other(elsewhere.or(self.loss().as_ref())),
            Wanted::Time { .. } => other(self.ends_early().as_ref()),
            Wanted::Named | Wanted::TakeOver => None,
        }
    }

    /// The best one that surely has more, and the best one of which only a clock says so.
    fn newer(&self) -> Vec<&Known> {
        let (own, known) = (&self.position, self.known.iter());
        let readable = known.filter(|it| it.position.index.is_some() && !self.is_aside(it));
        let (certain, rest): (Vec<_>, Vec<_>) = readable.partition(|it| self.is_behind(it));
        // The group that this one was restored from may have gone on, as after a test restore. A
        // time in the future says only that a clock was wrong.
        let is_later = |it: &&Known| {
            let Position { group, written_ms, .. } = &it.position;
            !own.is_of(group) && own.written_ms < *written_ms && *written_ms <= self.now_ms
        };
        newest(certain).into_iter().chain(newest(rest.into_iter().filter(is_later))).collect()
    }

    /// For a backup of the source's group. Once that has forked, an index says nothing about a
    /// backup of the other timeline, nor about a file, which may be of either.
    pub(crate) fn is_own_history(&self, timeline: Option<&str>) -> bool {
        let has_forked =
            self.known.iter().any(|it| it.is_fork() && self.position.is_of(&it.position.group));
        match (timeline, self.timeline.as_deref()) {
            (Some(other), Some(own)) => other == own,
            (Some(other), None) => !has_forked || !is_fork(other),
            (None, _) => !has_forked,
        }
    }

    /// Whether it has gone another way than the source, so that its writes are not later ones.
    pub(crate) fn is_aside(&self, known: &Known) -> bool {
        if self.position.is_of(&known.position.group) {
            !self.is_own_history(known.timeline.as_deref())
        } else {
            known.position.is_copy && !self.position.is_copy
        }
    }

    /// A sentence for each timeline that has gone on beside the source.
    fn beside(&self) -> Vec<String> {
        let is_beside = |it: &&Known| it.timeline.is_some() && !it.is_replaced && self.is_aside(it);
        let words = |it: &Known| match it.doubt() {
            "" => format!(
                "this source {FORK}: unless you mean to do without them, restore {}",
                it.name()
            ),
            doubt => format!("{} {doubt}: nothing of it is restored", it.name()),
        };
        let mut all = Vec::from_iter(self.known.iter().filter(is_beside).map(words));
        all.sort();
        all.dedup();
        all
    }

    fn is_behind(&self, known: &Known) -> bool {
        known.position.order(&self.position) == Some(Ordering::Greater)
    }

    fn words_for(&self, known: &Known) -> String {
        let (name, Position { group, written_ms, .. }) = (known.name(), &known.position);
        let instead = if known.source == self.source {
            String::from("restore that timeline to its end instead")
        } else {
            format!("restore {} instead", known.source)
        };
        let written = time(*written_ms);
        if self.is_behind(known) && matches!(self.wanted, Wanted::Named | Wanted::Time { .. }) {
            // They may hold the very mistake that this restore is to take back.
            format!(
                "{name} has later writes, up to {written}, which this restore leaves out: \
                 only if you want them, {instead}"
            )
        } else if self.is_behind(known) {
            format!("{name} has later writes, up to {written}: to keep them, {instead}")
        } else {
            format!(
                "{name} is of another group, {group}, and has later writes, up to {written}: \
                 if that is the group that you mean, {instead}"
            )
        }
    }

    fn shown(&self, known: &Known) -> Newer {
        Newer {
            source: known.source.clone(),
            timeline: known.timeline.clone(),
            cluster_id: known.position.group.clone(),
            written_ms: known.position.written_ms,
            is_certain: self.is_behind(known),
        }
    }

    /// An idle group and a backup that failed look the same from here.
    fn ends_early(&self) -> Option<String> {
        let Wanted::Time { at_ms, end_ms } = self.wanted else { return None };
        (end_ms < at_ms).then(|| {
            format!(
                "the backup ends at {}, before {}, so it lacks any write in between: to restore \
                 its end, leave out --at",
                time(end_ms),
                time(at_ms)
            )
        })
    }

    /// A restored group has no history, and so cannot undo it.
    fn loss(&self) -> Option<String> {
        let before = self.before_loss?;
        Some(format!(
            "in this state, Milvus lacks the keys that revision {} deleted: `--at {before}` is the \
             state before that",
            Revision(before.0.saturating_add(1))
        ))
    }

    /// The sign of a source that was mixed up: all backups around the target are somebody else's.
    fn stranger(&self) -> Option<String> {
        let is_related = |it: &Known| it.position.is_related_to(&self.position);
        let is_elsewhere = |it: &&Known| it.timeline.is_some() && it.source != self.source;
        let mut timelines = self.known.iter().filter(is_elsewhere).peekable();
        let first = *timelines.peek()?;
        (!timelines.any(is_related)).then(|| {
            let (name, group) = (first.name(), &first.position.group);
            format!("{name} is of group {group}, which is not related to this source")
        })
    }

    fn lost(&self) -> Vec<String> {
        let mut lost = vec![match self.position.written_ms {
            0 => String::from("any write after the last one in this source, which has no time"),
            written_ms => format!("any write after {}", time(written_ms)),
        }];
        if let Some(reach) = self.reach.as_ref().filter(|reach| reach.entries_lost > 0) {
            let Reach { entries_lost, last_index, .. } = reach;
            lost.push(format!("{entries_lost} log entries after entry {last_index}, by damage"));
        }
        lost.extend(self.etcd_losses.iter().cloned());
        lost
    }

    /// The one that was asked for, or the first above the source's and all that were used.
    pub(crate) fn generation(&self) -> Result<u16, Problem> {
        let related = self.known.iter().filter(|it| it.position.is_related_to(&self.position));
        let mut used =
            related.map(|it| it.position.generation).fold(self.used_generation, u16::max);
        if let Some((group, generation)) = &self.successor {
            used = used.max(*generation);
            if self.generation.is_none() {
                let reason = format!(
                    "this member is fenced, and lacks what group {group} has acknowledged since. \
                     Only if that group is lost for good, repeat with `--generation {}`",
                    used.saturating_add(1)
                );
                return Err(Problem::new(Code::Conflict, reason));
            }
        }
        let old = self.position.generation;
        let new = self.generation.unwrap_or(old.max(used).saturating_add(1));
        if new <= old || new > GENERATION_MAX {
            let allowed = format!("must be above {old}, and at most {GENERATION_MAX}");
            return Err(Problem::usage(format!("--generation {new}: {allowed}")));
        }
        if new <= used {
            let reason = format!("--generation {new}: generations up to {used} were used before");
            return Err(Problem::usage(reason));
        }
        Ok(new)
    }
}

impl Plan {
    /// The last line of a preview.
    #[must_use]
    pub fn confirmation(&self) -> String {
        format!("this plan has the code {}", self.code)
    }

    /// # Errors
    /// When it needs a consent that was not given.
    pub fn check(&self) -> Result<(), Problem> {
        if let Some(other) = &self.other_code {
            let reason = format!(
                "nothing was changed: {other} is not the plan that is shown here. It was carried \
                 out already, or the data has changed since its preview"
            );
            return Err(Problem::new(Code::Conflict, reason));
        }
        let fault = if self.source_kind == Kind::Directory { "damaged" } else { "incomplete" };
        let reason = match &self.objection {
            None => match &self.users.objection {
                Some(why) => why.clone(),
                None => return Ok(()),
            },
            Some(Objection::Incomplete) => format!(
                "{} is {fault}: if no other member or backup has more, repeat with --accept-loss",
                self.source
            ),
            Some(Objection::Other(why)) => {
                format!("{why}. To go on all the same, repeat with --accept-loss")
            }
        };
        Err(Problem::new(Code::Integrity, reason))
    }
}

fn unlisted(place: &str, why: &str) -> String {
    format!("{place} may have later writes, but cannot be read ({why}): make it readable first")
}
