//! What a member asks of the files before a Milvus starts. It keeps no list of them. What cannot be
//! judged never counts as agreement.

use backup::files::Files;
use backup::{Error, Location};
use milvus_guard::Look;

use crate::age::{self, AFTERMATH_MS, Newest, Then};
use crate::catalogue::{Catalogue, Named};
use crate::comparison::elsewhere;
use crate::listing::{Listing, Stored};
use crate::source::Source;

/// Whether the keys are older than the files that were stored by `until_ms`. `is_alone`: no other
/// Milvus could be the owner of the storage.
///
/// # Errors
/// When the keys cannot be read.
pub async fn look<S: Source>(
    source: &S,
    root: &[u8],
    storage: &Location,
    until_ms: u64,
    is_alone: bool,
) -> Result<Look, S::Error> {
    let files = Files::open(storage);
    let mut newest = Newest::default();
    let mut take = |file: Stored| {
        if file.stored_ms <= until_ms {
            newest.offer(&file);
        }
    };
    let listing = match list(&files, &mut take).await {
        Ok(listing) => listing,
        Err(error) => return Ok(Look::Unreadable(error.to_string())),
    };
    let mut unknown = newest.all();
    let mut stored_ms = 0;
    let mut take = |named: Named| {
        if let Ok(at) = unknown.binary_search_by(|it| it.place.cmp(&named.place)) {
            stored_ms = stored_ms.max(unknown.remove(at).stored_ms);
        }
    };
    let catalogue = Catalogue::read(source, root, &mut take).await?;
    let needs_files = catalogue.needed_files > 0 || !catalogue.of_unknown_layout.is_empty();
    if !catalogue.has_collection_of(&listing.collections) && (needs_files || !is_alone) {
        return Ok(Look::Elsewhere(elsewhere(&storage.to_string(), &listing, &catalogue)));
    }
    let mut unknown_folders = Newest::default();
    for (id, folder) in listing.segment_folders.iter().filter(|it| it.1.stored_ms <= until_ms) {
        match catalogue.segments.get(id) {
            Some(segment) if segment.is_written => stored_ms = stored_ms.max(folder.stored_ms),
            Some(_) => {}
            None => unknown_folders.offer(folder),
        }
    }
    unknown.extend(unknown_folders.all());
    let waited = catalogue.standstills.iter().filter(|it| it.is_awaited).map(|it| it.clock_ms);
    let Some(clock_ms) = waited.chain(catalogue.clock_ms).min() else { return Ok(Look::Agrees) };
    let then = Then { clock_ms, stored_ms, aftermath_ms: AFTERMATH_MS };
    let evidence = match age::of_files(&files, &unknown, &catalogue, then).await {
        Ok(found) => found.or_else(|| age::of_logs(&listing, &catalogue)),
        Err(error) => return Ok(Look::Unreadable(error.to_string())),
    };
    Ok(match evidence {
        Some(evidence) => Look::Older { clock_ms, evidence },
        None => unjudged(&listing, &catalogue, then).map_or(Look::Agrees, Look::Unreadable),
    })
}

/// How many files a Milvus that starts without keys would take for its own. They do not count if
/// one of the Milvus in `roots` has its files here, since the new one then has another storage.
///
/// # Errors
/// When the keys cannot be read; within, when the storage cannot.
pub async fn files_without_keys<S: Source>(
    source: &S,
    roots: &[Vec<u8>],
    storage: &Location,
) -> Result<Result<u64, Error>, S::Error> {
    let listing = match list(&Files::open(storage), &mut drop).await {
        Ok(listing) => listing,
        Err(error) => return Ok(Err(error)),
    };
    for root in roots {
        let catalogue = Catalogue::read(source, root, &mut drop).await?;
        if listing.collections.is_empty() || catalogue.has_collection_of(&listing.collections) {
            return Ok(Ok(0));
        }
    }
    Ok(Ok(listing.files - listing.other.files))
}

async fn list(files: &Files, take: &mut (dyn FnMut(Stored) + Send)) -> Result<Listing, Error> {
    match Listing::read(files, &drop, take).await {
        // Milvus creates it at its first start.
        Err(Error::Missing(_)) => Ok(Listing::default()),
        other => other,
    }
}

/// Why later files could have gone unnoticed.
fn unjudged(listing: &Listing, catalogue: &Catalogue, then: Then) -> Option<String> {
    if let Some((stored_ms, path)) = &listing.newest_unplaced
        && *stored_ms > then.limit_ms()
    {
        return Some(format!("{path} is later than the keys, and its path names no segment"));
    }
    let segments = &catalogue.of_unknown_layout;
    let is_any_seen = segments.iter().any(|id| listing.segment_folders.contains_key(id));
    let unseen = segments.first().filter(|_| !is_any_seen)?;
    Some(format!("the files of segment {unseen} are in no place that is known"))
}
