//! Entries: record, proposal and batch of commands, decoded and applied to one of the sample
//! states. Events must be readable again, and the invariants must hold.

use std::path::Path;

use raft::fuzz::seal;
use state::command::{Command, Request};
use state::epoch::{Term, Timestamp};
use state::ids::Text;
use state::outcome::Outcome;
use state::{Context, State, codec, level};

use crate::pieces::{self, RAW, front, numbers, piece};
use crate::samples::{ENVELOPE, RELEASED, SNAPSHOTS, STATES, golden};

/// What stands before the following batches: 17 bytes of the entry, the rest of the proposal.
const HEAD: u8 = 0;
const BATCH: u8 = 1;
/// A whole entry.
const RECORD: u8 = 2;

const ENTRY_KIND: u8 = 1;
const PROPOSAL_KIND: u8 = 4;

/// The first byte chooses the state.
pub(crate) fn run(input: &[u8], _scratch: &Path) -> bool {
    let ([start], input) = front(input);
    let Some(before) = STATES.get(usize::from(start)) else { return false };
    let mut state = before.clone();
    let (mut entry, mut proposal) = front::<17>(&[]);
    let accepted = pieces::split(input).all(|piece| match piece.kind {
        HEAD => {
            (entry, proposal) = front(piece.bytes);
            true
        }
        BATCH => {
            let batch = piece.sealed(state::fuzz::batch);
            let proposal = seal(PROPOSAL_KIND, &[proposal, &batch].concat());
            apply(&mut state, seal(ENTRY_KIND, &[&entry, proposal.as_slice()].concat()))
        }
        RECORD => apply(&mut state, piece.record(ENTRY_KIND)),
        _ => false,
    });
    if state.revision() != before.revision() {
        assert_eq!(state::check(&state), []);
    }
    accepted
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let batch = |body: &[u8]| piece(BATCH, &[&body[ENVELOPE..]]);
    let command = Command::SetLevel { level: level::KNOWN };
    let raise = codec::encode_batch(&[Request { actor: Text::cut(""), retry: None, command }]);
    let commands = golden("command");
    let mut seeds = Vec::new();
    for (start, state) in (0..).zip(&STATES[..SNAPSHOTS.len()]) {
        let begin = begin(start, &Context { term: state.leader().term, now: state.now() });
        seeds.push([begin.clone(), piece(BATCH | RAW, &[&raise])].concat());
        seeds.push([begin.clone(), batch(&raise), batch(&commands[0])].concat());
        seeds.extend(commands.iter().map(|body| [begin.clone(), batch(body)].concat()));
    }
    for (start, (context, body)) in (0..=u8::MAX).skip(SNAPSHOTS.len()).zip(&RELEASED.entries) {
        seeds.push([begin(start, context), batch(body)].concat());
    }
    seeds
}

fn begin(start: u8, context: &Context) -> Vec<u8> {
    let (position, stamp) = (numbers(&[1, context.term.0]), numbers(&[context.now.0]));
    // One state has seeds with an attestation and a digest; in all they would be mere ballast.
    let attestation: &[u8] = if start == 3 { &[3; 57] } else { &[0] };
    [vec![start], piece(HEAD, &[&position, &[1], &stamp, attestation])].concat()
}

fn apply(state: &mut State, record: Vec<u8>) -> bool {
    let Some((meta, body)) = raft::fuzz::entry(&record.into()) else { return false };
    let Ok(batch) = codec::decode_batch(&body) else { return false };
    let context = Context { term: Term(meta.term), now: Timestamp(meta.stamp_ms) };
    for request in &batch {
        let outcome = state.apply(&context, request);
        drop(format!("{} {outcome}", request.command));
        if let Outcome::Accepted(receipt) = outcome {
            let read = codec::decode_record(&codec::encode_record(&receipt.record));
            assert_eq!(read.as_ref(), Ok(&*receipt.record));
        }
    }
    true
}
