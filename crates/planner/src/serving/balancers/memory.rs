//! The balancer of the first generation: evens out the used part of memory of the nodes of a
//! replica. Shares are in millionths; nothing can fall below zero.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;

use state::Size;
use state::ids::{NodeId, SegmentId};

use super::params::Params;
use super::plan::{Shift, join as join_shifts};

const WHOLE: u128 = 1_000_000;

/// Memory of one node, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Memory {
    /// Which node.
    pub node: NodeId,
    /// All of it; 0: not known, so nothing fits.
    pub total: u64,
    /// What is used.
    pub used: u64,
}

impl Memory {
    /// The used share in millionths; a node without memory is full.
    #[must_use]
    pub fn share(&self) -> u64 {
        share(self.used, self.total)
    }

    fn with(&self, bytes: u64) -> u64 {
        share(self.used.saturating_add(bytes), self.total)
    }

    fn without(&self, bytes: u64) -> u64 {
        share(self.used.saturating_sub(bytes), self.total)
    }
}

fn share(used: u64, total: u64) -> u64 {
    let part = u128::from(used).saturating_mul(WHOLE);
    let share = part.checked_div(u128::from(total)).unwrap_or(WHOLE);
    u64::try_from(share).unwrap_or(u64::MAX)
}

/// No node has the memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("no node can take {} without being overloaded", Size(*bytes))]
pub struct NoMemory {
    /// Bytes of what found no node.
    pub bytes: u64,
}

/// A node with the segments of one collection that it holds, with their bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Load {
    /// The node's memory, with everything on it.
    pub memory: Memory,
    /// Segments that may move.
    pub segments: BTreeMap<SegmentId, u64>,
}

/// The segment that leaves the two nodes closest to each other; ties go to the smaller id. None:
/// no move would bring them closer.
///
/// # Errors
/// Nothing fits on the target.
pub fn choose(params: &Params, from: &Load, to: &Memory) -> Result<Option<SegmentId>, NoMemory> {
    let overloaded = u64::from(params.memory_overloaded);
    let before = from.memory.share().saturating_sub(to.share());
    let fitting: Vec<(SegmentId, u64)> = from
        .segments
        .iter()
        .map(|(segment, bytes)| (*segment, *bytes))
        .filter(|(_, bytes)| to.with(*bytes) < overloaded)
        .collect();
    if fitting.is_empty() {
        return Err(NoMemory { bytes: from.segments.values().min().copied().unwrap_or(0) });
    }
    let apart = |bytes| to.with(bytes).abs_diff(from.memory.without(bytes));
    let after = fitting.into_iter().map(|(segment, bytes)| (apart(bytes), segment));
    let closer = after.filter(|(apart, _)| *apart < before).min();
    Ok(closer.map(|(_, segment)| segment))
}

/// Moves segments from the fullest node to the emptiest while the fullest is overloaded or the two
/// differ by too much; at most `moves_max`, each segment once.
#[must_use]
pub fn even_out(params: &Params, mut nodes: Vec<Load>, moves_max: usize) -> Vec<Shift> {
    let overloaded = u64::from(params.memory_overloaded);
    let difference_max = u64::from(params.memory_difference);
    let mut shifts = Vec::new();
    for _ in 0..moves_max {
        nodes.sort_by_key(|load| (load.memory.share(), load.memory.node));
        let Some((to, others)) = nodes.split_first_mut() else { break };
        let fullest = |load: &&mut Load| (load.memory.share(), Reverse(load.memory.node));
        let Some(from) = others.iter_mut().max_by_key(fullest) else { break };
        let (high, low) = (from.memory.share(), to.memory.share());
        if high <= overloaded && high.saturating_sub(low) <= difference_max {
            break;
        }
        let Ok(Some(segment)) = choose(params, from, &to.memory) else { break };
        let bytes = from.segments.remove(&segment).unwrap_or(0);
        from.memory.used = from.memory.used.saturating_sub(bytes);
        to.memory.used = to.memory.used.saturating_add(bytes);
        to.segments.insert(segment, bytes);
        let shift = Shift { segment, from: from.memory.node, to: to.memory.node };
        join_shifts(&mut shifts, shift);
    }
    shifts
}
