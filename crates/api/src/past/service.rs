//! HistoryService.

use std::sync::Arc;

use coordinator::history::BATCH_RECORDS;
use coordinator::view::View;
use proto::v1;
use proto::v1::find_moment_request::By;
use proto::v1::history_service_server::HistoryService;
use state::epoch::Revision;
use tonic::{Code, Request, Response, Status};

use super::{diff, marks, rewind};
use crate::{ApiContext, status};

const COUNT_MAX: u16 = 1_000;
/// By so much a caller's clock may be ahead.
const AHEAD_MS_MAX: u64 = 60_000;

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
        let (present, now_ms) = (self.moment_of(&view), core.time(&view).0);
        let to_ms = if asked.to_ms == 0 { now_ms.max(asked.from_ms) } else { asked.to_ms };
        if asked.from_ms > to_ms {
            return Err(status::bad_field("from_ms", asked.from_ms, "must not be after to_ms"));
        }
        let (index, revision) = (archive.oldest_index(), core.oldest_kept());
        let outages = net::host::spawn_blocking(move || marks::outages(&view.state, now_ms));
        let mut outages = outages.await.map_err(|_| status::stopping())?;
        let timeline = archive.timeline.lock();
        let mut own_outages = timeline.outages.marks(core, now_ms);
        timeline.place(&mut outages);
        timeline.place(&mut own_outages);
        let from_ms = match (asked.from_ms, asked.span_ms) {
            (0, 0) => timeline.first_from(0, Revision(0)).map_or(to_ms, |it| it.at_ms.min(to_ms)),
            (0, span_ms) => to_ms.saturating_sub(span_ms),
            (from_ms, _) => from_ms,
        };
        let (bucket_ms, buckets) = timeline.buckets(from_ms, to_ms, buckets.into());
        let (marks, left_out) = timeline.marks.within(
            &(from_ms..=to_ms),
            most.into(),
            core.gate.hides_users(),
            [&own_outages, &outages],
        );
        let oldest = timeline.first_from(index, revision);
        Ok(Response::new(v1::GetTimelineResponse {
            present: Some(present),
            oldest: oldest.filter(|it| it.revision < present.revision).or(Some(present)),
            now_ms,
            from_ms,
            to_ms,
            bucket_ms,
            buckets,
            marks,
            marks_left_out: u64::try_from(left_out).unwrap_or(u64::MAX),
        }))
    }

    async fn find_moment(
        &self,
        request: Request<v1::FindMomentRequest>,
    ) -> Result<Response<v1::FindMomentResponse>, Status> {
        let archive = &self.0.reads.archive;
        let view = archive.admitted_view()?;
        let (present, now_ms) = (self.moment_of(&view), self.0.core.time(&view).0);
        drop(view);
        let (moment, asked_ms) = match request.into_inner().by {
            Some(By::Revision(revision)) if revision != present.revision => {
                (v1::Moment { revision, at_ms: archive.time_of(Revision(revision)).await?.0 }, 0)
            }
            None | Some(By::Revision(_)) => (present, 0),
            Some(By::AtMs(at_ms)) if at_ms > now_ms.saturating_add(AHEAD_MS_MAX) => {
                let allowed = "that time is in the future; check its date and time zone";
                return Err(status::bad_field("at_ms", at_ms, allowed));
            }
            Some(By::AtMs(at_ms)) => (self.in_force(at_ms, present).await?, at_ms),
            Some(By::AgoMs(ago_ms)) => {
                let at_ms = now_ms.saturating_sub(ago_ms);
                (self.in_force(at_ms, present).await?, at_ms)
            }
        };
        Ok(Response::new(v1::FindMomentResponse { moment: Some(moment), asked_ms }))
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
        let [from, to] = [first.record, last.record]
            .map(|it| Some(v1::Moment { revision: it.revision.0, at_ms: it.at.0 }));
        Ok(sections.map(|sections| v1::CompareMomentsResponse { from, to, sections }))
    }

    /// A refused command moves a state's time without a new revision, so the record knows better.
    fn moment_of(&self, view: &View) -> v1::Moment {
        let revision = view.state.revision();
        let at = view.past.or_else(|| Some(self.0.core.history.get(revision)?.record.at));
        v1::Moment { revision: revision.0, at_ms: at.unwrap_or(view.state.now()).0 }
    }

    /// The last revision made up to a time.
    async fn in_force(&self, at_ms: u64, present: v1::Moment) -> Result<v1::Moment, Status> {
        if at_ms >= present.at_ms {
            return Ok(present);
        }
        let unknown = || {
            let text = "that time is out of reach: this member has no records of it; \
                `quorate events --notable` says how far back it reaches";
            status::with_reason(Code::OutOfRange, "PAST_GONE", text, Vec::new())
        };
        self.0.reads.archive.present().await?;
        let known = self.0.reads.archive.timeline.lock().last_until(at_ms);
        let mut found = known.ok_or_else(unknown)?;
        loop {
            let records = self.0.core.records_after(Revision(found.revision), BATCH_RECORDS).await;
            let records = records.ok_or_else(unknown)?;
            let Some(last) = records.iter().rfind(|it| it.record.at.0 <= at_ms) else {
                return Ok(found);
            };
            found = v1::Moment { revision: last.record.revision.0, at_ms: last.record.at.0 };
            if records.last().is_some_and(|it| it.record.at.0 > at_ms) {
                return Ok(found);
            }
        }
    }
}

fn count(field: &str, given: u32, default: u16) -> Result<u16, Status> {
    match u16::try_from(given) {
        Ok(0) => Ok(default),
        Ok(count @ ..=COUNT_MAX) => Ok(count),
        _ => Err(status::bad_field(field, given, &format!("at most {COUNT_MAX}"))),
    }
}
