//! The good beginning of a stopped member's history: its newest whole snapshot, then its entries up
//! to the first hole, damage or wrong witness. What lies behind that is counted, and never applied.

use std::path::Path;

use super::{LogBody, LogEntry, LogReport, damaged};
use crate::error::{Fault, OfflineError};
use crate::log::record::Position;
use crate::log::rules;
use crate::machine::{EntryMeta, RestoreError};
use crate::snapshot::past::Replay;

/// How far a state could be made of a directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Beginning {
    /// Index of the last entry in it; none when not even the first is left.
    pub index: Option<u64>,
    /// Term of that entry.
    pub term: u64,
    /// Later entries that the member is known to have had.
    pub entries_lost: u64,
    /// Those of them that can still be read, behind the damage.
    pub entries_behind: u64,
    /// Entries in it of which the member had not heard that they were committed.
    pub entries_unconfirmed: u64,
    /// One line for each damage; none: the directory is sound.
    pub damage: Vec<String>,
    /// Whether the member would start on it.
    pub can_start: bool,
}

/// Brings a state from `new` as far as it wants to and the directory allows. The end of the log
/// counts as well: it may have been acknowledged before this member heard that it was committed.
///
/// # Errors
/// When a whole entry is not understood, the state does not fit into memory, or all that is left
/// is later than the state wants.
pub fn replay<R: Replay>(
    dir: &Path,
    log: &LogReport,
    new: impl Fn() -> R,
) -> Result<(R, Beginning), OfflineError> {
    let too_large = |why: String| OfflineError::Refused(format!("{}: {why}", dir.display()));
    let not_understood = |fault: Fault| match fault {
        Fault::Memory(why) => too_large(why),
        other => damaged(dir, other.to_string()),
    };
    let mut passed_over = log.damaged_snapshots.clone();
    let Base { mut past, at: base, is_older } =
        base(log, &new, &mut passed_over).map_err(too_large)?;
    let mut damage = log.damage.clone();
    let is_left_over = log.entries.iter().any(|entry| rules::is_replaced(entry.position(), base));
    let later = log.entries_from(base.map_or(0, |base| base.index.saturating_add(1)));
    let later = if is_left_over { &[] } else { later };
    let mut good = unbroken(base, later, &mut damage);
    if let Some((attested, detail)) = apply(&mut past, good, log).map_err(not_understood)? {
        damage.push(detail);
        good = attested;
        past = self::base(log, &new, &mut Vec::new()).map_err(too_large)?.past;
        apply(&mut past, good, log).map_err(not_understood)?;
    }
    if is_older && past.witness().is_some() {
        let why = "neither a whole snapshot nor the log reaches back so far";
        return Err(OfflineError::Refused(format!("{}: {why}", dir.display())));
    }
    let mut known = vec![log.newest_snapshot, log.purged()];
    if !is_left_over {
        known.extend([log.high_water(), log.committed(), later.last().map(|last| last.index)]);
        damage.extend(broken_rules(log, base).filter(|_| !is_older));
    }
    let end = good.last().map(LogEntry::position).or(base);
    let count = |index: Option<u64>| index.map_or(0, |index| index.saturating_add(1));
    let (index, had) = (end.map(|end| end.index), known.into_iter().flatten().max());
    let wide = |count: usize| u64::try_from(count).unwrap_or(u64::MAX);
    let beginning = Beginning {
        index,
        term: end.map_or(0, |end| end.term),
        entries_lost: count(had).saturating_sub(count(index)),
        entries_behind: wide(later.len().saturating_sub(good.len())),
        entries_unconfirmed: wide(good.iter().filter(|entry| !entry.is_confirmed).count()),
        can_start: damage.is_empty(),
        damage: [passed_over, damage].concat(),
    };
    Ok((past, beginning))
}

impl Beginning {
    /// Fails when there is no state to found a group with.
    ///
    /// # Errors
    /// They say whether the directory is empty or damaged.
    pub fn require_state(&self, dir: &Path) -> Result<(), OfflineError> {
        match self.index {
            Some(_) => Ok(()),
            None if self.damage.is_empty() => {
                Err(OfflineError::Refused(format!("{} holds no data", dir.display())))
            }
            None => {
                let found = self.damage.join("; ");
                Err(damaged(
                    dir,
                    format!("neither a snapshot nor the first entry is left: {found}"),
                ))
            }
        }
    }
}

/// What entries are applied to.
struct Base<R> {
    past: R,
    /// The snapshot that it is from; none: it is empty.
    at: Option<Position>,
    /// A newer snapshot is later than it wants.
    is_older: bool,
}

/// The error: a snapshot does not fit into memory. That is no damage, and no reason to go back.
fn base<R: Replay>(
    log: &LogReport,
    new: &impl Fn() -> R,
    damage: &mut Vec<String>,
) -> Result<Base<R>, String> {
    let mut is_older = false;
    for file in &log.snapshots {
        let mut past = new();
        let detail = match file.sections().and_then(|mut sections| past.restore(&mut sections)) {
            Ok(true) if past.witness().is_some_and(|witness| witness != file.head.witness) => {
                String::from("its state has another witness than its head")
            }
            Ok(true) => {
                let at = Some(Position { index: file.info.index, term: file.info.term });
                return Ok(Base { past, at, is_older });
            }
            Ok(false) => {
                is_older = true;
                continue;
            }
            Err(RestoreError::Memory(why)) => return Err(why),
            Err(error) => error.to_string(),
        };
        damage.push(format!("{}: {detail}", file.info.path.display()));
    }
    Ok(Base { past: new(), at: None, is_older })
}

/// As many of these entries as surely follow `base` and each other.
fn unbroken<'a>(
    base: Option<Position>,
    entries: &'a [LogEntry],
    damage: &mut Vec<String>,
) -> &'a [LogEntry] {
    let mut last: Option<&LogEntry> = None;
    for (count, entry) in entries.iter().enumerate() {
        let follows = rules::follows(last.map(LogEntry::position).or(base), entry.position());
        if let Err(detail) = follows.and_then(|()| last.map_or(Ok(()), |last| joins(last, entry))) {
            damage.push(format!("the log: {detail}"));
            return entries.get(..count).unwrap_or_default();
        }
        last = Some(entry);
    }
    entries
}

/// Indexes that go on across a gap prove nothing:
/// 1. Entry 7 of term 1 is written, and never committed.
/// 2. The leader of term 2 replaces it. That write is damaged later.
/// 3. Its entry 8 is whole, and would be applied to a state that the group never had.
fn joins(last: &LogEntry, next: &LogEntry) -> Result<(), String> {
    if last.stretch == next.stretch || last.term == next.term || last.is_confirmed {
        return Ok(());
    }
    Err(format!("a write that is missing may have replaced entry {}", last.index))
}

/// Applies entries. If a leader has attested another witness than one on the way, returns those up
/// to the last witness that was right, and what is wrong.
fn apply<'a>(
    past: &mut impl Replay,
    entries: &'a [LogEntry],
    log: &LogReport,
) -> Result<Option<(&'a [LogEntry], String)>, Fault> {
    let first = entries.first().map_or(0, |entry| entry.index);
    // By the number of entries that were applied.
    let mut witnesses = Vec::with_capacity(entries.len());
    let mut right = 0;
    for &LogEntry { index, term, ref body, .. } in entries {
        let Some(witness) = past.witness() else { break };
        witnesses.push(witness);
        let LogBody::Proposal { stamp_ms, attested, body } = body else { continue };
        if let Some((of, theirs)) = attested.filter(|_| !log.excused.contains(&(index, term)))
            && let Some(count) = of.saturating_add(1).checked_sub(first)
            && let Ok(count) = usize::try_from(count)
            && let Some(ours) = witnesses.get(count)
        {
            if *ours != theirs {
                let detail = format!("the log: entry {index} attests another state at entry {of}");
                return Ok(Some((entries.get(..right).unwrap_or_default(), detail)));
            }
            right = right.max(count);
        }
        let body = body.read().map_err(|error| Fault::Log(error.to_string()))?;
        past.apply(&EntryMeta { index, term, stamp_ms: *stamp_ms }, &body)?;
    }
    Ok(None)
}

/// What else a start would refuse.
fn broken_rules(log: &LogReport, snapshot: Option<Position>) -> impl Iterator<Item = String> {
    let (notes, kept) = (&log.notes, log.kept());
    let mut last = notes.purged;
    // Later holes are named where the beginning ends.
    let mut covered = kept.iter().filter(|entry| Some(entry.index) <= snapshot.map(|at| at.index));
    let checks = [
        notes.check_beginning(snapshot),
        covered.try_for_each(|it| rules::follows(last.replace(it.position()), it.position())),
        kept.iter().try_for_each(|entry| notes.check_mark(entry.position())),
        notes.check_end(kept.last().map(LogEntry::position).or(notes.purged), snapshot),
    ];
    checks.into_iter().filter_map(Result::err).map(|detail| format!("the log: {detail}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::offline::StoredBody;
    use crate::{RestoreError, SectionReader};

    /// Its witness is the number of entries that it has applied.
    struct Count(u8);

    impl Replay for Count {
        fn restore(&mut self, _: &mut dyn SectionReader) -> Result<bool, RestoreError> {
            unreachable!("there is no snapshot")
        }

        fn apply(&mut self, _: &EntryMeta, _: &[u8]) -> Result<(), Fault> {
            self.0 += 1;
            Ok(())
        }

        fn witness(&self) -> Option<[u8; 16]> {
            Some([self.0; 16])
        }
    }

    /// Six entries, each of which rightly attests the one before it.
    fn log() -> LogReport {
        let entry = |count: u8| {
            let index = u64::from(count);
            let attested = index.checked_sub(1).map(|before| (before, [count; 16]));
            let body = LogBody::Proposal { stamp_ms: 0, attested, body: StoredBody::default() };
            LogEntry { index, term: 0, body, stretch: 0, is_confirmed: false }
        };
        LogReport { entries: (0..6).map(entry).collect(), ..LogReport::default() }
    }

    /// Entries that are applied, and lost.
    fn counts(log: &LogReport) -> (u8, u64) {
        let (count, beginning) = replay(Path::new("data"), log, || Count(0)).unwrap();
        assert!(beginning.entries_lost == 0 || !beginning.damage.is_empty());
        (count.0, beginning.entries_lost)
    }

    #[test]
    fn a_wrong_witness_ends_the_beginning_at_the_last_right_one_unless_a_verdict_excuses_it() {
        let mut log = log();
        assert_eq!(counts(&log), (6, 0));
        let attested = Some((3, [99; 16]));
        log.entries[4].body =
            LogBody::Proposal { stamp_ms: 0, attested, body: StoredBody::default() };
        assert_eq!(counts(&log), (3, 3));
        log.excused.insert((4, 0));
        assert_eq!(counts(&log), (6, 0));
    }

    #[test]
    fn entries_are_joined_across_a_gap_only_if_it_cannot_have_replaced_one() {
        let mut log = log();
        log.entries[4..].iter_mut().for_each(|entry| entry.stretch = 1);
        assert_eq!(counts(&log), (6, 0), "one leader wrote both");
        log.entries[4..].iter_mut().for_each(|entry| entry.term = 1);
        assert_eq!(counts(&log), (4, 2));
        log.entries[3].is_confirmed = true;
        assert_eq!(counts(&log), (6, 0));
    }
}
