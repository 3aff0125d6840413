//! Snapshots: sections restored to a state. An input that begins with the head of a file goes
//! through a file and compression first; the others skip that, which is much faster.

use std::fs;
use std::path::Path;

use raft::SectionReader;
use raft::fuzz::seal;
use state::State;
use state::epoch::Timestamp;
use state::snapshot::{self, DigestMismatch, FOOT, Restore};

use crate::memory;
use crate::pieces::{self, Piece, RAW, front, length, piece};
use crate::samples::{ENVELOPE, MEMBERSHIP, RELEASED, SNAPSHOTS, STATES};

// Records of the file, by their own kinds. Without a foot it gets the one that fits.
const FILE_HEAD: u8 = 10;
const STORED: u8 = 11;
const FILE_FOOT: u8 = 12;
/// Kind and payload of a section. Without a foot the state gets the one that fits.
const SECTION: u8 = 0;

/// Compressed bytes may rightly stand for the largest section that the format allows.
const SECTION_BYTES_MAX: usize = 64 << 20;

pub(crate) fn run(input: &[u8], scratch: &Path) -> bool {
    if pieces::split(input).next().is_none_or(|first| first.kind != FILE_HEAD) {
        return restore(pieces::split(input).map(|piece| section(&piece))).is_some();
    }
    memory::allow(SECTION_BYTES_MAX);
    let path = scratch.join("snapshot");
    fs::write(&path, file(input)).unwrap();
    let Ok(mut opened) = raft::offline::open_snapshot(&path) else { return false };
    restore(std::iter::from_fn(|| opened.section().ok()?)).is_some()
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let (golden, released) = STATES.split_at(SNAPSHOTS.len());
    let states = golden.iter().chain(released.iter().rev().step_by(8));
    let mut seeds: Vec<_> = states.map(sections).collect();
    let head = piece(FILE_HEAD, &[b"\x01c\x01\x09\x01\x01\x00\x00", MEMBERSHIP, &[0; 32]]);
    let empty = sections(&State::new(0));
    let packed = pieces::split(&empty).flat_map(|one| piece(STORED, &[&compress(&one)]));
    seeds.push([head.clone(), packed.collect()].concat());
    seeds.push([head, empty].concat());
    let (most, foot) = RELEASED.snapshot.split_at(RELEASED.snapshot.len() - ENVELOPE);
    seeds.push([piece(FILE_HEAD | RAW, &[most]), piece(FILE_FOOT | RAW, &[foot])].concat());
    seeds
}

fn restore(sections: impl Iterator<Item = (u16, Vec<u8>)>) -> Option<()> {
    let mut restore = Restore::new();
    let mut has_foot = false;
    for (kind, bytes) in sections {
        restore.section(kind, &bytes).ok()?;
        has_foot |= kind == FOOT;
    }
    if !has_foot {
        restore.section(FOOT, &restore.fitting_foot()?).ok()?;
    }
    let state = restore.finish().ok()?;
    drop(state.due(Timestamp(u64::MAX), 16));
    snapshot::write::<DigestMismatch>(&state, &mut |_, _| Ok(())).ok()
}

fn section(piece: &Piece<'_>) -> (u16, Vec<u8>) {
    let sealed = piece.sealed(|bytes| {
        let (kind, payload) = front::<2>(bytes);
        [kind.to_vec(), state::fuzz::section(payload)].concat()
    });
    let (kind, bytes) = front(&sealed);
    (u16::from_le_bytes(kind), bytes.to_vec())
}

fn compress(piece: &Piece<'_>) -> Vec<u8> {
    let (kind, bytes) = section(piece);
    let packed = zstd::bulk::compress(&bytes, 1).unwrap();
    [kind.to_le_bytes().as_slice(), &length(bytes.len()), &packed].concat()
}

fn file(input: &[u8]) -> Vec<u8> {
    let (mut file, mut sections, mut raw_bytes) = (Vec::new(), 0_u64, 0_u64);
    for piece in pieces::split(input) {
        let record = match piece.kind {
            FILE_FOOT => return [file, piece.record(FILE_FOOT)].concat(),
            SECTION => seal(STORED, &compress(&piece)),
            kind => piece.record(kind),
        };
        if piece.kind != FILE_HEAD {
            let (size, _) = front(record.get(ENVELOPE + 2..).unwrap_or_default());
            sections += 1;
            raw_bytes += u64::from(u32::from_le_bytes(size));
        }
        file.extend(record);
    }
    let foot = (sections, raw_bytes, file.len(), crc32fast::hash(&file));
    let foot = bincode::encode_to_vec(foot, bincode::config::standard()).unwrap();
    [file, seal(FILE_FOOT, &foot)].concat()
}

/// A state as an input.
fn sections(state: &State) -> Vec<u8> {
    let mut input = Vec::new();
    let written = snapshot::write::<DigestMismatch>(state, &mut |kind, bytes| {
        if kind != FOOT {
            input.extend(piece(SECTION, &[&kind.to_le_bytes(), &bytes[ENVELOPE..]]));
        }
        Ok(())
    });
    written.map(|()| input).unwrap()
}
