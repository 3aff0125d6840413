//! How far an etcd had got, to tell later whether it has written since. Only what rises counts:
//! a failed start may cut the log or apply its end, and files may be damaged or deleted.

use std::fmt;
use std::num::ParseIntError;
use std::path::Path;
use std::str::FromStr;

use super::{images, last_snapshot, log_folder};
use crate::log::{Log, Segment, Slot, numbered};
use crate::source::Window;

/// The id of a request has 16 bits of its member, and then the time of etcd's start plus a count.
const CLOCK_BITS: u32 = 48;
const LAST_ENTRIES: usize = 100;

/// Zero stands for what could not be read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Witness {
    /// The last entry of the log. Earlier releases of ours noted nothing else.
    logged: u64,
    /// The last entry that any file knows of.
    index: u64,
    term: u64,
    clock: u64,
    cluster: u64,
    /// Index and checksum of the first request, which tell one etcd from another.
    first: [u64; 2],
    /// Of the database.
    applied: u64,
    revision: u64,
}

impl Witness {
    /// Reads the ends of the log and a few pages of the database.
    #[must_use]
    pub fn read(member: &Path, wal: Option<&Path>) -> Self {
        let segments = numbered(&log_folder(member, wal), ".wal").unwrap_or_default();
        let first = segments.iter().find_map(first_request).unwrap_or_default();
        let mut witness = Self { first, ..Self::default() };
        for log in segments.chunks(1).rev().filter_map(|segment| Log::read(segment).ok()) {
            witness.note(&log);
            if !log.slots.is_empty() {
                break;
            }
        }
        if let Ok((image, _)) = images(member) {
            witness.applied = image.applied.unwrap_or(0);
            witness.revision =
                image.revision().ok().filter(|it| *it > 1).unwrap_or(0).cast_unsigned();
        }
        witness.index = witness.index.max(witness.applied).max(last_snapshot(member).unwrap_or(0));
        witness
    }

    /// The sign that etcd has written between `then` and this.
    #[must_use]
    pub fn written_since(&self, then: &Self) -> Option<String> {
        let (index, before) = (self.index, then.index.max(then.logged));
        if index > before {
            return Some(format!("its files have reached entry {index}, and were at {before}"));
        }
        let replaced = "its files are those of another or a restored etcd".to_owned();
        if then.index < then.logged {
            return (self.term > 0 && index < before).then_some(replaced);
        }
        let is_other = (self.cluster != then.cluster && self.cluster.min(then.cluster) > 0)
            || (self.first != then.first && (1..=then.first[0]).contains(&self.first[0]));
        // Each entry that was still to be applied makes one revision at most.
        let reachable = then.revision.max(1).saturating_add(before.saturating_sub(then.applied));
        if is_other {
            Some(replaced)
        } else if self.term > then.term || (self.clock > then.clock && then.clock > 0) {
            Some("its log has entries of a later start".to_owned())
        } else {
            let revision = self.revision;
            (revision > reachable).then(|| format!("its database has reached revision {revision}"))
        }
    }

    fn note(&mut self, log: &Log) {
        let identity = log.identity.unwrap_or_default();
        self.logged = self.logged.max(log.last);
        self.index = self.index.max(log.last).max(log.committed);
        self.cluster = self.cluster.max(identity.cluster);
        let mut window = Window::default();
        for slot in log.slots.iter().rev().filter(|slot| slot.is_checked).take(LAST_ENTRIES) {
            self.term = self.term.max(slot.term.into());
            let request = log.request(&mut window, slot).ok().flatten();
            let clock = request.map(|it| it.caller.request_id ^ (identity.member << CLOCK_BITS));
            self.clock = self.clock.max(clock.filter(|it| it >> CLOCK_BITS == 0).unwrap_or(0));
        }
    }
}

impl fmt::Display for Witness {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { logged, index, term, clock, cluster, first: [at, crc], applied, revision } =
            self;
        write!(out, "{logged} {index} {term} {clock} {cluster} {at} {crc} {applied} {revision}")
    }
}

impl FromStr for Witness {
    type Err = ParseIntError;

    fn from_str(line: &str) -> Result<Self, Self::Err> {
        let mut numbers = [0; 9];
        for (number, word) in numbers.iter_mut().zip(line.trim().split(' ')) {
            *number = word.parse()?;
        }
        let [logged, index, term, clock, cluster, at, crc, applied, revision] = numbers;
        Ok(Self { logged, index, term, clock, cluster, first: [at, crc], applied, revision })
    }
}

fn first_request(segment: &Segment) -> Option<[u64; 2]> {
    let is_request = |slot: &&Slot| slot.is_checked && !slot.changes_members && slot.length > 0;
    let mut log = Log::default();
    log.scan(segment, |log| log.slots.last().filter(is_request).is_some()).ok()?;
    let slot = log.slots.last().filter(is_request)?;
    let data = log.data(&mut Window::default(), slot).ok()?;
    Some([slot.index, crc32c::crc32c(&data.bytes).into()])
}
