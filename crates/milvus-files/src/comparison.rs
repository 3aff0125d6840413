//! The order of the passes, and the verdict. Milvus writes a file before the key that names it, and
//! marks that key before it deletes the file. So the keys are read before and after the listing.

use std::collections::{BTreeMap, HashMap, HashSet};

use backup::files::Files;
use backup::{Error, Location};
use milvus_guard::{counted, shown};

use crate::age::{self, AFTERMATH_MS, Newest, Then};
use crate::catalogue::{Catalogue, Named};
use crate::listing::{Listing, Stored};
use crate::place::{Kind, Place};
use crate::report::{Damage, Newer, PATHS_MAX, Problem, Report, Segment, Verdict, wide};
use crate::source::Source;

/// A Milvus whose clock is no further behind the present is running.
const RUNNING_MS: u64 = 10_000;
/// Under a running Milvus, a file that is no older may yet get its key.
const PENDING_MS: u64 = 600_000;

/// How far a comparison has come.
#[derive(Debug, Clone, Copy)]
pub enum Step {
    /// The keys name so many files.
    Named(u64),
    Listed(u64),
}

/// A file that the keys need before the listing.
struct Wanted {
    place: Place,
    bytes: u64,
    problem: Option<&'static str>,
}

/// A file in the listing that they did not need then.
struct Spare {
    file: Stored,
    /// Whether a key names it after the listing, and if so whether it is needed.
    named: Option<bool>,
}

/// Compares every file with the keys of the Milvus in `root`.
///
/// # Errors
/// When the keys cannot be read. What is wrong with the storage is in the report.
pub async fn verify<S: Source>(
    source: &S,
    root: &[u8],
    storage: &Location,
    now_ms: impl Fn() -> u64,
    progress: &(dyn Fn(Step) + Sync),
) -> Result<Report, S::Error> {
    let mut report =
        Report { root: shown(root), storage: storage.to_string(), ..Report::default() };
    let (mut wanted, before) = wanted(source, root).await?;
    progress(Step::Named(wide(wanted.len())));
    let (files, mut spare, mut stored_ms) = (Files::open(storage), Vec::new(), 0);
    let mut take = |file: Stored| match wanted.binary_search_by(|it| it.place.cmp(&file.place)) {
        Ok(at) => {
            stored_ms = stored_ms.max(file.stored_ms);
            wanted[at].problem = problem(wanted[at].bytes, file.bytes);
            report.present.add(file.bytes);
        }
        Err(_) => spare.push(Spare { file, named: None }),
    };
    let listing =
        match Listing::read(&files, &|count| progress(Step::Listed(count)), &mut take).await {
            Ok(listing) => listing,
            Err(error) => return Ok(unlisted(report, &error)),
        };
    wanted.retain(|it| it.problem.is_some());
    wanted.shrink_to_fit();
    spare.sort_unstable_by(|one, other| one.file.place.cmp(&other.file.place));

    let mut damages = Damages::default();
    let mut take = |Named { place, segment, is_needed, .. }| {
        if let Ok(at) = spare.binary_search_by(|it| it.file.place.cmp(&place)) {
            spare[at].named = spare[at].named.max(Some(is_needed));
        } else if is_needed && let Ok(at) = wanted.binary_search_by(|it| it.place.cmp(&place)) {
            wanted[at].problem.take().into_iter().for_each(|it| damages.add(segment, &place, it));
        }
    };
    let catalogue = Catalogue::read(source, root, &mut take).await?;
    drop(wanted);
    report.damaged = damages.finish(&before, &catalogue);
    note_logs(&mut report, &listing, &before, &catalogue);
    let now_ms = now_ms();
    let older = older(&files, &spare, &listing, &catalogue, &mut report, stored_ms).await;
    // Keys that were rolled back a moment ago have a recent clock too.
    let is_running = catalogue.clock_ms.is_some_and(|ms| ms.saturating_add(RUNNING_MS) >= now_ms)
        && (!matches!(older, Ok(Some(_))) || !catalogue.standstills.is_empty());
    sort_out(&mut report, spare, &catalogue, is_running, now_ms);
    conclude(&mut report, &listing, &catalogue, older);
    Ok(report)
}

/// How many of the report's unknown files with rows or deletes these other keys name.
///
/// # Errors
/// When they cannot be read.
pub async fn known_to<S: Source>(
    source: &S,
    root: &[u8],
    report: &Report,
) -> Result<u64, S::Error> {
    let mut known = HashSet::new();
    let mut take = |it: Named| known.extend(report.unknown_rows.binary_search(&it.place).ok());
    Catalogue::read(source, root, &mut take).await?;
    Ok(wide(known.len()))
}

/// Ascending.
async fn wanted<S: Source>(source: &S, root: &[u8]) -> Result<(Vec<Wanted>, Catalogue), S::Error> {
    let mut wanted = Vec::new();
    let mut take = |Named { place, bytes, is_needed, .. }| {
        wanted.extend(is_needed.then_some(Wanted { place, bytes, problem: Some("missing") }));
    };
    let mut catalogue = Catalogue::read(source, root, &mut take).await?;
    catalogue.segments.retain(|_, it| it.lacks_list);
    catalogue.segments.shrink_to_fit();
    wanted.sort_unstable_by(|one, other| one.place.cmp(&other.place));
    // A flush that was repeated names its statistics twice, and has written them anew.
    wanted.dedup_by(|later, first| {
        let is_same = later.place == first.place;
        if is_same && later.bytes != first.bytes {
            first.bytes = 0;
        }
        is_same
    });
    Ok((wanted, catalogue))
}

const fn problem(recorded_bytes: u64, bytes: u64) -> Option<&'static str> {
    match bytes {
        0 => Some("empty"),
        _ if recorded_bytes > 0 && recorded_bytes != bytes => Some("wrong size"),
        _ => None,
    }
}

fn unlisted(report: Report, error: &Error) -> Report {
    let verdict =
        if matches!(error, Error::Missing(_)) { Verdict::WrongPlace } else { Verdict::NotChecked };
    let Report { root, storage, .. } = report;
    Report { verdict, reason: error.to_string(), root, storage, ..Report::default() }
}

#[derive(Default)]
struct Damages {
    /// Whether only indexes are damaged, how many files, and the first of them.
    segments: BTreeMap<i64, (bool, u64, Vec<Problem>)>,
    paths: usize,
}

impl Damages {
    fn add(&mut self, segment: i64, place: &Place, problem: &'static str) {
        let (only_indexes, files, problems) =
            self.segments.entry(segment).or_insert((true, 0, Vec::new()));
        *only_indexes &= matches!(place.kind, Kind::Index | Kind::FieldIndex);
        *files += 1;
        if self.paths < PATHS_MAX {
            self.paths += 1;
            let path = shown(place.to_string().as_bytes());
            problems.push(Problem { path, kind: place.kind.name(), problem });
        }
    }

    fn finish(mut self, before: &Catalogue, catalogue: &Catalogue) -> Vec<Damage> {
        for id in before.segments.keys() {
            if catalogue.segments.get(id).is_some_and(|it| it.lacks_list) {
                self.segments.entry(*id).or_default().0 = false;
            }
        }
        let damage = |(segment_id, (only_indexes, files, problems))| {
            let found = catalogue.segments.get(&segment_id)?;
            let (database, collection) =
                catalogue.collections.get(&found.collection).cloned().unwrap_or_default();
            let segment =
                Segment { database, collection, collection_id: found.collection, segment_id };
            let rows_at_stake = if only_indexes { 0 } else { found.rows };
            Some(Damage { segment, rows_at_stake, only_indexes, files, problems })
        };
        let mut all = Vec::from_iter(self.segments.into_iter().filter_map(damage));
        all.sort_by_key(|it| it.segment.collection_id);
        all
    }
}

fn note_logs(report: &mut Report, listing: &Listing, before: &Catalogue, catalogue: &Catalogue) {
    if listing.log_segments.is_empty() && !catalogue.logs.is_empty() {
        let remark = "no file of Woodpecker's log is here, so the rows that are not flushed yet \
            were not checked";
        report.remarks.push(remark.into());
        return;
    }
    for (id, log) in &catalogue.logs {
        let needed =
            before.logs.get(id).into_iter().flat_map(|it| it.needed.intersection(&log.needed));
        let missing = needed
            .filter(|it| listing.log_segments.get(&(*id, **it)).is_none_or(|it| it.bytes == 0));
        report.missing_log_segments.extend(missing.map(|it| format!("{}/{it}", log.channel)));
    }
}

/// Counts the files that were not needed.
fn sort_out(
    report: &mut Report,
    spare: Vec<Spare>,
    catalogue: &Catalogue,
    is_running: bool,
    now_ms: u64,
) {
    // What was there before a start under a pause is not of the Milvus that runs.
    let started_ms = catalogue.standstills.iter().map(|it| it.until_ms).max().unwrap_or(0);
    let pending_from_ms = now_ms.saturating_sub(PENDING_MS).max(started_ms);
    let (mut collections, mut segments) = (HashMap::<i64, Newer>::new(), HashSet::new());
    for Spare { file, named } in spare {
        let Stored { place, bytes, stored_ms } = &file;
        let is_pending = (is_running && *stored_ms > pending_from_ms)
            || (place.kind == Kind::Insert && catalogue.segments.contains_key(&place.segment))
            || place.build().is_some_and(|it| catalogue.running_builds.contains(&it));
        match named {
            Some(true) => report.present.add(*bytes),
            Some(false) => report.dropped.add(*bytes),
            None if place.kind == Kind::FieldIndex || place.is_hidden() => report.other.add(*bytes),
            None if is_pending => report.pending.add(*bytes),
            None => {
                report.unknown.all.add(*bytes);
                report.unknown_rows.extend(Some(place).filter(|it| it.kind.has_rows()).cloned());
                if report.unknown.paths.len() < PATHS_MAX {
                    report.unknown.paths.push(shown(place.to_string().as_bytes()));
                }
                if let Some(newer) = place.collection().map(|id| collections.entry(id).or_default())
                {
                    newer.tally.add(*bytes);
                    newer.segments += u64::from(segments.insert(place.segment));
                }
            }
        }
    }
    for (collection_id, newer) in BTreeMap::from_iter(collections) {
        let (database, collection) =
            catalogue.collections.get(&collection_id).cloned().unwrap_or_default();
        report.unknown.collections.push(Newer { database, collection, collection_id, ..newer });
    }
}

/// Judges the keys as they are, and as they were before each start under the present pause.
async fn older(
    files: &Files,
    spare: &[Spare],
    listing: &Listing,
    catalogue: &Catalogue,
    report: &mut Report,
    stored_ms: u64,
) -> Result<Option<String>, Error> {
    let Some(clock_ms) = catalogue.clock_ms else { return Ok(None) };
    let unnamed = spare.iter().filter(|it| it.named.is_none() && it.file.place.kind.has_rows());
    let unnamed = unnamed.map(|it| &it.file);
    // Missing files beside later ones are the work of a compaction that the keys do not know.
    // If known files are later than the keys too, they were copied, and their times say little.
    let aftermath_ms =
        if report.damaged.is_empty() || stored_ms > clock_ms { AFTERMATH_MS } else { 0 };
    let earlier = catalogue.standstills.iter().map(|it| (it.clock_ms, it.until_ms, 0));
    for (clock_ms, until_ms, stored_ms) in
        [(clock_ms, u64::MAX, stored_ms)].into_iter().chain(earlier)
    {
        let mut newest = Newest::default();
        unnamed.clone().filter(|it| it.stored_ms <= until_ms).for_each(|it| newest.offer(it));
        let then = Then { clock_ms, stored_ms, aftermath_ms };
        if let Some(evidence) = age::of_files(files, &newest.all(), catalogue, then).await? {
            report.keys_at_ms = Some(clock_ms);
            return Ok(Some(evidence));
        }
    }
    let found = age::of_logs(listing, catalogue);
    let late = unnamed.filter(|it| it.stored_ms > clock_ms.max(stored_ms)).count();
    if late > 0 && found.is_none() {
        report.remarks.push(format!(
            "{} that no key names came just after the last write of keys. That is usual if Milvus \
             was cut off from them; if the keys were rolled back, those files may hold rows",
            counted(wide(late), "file")
        ));
    }
    Ok(found)
}

fn conclude(
    report: &mut Report,
    listing: &Listing,
    catalogue: &Catalogue,
    older: Result<Option<String>, Error>,
) {
    for segment in catalogue.segments.values().filter(|it| it.is_live) {
        report.segments += 1;
        report.rows = report.rows.saturating_add(segment.rows);
    }
    report.keys_at_ms = report.keys_at_ms.or(catalogue.clock_ms);
    report.other.files += listing.other.files;
    report.other.bytes = report.other.bytes.saturating_add(listing.other.bytes);
    let odd =
        listing.odd.as_ref().map(|path| format!("no known version of Milvus has a file at {path}"));
    let (older, unread) =
        older.map_or_else(|error| (None, Some(error.to_string())), |it| (it, None));
    let is_foreign = report.present.files == 0
        && !catalogue.has_collection_of(&listing.collections)
        && (catalogue.needed_files > 0 || (older.is_none() && !listing.collections.is_empty()));
    let has_losses = !(report.damaged.is_empty() && report.missing_log_segments.is_empty());
    let no_clock = (catalogue.clock_ms.is_none() && report.unknown.all.files > 0)
        .then(|| String::from("the keys lack Milvus' clock, so unknown files may be newer ones"));
    let unchecked = odd.or(unread).or(no_clock);
    (report.verdict, report.reason) = if let Some(why) = &catalogue.unknown_layout {
        // Its files would pass for garbage, or for missing.
        (report.damaged, report.unknown) = Default::default();
        (Verdict::NotChecked, why.clone())
    } else if is_foreign && listing.odd.is_none() {
        (report.damaged, report.missing_log_segments, report.remarks) = Default::default();
        (Verdict::WrongPlace, elsewhere(&report.storage, listing, catalogue))
    } else if let Some(evidence) = older {
        (Verdict::KeysOlder, evidence)
    } else if has_losses && !is_foreign {
        report.remarks.extend(unchecked);
        (Verdict::FilesMissing, String::new())
    } else if let Some(why) = unchecked {
        report.damaged.clear();
        (Verdict::NotChecked, why)
    } else if report.unknown.all.files > 0 {
        (Verdict::Garbage, String::new())
    } else {
        (Verdict::Sound, String::new())
    };
}

pub(crate) fn elsewhere(storage: &str, listing: &Listing, catalogue: &Catalogue) -> String {
    let mut below =
        Vec::from_iter(listing.roots_below.iter().filter(|it| catalogue.has_collection_of(it.1)));
    below.sort_unstable_by_key(|it| it.0);
    if let Some((folder, _)) = below.first() {
        let folder = shown(folder.trim_end_matches('/').as_bytes());
        return format!("Milvus' files are further down; add `/{folder}` to the path of {storage}");
    }
    let what = match listing.collections.len() {
        0 => "no file of any Milvus",
        _ => "only files of collections that the keys do not know",
    };
    format!(
        "{storage} has {what}. Check Milvus' minio.bucketName and minio.rootPath, or its \
         localStorage.path and whether that is mounted"
    )
}
