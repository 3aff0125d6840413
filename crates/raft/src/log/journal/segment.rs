//! One file of a journal: a head, then frames one after the other, then zeros. A file grows by
//! whole blocks of zeros, so that most syncs need not make a new length durable as well.

use std::io;
use std::num::NonZeroU64;
use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::files::{Blocks, Folder};
use super::frame::{self, ALIGN, FrameId};
use crate::log::backend::LogError;
use crate::log::record::{HEADER, Kind, decode_small, encode_small, head};
use crate::log::trace::Trace;

/// Frames begin here: a torn write of the first one cannot hurt the head.
const FRAMES: u64 = 4096;
const HEAD_MAX: usize = 512;
const GROW: u64 = 256 << 10;
/// Behind frames this large, zeros would double what is written and spare few syncs.
const LARGE_FRAME: u64 = GROW / 8;
/// Recent entries are read from the log's own cache. Evicted pages serve the next writes, and are
/// cheaper than pages that a virtual machine has not touched lately.
const EVICT_EVERY: u64 = 1 << 20;
const SUFFIX: &str = ".journal";

/// What a file says of itself, written once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Head {
    number: u64,
    /// In the checksum of every frame: users cannot make bytes that look like one.
    secret: [u8; 16],
    /// Where the file before this one ends: what is missing there is noticed.
    previous_end: u64,
    /// The committed position so far, as a record: the files that said so may be given back.
    committed: Option<Vec<u8>>,
}

/// An open file.
pub(super) struct Segment {
    pub(super) file: Arc<dyn Blocks>,
    head: Head,
    /// Where the next frame goes.
    pub(super) end: u64,
    /// The last frame, if any: where it begins.
    last: Option<u64>,
    length: u64,
    /// A write at `end` that a crash cut short, in bytes.
    pub(super) torn: Option<u64>,
    /// Of the last frame, or else of the head.
    pub(super) trace: Trace,
}

/// What a file holds behind its head.
pub(super) struct Contents {
    pub(super) bytes: Vec<u8>,
    pub(super) pieces: Vec<Piece>,
}

/// Some bytes of a file.
pub(super) enum Piece {
    Frame(Range<usize>),
    /// A frame is only written once the one before it is durable: one that is whole behind these
    /// bytes proves that they are no torn write, and that acknowledged entries are gone.
    Damaged(Range<usize>),
}

/// The file's name for a number.
pub(super) fn name(number: u64) -> String {
    format!("{number:020}{SUFFIX}")
}

/// The numbers of the files in a folder, in order.
pub(super) fn numbers(folder: &dyn Folder) -> io::Result<Vec<u64>> {
    let number = |name: String| name.strip_suffix(SUFFIX)?.parse().ok();
    let mut numbers: Vec<u64> = folder.names()?.into_iter().filter_map(number).collect();
    numbers.sort_unstable();
    Ok(numbers)
}

impl Segment {
    /// Makes the file that follows one that ends there. It is durable when this returns.
    pub(super) fn create(
        folder: &dyn Folder,
        number: u64,
        previous_end: u64,
        committed: Option<Vec<u8>>,
    ) -> io::Result<Self> {
        let mut secret = [0_u8; 16];
        getrandom::fill(&mut secret).map_err(io::Error::other)?;
        let head = Head { number, secret, previous_end, committed };
        let file = folder.create(&name(number))?;
        let mut block = encode_small(Kind::SEGMENT, &head);
        block.resize(usize::try_from(FRAMES).unwrap_or(HEAD_MAX), 0);
        file.write(0, &block)?;
        file.sync()?;
        folder.sync()?;
        let trace = Trace::of(0, &block);
        Ok(Self { file, head, end: FRAMES, last: None, length: FRAMES, torn: None, trace })
    }

    /// Opens a file and finds its frames. `None` when it was never finished, so that nothing was
    /// ever written behind its head.
    pub(super) fn open(
        folder: &dyn Folder,
        number: u64,
    ) -> Result<Option<(Self, Contents)>, LogError> {
        let name = name(number);
        let file = folder.open(&name)?;
        let length = file.length()?;
        let mut bytes = vec![0_u8; usize::try_from(length).unwrap_or(usize::MAX)];
        file.read(0, &mut bytes)?;
        let frames = usize::try_from(FRAMES).unwrap_or(usize::MAX).min(bytes.len());
        let Some(head) = read_head(&bytes).filter(|head| head.number == number) else {
            if is_blank(bytes.get(frames..).unwrap_or_default()) {
                return Ok(None);
            }
            return Err(LogError::Damaged(format!("{name}: its head is not what was written")));
        };
        let trace = Trace::default();
        let mut segment = Self { file, head, end: FRAMES, last: None, length, torn: None, trace };
        let pieces = segment.find_frames(&bytes, frames);
        let end = usize::try_from(segment.end).unwrap_or(usize::MAX);
        segment.trace = Trace::of(0, bytes.get(..end).unwrap_or_default());
        Ok(Some((segment, Contents { bytes, pieces })))
    }

    fn find_frames(&mut self, bytes: &[u8], mut at: usize) -> Vec<Piece> {
        let from = |at: usize| bytes.get(at..).unwrap_or_default();
        let wide = |at: usize| u64::try_from(at).unwrap_or(u64::MAX);
        let mut pieces = Vec::new();
        loop {
            if let Some(frame) = frame::read(from(at), &self.id(at)) {
                let end = at.saturating_add(frame.len());
                pieces.push(Piece::Frame(at..end));
                (self.last, self.end) = (Some(wide(at)), wide(end));
                at = end;
                continue;
            }
            if is_blank(from(at)) {
                return pieces;
            }
            let mut places = (at..bytes.len()).step_by(ALIGN);
            let Some(later) = places.find(|at| frame::read(from(*at), &self.id(*at)).is_some())
            else {
                self.torn = Some(wide(from(at).len()));
                return pieces;
            };
            pieces.push(Piece::Damaged(at..later));
            at = later;
        }
    }

    fn id(&self, at: usize) -> FrameId {
        let at = u64::try_from(at).unwrap_or(u64::MAX);
        FrameId { segment: self.head.number, at, secret: self.head.secret }
    }

    /// The committed position when this file was made.
    pub(super) fn committed(&self) -> Option<&[u8]> {
        self.head.committed.as_deref()
    }

    pub(super) fn number(&self) -> u64 {
        self.head.number
    }

    /// Fails when the file before this one ends elsewhere than it did.
    pub(super) fn follows(&self, previous: &Self) -> Result<(), LogError> {
        let name = name(previous.number());
        if self.number() != previous.number().saturating_add(1) {
            return Err(LogError::Damaged(format!("the file after {name} is missing")));
        }
        if self.head.previous_end != previous.end || previous.torn.is_some() {
            return Err(LogError::Damaged(format!(
                "{name}: it is whole up to byte {}, and was written up to {}",
                previous.end, self.head.previous_end
            )));
        }
        Ok(())
    }

    /// True when there was no room for this file after all, and the one before it grew on.
    pub(super) fn was_given_up(&self, previous: &Self) -> bool {
        self.last.is_none()
            && self.head.previous_end <= previous.end
            && (self.head.previous_end < previous.end || previous.torn.is_some())
    }

    /// What the next frame belongs to.
    pub(super) fn next(&self) -> FrameId {
        FrameId { segment: self.head.number, at: self.end, secret: self.head.secret }
    }

    /// Writes a frame at the end and makes it durable. When there is no room for it, nothing has
    /// changed, and the same may be tried again.
    pub(super) fn write(&mut self, frame: &[u8]) -> io::Result<()> {
        let bytes = u64::try_from(frame.len()).unwrap_or(u64::MAX);
        let end = self.end.saturating_add(bytes);
        self.file.write(self.end, frame)?;
        if end > self.length {
            let length = if bytes < LARGE_FRAME { end.next_multiple_of(GROW) } else { end };
            let zeros = usize::try_from(length - end).unwrap_or(usize::MAX);
            self.file.write_zeros(end, zeros)?;
            self.length = length;
        }
        self.file.sync()?;
        if let Some(bytes) =
            NonZeroU64::new(end - end % EVICT_EVERY).filter(|bytes| bytes.get() > self.end)
        {
            self.file.evict(bytes);
        }
        self.trace = Trace::of(self.end, frame);
        self.last = Some(self.end);
        self.end = end;
        Ok(())
    }

    /// Writes the last frame again and cuts off what a crash left behind it. After a sync that
    /// failed, the system may show bytes that are on no disk; every frame but the last is known to
    /// be there, or the last would not have been written.
    pub(super) fn renew(&mut self) -> io::Result<()> {
        if self.torn.take().is_some() {
            self.file.set_length(self.end)?;
            self.length = self.end;
        }
        if let Some(last) = self.last {
            let length = usize::try_from(self.end - last).unwrap_or(usize::MAX);
            let mut frame = vec![0_u8; length];
            self.file.read(last, &mut frame)?;
            self.file.write(last, &frame)?;
        }
        self.file.sync()
    }

    pub(super) fn length(&self) -> u64 {
        self.length
    }
}

fn read_head(bytes: &[u8]) -> Option<Head> {
    let found = head(Kind::SEGMENT, HEAD_MAX, bytes).ok()?;
    decode_small(Kind::SEGMENT, bytes.get(..HEADER.saturating_add(found.length))?).ok()
}

fn is_blank(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == 0)
}
