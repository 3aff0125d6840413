//! The log and the small files of a data directory, read as a start does: files and frames of the
//! journal, records, the high-water mark, verdicts and FORMAT.

use std::fs;
use std::path::Path;

use raft::fuzz::Beside;

use crate::pieces::{self, Piece, RAW, front, length, numbers, piece};
use crate::samples::{MEMBERSHIP, RELEASED};

// Records, by their own kinds. Entries and committed positions wait for the next frame.
const ENTRY: u8 = 1;
const VOTE: u8 = 2;
const POSITION: u8 = 3;
const MARK: u8 = 5;
const VERDICT: u8 = 6;
const SEGMENT: u8 = 7;
/// Ends a frame, with these bytes as its last writes.
const FRAME: u8 = 8;
const PURGED: u8 = 9;
const SNAPSHOT: u8 = 10;
const FORMAT: u8 = 11;

/// Of the head of a journal file, and of a slot of the mark.
const BLOCK: usize = 4096;
const FRAME_HEAD: usize = 32;

pub(crate) fn run(input: &[u8], scratch: &Path) -> bool {
    let (mut journal, mut beside) = (Journal::default(), Beside::default());
    let (mut marks, mut verdicts, mut format) = (Vec::new(), Vec::new(), Vec::new());
    for piece in pieces::split(input) {
        match piece.kind {
            VOTE => beside.vote = Some(piece.record(VOTE)),
            PURGED => beside.purged = Some(piece.record(POSITION)),
            SNAPSHOT => beside.snapshot = Some(piece.record(POSITION)),
            VERDICT => verdicts.extend(piece.record(VERDICT)),
            FORMAT => format = piece.sealed(with_checksum),
            MARK => {
                marks.resize(marks.len().next_multiple_of(BLOCK), 0);
                marks.extend(piece.record(MARK));
            }
            _ => journal.add(&piece),
        }
    }
    for (name, bytes) in [("high-water", marks), ("verdicts", verdicts), ("FORMAT", format)] {
        if !bytes.is_empty() {
            fs::write(scratch.join(name), bytes).unwrap();
        }
    }
    for (number, bytes) in (1..).zip(journal.files) {
        fs::write(scratch.join(format!("{number:020}.journal")), bytes).unwrap();
    }
    raft::fuzz::small_files(scratch) && raft::fuzz::log(scratch, &beside)
}

/// The mark names the last entry, so a seed is refused when its frames are not those of a journal.
pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let one = [
        piece(VOTE, &[&[1, 1, 1]]),
        piece(MARK, &[&[1, 1, 2, 1, 1, 1, 1, 1]]),
        piece(SEGMENT, &[&[1], &[7; 16], &[0, 0]]),
        piece(ENTRY, &[&numbers(&[0, 0]), &[2], MEMBERSHIP]),
        piece(FRAME, &[]),
        piece(ENTRY, &[&numbers(&[1, 1]), &[0]]),
        piece(ENTRY, &[&numbers(&[2, 1]), b"\x01body"]),
        piece(POSITION, &[&[1, 1]]),
        piece(FRAME, &[&[2], &numbers(&[3])]),
    ]
    .concat();
    let mut journal = Journal::default();
    pieces::split(&one).for_each(|piece| journal.add(&piece));
    let end = bincode::encode_to_vec(journal.files[0].len(), bincode::config::standard()).unwrap();
    let second = [
        piece(SEGMENT, &[&[2], &[8; 16], &end, &[0]]),
        piece(ENTRY | RAW, &[&raft::fuzz::seal(ENTRY, &[numbers(&[3, 1]), vec![0]].concat())]),
        piece(FRAME, &[]),
        piece(MARK, &[&[2, 1, 3, 1, 0]]),
    ];
    vec![
        [one.clone(), second.concat()].concat(),
        [one.clone(), piece(PURGED, &[&[1, 1]]), piece(SNAPSHOT, &[&[2, 1]])].concat(),
        [one, piece(FRAME | RAW, &[b"QJF1 torn"])].concat(),
        piece(VERDICT, &[&[2, 1, 1, 3], &[9; 32]]),
        piece(FORMAT, &[b"quorate data directory\nformat 2\nmember 1\ncluster none\n"]),
        piece(FORMAT | RAW, &[&RELEASED.format]),
    ]
}

/// Writes what the real one never would.
#[derive(Default)]
struct Journal {
    files: Vec<Vec<u8>>,
    secret: [u8; 16],
    writes: Vec<u8>,
}

impl Journal {
    fn add(&mut self, piece: &Piece<'_>) {
        match piece.kind {
            SEGMENT => {
                (self.secret, _) = front(front::<1>(piece.bytes).1);
                self.files.push(piece.record(SEGMENT));
            }
            // These two have the same numbers as writes of a frame.
            ENTRY | POSITION => {
                let record = piece.record(piece.kind);
                self.writes.push(piece.kind);
                if piece.kind == ENTRY {
                    self.writes.extend(front::<8>(front::<16>(&record).1).0);
                }
                self.writes.extend(length(record.len()));
                self.writes.extend(record);
            }
            FRAME => self.frame(piece),
            _ => {}
        }
    }

    fn frame(&mut self, piece: &Piece<'_>) {
        let number = self.files.len();
        let Some(file) = self.files.last_mut() else { return };
        file.resize(file.len().max(BLOCK), 0);
        let frame = piece.sealed(|last| {
            let mut writes = [&std::mem::take(&mut self.writes), last].concat();
            writes.resize(writes.len().next_multiple_of(8), 0);
            let head = [FRAME_HEAD + writes.len(), number, file.len()];
            let checked = [numbers(&head.map(|one| one.try_into().unwrap())), writes].concat();
            let sum = crc32fast::hash(&[&self.secret, checked.as_slice()].concat());
            [b"QJF1", &sum.to_le_bytes(), checked.as_slice()].concat()
        });
        file.extend(frame);
    }
}

fn with_checksum(text: &[u8]) -> Vec<u8> {
    [text, format!("checksum {:08x}\n", crc32fast::hash(text)).as_bytes()].concat()
}
