//! The HTTP port: `/metrics`, `/livez`, `/readyz` and the page.

use std::sync::Arc;

use api::ApiContext;
use axum::body::HttpBody;
use axum::extract::{ConnectInfo, RawQuery, Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::serve::ListenerExt;
use axum::{Extension, Router};
use coordinator::access::Gate;
use coordinator::access::refusal::Refusal;
use coordinator::access::rules::{Needs, READ, Rule};
use coordinator::verdict;
use coordinator::verdict::findings::{Finding, Verdict};
use coordinator::verdict::reasons::Severity;
use futures::StreamExt;
use net::Remote;
use net::host::{Connection, Incoming, Listener};
use net::tls::Protocol;
use page::OwnHosts;
use tonic::transport::server::Connected;

use crate::telemetry;

/// Serves until the core stops.
///
/// # Errors
/// When the listener fails.
pub(crate) async fn serve(
    listener: Listener,
    api: Arc<ApiContext>,
    page: Option<page::Audience>,
    hosts: OwnHosts,
) -> std::io::Result<()> {
    let stop = api.core.stop.clone();
    if matches!(listener, Listener::Simulated(_)) {
        // Nobody asks for these pages in a simulation.
        stop.cancelled().await;
        return Ok(());
    }
    let gate = Arc::clone(&api.core.gate);
    // Tapping a listener is what makes its addresses known to the handlers.
    let listener = Connections(gate.incoming(listener, Protocol::Http)).tap_io(|_| {});
    let router = Router::new()
        .route("/metrics", get(metrics))
        .route("/livez", get(|| async { "ok\n" }))
        .route("/readyz", get(ready))
        .route_layer(from_fn_with_state((gate, Arc::new(hosts.clone())), guard))
        .with_state(Arc::clone(&api))
        .merge(page.map(|audience| page::router(api, audience, hosts)).unwrap_or_default())
        .fallback(unknown)
        .into_make_service_with_connect_info::<Remote>();
    axum::serve(listener, router).with_graceful_shutdown(stop.cancelled_owned()).await
}

/// What the guard has found out.
#[derive(Clone, Copy)]
struct Asker {
    /// It has no login, and may be another web site in somebody's browser.
    is_stranger: bool,
}

struct Connections(Incoming);

impl axum::serve::Listener for Connections {
    type Io = Connection;
    type Addr = Remote;

    async fn accept(&mut self) -> (Connection, Remote) {
        // The stream has no errors and no end.
        let Some(Ok(connection)) = self.0.next().await else { return std::future::pending().await };
        let remote = connection.connect_info();
        (connection, remote)
    }

    fn local_addr(&self) -> std::io::Result<Remote> {
        Ok(Remote::UNKNOWN)
    }
}

async fn guard(
    State((gate, hosts)): State<(Arc<Gate>, Arc<OwnHosts>)>,
    ConnectInfo(remote): ConnectInfo<Remote>,
    request: Request,
    next: Next,
) -> Response {
    let (mut head, body) = request.into_parts();
    let listed = |path| Rule::new(path, Needs::Listed(path));
    let probe = |path| Rule { is_health: true, ..listed(path) };
    let rule = match head.uri.path() {
        "/livez" => probe("/livez"),
        // The verdict names workers, collections and keys, which is more than a probe needs.
        "/readyz" if is_verbose(head.uri.query()) => {
            let is_public = gate.config().public_paths.iter().any(|path| path == "/metrics");
            Rule::new("/readyz?verbose", if is_public { Needs::Listed("/metrics") } else { READ })
        }
        "/readyz" => probe("/readyz"),
        _ => listed("/metrics"),
    };
    match gate.admit(rule, &remote, &head.headers).await {
        Ok(pass) => {
            let is_stranger = pass.caller.name().is_none() && hosts.is_foreign(&head);
            head.extensions.insert(Asker { is_stranger });
            let response = next.run(Request::from_parts(head, body)).await;
            pass.ticket.charge(0, response.size_hint().lower().try_into().unwrap_or(usize::MAX));
            response
        }
        Err(refusal) => {
            let challenge = [(header::WWW_AUTHENTICATE, "Bearer")];
            let text = match refusal {
                Refusal::Unencrypted => String::from("this port needs TLS: use https"),
                Refusal::Anonymous => String::from("this page needs `Authorization: Bearer TOKEN`"),
                _ => refusal.to_string(),
            };
            (refusal.http_code(), challenge, text + "\n").into_response()
        }
    }
}

async fn unknown(request: Request) -> Response {
    let kind = request.headers().get(header::CONTENT_TYPE);
    if kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc")) {
        let text = "this port serves metrics and probes, but not gRPC: use that of client_listen";
        return tonic::Status::unimplemented(text).into_http();
    }
    StatusCode::NOT_FOUND.into_response()
}

fn is_verbose(query: Option<&str>) -> bool {
    query.unwrap_or_default().split('&').any(|pair| pair.split('=').next() == Some("verbose"))
}

async fn metrics(State(api): State<Arc<ApiContext>>) -> Response {
    let verdict = verdict::probed(&api.core).await;
    // It reads every data channel of Milvus.
    let page = net::host::spawn_blocking(move || telemetry::render(&api, &verdict));
    match page.await.unwrap_or(Err(std::fmt::Error)) {
        Ok(text) => ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

/// Ready: caught up, part of a group, a leader known. The body says what is missing. `?verbose`
/// adds the verdict, which never changes the code: a restart of this member would not mend it.
async fn ready(
    State(api): State<Arc<ApiContext>>,
    Extension(asker): Extension<Asker>,
    RawQuery(query): RawQuery,
) -> Response {
    let verdict = if !is_verbose(query.as_deref()) {
        String::new()
    } else if asker.is_stranger {
        // No refusal: a probe that asks so must keep its code.
        String::from("the verdict is not shown under this host name: add it to `page_hosts`\n")
    } else {
        verdict_text(&verdict::probed(&api.core).await)
    };
    let health = api.core.readiness();
    let state = api.core.raft.status().state.as_str();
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
    (code, input::visible(&body).into_owned()).into_response()
}

fn verdict_text(verdict: &Verdict) -> String {
    let head = format!("verdict: {}\n", verdict.severity().map_or("healthy", Severity::name));
    let lines = verdict.causes().map(|Finding { reason, text, remedy }| {
        format!("{} ({}): {text}\n  remedy: {remedy}\n", reason.severity.name(), reason.name)
    });
    std::iter::once(head).chain(lines).collect()
}
