//! The reader for the fuzzer and the simulation. The fuzzer could never guess a checksum, so its
//! bytes are given the names that fit them. Snapshots and commands have targets of their own.

use std::io::Read;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use raft::{AppliedEntry, EntryMeta};
use xxhash_rust::xxh3::xxh3_128_with_seed;

use crate::object::{Kind, Object, Point};
use crate::piece::{self, Piece};
use crate::store::Memory;
use crate::timeline::{FOLDER, ORIGIN};
use crate::{Catalog, Location, Reader, Replay, Repository, Until, Unusable};

/// Compressed bytes may rightly stand for so many.
pub const PIECE_BYTES_MAX: usize = piece::RAW_BYTES_MAX;

// What a part of the input is; its kind divided by `KINDS` chooses the timeline.
const SNAPSHOT: u8 = 0;
const PIECE: u8 = 1;
const COMPRESSED: u8 = 2;
const NOTE: u8 = 3;
const NAME: u8 = 4;
const KINDS: u8 = 8;

/// A state that is a hash of all its commands.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Hashed {
    revision: u64,
    hash: u128,
}

impl Hashed {
    pub(crate) fn snapshot(&self) -> Vec<u8> {
        [self.revision.to_le_bytes().as_slice(), &self.witness()].concat()
    }
}

impl Replay for Hashed {
    fn restore(mut from: impl Read + Send + Sync + 'static) -> Result<Self, Unusable> {
        let mut bytes = Vec::new();
        from.read_to_end(&mut bytes).map_err(|error| Unusable::Undecodable(error.to_string()))?;
        let mut snapshot = bytes.as_slice();
        let read = snapshot.try_get_u64_le().ok().zip(snapshot.try_get_u128_le().ok());
        read.map(|(revision, hash)| Self { revision, hash }).ok_or_else(|| "too short".into())
    }

    fn apply(&mut self, meta: &EntryMeta, body: &[u8], _: u64) -> Result<(), Unusable> {
        body.first().ok_or("no command")?;
        let input = [&self.witness(), body].concat();
        self.hash = xxh3_128_with_seed(&input, meta.stamp_ms ^ meta.term ^ meta.index);
        self.revision = self.revision.saturating_add(1);
        Ok(())
    }

    fn revision(&self) -> u64 {
        self.revision
    }

    fn witness(&self) -> [u8; 16] {
        self.hash.to_le_bytes()
    }

    fn violations(&self) -> Vec<String> {
        Vec::new()
    }
}

/// Lists, verifies and restores a backup with these objects. True: it is sound.
///
/// # Panics
/// If a backup is verified and yet cannot be restored to its end.
pub async fn read(parts: Vec<(u8, &[u8])>) -> bool {
    let objects = parts.into_iter().filter_map(|(kind, bytes)| object(kind, bytes));
    let repository = Repository::on(Arc::new(Memory(parking_lot::Mutex::new(objects.collect()))));
    let Ok(catalog) = Catalog::read(&repository).await else { return false };
    for until in [Until::Time(3), Until::Revision { revision: 2, generation: 0 }] {
        if let Ok(timeline) = catalog.choose(None, until) {
            drop((timeline.spans(), timeline.size(), timeline.loose_ends()));
            drop(Reader::new(&repository, timeline).restore::<Hashed>(until).await);
        }
    }
    let Ok(timeline) = catalog.choose(None, Until::End) else { return false };
    let verified = Reader::new(&repository, timeline).verify::<Hashed>().await;
    let is_sound = verified.is_ok_and(|it| it.damage.is_empty());
    let restored = Reader::new(&repository, timeline).restore::<Hashed>(Until::End).await;
    assert!(!is_sound || restored.is_ok_and(|it| it.entries_lost == 0 && !it.is_disputed));
    is_sound
}

/// The parts of a sound backup: two timelines, with pieces that overlap.
#[must_use]
pub fn sample() -> Vec<(u8, Vec<u8>)> {
    let (mut state, mut entries) = (Hashed::default(), Vec::new());
    for index in 1..=5 {
        let meta = EntryMeta { index, term: 1, stamp_ms: index };
        let attested = Some((index - 1, state.witness()));
        let body = state.apply(&meta, b"put", u64::MAX).ok().map(|()| "put".into());
        entries.push(AppliedEntry { meta, attested, body });
    }
    let piece =
        |after, range: std::ops::Range<usize>| Piece { after, entries: entries[range].into() };
    let first = piece(Point::default(), 0..2);
    let (second, third) = (piece(first.end(), 2..4), piece(first.end(), 2..5));
    let numbers = |it: Point| [it.index, it.mark, it.time_ms].map(u64::to_le_bytes).concat();
    let snapshot = |at, state: Hashed| [numbers(at), state.snapshot()].concat();
    let mut parts = vec![
        (SNAPSHOT, snapshot(Point::default(), Hashed::default())),
        (PIECE, first.encode()),
        (PIECE, second.encode()),
        (SNAPSHOT, snapshot(third.end(), state)),
        (NAME, b"s3://bucket/prefix?endpoint=http://localhost:1&region=r".into()),
    ];
    if let Ok((object, content)) = third.pack("0", 1) {
        let sizes = [object.after(), object.raw_bytes()].map(u64::to_le_bytes).concat();
        parts.push((COMPRESSED, [numbers(object.end), sizes, content.into()].concat()));
        parts.push((NAME, format!("{}.gz", object.name).into()));
    }
    parts.extend(parts.clone().into_iter().map(|(kind, bytes)| (KINDS + kind, bytes)));
    let origin = r#"{"predecessors":["0"],"restored_ms":9,"others":{"g0-0":5}}"#;
    parts.push((KINDS + NOTE, origin.into()));
    parts
}

fn object(kind: u8, mut bytes: &[u8]) -> Option<(String, (Bytes, u64))> {
    let group = (kind / KINDS).to_string();
    let (name, content) = match kind % KINDS {
        PIECE => {
            let (object, content) = Piece::decode(bytes.to_vec().into())?.pack(&group, 1).ok()?;
            (object.name, content)
        }
        NOTE => (ORIGIN.into(), bytes.to_vec().into()),
        NAME => {
            let name = String::from_utf8_lossy(bytes).into_owned();
            drop(name.parse::<Location>());
            (name, Bytes::new())
        }
        kind => {
            let mut next = || bytes.try_get_u64_le().ok();
            let end = Point { index: next()?, mark: next()?, time_ms: next()? };
            let kind = match kind {
                SNAPSHOT => Kind::Snapshot { revision: end.index },
                _ => Kind::Piece { after: next()?, raw_bytes: next()? },
            };
            (Object::new(&group, kind, (end, end.time_ms), bytes).name, bytes.to_vec().into())
        }
    };
    Some((format!("{FOLDER}/g{group}-{group}/{name}"), (content, 0)))
}
