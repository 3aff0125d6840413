//! How records stand in an event file, and how to find those that are whole when others are not.
//! Files are opened, kept and deleted by `history_files`.

use state::codec;

/// How the records of a file stand one after the other. New files are written with
/// [`Framing::Checked`]; the other is that of the first release.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Framing {
    /// Length, log index, record.
    Bare,
    /// The same with a checksum over length and index between them and the record.
    Checked,
}

const BARE_BYTES: usize = 12;

impl Framing {
    const fn head_bytes(self) -> usize {
        match self {
            Self::Bare => BARE_BYTES,
            Self::Checked => BARE_BYTES + 4,
        }
    }

    /// The record at the beginning of `bytes` with its log index, if there is a whole one, and how
    /// many bytes it takes.
    fn take(self, bytes: &[u8]) -> Option<((u64, &[u8]), usize)> {
        let (head, rest) = bytes.split_at_checked(self.head_bytes())?;
        let (length, _) = head.split_first_chunk::<4>()?;
        let body = rest.get(..usize::try_from(u32::from_le_bytes(*length)).ok()?)?;
        let (placed, check) = head.split_at_checked(BARE_BYTES)?;
        let is_sound = self == Self::Bare || check == crc32fast::hash(placed).to_le_bytes();
        if !is_sound || !codec::is_record(body) {
            return None;
        }
        let (_, index) = placed.split_last_chunk::<8>()?;
        Some(((u64::from_le_bytes(*index), body), head.len().saturating_add(body.len())))
    }
}

/// What stands before a record in a new file; none: it is too long to be kept.
pub(super) fn head(index: u64, body: &[u8]) -> Option<Vec<u8>> {
    let mut head = u32::try_from(body.len()).ok()?.to_le_bytes().to_vec();
    head.extend(index.to_le_bytes());
    head.extend(crc32fast::hash(&head).to_le_bytes());
    Some(head)
}

/// The whole records in the bytes of a file, with their offsets and log indexes. What is damaged is
/// passed over: the next whole record is found wherever it begins.
pub(super) fn whole(framing: Framing, bytes: &[u8]) -> impl Iterator<Item = (usize, u64, &[u8])> {
    let mut rest = bytes;
    std::iter::from_fn(move || {
        loop {
            if let Some(((index, body), taken)) = framing.take(rest) {
                let offset = bytes.len() - rest.len();
                rest = rest.get(taken..)?;
                return Some((offset, index, body));
            }
            rest = rest.get(1..)?;
        }
    })
}
