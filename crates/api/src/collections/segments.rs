//! Segments of a collection with where each is served, page by page.

use std::collections::BTreeSet;

use proto::v1;
use state::State;
use state::catalog::{Collection, Growing, PRESENT, Segment};
use state::ids::{CollectionId, NodeId, SegmentId};
use state::items::counts::Needed;
use state::items::{Item, ItemKey, Place, ShardKey};
use state::loads::Load;
use tonic::Status;

use crate::convert::catalog;
use crate::status::query::{self, SEGMENT_NOT_FOUND, SEGMENT_NOT_LOADED};
use crate::{collections, pages, status};

/// Rows in one page, and when the caller names none.
const ROWS_MAX: usize = 10_000;
const ROWS_DEFAULT: usize = 1_000;

/// Where the next page begins: sealed segments first, then growing ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum After {
    Sealed(Option<SegmentId>),
    Growing(SegmentId),
}

struct Listing<'a> {
    state: &'a State,
    id: CollectionId,
    collection: &'a Collection,
    load: Option<&'a Load>,
}

/// A page of what a request asks for, and the token of the next one.
///
/// # Errors
/// COLLECTION_NOT_FOUND; of named segments SEGMENT_NOT_FOUND, SEGMENT_NOT_LOADED.
pub fn page(
    state: &State,
    id: CollectionId,
    request: &v1::ListSegmentsRequest,
) -> Result<(Vec<v1::Segment>, String), Status> {
    let id = collections::known(state, id)?;
    let Some(collection) = state.collection(id) else { return Ok((Vec::new(), String::new())) };
    let load = state.load(id).map(AsRef::as_ref);
    let listing = Listing { state, id, collection, load };
    if !request.segment_ids.is_empty() {
        catalog::at_most("segment_ids", request.segment_ids.len(), ROWS_MAX)?;
        return Ok((listing.named(&request.segment_ids)?, String::new()));
    }
    let rows = match usize::try_from(request.page_size) {
        Ok(0) => ROWS_DEFAULT,
        Ok(rows) if rows <= ROWS_MAX => rows,
        _ => {
            let allowed = format!("at most {ROWS_MAX} rows a page");
            return Err(status::bad_field("page_size", request.page_size, &allowed));
        }
    };
    Ok(listing.page(token(&request.page_token)?, rows, request.current_only))
}

fn token(given: &str) -> Result<After, Status> {
    if given.is_empty() {
        return Ok(After::Sealed(None));
    }
    let parsed = given.split_once(':').and_then(|(kind, id)| {
        let id = SegmentId(id.parse().ok()?);
        match kind {
            "sealed" => Some(After::Sealed(Some(id))),
            "growing" => Some(After::Growing(id)),
            _ => None,
        }
    });
    parsed.ok_or_else(|| {
        status::bad_field("page_token", given, "a token of an earlier answer is allowed")
    })
}

impl Listing<'_> {
    fn page(&self, after: After, rows: usize, current_only: bool) -> (Vec<v1::Segment>, String) {
        let wanted = |segment: &v1::Segment| !current_only || segment.in_current;
        let (sealed_after, growing_after) = match after {
            After::Sealed(after) => (Some(after), None),
            After::Growing(after) => (None, Some(after)),
        };
        let sealed = sealed_after.into_iter().flat_map(|after| {
            let sealed = self.state.segments_of(self.id);
            sealed.skip_while(move |(id, _)| after.is_some_and(|after| *id <= after))
        });
        let sealed = sealed.map(|(id, segment)| self.sealed(id, segment));
        let growing = self.state.growing_of(self.id);
        let growing = growing.skip_while(|(id, _)| growing_after.is_some_and(|after| *id <= after));
        let growing = growing.map(|(id, growing)| self.growing(id, growing));
        let (found, more) = pages::page(rows, sealed.chain(growing).filter(wanted));
        let token = found.last().filter(|_| more).map_or_else(String::new, |last| {
            let kind = if last.growing { "growing" } else { "sealed" };
            let id = last.spec.as_ref().map_or(0, |spec| spec.segment_id);
            format!("{kind}:{id}")
        });
        (found, token)
    }

    fn named(&self, ids: &[u64]) -> Result<Vec<v1::Segment>, Status> {
        let growing: BTreeSet<u64> = self.state.growing_of(self.id).map(|(id, _)| id.0).collect();
        let one = |id: &u64| {
            let segment = SegmentId(*id);
            if let Some(found) = self.state.segment(self.id, segment) {
                let found = self.sealed(segment, found);
                if found.copies.is_empty() {
                    let message = format!("no node has {segment} of {}", self.id);
                    return Err(query::refuse(SEGMENT_NOT_LOADED, message));
                }
                return Ok(found);
            }
            let grown = self.state.growing_of(self.id).filter(|_| growing.contains(id));
            let found = grown.into_iter().find(|(found, _)| *found == segment);
            found.map(|(id, found)| self.growing(id, found)).ok_or_else(|| {
                query::refuse(SEGMENT_NOT_FOUND, format!("{} has no {segment}", self.id))
            })
        };
        ids.iter().map(one).collect()
    }

    fn sealed(&self, id: SegmentId, segment: &Segment) -> v1::Segment {
        let needed = self.load.map(|load| Needed::segment(load, segment)).unwrap_or_default();
        v1::Segment {
            spec: Some(catalog::segment_spec(self.collection, id, segment)),
            growing: false,
            in_current: needed.current,
            in_next: needed.next,
            copies: self.copies(id),
            since_revision: segment.since.0,
            until_revision: if segment.is_present() { 0 } else { segment.until.0 },
            metadata: self.state.segment_metadata(self.id, id).to_vec().into(),
        }
    }

    /// A growing segment is wherever its shard is led.
    fn growing(&self, id: SegmentId, growing: &Growing) -> v1::Segment {
        let (current, next) =
            self.load.map_or((None, None), |load| (load.current.as_ref(), load.next.as_ref()));
        let has = |target: Option<&state::loads::Target>| {
            target.is_some_and(|target| target.has_growing(growing))
        };
        let replicas = self.load.into_iter().flat_map(|load| &load.replicas);
        let copy = |replica: &state::ids::ReplicaId| {
            let shard = ShardKey { replica: *replica, shard: growing.shard };
            let node = self.state.shard_leader(shard)?;
            Some(copy(*replica, node, "serving", 0))
        };
        let served = has(current) || has(next);
        v1::Segment {
            spec: Some(catalog::growing_spec(self.collection, id, growing)),
            growing: true,
            in_current: has(current),
            in_next: has(next),
            copies: replicas.filter(|_| served).filter_map(copy).collect(),
            since_revision: growing.since.0,
            until_revision: if growing.until == PRESENT { 0 } else { growing.until.0 },
            ..v1::Segment::default()
        }
    }

    fn copies(&self, segment: SegmentId) -> Vec<v1::SegmentCopy> {
        let mut copies = Vec::new();
        for replica in self.load.into_iter().flat_map(|load| &load.replicas) {
            let key = ItemKey::segment(*replica, segment);
            let Some(item) = self.state.item(key) else { continue };
            let epoch = item.epoch.0;
            match item.place {
                Place::Loading { on } => copies.push(copy(*replica, on, "loading", epoch)),
                Place::Serving { on } => copies.push(copy(*replica, on, "serving", epoch)),
                Place::Moving { from, held, to } => {
                    copies.push(copy(*replica, from, "serving", held.0));
                    if to != from {
                        copies.push(copy(*replica, to, "loading", epoch));
                    }
                }
            }
        }
        for (of, leaving) in self.state.leaving_copies_of(self.id, Item::Segment(segment)) {
            copies.push(copy(of.key.replica, of.node, "leaving", leaving.epoch.0));
        }
        copies
    }
}

fn copy(replica: state::ids::ReplicaId, node: NodeId, state: &str, epoch: u64) -> v1::SegmentCopy {
    v1::SegmentCopy { replica_id: replica.0, node_id: node.0, state: state.to_owned(), epoch }
}
