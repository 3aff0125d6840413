//! What happened in a run: faults, transitions, refusals F1 to F10, and more. A run that never
//! meets a case proves nothing about it: the tests print these counts and assert them.

use std::collections::BTreeMap;
use std::fmt;

/// Which table a case belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// Injected trouble.
    Fault,
    /// A change of the state.
    Transition,
    /// A fence (F1 to F10).
    Refusal,
    /// A change through which something had to go on being readable.
    Watched,
    /// Worth counting, not demanded.
    Note,
}

/// A table and the cases in it.
pub(crate) type Cases = (Kind, &'static [&'static str]);

/// Counts by case.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Coverage(BTreeMap<(Kind, &'static str), u64>);

impl Coverage {
    pub(super) fn hit(&mut self, kind: Kind, case: &'static str) {
        *self.0.entry((kind, case)).or_default() += 1;
    }

    /// How often the case occurred.
    #[must_use]
    pub fn count(&self, kind: Kind, case: &'static str) -> u64 {
        self.0.get(&(kind, case)).copied().unwrap_or(0)
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        for (key, count) in &other.0 {
            *self.0.entry(*key).or_default() += count;
        }
    }

    /// The demanded cases that never occurred.
    pub(super) fn missing(&self, listed: &[Cases]) -> Vec<&'static str> {
        let all = listed.iter().flat_map(|(kind, cases)| cases.iter().map(|case| (*kind, *case)));
        all.filter(|(kind, case)| self.count(*kind, case) == 0).map(|(_, case)| case).collect()
    }

    /// Cases counted under a name that no table lists: a typing error in the simulation.
    pub(super) fn unlisted(&self, listed: &[Cases]) -> Vec<&'static str> {
        let found = |kind: Kind, case: &str| {
            kind == Kind::Note
                || listed.iter().any(|(other, cases)| *other == kind && cases.contains(&case))
        };
        let unlisted = self.0.keys().filter(|(kind, case)| !found(*kind, case));
        unlisted.map(|(_, case)| *case).collect()
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for ((kind, case), count) in &self.0 {
            let kind = format!("{kind:?}").to_lowercase();
            writeln!(f, "{count:>9}  {kind:<10}  {case}")?;
        }
        Ok(())
    }
}
