//! Where Milvus 2.2 to 2.6 puts a file below its root, and what a path says about its file.

use std::fmt;

/// Their files are named by the key of their segment, in a form of their own.
pub(crate) const TEXT_INDEXES: &str = "text_log";
pub(crate) const JSON_INDEXES: &str = "json_key_index_log";
pub(crate) const JSON_STATISTICS: &str = "json_stats";

const FOLDERS: [(Kind, &str); 5] = [
    (Kind::Insert, "insert_log"),
    (Kind::Delete, "delta_log"),
    (Kind::Statistics, "stats_log"),
    (Kind::Bm25, "bm25_stats"),
    (Kind::Index, "index_files"),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Insert,
    Delete,
    Statistics,
    Bm25,
    Index,
    /// Of a text or JSON field.
    FieldIndex,
    /// All files of a segment whose layout is not known, such as one with a manifest.
    SegmentFolder,
}

/// A path, in a third of the bytes of its text.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    pub(crate) kind: Kind,
    pub(crate) segment: i64,
    /// Collection, partition, field and number of a log; build, version and partition of an index.
    ids: [i64; 4],
    /// Of the file of an index; for a [`Kind::FieldIndex`] the whole path.
    name: Box<str>,
}

/// What a path in a listing is.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Found {
    Known(Place),
    /// It is in one of Milvus' folders, but not where any known version puts a file.
    Odd,
    /// Likewise, but below this folder of a segment, whose ids can be compared all the same.
    InSegment(Place),
    Other,
}

impl Kind {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Insert => "insert log",
            Self::Delete => "delete log",
            Self::Statistics => "statistics log",
            Self::Bm25 => "BM25 log",
            Self::Index => "index file",
            Self::FieldIndex => "text or JSON index file",
            Self::SegmentFolder => "folder of a segment",
        }
    }

    /// Whether its files have what users wrote.
    pub(crate) const fn has_rows(self) -> bool {
        matches!(self, Self::Insert | Self::Delete | Self::SegmentFolder)
    }
}

impl Place {
    pub(crate) fn of_log(
        kind: Kind,
        [collection, partition, segment]: [i64; 3],
        field: i64,
        log: i64,
    ) -> Self {
        let field = if kind == Kind::Delete { 0 } else { field };
        Self { kind, segment, ids: [collection, partition, field, log], name: Box::default() }
    }

    pub(crate) fn of_index([build, version, partition, segment]: [i64; 4], name: &str) -> Self {
        Self { kind: Kind::Index, segment, ids: [build, version, partition, 0], name: name.into() }
    }

    pub(crate) fn of_field_index(path: &str) -> Self {
        Self { kind: Kind::FieldIndex, segment: 0, ids: [0; 4], name: path.into() }
    }

    /// `path` is relative to Milvus' root.
    pub(crate) fn find(path: &str) -> Found {
        let Some((folder, rest)) = path.split_once('/') else { return Found::Other };
        // Some tools make an object for each folder.
        if path.ends_with('/') {
            return Found::Other;
        }
        if [TEXT_INDEXES, JSON_INDEXES, JSON_STATISTICS].contains(&folder) {
            return Found::Known(Self::of_field_index(path));
        }
        let Some((kind, _)) = FOLDERS.iter().find(|it| it.1 == folder) else { return Found::Other };
        match Self::parse(*kind, rest) {
            Some(place) => Found::Known(place),
            None if is_hidden(path) => Found::Other,
            None if kind.has_rows() => {
                Self::segment_folder(rest).map_or(Found::Odd, Found::InSegment)
            }
            None => Found::Odd,
        }
    }

    /// For a path that begins with a root: that root with its slash, and the rest.
    pub(crate) fn find_below(path: &str) -> Option<(&str, Self)> {
        let mut starts = [0].into_iter().chain(path.match_indices('/').map(|(at, _)| at + 1));
        starts.find_map(|at| {
            let (root, rest) = path.split_at_checked(at)?;
            let Found::Known(place) = Self::find(rest) else { return None };
            Some((root, place))
        })
    }

    /// The path of an index does not say.
    pub(crate) const fn collection(&self) -> Option<i64> {
        if matches!(self.kind, Kind::Index | Kind::FieldIndex) { None } else { Some(self.ids[0]) }
    }

    pub(crate) const fn build(&self) -> Option<i64> {
        if matches!(self.kind, Kind::Index) { Some(self.ids[0]) } else { None }
    }

    /// Desktops leave such files, but so does Tantivy in each of its indexes. Only a key can tell.
    pub(crate) fn is_hidden(&self) -> bool {
        is_hidden(&self.name)
    }

    /// The last that Milvus took for this file.
    pub(crate) fn newest_id(&self) -> i64 {
        self.ids.into_iter().fold(self.segment, i64::max)
    }

    fn segment_folder(rest: &str) -> Option<Self> {
        let mut parts = rest.splitn(4, '/');
        let mut next = || number(parts.next()?);
        let ids = [next()?, next()?, next()?];
        parts.next().map(|_| Self::of_log(Kind::SegmentFolder, ids, 0, 0))
    }

    fn parse(kind: Kind, rest: &str) -> Option<Self> {
        let mut parts = rest.splitn(5, '/');
        let mut next = || number(parts.next()?);
        let [first, second, third, fourth] = [next()?, next()?, next()?, next()?];
        match (kind, parts.next()) {
            (Kind::Index, Some(name)) => Some(Self::of_index([first, second, third, fourth], name)),
            (Kind::Delete, None) => Some(Self::of_log(kind, [first, second, third], 0, fourth)),
            (Kind::Insert | Kind::Statistics | Kind::Bm25, Some(log)) => {
                Some(Self::of_log(kind, [first, second, third], fourth, number(log)?))
            }
            _ => None,
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, segment, ids: [first, second, third, log], name } = self;
        let folder = FOLDERS.iter().find(|it| it.0 == *kind).map_or("", |it| it.1);
        match kind {
            Kind::FieldIndex => f.write_str(name),
            Kind::SegmentFolder => write!(f, "the folder of segment {first}/{second}/{segment}"),
            Kind::Index => write!(f, "{folder}/{first}/{second}/{third}/{segment}/{name}"),
            Kind::Delete => write!(f, "{folder}/{first}/{second}/{segment}/{log}"),
            Kind::Insert | Kind::Statistics | Kind::Bm25 => {
                write!(f, "{folder}/{first}/{second}/{segment}/{third}/{log}")
            }
        }
    }
}

fn is_hidden(path: &str) -> bool {
    path.rsplit('/').next().is_some_and(|name| name.starts_with('.'))
}

/// Whether this file is of the TEXT values of a partition, which come with a segment's files, or of
/// an index, which Milvus can build again. Neither says anything of its own about the keys' age.
pub(crate) fn is_secondary(path: &str) -> bool {
    let mut parts = path.split('/');
    parts.next() == Some("index_files") || parts.nth(2) == Some("lobs")
}

/// Only as Milvus spells it: it would not find `007` under the name 7.
pub(crate) fn number(text: &str) -> Option<i64> {
    let is_padded = text != "0" && text.trim_start_matches('-').starts_with(['0', '+']);
    text.parse().ok().filter(|_| !is_padded)
}
