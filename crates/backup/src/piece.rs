//! A piece of the log as it is stored: consecutive entries, compressed together.

use bytes::{Buf, BufMut, Bytes};
use raft::{AppliedEntry, EntryMeta};
use xxhash_rust::xxh3::xxh3_64;

use crate::object::{Kind, Object, Point, wide};

const FORMAT: u8 = 1;
const HAS_BODY: u8 = 1;
const HAS_WITNESS: u8 = 2;
/// Of an entry, without its body.
const FIELDS_BYTES_MAX: usize = 49;
const ZSTD_LEVEL: i32 = 1;
/// Above one read of the log that ends with the largest entry.
pub(crate) const RAW_BYTES_MAX: usize = 80 << 20;
/// Decoded, a blank entry is ten times as large as stored.
const ENTRIES_MAX: u64 = 1 << 20;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Piece {
    pub(crate) after: Point,
    pub(crate) entries: Vec<AppliedEntry>,
}

impl Piece {
    pub(crate) fn end(&self) -> Point {
        let time_ms = self.entries.iter().map(|it| it.meta.stamp_ms).max().unwrap_or(0);
        let time_ms = time_ms.max(self.after.time_ms);
        let last = self.entries.last();
        last.map_or(self.after, |it| Point { index: it.meta.index, mark: mark(it), time_ms })
    }

    /// Its entries after a point; none if it does not pass through that point.
    pub(crate) fn continuing(&self, point: Point) -> Option<&[AppliedEntry]> {
        let count = usize::try_from(point.index.checked_sub(self.after.index)?).ok()?;
        let (before, rest) = self.entries.split_at_checked(count)?;
        (!point.contradicts(before.last().map_or(self.after.mark, mark))).then_some(rest)
    }

    pub(crate) fn body_bytes(&self) -> u64 {
        wide(self.entries.iter().flat_map(|it| &it.body).map(Bytes::len).sum())
    }

    pub(crate) fn pack(&self, cluster_id: &str, day_ms: u64) -> std::io::Result<(Object, Bytes)> {
        let raw = self.encode();
        let content = zstd::bulk::compress(&raw, ZSTD_LEVEL)?;
        let kind = Kind::Piece { after: self.after.index, raw_bytes: wide(raw.len()) };
        Ok((Object::new(cluster_id, kind, (self.end(), day_ms), &content), content.into()))
    }

    /// None if it is not what its name says, or of a later format.
    pub(crate) fn unpack(object: &Object, content: &[u8]) -> Option<Self> {
        let size = usize::try_from(object.raw_bytes()).ok().filter(|it| *it <= RAW_BYTES_MAX)?;
        let piece = Self::decode(zstd::bulk::decompress(content, size).ok()?.into())?;
        (piece.after.index == object.after() && piece.end() == object.end).then_some(piece)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let Point { index, mark, time_ms } = self.after;
        // A vector that grows by doubling would take up to three times as much meanwhile.
        let bodies = usize::try_from(self.body_bytes()).unwrap_or(0);
        let mut out = Vec::with_capacity(bodies + (self.entries.len() + 1) * FIELDS_BYTES_MAX);
        out.put_u8(FORMAT);
        [index, mark, time_ms].into_iter().for_each(|number| out.put_u64_le(number));
        self.entries.iter().for_each(|entry| put(entry, &mut out));
        out
    }

    pub(crate) fn decode(mut raw: Bytes) -> Option<Self> {
        raw.try_get_u8().ok().filter(|format| *format == FORMAT)?;
        let mut next = || raw.try_get_u64_le().ok();
        let after = Point { index: next()?, mark: next()?, time_ms: next()? };
        let mut indexes = (1..=ENTRIES_MAX).map(|count| after.index.checked_add(count));
        let mut entries = Vec::new();
        while raw.has_remaining() {
            entries.push(take(indexes.next()??, &mut raw)?);
        }
        Some(Self { after, entries })
    }
}

/// See [`Point`]. An entry has its proposer's time and witness, so this stands for its past too.
pub(crate) fn mark(entry: &AppliedEntry) -> u64 {
    let mut bytes = Vec::new();
    put(entry, &mut bytes);
    xxh3_64(&bytes)
}

fn put(AppliedEntry { meta, attested, body }: &AppliedEntry, out: &mut Vec<u8>) {
    out.put_u8(u8::from(body.is_some()) * HAS_BODY + u8::from(attested.is_some()) * HAS_WITNESS);
    out.put_u64_le(meta.term);
    out.put_u64_le(meta.stamp_ms);
    if let Some((index, witness)) = attested {
        out.put_u64_le(*index);
        out.put_slice(witness);
    }
    if let Some(body) = body {
        out.put_u64_le(wide(body.len()));
        out.put_slice(body);
    }
}

fn take(index: u64, raw: &mut Bytes) -> Option<AppliedEntry> {
    let flags = raw.try_get_u8().ok().filter(|flags| *flags <= HAS_BODY | HAS_WITNESS)?;
    let (term, stamp_ms) = (raw.try_get_u64_le().ok()?, raw.try_get_u64_le().ok()?);
    let (mut attested, mut body) = (None, None);
    if flags & HAS_WITNESS != 0 {
        attested = Some((raw.try_get_u64_le().ok()?, raw.try_get_u128().ok()?.to_be_bytes()));
    }
    if flags & HAS_BODY != 0 {
        let length = usize::try_from(raw.try_get_u64_le().ok()?).ok();
        body = Some(raw.split_to(length.filter(|length| *length <= raw.len())?));
    }
    Some(AppliedEntry { meta: EntryMeta { index, term, stamp_ms }, attested, body })
}
