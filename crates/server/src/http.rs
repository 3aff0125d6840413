//! The HTTP port: `/metrics`, `/livez`, `/readyz`. Asked by people and by machines that watch over
//! this one.

use std::sync::Arc;

use axum::Router;
use axum::extract::{RawQuery, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use raft::host::Listener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::api::{ApiContext, read};
use crate::leader::Phase;
use crate::leader::planning::Totals;
use crate::proposer::Proposer;
use crate::verdict::findings::{Finding, Severity, Verdict};
use crate::{telemetry, verdict};

/// What the pages are made from.
#[derive(Debug, Clone)]
pub(crate) struct Pages {
    /// The gRPC API.
    pub(crate) api: Arc<ApiContext>,
    /// The proposer.
    pub(crate) proposer: Proposer,
    /// The planner's totals.
    pub(crate) totals: Arc<Totals>,
    /// Whether this member leads.
    pub(crate) phase: watch::Receiver<Phase>,
}

/// Serves until `stop`.
///
/// # Errors
/// When the listener fails.
pub(crate) async fn serve(
    listener: Listener,
    pages: Pages,
    stop: CancellationToken,
) -> std::io::Result<()> {
    let Listener::Tcp(listener) = listener else {
        // Nobody asks for these pages in a simulation.
        stop.cancelled().await;
        return Ok(());
    };
    let router = Router::new()
        .route("/metrics", get(metrics))
        .route("/livez", get(|| async { "ok\n" }))
        .route("/readyz", get(ready))
        .with_state(pages);
    axum::serve(listener, router).with_graceful_shutdown(stop.cancelled_owned()).await
}

async fn metrics(State(pages): State<Pages>) -> Response {
    let verdict = verdict::probed(&pages.api).await;
    let phase = pages.phase.borrow().clone();
    let text = telemetry::render(&pages.api, &pages.proposer, &pages.totals, &phase, &verdict);
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], text).into_response()
}

/// Ready: caught up, part of a group, a leader known. The body says what is missing. `?verbose`
/// adds the verdict, which never changes the code: a restart of this member would not mend it.
async fn ready(State(pages): State<Pages>, RawQuery(query): RawQuery) -> Response {
    let is_verbose = |pair: &str| pair.split('=').next() == Some("verbose");
    let verdict = if query.is_some_and(|query| query.split('&').any(is_verbose)) {
        verdict_text(verdict::probed(&pages.api).await)
    } else {
        String::new()
    };
    let health = read::health(&pages.api.raft, pages.api.quorum_fresh);
    let state = pages.api.raft.status().state.as_str();
    let line = |name: &str, good: bool| {
        format!(
            "{}{name} {}\n",
            if good { "[+]" } else { "[-]" },
            if good { "ok" } else { "failed" }
        )
    };
    let body = format!(
        "{}{}member is {state}\n{verdict}",
        line("caught up", health.ready),
        line("leader known", health.writable),
    );
    let code = if health.ready && health.writable {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    (code, body).into_response()
}

fn verdict_text(verdict: Verdict) -> String {
    let head = format!("verdict: {}\n", verdict.severity().map_or("healthy", Severity::name));
    let lines = verdict.into_findings().map(|Finding { reason, text, remedy }| {
        format!("{} ({}): {text}\n  remedy: {remedy}\n", reason.severity().name(), reason.name())
    });
    std::iter::once(head).chain(lines).collect()
}
