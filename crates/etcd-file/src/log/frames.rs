//! The records of one file of etcd's log, and the damage between them. Each record states the
//! checksum of all data so far, so the records behind a damaged one can be checked again.

use std::sync::Arc;

use bytes::Buf;
use crc32c::crc32c_append;
use prost::encoding::decode_varint;

use crate::error::Error;
use crate::source::{Extent, SECTOR_BYTES, Source, WINDOW_BYTES, Window, is_zero};
use crate::wide;

/// The first record of a file, with the checksum at which the file before ended.
pub(crate) const CARRIED_CRC: u8 = 4;
/// Frames are aligned to this, and begin with a length of this size.
const WORD: u64 = 8;
/// That length, the kind, the checksum and the length of the data take no more.
const HEAD_BYTES: u64 = 24;
/// Room for Raft's hard state, but not for an entry with a request.
const SMALL_BYTES: u64 = 40;
/// The tags of kind, checksum and data.
const TAGS: [u8; 3] = [0x08, 0x10, 0x1a];

pub(super) struct Frames {
    source: Arc<Source>,
    window: Window,
    /// Where the next frame begins.
    pub(super) offset: u64,
    /// The checksum so far: as last stated, and as computed.
    crcs: Option<[u32; 2]>,
}

pub(super) enum Found {
    /// It cannot be checked if the checksum before it is lost.
    Record {
        kind: u8,
        data: Extent,
        is_checked: bool,
    },
    Damage(Damage),
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Damage {
    /// The file ends within a record.
    Cut,
    /// It is torn if a sector is all zeros, as when a crash came before it was written.
    Unreadable { is_torn: bool, entries_max: Option<u64> },
}

struct Head {
    kind: u8,
    crc: u32,
    data: u64,
    end: u64,
    /// The frame and the record state the same length.
    is_consistent: bool,
}

impl Frames {
    pub(super) fn new(source: Arc<Source>) -> Self {
        Self { source, window: Window::default(), offset: 0, crcs: None }
    }

    pub(super) fn next(&mut self) -> Result<Option<Found>, Error> {
        let start = self.offset;
        let Some(Head { kind, crc, data, end, is_consistent }) = self.head(start)? else {
            return self.skip();
        };
        if end > self.source.length && !is_consistent {
            return self.skip();
        }
        let data = self.read(data, end - data)?;
        let follows = |before: &u32| crc32c_append(*before, &data.bytes) == crc;
        let is_checked =
            (start, kind) == (0, CARRIED_CRC) || self.crcs.iter().flatten().any(follows);
        if !is_checked && !is_consistent {
            return self.skip();
        }
        self.offset = end.next_multiple_of(WORD);
        if self.offset > self.source.length {
            return Ok(Some(Found::Damage(Damage::Cut)));
        }
        let before = self.crcs.replace([crc; 2]);
        let is_torn = !is_checked && self.has_empty_sector(start, end)?;
        if is_checked || (before.is_none() && !is_torn) {
            return Ok(Some(Found::Record { kind, data, is_checked }));
        }
        self.crcs = Some([crc, before.map_or(crc, |[it, _]| crc32c_append(it, &data.bytes))]);
        let entries_max = Some(u64::from(end - start > SMALL_BYTES));
        Ok(Some(Found::Damage(Damage::Unreadable { is_torn, entries_max })))
    }

    /// Moves on to the next frame. None: only zeros follow, which etcd fills a new file with.
    fn skip(&mut self) -> Result<Option<Found>, Error> {
        let (start, length) = (self.offset, self.source.length);
        let (mut at, mut written, mut next) = (start, start, None);
        while at < length && next.is_none() {
            let block = self.read(at, WINDOW_BYTES)?.bytes;
            let words = if is_zero(&block) { &[][..] } else { &block }.chunks(8);
            for (offset, word) in (at..).step_by(8).zip(words).filter(|it| !is_zero(it.1)) {
                if offset > start + WORD
                    && word[0] == TAGS[0]
                    && self.head(offset - WORD)?.is_some_and(|head| head.is_consistent)
                {
                    next = Some(offset - WORD);
                    break;
                }
                written = offset + WORD;
            }
            at += WINDOW_BYTES;
        }
        if written == start {
            return Ok(None);
        }
        (self.offset, self.crcs) = (next.unwrap_or(length), None);
        let end = next.unwrap_or(written.max(start + HEAD_BYTES));
        if next.is_none() && end >= length {
            return Ok(Some(Found::Damage(Damage::Cut)));
        }
        let is_torn = self.has_empty_sector(start, end)?;
        let entries_max = (end - start <= SMALL_BYTES).then_some(0);
        Ok(Some(Found::Damage(Damage::Unreadable { is_torn, entries_max })))
    }

    fn has_empty_sector(&mut self, mut at: u64, end: u64) -> Result<bool, Error> {
        while at < end {
            let length = SECTOR_BYTES - at % SECTOR_BYTES;
            if is_zero(&self.read(at, length)?.bytes) {
                return Ok(true);
            }
            at += length;
        }
        Ok(false)
    }

    fn head(&mut self, start: u64) -> Result<Option<Head>, Error> {
        Ok(Head::parse(&self.read(start, HEAD_BYTES)?))
    }

    fn read(&mut self, offset: u64, length: u64) -> Result<Extent, Error> {
        self.window.read(&self.source, offset, length)
    }
}

impl Head {
    fn parse(extent: &Extent) -> Option<Self> {
        let mut rest = &*extent.bytes;
        // The top byte tells the padding.
        let stated_end = extent.offset + WORD + (rest.try_get_u64_le().ok()? & (u64::MAX >> 8));
        let field = |rest: &mut &[u8], tag| {
            *rest = rest.strip_prefix(&[tag])?;
            u32::try_from(decode_varint(rest).ok()?).ok()
        };
        let kind = field(&mut rest, TAGS[0])?.try_into().ok()?;
        let crc = field(&mut rest, TAGS[1])?;
        let is_empty = extent.end() - wide(rest.len()) == stated_end;
        let length = if is_empty { 0 } else { field(&mut rest, TAGS[2])? };
        let data = extent.end() - wide(rest.len());
        let end = data + u64::from(length);
        Some(Self { kind, crc, data, end, is_consistent: end == stated_end })
    }
}
