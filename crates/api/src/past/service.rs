//! HistoryService.

use std::sync::Arc;

use coordinator::view::View;
use proto::v1;
use proto::v1::history_service_server::HistoryService;
use state::epoch::{Revision, Timestamp};
use tonic::{Request, Response, Status};

use super::{diff, marks, rewind};
use crate::dated::Dated;
use crate::{ApiContext, status};

const COUNT_MAX: u16 = 1_000;

/// Serves HistoryService.
#[derive(Debug)]
pub(crate) struct History(pub(crate) Arc<ApiContext>);

#[tonic::async_trait]
impl HistoryService for History {
    async fn get_timeline(
        &self,
        request: Request<v1::GetTimelineRequest>,
    ) -> Result<Response<v1::GetTimelineResponse>, Status> {
        let (asked, core, archive) = (request.into_inner(), &self.0.core, &self.0.reads.archive);
        let buckets = count("buckets", asked.buckets, 120)?;
        let most = count("max_marks", asked.max_marks, 200)?;
        let view = archive.present().await?;
        let (present, now) = (self.moment_of(&view), core.time(&view));
        let calendar = view.state.calendar();
        let now_ms = calendar.time_of_day(now);
        let to_ms = if asked.to_ms == 0 { now_ms.max(asked.from_ms) } else { asked.to_ms };
        if asked.from_ms > to_ms {
            return Err(status::bad_field("from_ms", asked.from_ms, "must not be after to_ms"));
        }
        let (index, revision) = (archive.oldest_index(), core.oldest_kept());
        let outages = net::host::spawn_blocking(move || marks::outages(&view.state, now.0));
        let mut outages = outages.await.map_err(|_| status::stopping())?;
        let timeline = archive.timeline.lock();
        let mut own_outages = timeline.outages.marks(core, now.0);
        timeline.place(&mut outages);
        timeline.place(&mut own_outages);
        let first = timeline.first_from(0, Revision(0)).map_or(now, |it| Timestamp(it.at_ms));
        let from_ms = match (asked.from_ms, asked.span_ms) {
            (0, 0) => calendar.time_of_day(first).min(to_ms),
            (0, span_ms) => to_ms.saturating_sub(span_ms),
            (from_ms, _) => from_ms,
        };
        // A time that the clock has yet to show is after everything.
        let moments = |time_ms: u64| match time_ms.checked_sub(now_ms) {
            Some(ahead_ms) => vec![now.plus_ms(ahead_ms)],
            None => calendar.moments(time_ms, first..now),
        };
        let latest = |time_ms| moments(time_ms).last().map_or(0, |at| at.0);
        let (bucket_ms, buckets) = timeline.buckets(from_ms, to_ms, buckets.into(), latest);
        let is_whole = asked.from_ms == 0 && asked.span_ms == 0;
        let since = if is_whole { Some(first) } else { moments(from_ms).first().copied() };
        let (marks, left_out) = timeline.marks.within(
            &(since.unwrap_or_default().0..=latest(to_ms)),
            most.into(),
            core.gate.hides_users(),
            [&own_outages, &outages],
        );
        let oldest = timeline.first_from(index, revision);
        let oldest = oldest.filter(|it| it.revision < present.revision).or(Some(present));
        Ok(Response::new(v1::GetTimelineResponse {
            present: Some(present.dated(&calendar)),
            oldest: oldest.dated(&calendar),
            now_ms,
            from_ms,
            to_ms,
            bucket_ms,
            buckets,
            marks: marks.dated(&calendar),
            marks_left_out: u64::try_from(left_out).unwrap_or(u64::MAX),
        }))
    }

    async fn find_moment(
        &self,
        request: Request<v1::FindMomentRequest>,
    ) -> Result<Response<v1::FindMomentResponse>, Status> {
        let found = super::moments::find(self, request.into_inner()).await?;
        Ok(Response::new(found))
    }

    async fn compare_moments(
        &self,
        request: Request<v1::CompareMomentsRequest>,
    ) -> Result<Response<v1::CompareMomentsResponse>, Status> {
        let (asked, archive) = (request.into_inner(), &self.0.reads.archive);
        let rows = count("max_rows", asked.max_rows, 50)?;
        // Before the states are made: those who wait must not hold any.
        let turn = Arc::clone(&archive.comparing).acquire_owned().await;
        if let Some(answer) = self.0.as_reader(self.compare_keys(&asked, rows.into())).await? {
            return Ok(Response::new(answer));
        }
        // The later one first: its replay leaves checkpoints from which the other shares most.
        let now = match asked.to_revision {
            0 => None,
            revision => Some(archive.moment(Revision(revision)).await?.view.clone()),
        };
        let compared = self.0.as_reader(async move {
            let was = archive.moment(Revision(asked.from_revision)).await?.view.clone();
            let now = now.unwrap_or_else(|| self.0.core.views.now());
            let (from, to) = (Some(self.moment_of(&was)), Some(self.moment_of(&now)));
            let [from, to] = [from, to].map(|it| it.dated(&self.0.core.calendar()));
            let compared = net::host::spawn_blocking(move || {
                let _turn = turn;
                diff::between(&was.state, &now.state, rows.into())
            });
            let sections = compared.await.map_err(|_| status::stopping())?;
            Ok(v1::CompareMomentsResponse { from, to, sections })
        });
        compared.await.map(Response::new)
    }
}

impl History {
    /// None: more than keys has changed, or their history does not reach so far.
    async fn compare_keys(
        &self,
        asked: &v1::CompareMomentsRequest,
        rows: usize,
    ) -> Result<Option<v1::CompareMomentsResponse>, Status> {
        let (core, archive) = (&self.0.core, &self.0.reads.archive);
        let present = archive.admitted_view()?.state;
        let from = Revision(asked.from_revision);
        let to = Some(Revision(asked.to_revision)).filter(|it| it.0 > 0);
        let to = to.unwrap_or(present.revision());
        let (earlier, later) = (from.min(to), from.max(to));
        let (Some(first), Some(last)) = (archive.record(from).await, archive.record(to).await)
        else {
            return Ok(None);
        };
        if !rewind::are_writes_of_keys(core, earlier, later).await {
            return Ok(None);
        }
        let Some(mut ends) = rewind::keys_at(core, &present, [later, earlier]).await? else {
            return Ok(None);
        };
        if from < to {
            ends.reverse();
        }
        let [was, now] = ends.map(|keys| present.with_keys(keys));
        let compared = net::host::spawn_blocking(move || diff::of_keys(&was, &now, rows));
        let sections = compared.await.map_err(|_| status::stopping())?;
        let [from, to] = [first.record, last.record].map(|it| {
            Some(v1::Moment { revision: it.revision.0, at_ms: present.time_of_day(it.at) })
        });
        Ok(sections.map(|sections| v1::CompareMomentsResponse { from, to, sections }))
    }

    /// A refused command moves a state's time without a new revision, so the record knows better.
    /// In log time.
    pub(super) fn moment_of(&self, view: &View) -> v1::Moment {
        let revision = view.state.revision();
        let at = view.past.or_else(|| Some(self.0.core.history.get(revision)?.record.at));
        v1::Moment { revision: revision.0, at_ms: at.unwrap_or(view.state.now()).0 }
    }
}

fn count(field: &str, given: u32, default: u16) -> Result<u16, Status> {
    match u16::try_from(given) {
        Ok(0) => Ok(default),
        Ok(count @ ..=COUNT_MAX) => Ok(count),
        _ => Err(status::bad_field(field, given, &format!("at most {COUNT_MAX}"))),
    }
}
