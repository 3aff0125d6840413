//! Reads of the past. A call with the metadata `quorate-at` runs in a scope in which
//! [`Reads::view`](crate::read::Reads::view) gives the state at that revision. Whatever a handler
//! knows beside its view, it must ask for here, so that nothing later shows in its answer.

mod archive;
mod cache;
pub(crate) mod diff;
mod marks;
mod moments;
mod rewind;
mod service;
mod timeline;
pub(crate) mod undo;

use std::sync::{Arc, OnceLock};

use coordinator::history::ended::EndedSessions;
use coordinator::leader::LeaderTerm;
use coordinator::verdict::findings::Verdict;
use coordinator::verdict::judge_past;
use coordinator::verdict::reasons::group::Reason;
use coordinator::view::View;
use futures::FutureExt;
use futures::future::{BoxFuture, ready};
use proto::AT_KEY;
use state::epoch::Revision;
use state::event::EventRecord;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};

pub(crate) use self::archive::Archive;
use self::cache::Moment;
pub(crate) use self::service::History;
use crate::dated::Dated;
use crate::{ApiContext, status};

/// The calls that answer for the past. All others refuse, so a new one cannot show the present by
/// mistake.
const CALLS: &str = "GetStatus GetSettings ListChannels DescribeChannel FindOwner ExplainChannel
    ListCollections ListDatabases DescribeCollection ListSegments GetLoadProgress
    GetPartitionStates GetShardLeaders GetShardView ListReplicas ListEvents DescribeKeySpace
    ListNodes DescribeNode ForecastDrain ListCheckers GetBalanceStatus GetDistribution
    CheckDistribution ListPins PlanBalance Explain ListTasks CheckHealth ListFindings
    ListResourceGroups DescribeResourceGroup DescribeMilvus ListMilvusProcesses ListMilvusChannels
    ListMilvusCollections GetMilvusSpace ListKeys DescribeKey ScanKeys ListNodeItems ListSuspects";

struct Scope {
    revision: Revision,
    /// Found with the first view, which is after the caller was admitted.
    moment: OnceLock<Arc<Moment>>,
}

tokio::task_local! {
    static SCOPE: Scope;
}

/// Makes a call at the revision that its metadata names, if any.
pub(crate) fn within(
    request: Request<Body>,
    call: impl FnOnce(Request<Body>) -> BoxFuture<'static, Response<Body>>,
) -> BoxFuture<'static, Response<Body>> {
    let Some(given) = request.headers().get(AT_KEY).cloned() else { return call(request) };
    let refuse = |allowed| {
        let shown = milvus_guard::shown(given.as_bytes());
        ready(status::bad_field(AT_KEY, shown, allowed).into_http()).boxed()
    };
    let Some(revision @ 1..) = given.to_str().ok().and_then(|it| it.parse::<u64>().ok()) else {
        return refuse("must be a revision, 1 or higher");
    };
    let method = request.uri().path().rsplit('/').next();
    if !CALLS.split_whitespace().any(|listed| Some(listed) == method) {
        return refuse("this call applies only to the present; send it without a revision");
    }
    let scope = Scope { revision: Revision(revision), moment: OnceLock::new() };
    let confirm = |mut response: Response<Body>| {
        response.headers_mut().insert(AT_KEY, given);
        response
    };
    SCOPE.scope(scope, call(request)).map(confirm).boxed()
}

/// The revision that this call is about; none: the present. Other tasks and threads do not see it.
pub(crate) fn asked() -> Option<Revision> {
    SCOPE.try_with(|scope| scope.revision).ok()
}

/// Narrows a filter to the records that existed at the moment that this call is about.
pub(crate) fn by_then(wanted: impl Fn(&EventRecord) -> bool) -> impl Fn(&EventRecord) -> bool {
    let last = asked();
    move |record| last.is_none_or(|last| record.revision <= last) && wanted(record)
}

fn found() -> Option<Arc<Moment>> {
    SCOPE.try_with(|scope| scope.moment.get().cloned()).ok().flatten()
}

/// The view of the moment that this call is about.
pub(crate) async fn view(archive: &Arc<Archive>, revision: Revision) -> Result<View, Status> {
    if let Some(moment) = found() {
        return Ok(moment.view.clone());
    }
    let moment = archive.moment(revision).await?;
    let kept = SCOPE.try_with(|scope| scope.moment.get_or_init(|| moment).view.clone());
    kept.map_err(|_| status::internal("a view of the past was asked for outside its call"))
}

impl ApiContext {
    /// What this member knows as the leader; it remembers none of that for the past.
    pub(crate) fn leading(&self) -> Option<Arc<LeaderTerm>> {
        self.core.leading().filter(|_| asked().is_none())
    }

    /// What the state of a past revision proves.
    pub(crate) async fn verdict_at(&self, revision: Revision) -> Result<(View, Verdict), Status> {
        let moment = self.reads.archive.moment(revision).await?;
        Ok((moment.view.clone(), judge_past(&self.core, &moment.view, &moment.ended).await))
    }

    /// Adds the outage of the group in which a past time lies, if there was one.
    pub(crate) async fn judge_time(&self, at_ms: u64, verdict: &mut Verdict) -> Result<(), Status> {
        let now_ms = self.core.time(&self.reads.archive.present().await?).0;
        let outages = self.reads.archive.timeline.lock().outages.marks(&self.core, now_ms);
        let outages = outages.dated(&self.core.calendar());
        if let Some(it) = outages.iter().find(|it| (it.at_ms..=it.until_ms()).contains(&at_ms)) {
            let remedy = match it.ongoing {
                true => "run `quorate health` without `--at`",
                false => "it is over; the members' logs of that time tell the cause",
            };
            verdict.add(Reason::NoQuorum, || (it.text.clone(), remedy));
        }
        Ok(())
    }

    /// Looks at the sessions that had ended by the view that this call has taken.
    pub(crate) fn with_ended<T>(&self, look: impl FnOnce(&EndedSessions) -> T) -> T {
        look(found().as_ref().map_or(&self.core.history.ended, |moment| &moment.ended))
    }
}
