//! The records of one file of etcd's log. A write that was torn by a crash was never acknowledged
//! and ends the log; anything else that does not fit is damage.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;
use std::sync::LazyLock;

use bytes::Bytes;
use prost::Message;
use prost::encoding::decode_varint;

use super::messages::Record;
use crate::error::Cause;
use crate::wide;

/// The first record of a file, with the checksum at which the file before ended.
pub(crate) const CARRIED_CRC: i64 = 4;
/// etcd fills a new file with so many zeros; only a write beyond them makes it grow.
const ALLOCATED_BYTES: u64 = 64_000_000;
const SECTOR_BYTES: u64 = 512;
/// Kind, checksum and the length of the data take no more.
const RECORD_HEAD: usize = 16;
static ZEROS: [u8; 1 << 16] = [0; _];

pub(super) struct Frames {
    reader: BufReader<File>,
    length: u64,
    offset: u64,
    is_last: bool,
    /// None before the first record of the first file.
    pub(super) crc: Option<u32>,
}

impl Frames {
    pub(super) fn open(path: &Path, crc: Option<u32>, is_last: bool) -> io::Result<Self> {
        let file = File::open(path)?;
        let length = file.metadata()?.len();
        let reader = BufReader::with_capacity(ZEROS.len(), file);
        Ok(Self { reader, length, offset: 0, is_last, crc })
    }

    pub(super) fn next(&mut self) -> Result<Option<Record>, Cause> {
        let start = self.offset;
        let end_if = |is_end: bool, what: &str| match is_end && start > 0 {
            true => Ok(None),
            false => Err(Cause::LogDamaged(format!("{what} at byte {start}"))),
        };
        let Some(head) = self.take(8)?.first_chunk().copied().map(u64::from_le_bytes) else {
            return end_if(start == self.length, "it is cut short");
        };
        if head == 0 {
            return end_if(self.only_zeros_follow()?, "a hole");
        }
        let length = head & (u64::MAX >> 8);
        let padded = length.next_multiple_of(8);
        let frame = self.take(padded)?;
        if wide(frame.len()) < padded {
            let was_growing = self.is_last && self.length >= ALLOCATED_BYTES;
            return end_if(was_growing && begins_record(&frame, length), "it is cut short");
        }
        let body = frame.slice(..usize::try_from(length).map_err(io::Error::other)?);
        if let Some(record) = Record::decode(body).ok().filter(|record| self.is_sound(record)) {
            self.crc = Some(record.crc);
            return Ok(Some(record));
        }
        let unwritten = wide(frame.len() - written(&frame));
        let in_last_sector = ((self.offset - 1) % SECTOR_BYTES + 1).min(padded);
        let is_torn = self.is_last && unwritten >= in_last_sector && begins_record(&frame, length);
        end_if(is_torn && self.only_zeros_follow()?, "a wrong checksum")
    }

    fn is_sound(&self, record: &Record) -> bool {
        let follows = |before| crc(before, &record.data) == record.crc;
        self.crc.map_or(record.kind == CARRIED_CRC, follows)
    }

    /// Fewer at the end of the file.
    fn take(&mut self, bytes: u64) -> io::Result<Bytes> {
        let mut taken = Vec::new();
        self.offset += wide(self.reader.by_ref().take(bytes).read_to_end(&mut taken)?);
        Ok(taken.into())
    }

    fn only_zeros_follow(&mut self) -> io::Result<bool> {
        while !self.reader.fill_buf()?.is_empty() {
            if !ZEROS.starts_with(self.reader.buffer()) {
                return Ok(false);
            }
            self.reader.consume(self.reader.buffer().len());
        }
        Ok(true)
    }
}

fn written(frame: &[u8]) -> usize {
    frame.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)
}

/// Whether the record itself states the length of its frame. A damaged length can reach over
/// acknowledged records into the zeros behind them, and would look like a torn write.
fn begins_record(frame: &[u8], length: u64) -> bool {
    let mut rest = frame;
    let [.., data_bytes] = [(); 6].map(|()| decode_varint(&mut rest).unwrap_or(0));
    written(frame) <= RECORD_HEAD
        || data_bytes.checked_add(wide(frame.len() - rest.len())) == Some(length)
}

/// CRC-32C, continued from `before`.
pub(crate) fn crc(before: u32, bytes: &[u8]) -> u32 {
    static TABLE: LazyLock<Vec<u32>> = LazyLock::new(|| {
        let shift = |sum: u32, _| (sum >> 1) ^ ((sum & 1) * 0x82F6_3B78);
        (0..256).map(|byte| (0..8).fold(byte, shift)).collect()
    });
    let table = TABLE.as_slice();
    let step = |sum: u32, byte: &u8| table[usize::from(sum.to_le_bytes()[0] ^ byte)] ^ (sum >> 8);
    !bytes.iter().fold(!before, step)
}
