//! The name of an object says all that is needed to plan with it, so one listing shows what can be
//! restored, and there is no index that two writers could disagree about.

use xxhash_rust::xxh3::{Xxh3, xxh3_64};

/// A place in the log of one history.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Point {
    pub index: u64,
    /// A hash of the entry, which tells two copies of a group apart; 0: not known.
    pub(crate) mark: u64,
    /// Log time after that entry.
    pub time_ms: u64,
}

impl Point {
    pub(crate) const fn contradicts(&self, mark: u64) -> bool {
        self.mark != mark && self.mark != 0 && mark != 0
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Snapshot {
        revision: u64,
    },
    /// The entries after an index, and their size before compression.
    Piece {
        after: u64,
        raw_bytes: u64,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Object {
    pub(crate) name: String,
    pub(crate) kind: Kind,
    pub(crate) end: Point,
    /// The time of day at its end.
    pub(crate) day_ms: u64,
    pub(crate) bytes: u64,
    checksum: u64,
    /// By the clock of the store.
    pub(crate) stored_ms: u64,
}

impl Object {
    pub(crate) fn new(cluster_id: &str, kind: Kind, end: (Point, u64), content: &[u8]) -> Self {
        Self::named(cluster_id, kind, end, Sum::of(content))
    }

    /// The object whose name this one begins with, if it is of that group.
    pub(crate) fn parse(cluster_id: &str, name: &str) -> Option<Self> {
        let (stem, ending) = name.split_once('.')?;
        let mut fields = stem.split('-');
        let mut next = |radix| u64::from_str_radix(fields.next()?, radix).ok();
        let end = Point { index: next(10)?, time_ms: next(10)?, mark: next(16)? };
        let kind = if ending.starts_with("snap") {
            Kind::Snapshot { revision: next(10)? }
        } else {
            Kind::Piece { after: next(10).filter(|it| *it < end.index)?, raw_bytes: next(10)? }
        };
        let sum = Sum { bytes: next(10)?, checksum: next(16)? };
        // The last field is the seal.
        let day_ms = fields.next().filter(|_| fields.next().is_some()).map(str::parse);
        let object =
            Self::named(cluster_id, kind, (end, day_ms.unwrap_or(Ok(end.time_ms)).ok()?), sum);
        name.starts_with(&object.name).then_some(object)
    }

    /// The name has the time of day only where that is not the log time.
    pub(crate) fn named(
        cluster_id: &str,
        kind: Kind,
        (end, day_ms): (Point, u64),
        sum: Sum,
    ) -> Self {
        let Sum { bytes, checksum } = sum;
        let (own, ending) = match kind {
            Kind::Snapshot { revision } => (revision.to_string(), "snap"),
            Kind::Piece { after, raw_bytes } => (format!("{after}-{raw_bytes}"), "log"),
        };
        let Point { index, mark, time_ms } = end;
        let mut stem = format!("{index:020}-{time_ms}-{mark:016x}-{own}-{bytes}-{checksum:016x}");
        stem.extend((day_ms != time_ms).then(|| format!("-{day_ms}")));
        // An object that was renamed, or copied from another group, is known by its name alone.
        let seal = xxh3_64(format!("{cluster_id}/{stem}").as_bytes()) >> 32;
        Self {
            name: format!("{stem}-{seal:08x}.{ending}"),
            kind,
            end,
            day_ms,
            bytes,
            checksum,
            stored_ms: 0,
        }
    }

    pub(crate) fn matches(&self, content: &[u8]) -> bool {
        Sum::of(content) == self.sum()
    }

    pub(crate) const fn sum(&self) -> Sum {
        Sum { bytes: self.bytes, checksum: self.checksum }
    }

    /// The index after which its entries begin; a snapshot has none.
    pub(crate) const fn after(&self) -> u64 {
        match self.kind {
            Kind::Snapshot { .. } => self.end.index,
            Kind::Piece { after, .. } => after,
        }
    }

    pub(crate) const fn raw_bytes(&self) -> u64 {
        match self.kind {
            Kind::Snapshot { .. } => 0,
            Kind::Piece { raw_bytes, .. } => raw_bytes,
        }
    }
}

/// What a name says of the content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Sum {
    pub(crate) bytes: u64,
    checksum: u64,
}

impl Sum {
    fn of(content: &[u8]) -> Self {
        Self { bytes: wide(content.len()), checksum: xxh3_64(content) }
    }
}

/// The same for content that comes in chunks.
#[derive(Default)]
pub(crate) struct Summing {
    bytes: u64,
    hasher: Box<Xxh3>,
}

impl Summing {
    pub(crate) fn add(&mut self, chunk: &[u8]) {
        self.hasher.update(chunk);
        self.bytes = self.bytes.saturating_add(wide(chunk.len()));
    }

    pub(crate) fn sum(&self) -> Sum {
        Sum { bytes: self.bytes, checksum: self.hasher.digest() }
    }
}

pub(crate) fn wide(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}
