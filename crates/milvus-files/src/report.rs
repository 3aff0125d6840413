//! What a comparison has found, as `-o json` shows it, and its verdict in a sentence.

use bytesize::ByteSize;
use milvus_guard::counted;
use serde::Serialize;

use crate::place::{Kind, Place};

/// Of each list of paths.
pub(crate) const PATHS_MAX: usize = 10_000;

/// The gravest comes first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    WrongPlace,
    KeysOlder,
    FilesMissing,
    #[default]
    NotChecked,
    Garbage,
    Sound,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Tally {
    pub files: u64,
    pub bytes: u64,
}

#[derive(Debug, Default, Serialize)]
pub struct Report {
    pub verdict: Verdict,
    /// The evidence for a wrong place or older keys, or why not everything was checked.
    pub reason: String,
    pub root: String,
    pub storage: String,
    /// The time of the keys, by Milvus' clock.
    pub keys_at_ms: Option<u64>,
    /// Those that are not dropped, and their rows.
    pub segments: u64,
    pub rows: u64,
    /// What they need, and is there.
    pub present: Tally,
    pub damaged: Vec<Damage>,
    /// Segments of Woodpecker's log that have no files, as `CHANNEL/NUMBER`.
    pub missing_log_segments: Vec<String>,
    /// What no key names, and Milvus deletes.
    pub unknown: Unknown,
    /// Of dropped segments and indexes. Milvus deletes them when they are old enough.
    pub dropped: Tally,
    /// No key names them yet: Milvus is writing them, or keeps them with their segment.
    pub pending: Tally,
    /// Outside the folders of segments, indexes and Woodpecker.
    pub other: Tally,
    pub remarks: Vec<String>,
    /// Ascending: the inserts and deletes among `unknown`.
    #[serde(skip)]
    pub(crate) unknown_rows: Vec<Place>,
}

/// The names are empty if no key has them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Segment {
    pub database: String,
    pub collection: String,
    pub collection_id: i64,
    pub segment_id: i64,
}

#[derive(Debug, Serialize)]
pub struct Damage {
    #[serde(flatten)]
    pub segment: Segment,
    /// All its rows, unless only indexes are damaged, which Milvus can build again.
    pub rows_at_stake: u64,
    pub only_indexes: bool,
    /// 0: no key lists its files.
    pub files: u64,
    pub problems: Vec<Problem>,
}

#[derive(Debug, Serialize)]
pub struct Problem {
    pub path: String,
    pub kind: &'static str,
    /// `missing`, `empty` or `wrong size`.
    pub problem: &'static str,
}

#[derive(Debug, Default, Serialize)]
pub struct Unknown {
    #[serde(flatten)]
    pub all: Tally,
    /// Without indexes, whose paths name no collection.
    pub collections: Vec<Newer>,
    pub paths: Vec<String>,
}

/// The unknown files of one collection.
#[derive(Debug, Default, Serialize)]
pub struct Newer {
    pub database: String,
    pub collection: String,
    pub collection_id: i64,
    pub segments: u64,
    #[serde(flatten)]
    pub tally: Tally,
}

impl Problem {
    /// Whether the file is of an index that a user can drop and create again.
    #[must_use]
    pub fn can_be_rebuilt(&self) -> bool {
        self.kind == Kind::Index.name()
    }
}

impl Tally {
    pub(crate) const fn add(&mut self, bytes: u64) {
        self.files += 1;
        self.bytes = self.bytes.saturating_add(bytes);
    }
}

impl std::fmt::Display for Tally {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} ({})", counted(self.files, "file"), ByteSize(self.bytes))
    }
}

impl Report {
    /// How many files with rows or deletes no key names.
    #[must_use]
    pub fn unknown_data_files(&self) -> u64 {
        wide(self.unknown_rows.len())
    }

    /// The verdict. Times are written as `N ms`, which the command line shows as dates.
    #[must_use]
    pub fn summary(&self) -> String {
        let (reason, unknown) = (&self.reason, self.unknown.all);
        let whole = format!(
            "all {} of {} with {} are there",
            self.present,
            counted(self.segments, "segment"),
            counted(self.rows, "row")
        );
        match self.verdict {
            Verdict::WrongPlace => format!("this is not the storage of these keys: {reason}"),
            Verdict::KeysOlder if unknown.files == 0 => {
                format!("the keys are older than the files: {reason}")
            }
            Verdict::KeysOlder => format!(
                "the keys are older than the files: {reason}. Milvus would delete {unknown} that \
                 the keys do not name"
            ),
            Verdict::FilesMissing => format!("files are missing: {}", self.losses()),
            Verdict::NotChecked => format!("not checked: {reason}"),
            Verdict::Garbage => {
                format!(
                    "sound, with garbage: {whole}, and Milvus will delete {unknown} that no key \
                     names"
                )
            }
            Verdict::Sound if self.is_blank() => {
                "the keys name no file, and this storage has none: that is sound, unless it is the \
                 wrong one or is not mounted"
                    .into()
            }
            Verdict::Sound if self.present.files == 0 => "sound: the keys name no file".into(),
            Verdict::Sound => format!("sound: {whole}"),
        }
    }

    /// Whether no file shows that this is Milvus' storage.
    #[must_use]
    pub fn is_blank(&self) -> bool {
        [self.present, self.dropped, self.pending, self.unknown.all].iter().all(|it| it.files == 0)
    }

    /// What is missing, in words.
    #[must_use]
    pub fn losses(&self) -> String {
        let (indexes, data): (Vec<_>, Vec<_>) = self.damaged.iter().partition(|it| it.only_indexes);
        let segments = |count: usize| counted(wide(count), "segment");
        let rows =
            counted(data.iter().fold(0, |sum, it| it.rows_at_stake.saturating_add(sum)), "row");
        let logs = self.missing_log_segments.len();
        let parts = [
            (data.len(), format!("{} with {rows} cannot be loaded", segments(data.len()))),
            (
                indexes.len(),
                format!("the index of {} has to be built again", segments(indexes.len())),
            ),
            (logs, format!("Woodpecker's log lacks {}", segments(logs))),
        ];
        Vec::from_iter(parts.into_iter().filter(|it| it.0 > 0).map(|it| it.1)).join(", and ")
    }
}

pub(crate) fn wide(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}
