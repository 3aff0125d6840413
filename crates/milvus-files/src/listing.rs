//! One pass over a storage. What concerns the whole is noted here; each file of a segment is handed
//! on.

use std::collections::{BTreeMap, HashMap, HashSet};

use backup::Location;
use backup::files::{Files, Listed};
use milvus_guard::folders::{self, Folders};
use milvus_guard::shown;

use crate::place::{Found, Place, is_secondary};
use crate::report::Tally;

/// Of other roots, and of collections in each.
const ELSEWHERE_MAX: usize = 1_000;

/// A file of a segment.
#[derive(Debug, Clone)]
pub(crate) struct Stored {
    pub(crate) place: Place,
    pub(crate) bytes: u64,
    pub(crate) stored_ms: u64,
}

/// The folder of one segment of Woodpecker.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct LogSegment {
    pub(crate) bytes: u64,
    pub(crate) stored_ms: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Listing {
    pub(crate) collections: HashSet<i64>,
    /// By log and number.
    pub(crate) log_segments: BTreeMap<(u64, u64), LogSegment>,
    /// Folders below this one that are the root of a Milvus, with collections of each.
    pub(crate) roots_below: HashMap<String, HashSet<i64>>,
    /// The first file in Milvus' folders that no known version would have there.
    pub(crate) odd: Option<String>,
    /// By segment, the folders that have such files. Each is as old as its first file, since Milvus
    /// adds deletes and manifests to a segment for as long as it lives.
    pub(crate) segment_folders: HashMap<i64, Stored>,
    /// Of those whose path names no segment, the one that was stored last, and when.
    pub(crate) newest_unplaced: Option<(u64, String)>,
    pub(crate) other: Tally,
    /// All that were listed.
    pub(crate) files: u64,
}

/// Lists Woodpecker's files alone.
///
/// # Errors
/// When the listing is not whole, or is not that of one Woodpecker.
pub async fn log_folders(storage: &Location) -> Result<Folders, String> {
    let mut found = Folders::default();
    let mut take =
        |page: Vec<Listed>| page.iter().for_each(|it| found.add(&it.key, it.bytes, it.stored_ms));
    Files::open(storage).list(folders::TOP, &mut take).await.map_err(|it| it.to_string())?;
    found.checked().map_err(|why| format!("{storage} is not Woodpecker's storage: {why}"))
}

impl Listing {
    /// `listed` gets the number of files so far.
    pub(crate) async fn read(
        files: &Files,
        listed: &(dyn Fn(u64) + Sync),
        take: &mut (dyn FnMut(Stored) + Send),
    ) -> Result<Self, backup::Error> {
        let mut listing = Self::default();
        let mut take_page = |page: Vec<Listed>| {
            for file in page {
                listing.files += 1;
                let (bytes, stored_ms) = (file.bytes, file.stored_ms);
                if let Some(place) = listing.add(&file.key, LogSegment { bytes, stored_ms }) {
                    take(Stored { place, bytes, stored_ms });
                }
            }
            listed(listing.files);
        };
        files.list("", &mut take_page).await?;
        Ok(listing)
    }

    fn add(&mut self, path: &str, file: LogSegment) -> Option<Place> {
        match Place::find(path) {
            Found::Known(place) => {
                self.collections.extend(place.collection());
                return Some(place);
            }
            Found::InSegment(place) => {
                self.odd.get_or_insert_with(|| shown(path.as_bytes()));
                self.collections.extend(place.collection());
                let new = Stored { place, bytes: 0, stored_ms: file.stored_ms };
                let folder = self.segment_folders.entry(new.place.segment).or_insert(new);
                folder.stored_ms = folder.stored_ms.min(file.stored_ms);
            }
            Found::Odd => {
                self.odd.get_or_insert_with(|| shown(path.as_bytes()));
                let newest_ms = self.newest_unplaced.as_ref().map_or(0, |it| it.0);
                if file.stored_ms > newest_ms && !is_secondary(path) {
                    self.newest_unplaced = Some((file.stored_ms, shown(path.as_bytes())));
                }
            }
            Found::Other => match folders::segment_of(path) {
                Some(segment) => {
                    let sum = self.log_segments.entry(segment).or_default();
                    sum.bytes = sum.bytes.saturating_add(file.bytes);
                    sum.stored_ms = sum.stored_ms.max(file.stored_ms);
                }
                None => self.add_other(path, file.bytes),
            },
        }
        None
    }

    fn add_other(&mut self, path: &str, bytes: u64) {
        self.other.add(bytes);
        if self.roots_below.len() < ELSEWHERE_MAX
            && let Some((root, place)) = Place::find_below(path)
        {
            let collections = self.roots_below.entry(root.to_owned()).or_default();
            collections.extend(place.collection().filter(|_| collections.len() < ELSEWHERE_MAX));
        }
    }
}
