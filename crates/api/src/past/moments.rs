//! FindMoment: the revision that a time of day or an age means. Where the clock was set, it can
//! mean several.

use coordinator::history::{BATCH_RECORDS, Recorded};
use coordinator::replay::ambiguous;
use input::moments::time;
use proto::v1;
use proto::v1::find_moment_request::{By, Fit};
use state::epoch::{Revision, Timestamp};
use state::event::Event;
use state::keys::KeysEvent;
use tonic::{Code, Status};

use super::History;
use crate::dated::Dated;
use crate::status;

/// By so much a caller's clock may be ahead.
const AHEAD_MS_MAX: u64 = 60_000;

pub(super) async fn find(
    history: &History,
    asked: v1::FindMomentRequest,
) -> Result<v1::FindMomentResponse, Status> {
    let (core, archive) = (&history.0.core, &history.0.reads.archive);
    let view = archive.admitted_view()?;
    let (present, now) = (history.moment_of(&view), core.time(&view));
    let calendar = view.state.calendar();
    drop(view);
    let kept = async || oldest(history).await.map_or(now, |it| it.record.at)..now;
    let (mut times, asked_ms) = match asked.by {
        Some(By::AtMs(at_ms)) => (calendar.moments(at_ms, kept().await), Some(at_ms)),
        Some(By::AgoMs(ago_ms)) => (calendar.moments_ago(ago_ms, kept().await), None),
        Some(By::Revision(revision)) if revision != present.revision => {
            let at_ms = calendar.time_of_day(archive.time_of(Revision(revision)).await?);
            return Ok(answer(v1::Moment { revision, at_ms }, 0));
        }
        None | Some(By::Revision(_)) => return Ok(answer(present.dated(&calendar), 0)),
    };
    let future_ms = calendar.time_of_day(now).saturating_add(AHEAD_MS_MAX);
    match (asked.fit(), asked_ms) {
        (Fit::Earliest, _) => times.truncate(1),
        (Fit::Latest, _) => times = Vec::from_iter(times.pop()),
        // A clock that was set back has shown times that are now in the future.
        (Fit::Only, Some(at_ms)) if at_ms > future_ms && times == [now] => {
            let allowed = "that time is in the future; check its date and time zone";
            return Err(status::bad_field("at_ms", at_ms, allowed));
        }
        (Fit::Only, _) => {}
    }
    let mut found: Vec<v1::Moment> = Vec::new();
    for at in &times {
        let moment = in_force(history, *at, present).await?;
        match found.last_mut() {
            Some(last) if !differ(history, last.revision, moment.revision).await => *last = moment,
            _ => found.push(moment),
        }
    }
    let asked_ms = asked_ms.or(times.last().map(|at| calendar.time_of_day(*at))).unwrap_or(0);
    match &found.dated(&calendar)[..] {
        [only] => Ok(answer(*only, asked_ms)),
        several => {
            let text = ambiguous(several.iter().map(|it| (Revision(it.revision), it.at_ms)));
            Err(status::precondition("TIME_AMBIGUOUS", text))
        }
    }
}

const fn answer(moment: v1::Moment, asked_ms: u64) -> v1::FindMomentResponse {
    v1::FindMomentResponse { moment: Some(moment), asked_ms }
}

async fn oldest(history: &History) -> Option<Recorded> {
    history.0.reads.archive.record(history.0.core.oldest_kept()).await
}

/// The last revision made up to a log time.
async fn in_force(
    history: &History,
    at: Timestamp,
    present: v1::Moment,
) -> Result<v1::Moment, Status> {
    if at.0 >= present.at_ms {
        return Ok(present);
    }
    let first = oldest(history).await;
    let unknown = || {
        let why = match &first {
            Some(first) if first.record.at > at => {
                let first_ms = history.0.core.calendar().time_of_day(first.record.at);
                format!("the kept history begins at {}", time(first_ms))
            }
            _ => String::from(
                "this member has no records of it; `quorate events --notable` says how far back \
                 it reaches",
            ),
        };
        let text = format!("that time is out of reach: {why}");
        status::with_reason(Code::OutOfRange, "PAST_GONE", text, Vec::new())
    };
    let moment =
        |it: &Recorded| v1::Moment { revision: it.record.revision.0, at_ms: it.record.at.0 };
    history.0.reads.archive.present().await?;
    let indexed = history.0.reads.archive.timeline.lock().last_until(at.0);
    let mut found = match indexed {
        Some(found) => found,
        None => moment(first.as_ref().filter(|it| it.record.at <= at).ok_or_else(unknown)?),
    };
    loop {
        let records = history.0.core.records_after(Revision(found.revision), BATCH_RECORDS).await;
        let records = records.ok_or_else(unknown)?;
        let Some(last) = records.iter().rfind(|it| it.record.at <= at) else { return Ok(found) };
        found = moment(last);
        if records.last().is_some_and(|it| it.record.at > at) {
            return Ok(found);
        }
    }
}

/// Whether anything that a client could miss has happened between two revisions, or may have.
async fn differ(history: &History, mut earlier: u64, later: u64) -> bool {
    while earlier < later {
        let records = history.0.core.records_after(Revision(earlier), BATCH_RECORDS).await;
        let Some(records) = records.filter(|it| !it.is_empty()) else { return true };
        for Recorded { record, .. } in records.iter().take_while(|it| it.record.revision.0 <= later)
        {
            if !record.events.iter().all(is_upkeep) {
                return true;
            }
        }
        earlier = records.last().map_or(later, |it| it.record.revision.0);
    }
    false
}

const fn is_upkeep(event: &Event) -> bool {
    matches!(
        event,
        Event::LeaderStarted { .. }
            | Event::ClockSet { .. }
            | Event::OutageEnded { .. }
            | Event::Keys(KeysEvent::HistoryCompacted { .. })
    )
}
