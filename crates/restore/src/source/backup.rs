//! A state that a group once had, out of whatever source, and how it is read from a backup file or
//! from the directory of a stopped member.

use std::io;
use std::path::Path;

use coordinator::ancestry;
use coordinator::replay::{Held, Past, seed};
use input::moments::time;
use milvus_guard::reserve::Later;
use raft::offline::{
    LogBody, LogReport, OpenSnapshot, inspect_log, is_data_dir, list_snapshots, open_snapshot,
    read_snapshot, replay,
};
use raft::{Lineage, Member, OfflineError, RestoreError, Seed, Successor};
use remedy::{Code, Problem};
use state::command::{Command, Request};
use state::epoch::Revision;
use state::ids::Text;
use state::outcome::Outcome;
use state::snapshot::{DigestMismatch, Out};
use state::{Context, State, level};

use super::file::Error;
use crate::contents::{Contents, Reach};
use crate::known::Position;
use crate::storage::Evidence;

/// In place of the id of a group, when neither the FORMAT file nor a snapshot is left to say it.
pub(crate) const UNKNOWN_GROUP: &str = "unknown";

/// A state that its group once had.
#[derive(Debug, Clone)]
pub struct Backup {
    /// If it is of a continuous backup, or the last state that can be made of a directory.
    pub reach: Option<Reach>,
    /// If it is the directory of a fenced member.
    pub(crate) successor: Option<Successor>,
    /// Of its group, as far as the source knows them.
    pub members: Vec<Member>,
    /// Woodpecker's keys, if the state has none left.
    pub(crate) kept_logs: Option<Later>,
    pub(super) index: Option<u64>,
    pub(super) state: State,
    cluster_id: String,
    /// The groups that its own has replaced.
    ancestors: Vec<String>,
    /// Set if the log time of the state is not that of its last write.
    written_ms: Option<u64>,
}

impl Backup {
    /// Reads a snapshot file or a data directory, as it is or as it was at a revision.
    ///
    /// # Errors
    /// When it is missing, in use or too damaged, or does not have that revision.
    pub fn read(path: &Path, at: Option<u64>) -> Result<Self, Error> {
        let backup = if !path.is_dir() {
            let read = Self::of_snapshot(open_snapshot(path)?);
            read.map_err(|source| Error::State { path: path.to_owned(), source })?
        } else if is_data_dir(path) {
            Self::of_directory(path, at)?
        } else {
            return Err(refused(format!("{}: not the data directory of a member", path.display())));
        };
        backup.at(path, at)
    }

    #[must_use]
    pub fn contents(&self) -> Contents {
        Contents { now_ms: self.written_ms(), ..Contents::of(&self.cluster_id, &self.state) }
    }

    #[must_use]
    pub const fn state(&self) -> &State {
        &self.state
    }

    /// Whether the other is of this group, or of one that this group was restored from.
    #[must_use]
    pub fn descends_from(&self, other: &Self) -> bool {
        self.replaced().contains(&other.cluster_id)
    }

    /// Tells it from all other states of its group.
    #[must_use]
    pub fn witness(&self) -> [u8; 16] {
        self.state.witness().0
    }

    /// Tells it from all others, also from itself with other users.
    pub(crate) fn mark(&self) -> u128 {
        u128::from_be_bytes(self.witness()) ^ u128::from_be_bytes(self.state.digest().0)
    }

    /// Hands out its sections with their kinds, one at a time, as a member takes them.
    ///
    /// # Errors
    /// What `out` returns, or that the records are not those of the digest.
    pub fn write<E: From<DigestMismatch>>(&self, out: &mut Out<'_, E>) -> Result<(), E> {
        let (kind, replaced) = ancestry::section(&self.replaced());
        out(kind, &replaced)?;
        state::snapshot::write(&self.state, out)
    }

    pub(crate) fn of_snapshot(mut open: OpenSnapshot) -> Result<Self, RestoreError> {
        let (state, ancestors) = ancestry::read_backup(&mut open)?;
        let (index, members) = (Some(open.header.index), open.header.members);
        Ok(Self { index, members, ancestors, ..Self::new(open.header.cluster_id, state) })
    }

    /// Two restores of the same files get the same id, and so the later group fences the earlier.
    pub(crate) fn of_etcd(state: State, written_ms: u64) -> Self {
        let cluster_id = hex::encode(state.witness().0);
        Self { written_ms: Some(written_ms), ..Self::new(cluster_id, state) }
    }

    pub(crate) fn in_directory(
        dir: &Path,
        reach: Option<Reach>,
        cluster_id: String,
        state: State,
    ) -> Self {
        let successor = Successor::of_directory(dir).unwrap_or_default();
        let ancestors = Lineage::of_directory(dir).map(|it| it.predecessors).unwrap_or_default();
        let index = reach.as_ref().map(|reach| reach.last_index);
        Self { reach, successor, index, ancestors, ..Self::new(cluster_id, state) }
    }

    /// For one of which only the users, Woodpecker's logs and the position matter.
    pub(crate) fn without_keys(self) -> Self {
        Self {
            kept_logs: Some(Later::of(self.state.keys())),
            state: self.state.without_keys(),
            ..self
        }
    }

    /// The end of a source, beside this earlier state of it; none: it cannot be read.
    pub(crate) async fn beside<E>(
        &self,
        end: impl Future<Output = Result<Self, E>>,
    ) -> Result<Option<Self>, Problem> {
        let held = Held::of(&self.state);
        let end = end.await.ok();
        held.finish().map(|()| end).map_err(|why| Problem::new(Code::Conflict, why))
    }

    /// Itself, if it has that revision.
    pub(crate) fn at(self, path: &Path, at: Option<u64>) -> Result<Self, Error> {
        let revision = self.state.revision().0;
        match at {
            Some(at) if at != revision => Err(refused(format!(
                "{} has revision {revision}, not {at}. Earlier ones are in the data directory of a \
                 stopped member, or are saved by `quorate backup save --at`",
                path.display()
            ))),
            _ => Ok(self),
        }
    }

    pub(crate) fn position(&self) -> Position {
        Position {
            group: self.cluster_id.clone(),
            generation: self.state.revision().generation(),
            ancestors: self.ancestors.clone(),
            index: self.index,
            written_ms: self.written_ms(),
            is_copy: false,
        }
    }

    /// The revision before the first delete of keys that a Milvus still lacks in this state.
    pub(crate) fn before_loss(&self) -> Option<Revision> {
        let first = self.state.keys().lost(b"").map(|(_, loss)| loss.revision.0).min()?;
        Some(Revision(first.saturating_sub(1)))
    }

    pub(crate) fn fitted(self, evidence: &Evidence) -> Self {
        Self { state: evidence.apply(self.state), ..self }
    }

    /// What is wrong with this state for Milvus, as far as a `later` one shows.
    pub(crate) fn warnings(&self, later: Option<&Self>) -> Vec<String> {
        let keys = self.state.keys();
        let since = later.map(|later| milvus_guard::since::warnings(keys, later.state.keys()));
        let mut warnings = since.unwrap_or_default();
        if keys.milvus_roots().next().is_some() {
            let when = match later.unwrap_or(self).written_ms() {
                0 => String::from("it was made"),
                known_ms => time(known_ms),
            };
            warnings.push(format!(
                "the backup does not show what Milvus did after {when}: a collection that it \
                 compacted since may not load, and one that it dropped is dropped again"
            ));
        }
        warnings
    }

    /// Ends the sessions of every Milvus. [`Self::contents`] is no longer that of the backup then.
    pub(crate) fn end_sessions(&mut self) -> Result<usize, String> {
        crate::guards::end_sessions(&mut self.state)
    }

    /// The error is a warning: the users are taken all the same.
    pub(crate) fn take_users(&mut self, later: &Self) -> Result<(), String> {
        let before = self.state.digest();
        self.state = self.state.clone().with_users_of(&later.state);
        let (level, needed) = (self.state.level(), later.state.level().min(level::SERVED));
        if self.state.digest() == before || level >= needed {
            return Ok(());
        }
        let context = Context { term: self.state.leader().term, now: self.state.now() };
        let command = Command::SetLevel { level: needed };
        let request = Request { actor: Text::cut("restore"), retry: None, command };
        match self.state.apply(&context, &request) {
            Outcome::Accepted(_) | Outcome::NoChange(_) => Ok(()),
            Outcome::Rejected(why) => {
                Err(format!("the users need level {needed} to log in: {why}"))
            }
        }
    }

    pub(crate) fn into_seed(self, generation: u16) -> io::Result<Seed> {
        let replaced = self.replaced();
        let seed = seed(self.state, generation, replaced);
        seed.ok_or_else(|| io::Error::other("the generation is not a later one"))
    }

    fn new(cluster_id: String, state: State) -> Self {
        let (members, ancestors) = (Vec::new(), Vec::new());
        let (reach, successor, index, written_ms) = (None, None, None, None);
        Self {
            kept_logs: None,
            reach,
            successor,
            members,
            index,
            state,
            cluster_id,
            ancestors,
            written_ms,
        }
    }

    fn of_directory(dir: &Path, at: Option<u64>) -> Result<Self, Error> {
        let log = inspect_log(dir)?;
        let (past, beginning) = replay(dir, &log, || until(at))?;
        beginning.require_state(dir)?;
        let revision = past.state.revision().0;
        if let Some(at) = at.filter(|at| *at > revision && beginning.entries_lost > 0) {
            let found = beginning.damage.join("; ");
            let detail = format!("it can be read up to revision {revision}, not {at}: {found}");
            return Err(OfflineError::Damaged { file: dir.to_owned(), detail }.into());
        }
        let (reach, (_, members)) =
            (at.is_none().then(|| Reach::from(&beginning)), last(dir, &log));
        let cluster_id = log.cluster_id.unwrap_or_else(|| UNKNOWN_GROUP.to_owned());
        Ok(Self { members, ..Self::in_directory(dir, reach, cluster_id, past.state) })
    }

    pub(crate) fn written_ms(&self) -> u64 {
        self.written_ms.unwrap_or_else(|| self.state.time_of_day(self.state.now()))
    }

    /// The groups that a new one with this state replaces.
    fn replaced(&self) -> Vec<String> {
        let successor = self.successor.iter().map(|it| &it.cluster_id);
        [&self.cluster_id].into_iter().chain(successor).chain(&self.ancestors).cloned().collect()
    }
}

/// An empty state that goes as far as this revision, or to the end.
#[must_use]
pub fn until(revision: Option<u64>) -> Past {
    Past::until(Revision(revision.unwrap_or(u64::MAX)))
}

/// The last index that a stopped member has had, and the last members that it knew.
pub(crate) fn last(dir: &Path, log: &LogReport) -> (u64, Vec<Member>) {
    let head = |file: &Path| Some(read_snapshot(std::fs::File::open(file).ok()?).ok()?.header);
    let snapshot = list_snapshots(dir).unwrap_or_default().iter().find_map(|(file, _)| head(file));
    let (covered, members) = snapshot.map(|it| (it.index, it.members)).unwrap_or_default();
    let changed = log.entries.iter().rev().find_map(|entry| match &entry.body {
        LogBody::Membership(members) if entry.index >= covered => Some(members.clone()),
        LogBody::Membership(_) | LogBody::Proposal { .. } | LogBody::Blank => None,
    });
    let written = log.entries.last().map(|entry| entry.index).max(log.high_water());
    (written.unwrap_or(0).max(covered), changed.unwrap_or(members))
}

fn refused(why: String) -> Error {
    OfflineError::Refused(why).into()
}
