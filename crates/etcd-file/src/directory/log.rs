//! The end of etcd's log: the requests that its database lacks, and the changes of members that its
//! last Raft snapshot lacks.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use prost::Message;

use super::frames::{CARRIED_CRC, Frames};
use super::messages::{Entry, HardState, Identity, MemberChange, Members, Record};
use crate::error::{Cause, Error};

/// Kinds of records.
pub(crate) const IDENTITY: i64 = 1;
pub(crate) const ENTRY: i64 = 2;
const HARD_STATE: i64 = 3;
const SNAPSHOT: i64 = 5;

/// The kind of entry that is no change of members.
const REQUEST: i32 = 0;

/// Kinds of changes.
const ADD_VOTER: i32 = 0;
const REMOVE: i32 = 1;
const ADD_LEARNER: i32 = 3;

#[derive(Default)]
pub(super) struct Log {
    pub(super) last_index: u64,
    pub(super) requests: BTreeMap<u64, Bytes>,
    requests_after: u64,
    changes: BTreeMap<u64, MemberChange>,
    changes_after: u64,
    member: u64,
    committed: u64,
}

/// A file with the index at which it begins.
type Segment = (u64, PathBuf);

impl Log {
    pub(super) fn read(
        folder: &Path,
        changes_after: u64,
        requests_after: u64,
    ) -> Result<Self, Error> {
        let mut log = Self { requests_after, changes_after, ..Self::default() };
        let segments = segments(folder)?;
        let first = segments.iter().rposition(|(index, _)| *index <= log.first_needed());
        let first = first.ok_or_else(|| missing(log.first_needed()).at(folder))?;
        log.scan(&segments[first..])?;
        if log.last_index.max(changes_after.min(requests_after)) < log.committed.max(requests_after)
            || log.last_index.max(requests_after) < changes_after
        {
            return Err(missing(log.last_index + 1).at(folder));
        }
        Ok(log)
    }

    pub(super) fn read_last_index(folder: &Path) -> Result<u64, Error> {
        let mut log = Self { requests_after: u64::MAX, changes_after: u64::MAX, ..Self::default() };
        log.scan(segments(folder)?.pop().as_slice()).map(|()| log.last_index)
    }

    /// How many there are in the end; this one counts even if it was removed.
    pub(super) fn members(&self, before: Members) -> usize {
        let mut members: BTreeSet<_> = before.voters.into_iter().chain(before.learners).collect();
        for MemberChange { kind, member } in self.changes.values() {
            match *kind {
                ADD_VOTER | ADD_LEARNER => members.insert(*member),
                REMOVE => members.remove(member),
                _ => false,
            };
        }
        members.insert(self.member);
        members.len()
    }

    fn first_needed(&self) -> u64 {
        self.requests_after.min(self.changes_after).saturating_add(1)
    }

    fn scan(&mut self, segments: &[Segment]) -> Result<(), Error> {
        self.last_index = segments.first().map_or(0, |(index, _)| index.saturating_sub(1));
        let mut crc = None;
        for (place, (_, path)) in segments.iter().enumerate() {
            let mut scan = || {
                let mut frames = Frames::open(path, crc, place + 1 == segments.len())?;
                while let Some(record) = frames.next()? {
                    self.note(record)?;
                }
                Ok(frames.crc)
            };
            crc = scan().map_err(|cause: Cause| cause.at(path))?;
        }
        Ok(())
    }

    fn note(&mut self, Record { kind, data, .. }: Record) -> Result<(), Cause> {
        match kind {
            IDENTITY => self.member = decode::<Identity>(data)?.member,
            ENTRY => self.append(decode(data)?)?,
            HARD_STATE => self.committed = decode::<HardState>(data)?.commit,
            CARRIED_CRC | SNAPSHOT => {}
            _ => return Err(Cause::LogDamaged(format!("a record of the unknown kind {kind}"))),
        }
        Ok(())
    }

    fn append(&mut self, Entry { kind, index, data }: Entry) -> Result<(), Cause> {
        let expected = self.last_index.saturating_add(1).max(self.first_needed());
        if index > expected {
            return Err(missing(expected));
        }
        // A new leader has replaced the end of the log.
        if index <= self.last_index {
            self.requests.split_off(&index);
            self.changes.split_off(&index);
        }
        self.last_index = index;
        if kind == REQUEST && index > self.requests_after {
            self.requests.insert(index, data);
        } else if kind != REQUEST && index > self.changes_after {
            self.changes.insert(index, decode(data)?);
        }
        Ok(())
    }
}

fn segments(folder: &Path) -> Result<Vec<Segment>, Error> {
    let files = super::files(folder, "wal").map_err(|error| Cause::Io(error).at(folder))?;
    let segment = |path: PathBuf| {
        let (sequence, index) = path.file_stem()?.to_str()?.split_once('-')?;
        let [sequence, index] = [sequence, index].map(|it| u64::from_str_radix(it, 16).ok());
        Some((sequence.and(index)?, path))
    };
    let segments: Vec<_> = files.into_iter().filter_map(segment).collect();
    if segments.is_empty() { Err(Cause::NoLog.at(folder)) } else { Ok(segments) }
}

fn missing(index: u64) -> Cause {
    Cause::LogDamaged(format!("entry {index} is missing"))
}

fn decode<M: Message + Default>(data: Bytes) -> Result<M, Cause> {
    M::decode(data).map_err(|_| Cause::LogDamaged("a malformed record".to_owned()))
}
