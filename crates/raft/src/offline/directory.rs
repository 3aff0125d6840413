//! Reads what is left in a data directory, file by file, and names each damage instead of ending
//! at it. How far a state can be made of it is found in `beginning.rs`.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use bytes::Bytes;

use super::{damaged, sled_copy};
use crate::divergence::verdict::{self, Excused};
use crate::error::{OfflineError, StartError};
use crate::log::backend::{LogBackend, LogError, MetaKey};
use crate::log::data_dir;
use crate::log::high_water::HighWater;
use crate::log::journal;
use crate::log::journal::salvage::{Salvage, Stored};
use crate::log::record::{Kind, MembershipRecord, Position, decode_entry, decode_small};
use crate::log::rules::{self, Notes};
use crate::log::stores::Store;
use crate::member::Member;
use crate::membership::recovery;
use crate::proposal::Proposal;
use crate::snapshot::snapshot_file::SnapshotFile;
use crate::snapshot::snapshot_store;
use crate::types::{Entry, Payload};

/// What an entry of the log holds.
#[derive(Clone, Debug)]
pub enum LogBody {
    /// The first entry of a leader.
    Blank,
    /// A body for the machine.
    Proposal {
        /// Time stamp of the proposer, in milliseconds.
        stamp_ms: u64,
        /// The index and witness that the proposer attested.
        attested: Option<(u64, [u8; 16])>,
        /// The body.
        body: StoredBody,
    },
    /// The members from here on.
    Membership(Vec<Member>),
}

/// A log can be larger than the memory, so a body stays in its file until it is wanted.
#[derive(Clone, Debug, Default)]
pub struct StoredBody(Option<Stored>);

impl StoredBody {
    /// # Errors
    /// When the file cannot be read, or has changed.
    pub fn read(&self) -> io::Result<Bytes> {
        let Some(record) = &self.0 else { return Ok(Bytes::new()) };
        let Payload::Normal(bytes) =
            decode_entry(&record.read()?).map_err(io::Error::other)?.payload
        else {
            return Err(io::Error::other("the log has changed while it was read"));
        };
        Ok(Proposal::decode(&bytes.0).map_err(io::Error::other)?.body)
    }
}

/// One entry of a log.
#[derive(Clone, Debug)]
pub struct LogEntry {
    /// Position.
    pub index: u64,
    /// Term of the leader that proposed it.
    pub term: u64,
    /// What it holds.
    pub body: LogBody,
    /// How many gaps of the journal lie before it.
    pub(super) stretch: usize,
    /// The member had heard that it was committed, so no later write has replaced it.
    pub(super) is_confirmed: bool,
}

/// What a data directory holds.
#[derive(Clone, Debug, Default)]
pub struct LogReport {
    /// The member it belongs to; 0 when its FORMAT file is lost.
    pub member: u64,
    /// The group it belongs to.
    pub cluster_id: Option<String>,
    /// Format of the directory; 0 when its FORMAT file is lost.
    pub format: u32,
    /// All entries that can be read, oldest first. Some may be purged, some behind a hole.
    pub entries: Vec<LogEntry>,
    pub(super) notes: Notes,
    /// The whole ones, newest first.
    pub(super) snapshots: Vec<SnapshotFile>,
    /// The index in the name of the newest snapshot, whole or not.
    pub(super) newest_snapshot: Option<u64>,
    pub(super) excused: Excused,
    /// The last change of the members that is known, and its index.
    pub(crate) membership: Option<(u64, MembershipRecord)>,
    /// What a start would refuse.
    pub(super) damage: Vec<String>,
    /// What a start would pass over.
    pub(super) damaged_snapshots: Vec<String>,
}

impl LogEntry {
    pub(super) fn position(&self) -> Position {
        Position { index: self.index, term: self.term }
    }
}

impl LogReport {
    /// Newest term voted in, and for whom.
    pub fn vote(&self) -> Option<(u64, u64)> {
        self.notes.vote.map(|vote| (vote.term, vote.member))
    }

    /// Newest entry saved as committed.
    pub fn committed(&self) -> Option<u64> {
        self.notes.committed.map(|at| at.index)
    }

    /// Newest entry that is no longer in the log.
    pub fn purged(&self) -> Option<u64> {
        self.notes.purged.map(|at| at.index)
    }

    /// The mark outside the log: the log must reach it.
    pub fn high_water(&self) -> Option<u64> {
        self.notes.mark.position.map(|at| at.index)
    }

    /// The entries from this index on.
    pub fn entries_from(&self, first: u64) -> &[LogEntry] {
        let before = self.entries.partition_point(|entry| entry.index < first);
        self.entries.get(before..).unwrap_or_default()
    }

    /// The entries that are not purged.
    pub fn kept(&self) -> &[LogEntry] {
        self.entries_from(self.notes.first())
    }
}

/// Whether anything of a member is in this directory.
pub fn is_data_dir(dir: &Path) -> bool {
    data_dir::format_file(dir).exists()
        || data_dir::snapshot_dir(dir).is_dir()
        || Store::find(dir).is_some()
}

/// See [`super::inspect_log`]; the caller has seen to the lock.
pub(crate) fn read_dir(dir: &Path) -> Result<LogReport, OfflineError> {
    if recovery::is_cut_short(dir) {
        let remedy = "start the member, or repeat `quorate member recover`";
        let why = format!("{}: a recovery was cut short here: {remedy}", dir.display());
        return Err(OfflineError::Refused(why));
    }
    if !is_data_dir(dir) {
        return Err(damaged(dir, "it has no FORMAT file: not a data directory".into()));
    }
    let mut report = LogReport::default();
    report.read_format(dir)?;
    report.read_snapshots(dir)?;
    let store = Store::find(dir);
    report.read_mark(dir, store.is_some())?;
    if let Some(store) = store {
        report.read_log(dir, store)?;
    }
    let file = verdict::file(dir);
    report.excused = verdict::excused(&file, report.member)
        .map_err(|source| OfflineError::Io { file, source })?;
    Ok(report)
}

impl LogReport {
    fn read_format(&mut self, dir: &Path) -> Result<(), OfflineError> {
        match data_dir::read_format(dir) {
            Ok(Some(format)) => {
                (self.member, self.format) = (format.member, format.version);
                self.cluster_id = format.cluster.map(|cluster| cluster.to_string());
            }
            Ok(None) => self.damage.push("FORMAT: it is missing".into()),
            Err(StartError::Damaged { detail, .. }) => {
                self.damage.push(format!("FORMAT: {detail}"));
            }
            Err(error) => return Err(damaged(dir, error.to_string())),
        }
        Ok(())
    }

    fn read_snapshots(&mut self, dir: &Path) -> Result<(), OfflineError> {
        let place = data_dir::snapshot_dir(dir);
        let mut named = match snapshot_store::names(&place) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            named => named.map_err(|source| OfflineError::Io { file: place, source })?,
        };
        named.sort();
        self.newest_snapshot = named.last().map(|((index, _), _)| *index);
        for (_, path) in named.into_iter().rev() {
            let name = path.strip_prefix(dir).unwrap_or(&path).display().to_string();
            let file = match super::open_file(&path) {
                Ok(file) => file,
                Err(OfflineError::Damaged { detail, .. }) => {
                    self.damaged_snapshots.push(format!("{name}: {detail}"));
                    continue;
                }
                Err(error) => return Err(error),
            };
            if self.format == 0 {
                self.cluster_id.get_or_insert_with(|| file.head.cluster.clone());
            }
            if self.cluster_id.as_ref() != Some(&file.head.cluster) {
                self.damage.push(format!("{name}: it is of group {}", file.head.cluster));
                continue;
            }
            self.membership.get_or_insert((file.info.index, file.head.meta.membership.clone()));
            self.snapshots.push(file);
        }
        Ok(())
    }

    fn read_mark(&mut self, dir: &Path, has_log: bool) -> Result<(), OfflineError> {
        let file = data_dir::mark_file(dir);
        match HighWater::peek(&file) {
            Ok(Some(mark)) => self.notes.mark = mark,
            Ok(None) if !has_log => {}
            Ok(None) | Err(LogError::Damaged(_)) => self.damage.push(
                "high-water: no mark is left, so a missing end of the log goes unnoticed".into(),
            ),
            Err(error) => return Err(OfflineError::Io { file, source: error.into() }),
        }
        Ok(())
    }

    fn read_log(&mut self, data: &Path, store: Store) -> Result<(), OfflineError> {
        let dir = store.dir(data);
        let (mut remains, in_sled) = match store {
            Store::Sled => (Salvage::default(), dir.clone()),
            Store::Journal => {
                let remains = Salvage::of_journal(&dir).map_err(|error| match error {
                    LogError::Io(source) => OfflineError::Io { file: dir.clone(), source },
                    other => damaged(&dir, words(other)),
                })?;
                let lost = journal::check_keys(&dir).err();
                self.damage.extend(lost.map(|error| format!("journal: {}", words(error))));
                (remains, dir.join(journal::KEYS))
            }
        };
        let read = sled_copy::open(&in_sled, data)?
            .and_then(|sled| read_sled(&sled, &mut self.notes, &mut remains));
        self.damage.extend(remains.damage.iter().map(|line| format!("{}: {line}", store.name())));
        if let Err(error) = read {
            let name = in_sled.strip_prefix(data).unwrap_or(&in_sled).display();
            self.damage.push(format!("{name}: {}", words(error)));
        }
        self.take(&remains, store).map_err(|source| OfflineError::Io { file: dir, source })
    }

    fn take(&mut self, remains: &Salvage, store: Store) -> io::Result<()> {
        let committed = remains.committed.iter().filter_map(|(stretch, record)| {
            Some((*stretch, decode_small::<Position>(Kind::POSITION, record).ok()?))
        });
        let committed: BTreeMap<usize, Position> = committed.collect();
        self.notes.committed = committed.values().next_back().copied();
        for record in &remains.records {
            let read = rules::entry(record.index, &record.bytes.read()?)
                .and_then(|entry| Ok((body(&entry, &record.bytes)?, entry)));
            let (body, entry) = match read {
                Ok(read) => read,
                Err(detail) => {
                    self.damage.push(format!("{}: {detail}", store.name()));
                    continue;
                }
            };
            let Position { index, term } = Position::of(&entry.log_id);
            if let Payload::Membership(members) = &entry.payload
                && self.membership.as_ref().is_none_or(|(at, _)| *at < index)
            {
                self.membership = Some((index, MembershipRecord::of(members)));
            }
            let stretch = record.stretch;
            let is_confirmed = committed.get(&stretch).is_some_and(|at| index <= at.index);
            self.entries.push(LogEntry { index, term, body, stretch, is_confirmed });
        }
        Ok(())
    }
}

/// Takes all that sled gives before its first error. The keys of a journal have no entries.
fn read_sled(
    sled: &dyn LogBackend,
    notes: &mut Notes,
    remains: &mut Salvage,
) -> Result<(), LogError> {
    *notes = Notes::read(sled, notes.mark)?;
    if let Some(record) = sled.read_meta(MetaKey::Committed)? {
        remains.commit(&record);
    }
    sled.scan(notes.first(), &mut |index, record| {
        remains.push(index, Stored::Held(record));
        Ok(())
    })
}

/// Without the word "damaged", which whoever shows it has said already.
fn words(error: LogError) -> String {
    if let LogError::Damaged(detail) = error { detail } else { error.to_string() }
}

fn body(entry: &Entry, record: &Stored) -> Result<LogBody, String> {
    Ok(match &entry.payload {
        Payload::Blank => LogBody::Blank,
        Payload::Membership(membership) => {
            LogBody::Membership(MembershipRecord::of(membership).members())
        }
        Payload::Normal(bytes) => {
            let proposal = Proposal::decode(&bytes.0)
                .map_err(|error| format!("entry {}: {error}", entry.log_id.index))?;
            LogBody::Proposal {
                stamp_ms: proposal.stamp_ms,
                attested: proposal.attest.map(|attest| (attest.index, attest.witness)),
                body: StoredBody(Some(record.clone())),
            }
        }
    })
}
