//! Whether the compares of a transaction hold. Apply waits for them, so each key is visited once,
//! in however many of their ranges it lies.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::ops::Range;

use super::command::{Compare, Operand, Relation, Transaction};
use super::record::Entry;
use super::tables::{Keys, Present};

/// Version, creation, last change, lease and value.
const FIELDS: usize = 5;

/// What a key has in one field.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Measure<'a> {
    Number(i64),
    Bytes(&'a [u8]),
}

/// What the compares of ranges need to know of the keys. These are cut into stretches wherever a
/// range begins or ends, and a stretch is named by the position of its first key.
#[derive(Default)]
pub(super) struct Survey<'a> {
    /// By field and stretch: the least and the greatest.
    extremes: BTreeMap<(usize, usize), [Measure<'a>; 2]>,
    /// By field and what it must not be: the stretches in which it is.
    unwanted: BTreeMap<(usize, Measure<'a>), BTreeSet<usize>>,
}

impl<'a> Survey<'a> {
    pub(super) fn new(keys: &'a Keys, transaction: &'a Transaction) -> Self {
        let (mut survey, mut ranges, mut cuts) = (Self::default(), Vec::new(), BTreeSet::new());
        let compares = transaction.parts.iter().flat_map(|part| &part.compares);
        for compare in compares.filter(|compare| !compare.keys.is_one()) {
            let (positions, given) = (keys.positions(&compare.keys), given(&compare.with));
            if compare.relation == Relation::NotEqual {
                survey.unwanted.insert(given, BTreeSet::new());
            }
            cuts.extend([positions.start, positions.end]);
            ranges.push((given.0, positions));
        }
        for (start, end) in cuts.iter().zip(cuts.iter().skip(1)) {
            let is_asked =
                |field: &usize| ranges.iter().any(|it| it.0 == *field && it.1.contains(start));
            survey.visit(keys, *start..*end, (0..FIELDS).filter(is_asked));
        }
        survey
    }

    /// Whether it holds for every key that it means. One that is not there has 0 for every number;
    /// it has no value, so that no compare of values holds.
    pub(super) fn holds(&self, keys: &Keys, compare: &Compare) -> bool {
        let (field, given) = given(&compare.with);
        let fits = |found: &Measure<'_>| match compare.relation {
            Relation::Equal => *found == given,
            Relation::NotEqual => *found != given,
            Relation::Greater => *found > given,
            Relation::Less => *found < given,
        };
        let of_none = !matches!(compare.with, Operand::Value(_)) && fits(&Measure::Number(0));
        if compare.keys.is_one() {
            return keys.get(&compare.keys.key).map_or(of_none, |it| fits(&measure(it, field)));
        }
        let Range { start, end } = keys.positions(&compare.keys);
        if start == end {
            of_none
        } else if compare.relation == Relation::NotEqual {
            self.unwanted
                .get(&(field, given))
                .is_none_or(|it| it.range(start..end).next().is_none())
        } else {
            self.extremes.range((field, start)..(field, end)).flat_map(|it| it.1).all(fits)
        }
    }

    fn visit(
        &mut self,
        keys: &'a Keys,
        stretch: Range<usize>,
        fields: impl Iterator<Item = usize>,
    ) {
        let (start, mut fields) = (stretch.start, Vec::from_iter(fields.map(|it| (it, None))));
        if fields.is_empty() {
            return;
        }
        for Present(_, entry) in keys.entries.range(stretch) {
            for (field, extremes) in &mut fields {
                let found = measure(entry, *field);
                let [least, most] = extremes.get_or_insert([found; 2]);
                (*least, *most) = (found.min(*least), found.max(*most));
                if let Some(stretches) = self.unwanted.get_mut(&(*field, found)) {
                    stretches.insert(start);
                }
            }
        }
        self.extremes.extend(fields.into_iter().filter_map(|it| Some(((it.0, start), it.1?))));
    }
}

fn given(operand: &Operand) -> (usize, Measure<'_>) {
    match operand {
        Operand::Version(number) => (0, Measure::Number(*number)),
        Operand::Created(number) => (1, Measure::Number(*number)),
        Operand::Modified(number) => (2, Measure::Number(*number)),
        Operand::Lease(number) => (3, Measure::Number(*number)),
        Operand::Value(value) => (4, Measure::Bytes(value)),
    }
}

fn measure(entry: &Entry, field: usize) -> Measure<'_> {
    let lease = entry.lease().map_or(0, |lease| lease.0);
    let numbers = [entry.version, entry.created.0, entry.modified.0, lease];
    numbers.get(field).copied().map_or(Measure::Bytes(&entry.value), Measure::Number)
}
