//! What a new group is made of: the state in a backup, or in the directory of a stopped member.
//! Called by `snapshot restore` and `member recover`.

pub mod continuous;

use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use coordinator::ancestry;
use coordinator::clock::wall_ms;
use coordinator::replay::{Past, seed};
use raft::offline::{Beginning, inspect_log, is_data_dir, open_snapshot, replay};
use raft::{Lineage, OfflineError, Seed, Successor, Survivor};
use serde::Serialize;
use state::State;
use state::epoch::Revision;
use state::node::NodeStatus;
use state::snapshot::DigestMismatch;

use crate::backup_dir;
use crate::offline::Error;

/// The last generation that a group can have.
pub const GENERATION_MAX: u16 = Revision::GENERATION_MAX;

/// What is in a state, in numbers.
#[derive(Debug, Clone, Serialize)]
pub struct Contents {
    /// The group that it is of.
    pub cluster_id: String,
    pub generation: u16,
    pub revision: u64,
    /// Log time of its last command, in milliseconds.
    pub now_ms: u64,
    pub level: u32,
    /// Those with a session.
    pub workers: usize,
    pub channels: usize,
    pub collections: usize,
    pub collections_loaded: usize,
    pub segments: usize,
    pub keys: usize,
    pub leases: usize,
    pub key_revision: i64,
    /// Its keys are not restored, and not counted.
    pub unfinished_import: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub milvus: Vec<MilvusContents>,
}

/// What the keys of one Milvus describe.
#[derive(Debug, Clone, Serialize)]
pub struct MilvusContents {
    pub root: String,
    pub summary: String,
    pub collections: u64,
    pub segments: u64,
    pub rows: u64,
}

impl MilvusContents {
    fn of(state: &State) -> Vec<Self> {
        let one = |milvus| {
            let proto::v1::MilvusTotals { root, summary, collections, segments, rows, .. } =
                milvus_keys::Census::default().count(&milvus).totals();
            Self { root, summary, collections, segments, rows }
        };
        milvus_keys::Milvus::find(state, state.now(), "").into_iter().map(one).collect()
    }
}

/// How far a continuous backup or the directory of a member can be read.
#[derive(Debug, Clone, Serialize)]
pub struct Reach {
    /// Its last entry before any damage.
    pub last_index: u64,
    /// Later entries that it had written.
    pub entries_lost: u64,
    /// Those of them that can be read, but lie behind the damage.
    pub entries_behind_damage: u64,
    /// One line for each damage.
    pub damage: Vec<String>,
    /// Whether the damage casts doubt on the state itself.
    #[serde(skip)]
    pub is_disputed: bool,
}

impl Reach {
    /// Whether a restore needs the user's consent.
    #[must_use]
    pub const fn is_lossy(&self) -> bool {
        self.entries_lost > 0 || self.is_disputed
    }
}

impl From<&Beginning> for Reach {
    fn from(beginning: &Beginning) -> Self {
        Self {
            last_index: beginning.index.unwrap_or_default(),
            entries_lost: beginning.entries_lost,
            entries_behind_damage: beginning.entries_behind,
            damage: beginning.damage.clone(),
            is_disputed: false,
        }
    }
}

/// A state that its group once had.
#[derive(Debug, Clone)]
pub struct Backup {
    /// If it is of a continuous backup, or the last state that can be made of a directory.
    pub reach: Option<Reach>,
    /// If it is the directory of a fenced member.
    pub successor: Option<Successor>,
    cluster_id: String,
    /// Other groups that a new one with this state replaces.
    relatives: Vec<String>,
    state: State,
}

/// In place of the id of a group, when neither the FORMAT file nor a snapshot is left to say it.
const UNKNOWN_GROUP: &str = "unknown";

fn refused(why: String) -> Error {
    OfflineError::Refused(why).into()
}

/// An empty state that goes as far as this revision, or to the end.
pub(crate) fn until(revision: Option<u64>) -> Past {
    Past::until(Revision(revision.unwrap_or(u64::MAX)), None)
}

impl Backup {
    /// Reads a snapshot file or a data directory, as it is or as it was at a revision.
    ///
    /// # Errors
    /// When it is missing, in use or too damaged, or does not have that revision.
    pub fn read(path: &Path, at: Option<u64>) -> Result<Self, Error> {
        let backup = if path.is_dir() {
            if !is_data_dir(path) {
                let why = "not the data directory of a member: name one backup file";
                return Err(refused(format!("{}: {why}", path.display())));
            }
            Self::of_directory(path, at)?
        } else {
            let mut open = open_snapshot(path)?;
            let read = ancestry::read_backup(&mut open);
            let (state, relatives) =
                read.map_err(|source| Error::State { path: path.to_owned(), source })?;
            Self {
                reach: None,
                successor: None,
                cluster_id: open.header.cluster_id,
                relatives,
                state,
            }
        };
        let revision = backup.state.revision().0;
        match at {
            Some(at) if at != revision => Err(refused(format!(
                "{} has revision {revision}, not {at}. Earlier ones are in the data directory of a \
                 stopped member, or are saved by `quorate snapshot save --at`",
                path.display()
            ))),
            _ => Ok(backup),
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
        let reach = at.is_none().then(|| Reach::from(&beginning));
        let cluster_id = log.cluster_id.unwrap_or_else(|| UNKNOWN_GROUP.to_owned());
        Ok(Self::in_directory(dir, reach, cluster_id, past.state))
    }

    fn in_directory(dir: &Path, reach: Option<Reach>, cluster_id: String, state: State) -> Self {
        let successor = Successor::of_directory(dir).unwrap_or_default();
        let earlier = Lineage::of_directory(dir).map(|it| it.predecessors).unwrap_or_default();
        let relatives = successor.iter().map(|it| it.cluster_id.clone()).chain(earlier).collect();
        Self { reach, successor, cluster_id, relatives, state }
    }

    #[must_use]
    pub fn contents(&self) -> Contents {
        let (state, keys) = (&self.state, self.state.keys());
        Contents {
            cluster_id: self.cluster_id.clone(),
            generation: state.revision().generation(),
            revision: state.revision().0,
            now_ms: state.now().0,
            level: state.level(),
            workers: state.nodes().filter(|node| node.status != NodeStatus::Down).count(),
            channels: state.channel_count(),
            collections: state.collection_count(),
            collections_loaded: state.load_count(),
            segments: state.segment_count(),
            keys: if keys.is_importing() { 0 } else { keys.len() },
            leases: if keys.is_importing() { 0 } else { keys.lease_count() },
            unfinished_import: keys.is_importing(),
            key_revision: keys.revision().0,
            milvus: if keys.is_importing() { Vec::new() } else { MilvusContents::of(state) },
        }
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

    /// What is wrong with this state for Milvus or for the users, as far as a `later` one shows.
    #[must_use]
    pub fn warnings(&self, later: Option<&Self>) -> Vec<String> {
        let keys = self.state.keys();
        let since = later.map(|later| milvus_keys::since::warnings(keys, later.state.keys()));
        let mut warnings = since.unwrap_or_default();
        if let Some(revision) = keys.lost(b"").map(|(_, loss)| loss.revision.0).min() {
            warnings.push(format!(
                "in this state, collections of Milvus lack the keys that revision {revision} \
                 deleted: `--at {}` is the state before that",
                revision.saturating_sub(1)
            ));
        }
        for (name, user) in self.state.users() {
            if later.is_some_and(|later| later.state.user(name) != Some(user)) {
                warnings.push(format!(
                    "user {name} was changed or removed later: its old role and credentials are \
                     valid again"
                ));
            }
        }
        if keys.milvus_roots().next().is_some() {
            let known_ms = later.unwrap_or(self).state.now().0;
            warnings.push(format!(
                "the backup does not show what Milvus did after {known_ms} ms: a collection that \
                 it compacted since may not load, and one that it dropped is dropped again"
            ));
        }
        warnings.extend(milvus_keys::woodpecker::advice(keys, self.state.now().0, wall_ms()));
        warnings
    }

    /// Counts it as a loss if a backup file in this directory has more, as after the continuous
    /// backup has failed or was turned off.
    pub fn compare_with_files(&mut self, dir: &Path) {
        let Some(reach) = &mut self.reach else { return };
        let written = dir.join(backup_dir::name_at(self.state.now().0, &self.cluster_id));
        for file in backup_dir::list(dir, None).unwrap_or_default().iter().rev() {
            let Some(header) = backup_dir::header(file) else { continue };
            let is_own = header.cluster_id == self.cluster_id;
            if if is_own { header.index > reach.last_index } else { *file > written } {
                reach.is_disputed = true;
                reach.damage.push(format!("{} has later writes", file.display()));
                return reach.damage.dedup();
            }
        }
    }

    /// Ends the sessions of every Milvus. [`Self::contents`] is no longer that of the backup then.
    ///
    /// # Errors
    /// When its keys were frozen.
    pub fn end_sessions(&mut self) -> Result<usize, String> {
        crate::stopped_milvus::end_sessions(&mut self.state)
    }

    /// Tells it from all other states of its group.
    #[must_use]
    pub fn witness(&self) -> [u8; 16] {
        self.state.witness().0
    }

    fn replaced(&self) -> Vec<String> {
        [std::slice::from_ref(&self.cluster_id), &self.relatives].concat()
    }

    pub(crate) fn into_seed(self, generation: u16) -> io::Result<Seed> {
        let replaced = self.replaced();
        let seed = seed(self.state, generation, replaced);
        seed.ok_or_else(|| io::Error::other("the generation is not a later one"))
    }

    /// Its sections with their kinds, as a member takes them.
    ///
    /// # Errors
    /// When the records are not those of the digest.
    pub fn sections(self) -> Result<Vec<(u16, Bytes)>, DigestMismatch> {
        let (kind, replaced) = ancestry::section(&self.replaced());
        let mut sections = vec![(kind, replaced.into())];
        state::snapshot::write(&self.state, &mut |kind, bytes| {
            sections.push((kind, Bytes::copy_from_slice(bytes)));
            Ok::<(), DigestMismatch>(())
        })?;
        Ok(sections)
    }
}

/// What a group that goes on from one survivor may lack.
#[derive(Debug, Clone, Serialize)]
pub struct Loss {
    /// The survivor.
    pub member: u64,
    /// False: it was a learner or had been removed, and the group never waited for it.
    pub voter: bool,
    /// The others may have acknowledged later entries without it.
    #[serde(flatten)]
    pub reach: Reach,
    /// Entries that are kept although it never heard that they were committed.
    pub entries_unconfirmed: u64,
    /// Members that do not answer or have no data.
    pub members_lost: Vec<u64>,
    /// Members that run with no more than it has, and are left out as well.
    pub members_running: Vec<u64>,
}

/// A stopped member whose group has lost its quorum. Its directory is locked meanwhile.
pub struct Recovery {
    /// All that it has.
    pub backup: Backup,
    pub loss: Loss,
    survivor: Survivor,
}

impl Recovery {
    /// Reads the directory and asks the other members; changes nothing.
    ///
    /// # Errors
    /// When it cannot be read, the quorum is not lost, or another member has more.
    pub async fn prepare(
        dir: &Path,
        member: Option<u64>,
        tls: Option<net::tls::Connector>,
    ) -> Result<Self, Error> {
        let (survivor, past) = Survivor::open(dir, member, || until(None))?;
        let is_done = survivor.recovered.is_some();
        let members_running = if is_done { Vec::new() } else { survivor.compare(tls).await? };
        let others = survivor.others.iter().map(|other| other.member);
        let loss = Loss {
            member: survivor.me.member,
            voter: survivor.is_voter(),
            reach: Reach::from(&survivor.beginning),
            entries_unconfirmed: survivor.beginning.entries_unconfirmed,
            members_lost: others.filter(|other| !members_running.contains(other)).collect(),
            members_running,
        };
        let cluster_id = survivor.cluster().map_or(UNKNOWN_GROUP.to_owned(), |id| id.to_string());
        let backup = Backup::in_directory(dir, Some(loss.reach.clone()), cluster_id, past.state);
        Ok(Self { backup, loss, survivor })
    }

    /// Where the old files are, if this is repeated before the member has run.
    #[must_use]
    pub fn done_before(&self) -> Option<&Path> {
        self.survivor.recovered.as_deref()
    }

    /// Makes it the only member of a new group. Returns its id, and where the old files are.
    ///
    /// # Errors
    /// When the directory cannot be written, or the generation is not a later one.
    pub fn finish(self, generation: u16) -> io::Result<(String, PathBuf)> {
        let (cluster, kept) = self.survivor.found(self.backup.into_seed(generation)?)?;
        Ok((cluster.to_string(), kept))
    }
}
