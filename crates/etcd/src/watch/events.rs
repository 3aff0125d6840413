//! The events of one answer of a watch: which changes belong into it, and how they are shown.

use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use state::keys::ChangeLog;
use state::keys::command::KeyRange;
use state::keys::record::{Change, Entry, KeyRevision};
use state::octets::Octets;

use crate::wire::{Element, Event, List, Pace};

/// Bytes of events after which an answer is sent; the changes of one write stay together.
const ANSWER_BYTES_AIM: usize = 1 << 20;
/// The same for their number. A larger write is not copied, but shared by all who watch it.
pub(super) const ANSWER_EVENTS_AIM: usize = 2_048;

/// What a watch asks for.
#[derive(Clone)]
pub(super) struct Wanted {
    pub(super) keys: KeyRange,
    pub(super) puts: bool,
    pub(super) deletes: bool,
    pub(super) former: bool,
}

/// The wanted ones among some changes of whole writes.
pub(super) struct Events {
    pub(super) wanted: Wanted,
    pub(super) changes: ChangeLog,
    pub(super) positions: Range<usize>,
}

impl Wanted {
    /// The changes for the next answer, and the last of these revisions that they cover.
    pub(super) async fn gather(
        &self,
        source: ChangeLog,
        revisions: RangeInclusive<KeyRevision>,
        pace: &mut Pace,
    ) -> (ChangeLog, KeyRevision) {
        let (first, mut last) = revisions.into_inner();
        let (mut found, mut bytes, mut write, mut before_write) = (Vec::new(), 0, first, 0);
        for (at, change) in source.since(first) {
            pace.step(1).await;
            if at.revision > last {
                break;
            }
            if !self.keys.contains(&change.key) {
                continue;
            }
            if at.revision != write {
                (write, before_write) = (at.revision, found.len());
            }
            bytes += size(change, self.former);
            if before_write > 0 && (bytes > ANSWER_BYTES_AIM || found.len() == ANSWER_EVENTS_AIM) {
                found.truncate(before_write);
                last = KeyRevision(write.0 - 1);
                break;
            }
            if found.len() == ANSWER_EVENTS_AIM {
                return (source.only(write), write);
            }
            found.push((*at, Arc::clone(change)));
        }
        (found.into_iter().collect(), last)
    }

    /// The positions of the changes for each message; none if there is no event.
    pub(super) async fn split(
        &self,
        changes: &ChangeLog,
        fragment: bool,
        pace: &mut Pace,
    ) -> Vec<Range<usize>> {
        let (mut pieces, mut bytes) = (Vec::<Range<usize>>::new(), 0);
        for (position, (_, change)) in changes.iter().enumerate() {
            pace.step(1).await;
            if !self.wants(change) {
                continue;
            }
            bytes += size(change, self.former);
            match pieces.last_mut() {
                Some(piece) if !fragment || bytes <= ANSWER_BYTES_AIM => piece.end = position + 1,
                _ => {
                    bytes = size(change, self.former);
                    pieces.push(position..position + 1);
                }
            }
        }
        pieces
    }

    pub(super) fn wants(&self, change: &Change) -> bool {
        let kind = if change.after.is_some() { self.puts } else { self.deletes };
        kind && self.keys.contains(&change.key)
    }
}

impl List for Events {
    fn elements(&self) -> Box<dyn Iterator<Item = Option<Element<'_>>> + Send + '_> {
        // A key that changes twice in a write is shown with what it held before that write.
        let mut earlier: Option<BTreeMap<(KeyRevision, &Octets), Option<&Entry>>> = None;
        Box::new(self.changes.range(self.positions.clone()).map(move |(at, change)| {
            let key = &change.key;
            self.wanted.wants(change).then_some(())?;
            let mut before = change.before.as_deref().filter(|_| self.wanted.former);
            if before.is_some_and(|entry| entry.modified == at.revision) {
                let all = self.changes.iter().rev();
                let all = all.map(|(at, it)| ((at.revision, &it.key), it.before.as_deref()));
                before = *earlier.get_or_insert_with(|| all.collect()).get(&(at.revision, key))?;
            }
            Some(Element::Event(Event::new(change, at.revision, before)))
        }))
    }
}

/// No less than its event takes, in bytes.
pub(super) fn size(change: &Change, with_former: bool) -> usize {
    let record =
        |entry: Option<&Arc<Entry>>| 64 + change.key.len() + entry.map_or(0, |it| it.value.len());
    record(change.after.as_ref()) + if with_former { record(change.before.as_ref()) } else { 0 }
}
