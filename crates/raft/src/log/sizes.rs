//! How many bytes the newest entries take, in coarse steps: so that what is kept of a log can be
//! bounded by bytes, whatever an entry weighs.

use std::collections::VecDeque;

/// Bytes of entries in one step.
const STEP: u64 = 1 << 20;

/// Runs of consecutive entries, the newest last: where each begins, and its bytes.
#[derive(Default)]
pub(crate) struct Sizes {
    runs: VecDeque<(u64, u64)>,
}

impl Sizes {
    /// Counts an entry that was appended.
    pub(crate) fn push(&mut self, index: u64, bytes: usize) {
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        match self.runs.back_mut().filter(|(_, run)| *run < STEP) {
            Some((_, run)) => *run = run.saturating_add(bytes),
            None => self.runs.push_back((index, bytes)),
        }
    }

    /// Forgets the entries at `from` and behind it, as far as whole runs go.
    pub(crate) fn truncate(&mut self, from: u64) {
        while self.runs.back().is_some_and(|(first, _)| *first >= from) {
            self.runs.pop_back();
        }
    }

    /// Forgets the runs that end before `first`.
    pub(crate) fn forget(&mut self, first: u64) {
        while self.runs.get(1).is_some_and(|(next, _)| *next <= first) {
            self.runs.pop_front();
        }
    }

    /// Bytes of the runs that begin after this entry.
    pub(crate) fn after(&self, index: u64) -> u64 {
        self.runs.iter().rev().take_while(|(begin, _)| *begin > index).map(|(_, run)| run).sum()
    }

    /// The first of the newest entries that together take at most `bytes`, rounded to a run; `None`
    /// when all do.
    pub(crate) fn newest(&self, bytes: u64) -> Option<u64> {
        let mut kept = 0_u64;
        let mut first = None;
        for (begin, run) in self.runs.iter().rev() {
            kept = kept.saturating_add(*run);
            // The newest run stays, however large it is.
            if kept > bytes && first.is_some() {
                return first;
            }
            first = Some(*begin);
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_entries_are_found_by_their_bytes() {
        let mut sizes = Sizes::default();
        (0..100).for_each(|index| sizes.push(index, 512 << 10));
        assert_eq!(sizes.newest(100 << 20), None);
        assert_eq!(sizes.newest(10 << 20), Some(80));
        sizes.truncate(90);
        assert_eq!(sizes.newest(10 << 20), Some(70));
        sizes.forget(75);
        assert_eq!(sizes.newest(10 << 20), None);
        assert_eq!(sizes.newest(1 << 20), Some(88));
        assert_eq!(sizes.newest(1), Some(88));
    }
}
