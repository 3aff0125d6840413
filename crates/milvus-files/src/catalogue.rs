//! One pass over the keys of a Milvus: its segments, the files that they name, and how far its
//! clock had come. The files are handed out one by one, and not kept.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::RangeInclusive;

use milvus_guard::standstill::{self, Standstill};
use milvus_guard::{names, shown, woodpecker};
use prost::Message;
use state::keys::milvus::root_path;

use crate::place::{JSON_INDEXES, JSON_STATISTICS, Kind, Place, TEXT_INDEXES, number};
use crate::source::{Source, folder_with, get, scan};
use crate::values::{self, FieldIndex, FieldLogs, SegmentInfo};

const LOGS: [(Kind, &str); 4] = [
    (Kind::Insert, names::INSERT_LOGS),
    (Kind::Delete, names::DELETE_LOGS),
    (Kind::Statistics, names::STATISTICS_LOGS),
    (Kind::Bm25, names::BM25_LOGS),
];
const CLOCK: &str = "gid/timestamp";
const ID_CLOCK: &str = "gid/idTimestamp";
/// The newest whose paths are known.
const STORAGE_VERSION_MAX: i64 = 2;

/// A file that a key names.
#[derive(Debug)]
pub(crate) struct Named {
    pub(crate) place: Place,
    pub(crate) segment: i64,
    /// Only where Milvus records the size of the file itself; otherwise 0.
    pub(crate) bytes: u64,
    /// False: its segment or index is dropped, so Milvus may delete it at any time.
    pub(crate) is_needed: bool,
}

pub(crate) type Take<'a> = &'a mut (dyn FnMut(Named) + Send);

#[derive(Debug)]
pub(crate) struct Segment {
    pub(crate) collection: i64,
    pub(crate) rows: u64,
    pub(crate) is_live: bool,
    /// It has flushed rows, and no key lists a file with them.
    pub(crate) lacks_list: bool,
    /// It is flushed or dropped, so its first files were written before its key.
    pub(crate) is_written: bool,
}

/// One log of Woodpecker.
#[derive(Debug, Default)]
pub(crate) struct Log {
    pub(crate) channel: String,
    /// Woodpecker writes the key of a segment before any of its files.
    pub(crate) last_segment: u64,
    /// Those that are closed, have messages, and are not truncated.
    pub(crate) needed: BTreeSet<u64>,
}

#[derive(Debug, Default)]
pub(crate) struct Catalogue {
    /// Database and name.
    pub(crate) collections: HashMap<i64, (String, String)>,
    pub(crate) segments: HashMap<i64, Segment>,
    /// Of indexes. Their files are named only once they have finished.
    pub(crate) running_builds: HashSet<i64>,
    /// The ids that compactions may give to their results.
    pub(crate) expected: Vec<RangeInclusive<i64>>,
    pub(crate) logs: BTreeMap<u64, Log>,
    /// Milvus has given out no later timestamp.
    pub(crate) clock_ms: Option<u64>,
    /// The same for ids, until a busy Milvus counts past it.
    pub(crate) id_clock_ms: u64,
    pub(crate) newest_id: i64,
    pub(crate) standstills: Vec<Standstill>,
    pub(crate) needed_files: u64,
    /// The first thing of which it cannot be told which files it has.
    pub(crate) unknown_layout: Option<String>,
    /// The segments with flushed rows among those.
    pub(crate) of_unknown_layout: Vec<i64>,
}

impl Catalogue {
    pub(crate) async fn read<S: Source>(
        source: &S,
        root: &[u8],
        take: Take<'_>,
    ) -> Result<Self, S::Error> {
        let mut it = Self::default();
        it.read_names(source, root).await?;
        let folder = names::key(root, names::SEGMENTS);
        scan(source, &folder, |path, value| {
            let added = it.add_segment(path, value, take);
            it.check(added, &folder, path);
        })
        .await?;
        for (kind, folder) in LOGS.map(|(kind, folder)| (kind, names::key(root, folder))) {
            scan(source, &folder, |path, value| {
                let added = ids(path).zip(FieldLogs::decode(value).ok()).and_then(
                    |([collection, partition, segment, _], logs)| {
                        it.add_logs(kind, [collection, partition, segment], &logs, take)
                    },
                );
                it.check(added, &folder, path);
            })
            .await?;
        }
        it.read_indexes(source, root, take).await?;
        it.read_compactions(source, root).await?;
        it.read_logs(source, root).await?;
        it.read_clocks(source, root).await?;
        Ok(it)
    }

    pub(crate) fn has_collection_of(&self, collections: &HashSet<i64>) -> bool {
        let own = self.segments.values().map(|it| &it.collection);
        own.chain(self.collections.keys()).any(|it| collections.contains(it))
    }

    async fn read_names<S: Source>(&mut self, source: &S, root: &[u8]) -> Result<(), S::Error> {
        let mut databases = HashMap::new();
        scan(source, &names::key(root, names::DATABASES), |path, value| {
            let name = values::Database::decode(value).ok().map(|it| shown(&it.name));
            databases.extend(ids::<1>(path).zip(name));
        })
        .await?;
        for folder in [names::COLLECTIONS_WITHOUT_DATABASE, names::COLLECTIONS] {
            scan(source, &names::key(root, folder), |path, value| {
                let ids = ids(path).or_else(|| ids(path).map(|[id]: [i64; 1]| [1, id]));
                let Some([database, id]) = ids else { return };
                let database = databases.get(&[database]).map_or("default", String::as_str);
                // That of a dropped one is no message.
                let schema = values::Collection::decode(value).ok().and_then(|it| it.schema);
                let name = schema.map_or(String::new(), |it| shown(&it.name));
                self.collections.insert(id, (database.to_owned(), name));
            })
            .await?;
        }
        let version = get(source, &names::key(root, names::VERSION)).await?.map(|it| shown(&it));
        if let Some(version) = version.filter(|it| !it.starts_with("2.")) {
            self.unknown_layout = Some(format!("the files of Milvus {version} are not known"));
        }
        Ok(())
    }

    fn check(&mut self, added: Option<()>, folder: &[u8], path: &[u8]) {
        if added.is_none() && self.unknown_layout.is_none() {
            let key = shown(&[folder, path].concat());
            self.unknown_layout = Some(format!("the key {key} is in a form that is not known"));
        }
    }

    fn add_segment(&mut self, path: &[u8], value: &[u8], take: Take<'_>) -> Option<()> {
        let (ids @ [collection, _, id], info) = (ids(path)?, SegmentInfo::decode(value).ok()?);
        let is_live = !matches!(info.state, values::NOT_EXIST | values::DROPPED);
        let is_known = info.manifest.is_empty() && info.storage_version <= STORAGE_VERSION_MAX;
        let lacks_list = is_known
            && info.state == values::FLUSHED
            && info.rows > 0
            && info.level != values::ONLY_DELETES;
        let is_written = matches!(info.state, values::FLUSHED | values::DROPPED);
        if !is_known && info.state == values::FLUSHED && info.rows > 0 {
            self.of_unknown_layout.push(id);
        }
        let is_live = is_live && is_known;
        let segment = Segment { collection, rows: info.rows, is_live, lacks_list, is_written };
        self.segments.insert(id, segment);
        self.newest_id = self.newest_id.max(id);
        let inline = [info.inserts, info.deletes, info.statistics, info.bm25];
        for ((kind, _), fields) in LOGS.iter().zip(inline) {
            fields.iter().try_for_each(|logs| self.add_logs(*kind, ids, logs, take))?;
        }
        for index in info.text_indexes.iter().filter_map(|it| it.index.as_ref()) {
            self.add_field_index(TEXT_INDEXES, ids, index, take);
        }
        for index in info.json_indexes.iter().filter_map(|it| it.index.as_ref()) {
            let folder = match index.format {
                ..2 => JSON_INDEXES.to_owned(),
                format => format!("{JSON_STATISTICS}/{format}"),
            };
            self.add_field_index(&folder, ids, index, take);
        }
        is_known.then_some(())
    }

    fn add_logs(
        &mut self,
        kind: Kind,
        ids: [i64; 3],
        logs: &FieldLogs,
        take: Take<'_>,
    ) -> Option<()> {
        // Milvus reads only the lists of the segments that it has.
        let Some(segment) = self.segments.get_mut(&ids[2]) else { return Some(()) };
        segment.lacks_list &= kind != Kind::Insert || logs.logs.is_empty();
        for log in &logs.logs {
            let place = match log.path.is_empty() {
                true => Place::of_log(kind, ids, logs.field, log.id),
                false => Place::find_below(&log.path)?.1,
            };
            // Of inserts it records the size in memory. Later versions estimate that of deletes.
            let is_exact =
                kind == Kind::Statistics || (kind == Kind::Delete && log.memory_bytes == 0);
            self.name(place, ids[2], if is_exact { log.bytes } else { 0 }, true, take);
        }
        Some(())
    }

    fn add_field_index(&mut self, folder: &str, ids: [i64; 3], index: &FieldIndex, take: Take<'_>) {
        let ([collection, partition, segment], FieldIndex { build, version, field, .. }) =
            (ids, index);
        let folder =
            format!("{folder}/{build}/{version}/{collection}/{partition}/{segment}/{field}/");
        for file in &index.files {
            // Some versions store the whole path, and others only the rest.
            let name = file.split_once(&folder).map_or(&**file, |it| it.1);
            self.name(Place::of_field_index(&format!("{folder}{name}")), segment, 0, true, take);
        }
    }

    fn name(&mut self, place: Place, segment: i64, bytes: u64, is_wanted: bool, take: Take<'_>) {
        let is_needed = is_wanted && self.segments.get(&segment).is_some_and(|it| it.is_live);
        self.needed_files += u64::from(is_needed);
        self.newest_id = self.newest_id.max(place.newest_id());
        take(Named { place, segment, bytes, is_needed });
    }

    async fn read_indexes<S: Source>(
        &mut self,
        source: &S,
        root: &[u8],
        take: Take<'_>,
    ) -> Result<(), S::Error> {
        let (mut live, folder) = (HashSet::new(), names::key(root, names::INDEXES));
        scan(source, &folder, |path, value| {
            let index = ids(path).zip(values::Index::decode(value).ok());
            let added = index.map(|([_, id], it)| live.extend((!it.is_deleted).then_some(id)));
            self.check(added, &folder, path);
        })
        .await?;
        let folder = names::key(root, names::SEGMENT_INDEXES);
        scan(source, &folder, |path, value| {
            let built = ids(path).zip(values::SegmentIndex::decode(value).ok());
            let added = built.map(|([_, partition, segment, build], it)| {
                if it.state != values::FINISHED {
                    self.running_builds.insert(build);
                    return;
                }
                let is_wanted = !it.is_deleted && live.contains(&it.index);
                for file in &it.files {
                    let place = Place::of_index([build, it.version, partition, segment], file);
                    self.name(place, segment, 0, is_wanted, take);
                }
            });
            self.check(added, &folder, path);
        })
        .await
    }

    async fn read_compactions<S: Source>(
        &mut self,
        source: &S,
        root: &[u8],
    ) -> Result<(), S::Error> {
        scan(source, &names::key(root, names::COMPACTIONS), |_, value| {
            let Ok(task) = values::Compaction::decode(value) else { return };
            self.expected.extend(task.reserved.map(|it| it.begin..=it.end));
            self.expected.extend(task.results.iter().map(|id| *id..=*id));
        })
        .await
    }

    /// Those of its physical channels. Another Milvus can have logs under the same prefix.
    async fn read_logs<S: Source>(&mut self, source: &S, root: &[u8]) -> Result<(), S::Error> {
        let mut channels = HashSet::new();
        scan(source, &names::key(root, names::PHYSICAL), |name, _| {
            channels.insert(name.to_vec());
        })
        .await?;
        if channels.is_empty() {
            return Ok(());
        }
        for folder in [woodpecker::LOGS.to_vec(), [root_path(root), woodpecker::LOGS].concat()] {
            let mut heads = HashMap::new();
            scan(source, &folder, |path, value| {
                if channels.contains(path)
                    && let Ok(head) = values::WoodpeckerLog::decode(value)
                {
                    let last_segment = u64::try_from(head.truncated_segment).unwrap_or(0);
                    self.logs.insert(
                        head.id,
                        Log { channel: shown(path), last_segment, ..Log::default() },
                    );
                    heads.insert(shown(path), (head.id, last_segment));
                } else if let Some((channel, segment)) = shown(path).rsplit_once("/segments/")
                    && let (Some((id, first)), Ok(segment)) = (heads.get(channel), segment.parse())
                    && let Some(log) = self.logs.get_mut(id)
                {
                    let info = values::WoodpeckerSegment::decode(value).unwrap_or_default();
                    log.last_segment = log.last_segment.max(segment);
                    let is_needed =
                        matches!(info.state, 2 | 3) && info.last_entry >= 0 && segment >= *first;
                    log.needed.extend(is_needed.then_some(segment));
                }
            })
            .await?;
        }
        Ok(())
    }

    async fn read_clocks<S: Source>(&mut self, source: &S, root: &[u8]) -> Result<(), S::Error> {
        if let Some(folder) = folder_with(source, root_path(root), CLOCK).await? {
            let ms = |value: Option<bytes::Bytes>| standstill::clock_ms(&value?);
            self.clock_ms = ms(get(source, &names::key(&folder, CLOCK)).await?);
            self.id_clock_ms = ms(get(source, &names::key(&folder, ID_CLOCK)).await?).unwrap_or(0);
        }
        // After the clock: a standstill is noted before the clock moves on.
        scan(source, standstill::FOLDER, |name, value| {
            self.standstills.extend(Standstill::read(name, value, root));
        })
        .await
    }
}

/// The numbers of a path that has exactly so many parts.
fn ids<const N: usize>(path: &[u8]) -> Option<[i64; N]> {
    let (mut parts, mut ids) = (str::from_utf8(path).ok()?.split('/'), [0; N]);
    for id in &mut ids {
        *id = number(parts.next()?)?;
    }
    parts.next().is_none().then_some(ids)
}
