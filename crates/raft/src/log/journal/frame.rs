//! A frame holds all that one sync makes durable. Its checksum covers its place, and a secret of
//! its file: no other bytes, old ones or those of a user, can be taken for a frame.

use bytes::{Buf, BufMut};

use crate::log::backend::LogError;

const MAGIC: [u8; 4] = *b"QJF1";
/// Bytes in front of the writes: magic 4, checksum 4, length 4, unused 4, segment 8, place 8.
const HEAD: usize = 32;
const CHECKED_FROM: usize = 8;
/// Frames begin at multiples of this, so that a search for the next one is quick.
pub(super) const ALIGN: usize = 8;
/// A sync writes every page that its frame touches, whole.
const PAGE: u64 = 4096;
/// So padding takes at most an eighth of a file.
const PADDING_MAX: usize = 512;

const ENTRY: u8 = 1;
const TRUNCATE: u8 = 2;
const COMMITTED: u8 = 3;

/// What a frame belongs to, where it stands, and what only its file knows.
#[derive(Clone, Copy)]
pub(super) struct FrameId {
    pub(super) segment: u64,
    pub(super) at: u64,
    pub(super) secret: [u8; 16],
}

/// One write.
pub(super) enum Write<'a> {
    /// An entry: its index, and where its record begins within the frame.
    Entry {
        index: u64,
        at: usize,
        record: &'a [u8],
    },
    Truncate {
        from: u64,
    },
    Committed {
        record: &'a [u8],
    },
}

/// A frame that is being filled.
#[derive(Default)]
pub(super) struct Frame {
    bytes: Vec<u8>,
}

impl Frame {
    pub(super) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Appends an entry; returns where its record begins.
    pub(super) fn entry(&mut self, index: u64, record: &[u8]) -> usize {
        self.tag(ENTRY);
        self.bytes.put_u64_le(index);
        self.record(record)
    }

    pub(super) fn truncate(&mut self, from: u64) {
        self.tag(TRUNCATE);
        self.bytes.put_u64_le(from);
    }

    pub(super) fn committed(&mut self, record: &[u8]) {
        self.tag(COMMITTED);
        self.record(record);
    }

    /// The record that begins there; empty when there is none.
    pub(super) fn slice(&self, at: usize, length: usize) -> &[u8] {
        self.bytes.get(at..at.saturating_add(length)).unwrap_or_default()
    }

    /// Fills the head: the bytes to write at that place.
    pub(super) fn seal(mut self, id: &FrameId) -> Vec<u8> {
        self.bytes.resize(padded(id.at, self.bytes.len()), 0);
        let length = u32::try_from(self.bytes.len()).unwrap_or(u32::MAX);
        let mut head = Vec::with_capacity(HEAD);
        head.put_slice(&MAGIC);
        head.put_u32_le(0);
        head.put_u32_le(length);
        head.put_u32_le(0);
        head.put_u64_le(id.segment);
        head.put_u64_le(id.at);
        if let Some(room) = self.bytes.get_mut(..HEAD) {
            room.copy_from_slice(&head);
        }
        let sum = checksum(id, &self.bytes).to_le_bytes();
        if let Some(room) = self.bytes.get_mut(MAGIC.len()..CHECKED_FROM) {
            room.copy_from_slice(&sum);
        }
        self.bytes
    }

    fn tag(&mut self, tag: u8) {
        if self.bytes.is_empty() {
            self.bytes.resize(HEAD, 0);
        }
        self.bytes.put_u8(tag);
    }

    fn record(&mut self, record: &[u8]) -> usize {
        self.bytes.put_u32_le(u32::try_from(record.len()).unwrap_or(u32::MAX));
        self.bytes.put_slice(record);
        self.bytes.len().saturating_sub(record.len())
    }
}

/// The length of a frame at that place. It takes the rest of its page if another frame like it
/// would not fit there, so that the next sync writes one page and not two.
fn padded(at: u64, bytes: usize) -> usize {
    let bytes = bytes.next_multiple_of(ALIGN);
    let end = at.saturating_add(u64::try_from(bytes).unwrap_or(u64::MAX));
    let rest = usize::try_from((PAGE - end % PAGE) % PAGE).unwrap_or(0);
    bytes.saturating_add(if rest < bytes.min(PADDING_MAX) { rest } else { 0 })
}

fn checksum(id: &FrameId, frame: &[u8]) -> u32 {
    let mut sum = crc32fast::Hasher::new();
    sum.update(&id.secret);
    sum.update(frame.get(CHECKED_FROM..).unwrap_or_default());
    sum.finalize()
}

/// The frame at the beginning of `bytes`; `None` when there is none, or it is not whole.
pub(super) fn read<'a>(bytes: &'a [u8], id: &FrameId) -> Option<&'a [u8]> {
    let mut head = bytes.get(..HEAD)?;
    if head.get(..MAGIC.len())? != MAGIC {
        return None;
    }
    head.advance(MAGIC.len());
    let sum = head.get_u32_le();
    let length = usize::try_from(head.get_u32_le()).ok()?;
    head.advance(4);
    if head.get_u64_le() != id.segment || head.get_u64_le() != id.at || length < HEAD {
        return None;
    }
    let frame = bytes.get(..length)?;
    (checksum(id, frame) == sum).then_some(frame)
}

/// Visits the writes of a whole frame in their order.
pub(super) fn visit<'a>(frame: &'a [u8], mut visit: impl FnMut(Write<'a>)) -> Result<(), LogError> {
    let mut rest = frame.get(HEAD..).unwrap_or_default();
    while rest.first().is_some_and(|tag| *tag != 0) {
        let read = next(frame.len(), &mut rest).ok_or_else(|| {
            LogError::Damaged("a write that this version does not know; is it newer?".into())
        })?;
        visit(read);
    }
    Ok(())
}

fn next<'a>(length: usize, rest: &mut &'a [u8]) -> Option<Write<'a>> {
    Some(match rest.try_get_u8().ok()? {
        ENTRY => {
            let index = rest.try_get_u64_le().ok()?;
            let record = record(rest)?;
            let at = length.checked_sub(rest.len())?.checked_sub(record.len())?;
            Write::Entry { index, at, record }
        }
        TRUNCATE => Write::Truncate { from: rest.try_get_u64_le().ok()? },
        COMMITTED => Write::Committed { record: record(rest)? },
        _ => return None,
    })
}

fn record<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(rest.try_get_u32_le().ok()?).ok()?;
    let (record, after) = rest.split_at_checked(length)?;
    *rest = after;
    Some(record)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sync_of_a_small_frame_writes_one_page() {
        for record_bytes in 0..=PADDING_MAX - 2 * HEAD {
            let mut id = FrameId { segment: 1, at: PAGE, secret: [7; 16] };
            for index in 0..100 {
                let mut frame = Frame::default();
                frame.entry(index, &vec![1; record_bytes]);
                let sealed = frame.seal(&id);
                let mut writes = 0;
                visit(read(&sealed, &id).unwrap(), |_| writes += 1).unwrap();
                let end = id.at + u64::try_from(sealed.len()).unwrap();
                assert_eq!((writes, id.at / PAGE), (1, (end - 1) / PAGE), "{record_bytes}");
                id.at = end;
            }
            let unpadded = u64::try_from(100 * (record_bytes + 2 * HEAD)).unwrap();
            assert!(id.at - PAGE <= unpadded + unpadded / 7, "{record_bytes}");
        }
    }
}
