//! GarbageService: which files may be deleted, and what a cleaner has deleted or found.

use std::sync::Arc;

use proto::v1;
use proto::v1::garbage_service_server::GarbageService;
use state::State;
use state::catalog::{Opaque, SegmentKey};
use state::command::Command;
use state::epoch::Timestamp;
use state::ids::{ChannelName, CollectionId, SegmentId};
use state::limits::{CATALOG_SEGMENTS_MAX, STORED_SEGMENTS_MAX, WATCH_CHANNELS_MAX};
use state::serving::command::QueryCommand;
use state::settings::Setting;
use tonic::{Request, Response, Status};

use crate::convert::catalog::{at_most, id};
use crate::{ApiContext, convert, pages, status};

const ROWS_MAX: usize = 500;
/// Channels that are looked at for one page; most have nothing to delete yet.
const CHANNELS_SEEN_MAX: usize = 10_000;

/// Serves GarbageService.
#[derive(Debug)]
pub struct Garbage(pub Arc<ApiContext>);

/// Where a page begins.
enum After {
    Segment(Option<(Timestamp, SegmentKey)>),
    Channel(Option<ChannelName>),
}

#[tonic::async_trait]
impl GarbageService for Garbage {
    async fn list_garbage(
        &self,
        request: Request<v1::ListGarbageRequest>,
    ) -> Result<Response<v1::ListGarbageResponse>, Status> {
        let request = request.into_inner();
        let view = self.0.reads.view(request.read.as_ref()).await?;
        let page = page(&view.state, request.page_size, &request.page_token)?;
        Ok(Response::new(v1::ListGarbageResponse {
            header: Some(self.0.reads.header(&view)),
            ..page
        }))
    }

    async fn confirm_garbage(
        &self,
        request: Request<v1::ConfirmGarbageRequest>,
    ) -> Result<Response<v1::ConfirmGarbageResponse>, Status> {
        let v1::ConfirmGarbageRequest { write, segments, channels } = request.into_inner();
        at_most("segments", segments.len(), CATALOG_SEGMENTS_MAX)?;
        at_most("channels", channels.len(), WATCH_CHANNELS_MAX)?;
        let segments = segments.iter().map(key).collect::<Result<_, _>>()?;
        let channel = |it: &v1::GarbageChannel| {
            let name = convert::channel_name("channels.channel", &it.channel)?;
            Ok((name, Timestamp(it.unneeded_since_ms)))
        };
        let channels = channels.iter().map(channel).collect::<Result<_, Status>>()?;
        let command = Command::Query(QueryCommand::ConfirmGarbage { segments, channels });
        let receipt = Some(self.0.writes.write(write, command).await?);
        Ok(Response::new(v1::ConfirmGarbageResponse { receipt }))
    }

    async fn report_stored_segments(
        &self,
        request: Request<v1::ReportStoredSegmentsRequest>,
    ) -> Result<Response<v1::ReportStoredSegmentsResponse>, Status> {
        let v1::ReportStoredSegmentsRequest { write, segments } = request.into_inner();
        at_most("segments", segments.len(), STORED_SEGMENTS_MAX)?;
        let stored = |it: &v1::GarbageSegment| Ok((key(it)?, Opaque(it.metadata.to_vec())));
        let mut segments = segments.iter().map(stored).collect::<Result<Vec<_>, Status>>()?;
        // A cleaner reports all its files, and only the few orphans belong in the log.
        self.0.writes.leader_term().await?;
        let state = self.0.core.views.now().state;
        segments.retain(|(key, _)| state.is_orphan(*key));
        if segments.is_empty() && state.collects_garbage() {
            let (outcome, revision) = (v1::WriteOutcome::NoChange.into(), state.revision().0);
            let receipt = Some(v1::WriteReceipt { outcome, revision, ..Default::default() });
            return Ok(Response::new(v1::ReportStoredSegmentsResponse { receipt }));
        }
        let command = Command::Query(QueryCommand::ReportStored { segments });
        let receipt = Some(self.0.writes.write(write, command).await?);
        Ok(Response::new(v1::ReportStoredSegmentsResponse { receipt }))
    }
}

fn key(segment: &v1::GarbageSegment) -> Result<SegmentKey, Status> {
    Ok(SegmentKey {
        collection: CollectionId(id("segments.collection_id", segment.collection_id)?),
        segment: SegmentId(id("segments.segment_id", segment.segment_id)?),
    })
}

/// A page of the list, without its header.
///
/// # Errors
/// INVALID_ARGUMENT.
pub fn page(state: &State, size: u32, token: &str) -> Result<v1::ListGarbageResponse, Status> {
    let size = usize::try_from(size).unwrap_or(usize::MAX);
    at_most("page_size", size, ROWS_MAX)?;
    let rows = if size == 0 { ROWS_MAX } else { size };
    let mut page = v1::ListGarbageResponse {
        enabled: state.collects_garbage(),
        retention_ms: state.number(Setting::GarbageRetentionMs),
        unconfirmed_segments: u64::try_from(state.unconfirmed_segments()).unwrap_or(u64::MAX),
        ..Default::default()
    };
    let refused =
        || status::bad_field("page_token", token, "a token of an earlier answer is allowed");
    match after(token).ok_or_else(refused)? {
        After::Segment(after) => segments(state, after, rows, &mut page),
        After::Channel(after) => channels(state, after, rows, &mut page),
    }
    Ok(page)
}

fn after(token: &str) -> Option<After> {
    let after = match token.split_once(':') {
        None if token.is_empty() => After::Segment(None),
        Some(("channel", "")) => After::Channel(None),
        Some(("channel", name)) => After::Channel(Some(ChannelName::new(name).ok()?)),
        Some(("segment", rest)) => {
            let numbers: Option<Vec<u64>> = rest.split(':').map(|it| it.parse().ok()).collect();
            let [at, collection, segment] = numbers?.try_into().ok()?;
            let (collection, segment) = (CollectionId(collection), SegmentId(segment));
            After::Segment(Some((Timestamp(at), SegmentKey { collection, segment })))
        }
        _ => return None,
    };
    Some(after)
}

fn segments(
    state: &State,
    after: Option<(Timestamp, SegmentKey)>,
    rows: usize,
    page: &mut v1::ListGarbageResponse,
) {
    let found = state.garbage_segments(after).filter_map(|(at, key)| {
        let removed = state.removed_segment(key)?;
        Some(v1::GarbageSegment {
            collection_id: key.collection.0,
            segment_id: key.segment.0,
            metadata: removed.metadata.0.clone().into(),
            channel: removed.segment.as_ref().map(|it| it.1.to_string()).unwrap_or_default(),
            unneeded_since_ms: at.0,
            unneeded_at_ms: state.time_of_day(at),
        })
    });
    let (found, more) = pages::page(rows, found);
    match found.last() {
        None => channels(state, None, rows, page),
        Some(v1::GarbageSegment { collection_id, segment_id, unneeded_since_ms, .. }) if more => {
            page.next_page_token =
                format!("segment:{unneeded_since_ms}:{collection_id}:{segment_id}");
        }
        Some(_) => page.next_page_token = String::from("channel:"),
    }
    page.segments = found;
}

fn channels(
    state: &State,
    after: Option<ChannelName>,
    rows: usize,
    page: &mut v1::ListGarbageResponse,
) {
    let mut all = state.garbage_channels(after);
    let seen = Vec::from_iter(all.by_ref().take(CHANNELS_SEEN_MAX));
    let found = seen.iter().filter_map(|&(channel, collection, mark)| {
        let mark = mark?;
        Some(v1::GarbageChannel {
            channel: channel.to_string(),
            collection_id: collection.0,
            position: mark.position.clone().unwrap_or_default().0.into(),
            dropped: mark.position.is_none(),
            unneeded_since_ms: mark.unneeded_at.0,
            unneeded_at_ms: state.time_of_day(mark.unneeded_at),
        })
    });
    let (found, more) = pages::page(rows, found);
    let last = if more {
        found.last().map(|it| it.channel.clone())
    } else {
        all.next().and(seen.last()).map(|it| it.0.to_string())
    };
    page.next_page_token = last.map(|name| format!("channel:{name}")).unwrap_or_default();
    page.channels = found;
}
