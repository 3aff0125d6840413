//! Whether files are newer than keys. That holds a Milvus' start, so what a crash, an outage of the
//! group or a copy of the files leaves behind must not count.

use std::cmp::Reverse;

use backup::files::Files;
use input::moments;

use crate::catalogue::Catalogue;
use crate::listing::{Listing, Stored};
use crate::place::Kind;
use crate::values::LOGICAL_BITS;

/// Of each order. Only their heads are read.
const NEWEST_MAX: usize = 8;
/// A data node writes on after the last write of keys, until its lease of up to 60 s has run out.
/// The rest is for the difference between clocks.
pub(crate) const AFTERMATH_MS: u64 = 120_000;
/// Milvus sets the bound of its ids so far ahead at its start, and then only counts.
const IDS_AHEAD_MS: u64 = 3_000;
/// A timestamp that is further ahead of the time of its file is none.
const PLAUSIBLE_MS: u64 = 24 * 3_600_000;

/// The beginning of a log in Milvus' first format, and where it has these numbers.
const MAGIC: [u8; 4] = 0x00ff_fabc_u32.to_le_bytes();
const CREATED_AT: usize = 4;
const SEGMENT_AT: usize = 37;
const LAST_ROW_AT: usize = 61;
const HEAD_BYTES: usize = LAST_ROW_AT + 8;

/// The newest inserts and deletes of a few segments: by the time of the file, and by id, which a
/// copy does not change.
#[derive(Debug, Default)]
pub(crate) struct Newest {
    by_time: Vec<Stored>,
    by_id: Vec<Stored>,
}

/// The keys at one time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Then {
    pub(crate) clock_ms: u64,
    /// When the newest file that they name was stored.
    pub(crate) stored_ms: u64,
    /// For how long after both Milvus may have gone on writing files.
    pub(crate) aftermath_ms: u64,
}

impl Then {
    /// No file that Milvus wrote on these keys is later, unless they expect it.
    pub(crate) fn limit_ms(self) -> u64 {
        self.clock_ms.max(self.stored_ms).saturating_add(self.aftermath_ms)
    }
}

impl Newest {
    pub(crate) fn offer(&mut self, file: &Stored) {
        if file.place.kind.has_rows() {
            keep(&mut self.by_time, file, |it| i128::from(it.stored_ms));
            keep(&mut self.by_id, file, |it| i128::from(it.place.newest_id()));
        }
    }

    /// Ascending by place.
    pub(crate) fn all(self) -> Vec<Stored> {
        let mut all = [self.by_time, self.by_id].concat();
        all.sort_by(|one, other| one.place.cmp(&other.place));
        all.dedup_by(|one, other| one.place == other.place);
        all
    }
}

fn keep(kept: &mut Vec<Stored>, file: &Stored, rank: fn(&Stored) -> i128) {
    if kept.get(NEWEST_MAX - 1).is_some_and(|last| rank(last) >= rank(file)) {
        return;
    }
    kept.push(file.clone());
    kept.sort_by_key(|it| Reverse(rank(it)));
    let is_alike =
        |it: &Stored| (it.place.kind, it.place.segment) == (file.place.kind, file.place.segment);
    let mut alike = 0;
    kept.retain(|it| {
        alike += usize::from(is_alike(it));
        alike <= 1 || !is_alike(it)
    });
    kept.truncate(NEWEST_MAX);
}

/// A sentence on why one of these files, which the keys do not name, is newer than they are.
pub(crate) async fn of_files(
    files: &Files,
    unknown: &[Stored],
    catalogue: &Catalogue,
    then: Then,
) -> Result<Option<String>, backup::Error> {
    let end = format!("the keys end at {}", moments::time(then.clock_ms));
    let id_ms = |id: i64| u64::try_from(id >> LOGICAL_BITS).unwrap_or(0);
    let ids_end_ms = catalogue.id_clock_ms.max(id_ms(catalogue.newest_id) + IDS_AHEAD_MS);
    for Stored { place, stored_ms, .. } in unknown {
        if catalogue.id_clock_ms > 0 && id_ms(place.newest_id()) > ids_end_ms.max(then.clock_ms) {
            return Ok(Some(format!("{end}, but {place} has an id from a later start of Milvus")));
        }
        let head = match place.kind {
            Kind::SegmentFolder => Some(Vec::new()),
            _ => files.head(&place.to_string(), HEAD_BYTES).await?,
        };
        let Some(head) = head else { continue };
        let number = |at: usize| Some(u64::from_le_bytes(*head.get(at..)?.first_chunk()?));
        let is_log =
            head.starts_with(&MAGIC) && number(SEGMENT_AT) == place.segment.try_into().ok();
        let time = |at: usize| {
            let ms = number(at).filter(|_| is_log)? >> LOGICAL_BITS;
            (ms <= stored_ms.saturating_add(PLAUSIBLE_MS)).then_some(ms)
        };
        if let Some(row_ms) = time(LAST_ROW_AT).filter(|ms| *ms > then.clock_ms) {
            let what = if place.kind == Kind::Delete { "deletes" } else { "rows" };
            return Ok(Some(format!(
                "{end}, but {place} has {what} from {}",
                moments::time(row_ms)
            )));
        }
        // What Milvus had begun can take any time to finish.
        let is_expected = catalogue.segments.contains_key(&place.segment)
            || catalogue.expected.iter().any(|ids| ids.contains(&place.segment));
        let written_ms = time(CREATED_AT).unwrap_or(*stored_ms);
        if !is_expected && written_ms > then.limit_ms() {
            return Ok(Some(format!(
                "{end}, but {place} was written at {}",
                moments::time(written_ms)
            )));
        }
    }
    Ok(None)
}

/// The same for Woodpecker's files.
pub(crate) fn of_logs(listing: &Listing, catalogue: &Catalogue) -> Option<String> {
    let clock_ms = catalogue.clock_ms?;
    listing.log_segments.iter().find_map(|(&(id, segment), found)| {
        let log = catalogue.logs.get(&id)?;
        // An earlier Milvus in the same place may have left folders behind.
        (segment > log.last_segment && found.stored_ms > clock_ms).then(|| {
            format!(
                "the keys know Woodpecker's log {} up to segment {}, but it has files of segment \
                 {segment}, which it would overwrite",
                log.channel, log.last_segment
            )
        })
    })
}
