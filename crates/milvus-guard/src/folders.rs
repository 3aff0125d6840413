//! The segments that Woodpecker has files of, from a listing of its folder `wp`. Pure.

mod listing;

use std::collections::BTreeMap;

use proto::v1::WoodpeckerFolders;

use crate::words::shown;

/// Below Milvus' storage.
pub const TOP: &str = "wp";
/// On a local disk, the one file with a segment's messages.
const DATA: &str = "data.log";
/// Of a header and a footer alone: with Milvus 2.6.20, and with Woodpecker 0.1.29. A file with one
/// message of Milvus is longer.
const CLOSED_EMPTY_BYTES: [u64; 2] = [70, 78];
/// Leaves room below the end of Woodpecker's signed numbers.
const NUMBER_MAX: u64 = 1 << 62;

/// See the head of the file.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Folders {
    /// By log and number: whether it was closed without a message.
    segments: BTreeMap<(u64, u64), bool>,
    /// Where the first file was, and another place that has such files too.
    places: Vec<String>,
    /// When the newest file was stored; 0: that is not known.
    pub newest_ms: u64,
}

/// What is before `wp/LOG/SEGMENT/FILE`, and those three.
fn parts(path: &str) -> Option<(&str, u64, u64, &str)> {
    let number = |text: &str| text.parse().ok().filter(|it| *it < NUMBER_MAX);
    let mut parts = path.rsplitn(4, '/');
    let (file, segment, log) = (parts.next()?, number(parts.next()?)?, number(parts.next()?)?);
    let place = parts.next()?.strip_suffix(TOP)?;
    (place.is_empty() || place.ends_with('/')).then_some((place, log, segment, file))
}

/// The log and the number of the segment that has this file of a storage.
#[must_use]
pub fn segment_of(path: &str) -> Option<(u64, u64)> {
    let (_, log, segment, _) = parts(path).filter(|_| path.split('/').next() == Some(TOP))?;
    Some((log, segment))
}

impl Folders {
    /// Passes over files that are not Woodpecker's.
    pub fn add(&mut self, path: &str, bytes: u64, stored_ms: u64) {
        let Some((place, log, segment, file)) = parts(path) else { return };
        self.newest_ms = self.newest_ms.max(stored_ms);
        if self.places.len() < 2 && !self.places.iter().any(|it| it == place) {
            self.places.push(place.into());
        }
        *self.segments.entry((log, segment)).or_default() |=
            file == DATA && CLOSED_EMPTY_BYTES.contains(&bytes);
    }

    /// # Errors
    /// Unless they are those of one Woodpecker.
    pub fn checked(self) -> Result<Self, String> {
        match &self.places[..] {
            [] => Err(format!(
                "it has no file at {TOP}/LOG/SEGMENT/, so it may be a folder too low or not mounted"
            )),
            [_] => Ok(self),
            [one, other, ..] => Err(format!(
                "it has the logs of two Woodpeckers, in {}{TOP} and {}{TOP}",
                shown(one.as_bytes()),
                shown(other.as_bytes())
            )),
        }
    }

    /// The numbers of a log, ascending, each with whether it was closed without a message.
    pub(crate) fn of_log(&self, log: u64) -> impl DoubleEndedIterator<Item = (u64, bool)> {
        self.segments.range((log, 0)..=(log, u64::MAX)).map(|(at, is_empty)| (at.1, *is_empty))
    }

    /// None: it has no folder.
    pub(crate) fn is_closed_empty(&self, log: u64, number: u64) -> Option<bool> {
        self.segments.get(&(log, number)).copied()
    }

    pub(crate) fn last_log(&self) -> u64 {
        self.segments.last_key_value().map_or(0, |(at, _)| at.0)
    }
}

impl From<Folders> for Vec<WoodpeckerFolders> {
    fn from(folders: Folders) -> Self {
        let mut logs = BTreeMap::<u64, WoodpeckerFolders>::new();
        for ((log_id, number), is_empty) in folders.segments {
            let log = logs.entry(log_id).or_default();
            log.log_id = log_id;
            if is_empty { &mut log.closed_empty } else { &mut log.segments }.push(number);
        }
        logs.into_values().collect()
    }
}

impl From<Vec<WoodpeckerFolders>> for Folders {
    fn from(logs: Vec<WoodpeckerFolders>) -> Self {
        let mut segments = BTreeMap::new();
        for WoodpeckerFolders { log_id, segments: used, closed_empty } in logs {
            segments.extend(used.into_iter().map(|it| ((log_id, it), false)));
            segments.extend(closed_empty.into_iter().map(|it| ((log_id, it), true)));
        }
        segments.retain(|at, _| at.0.max(at.1) < NUMBER_MAX);
        Self { segments, ..Self::default() }
    }
}
