//! `/health`, `/livez`, `/readyz`, `/version` and `/metrics`, in the form that etcd gives them.

use std::sync::Arc;

use bytes::Bytes;
use coordinator::access::rules::{Needs, Rule};
use http_body::Body as _;
use http_body_util::Full;
use serde_json::json;
use state::keys::AlarmKind;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::request::Parts;
use tonic::codegen::http::{HeaderValue, Method, Response, StatusCode, header};

use super::{Shared, remote};
use crate::cluster::VERSION;
use crate::{Etcd, errors};

pub(super) const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";

const LIVE: &[&str] = &["serializable_read"];
const READY: &[&str] =
    &["data_corruption", "serializable_read", "linearizable_read", "non_learner"];

/// Each page, the entry of `auth.public_paths` that opens it, and its checks.
const PAGES: [(&str, &str, &[&str]); 5] = [
    ("/health", "/readyz", &[]),
    ("/livez", "/livez", LIVE),
    ("/metrics", "/metrics", &[]),
    ("/readyz", "/readyz", READY),
    ("/version", "/livez", &[]),
];

pub(super) async fn answer(shared: &Arc<Shared>, head: &Parts) -> Response<Body> {
    let found = PAGES.into_iter().find_map(|(name, listed_as, checks)| {
        let checks = match head.uri.path().strip_prefix(name)? {
            "" => checks,
            one => checks.chunks(1).find(|check| one.strip_prefix('/') == Some(check[0]))?,
        };
        let is_health = listed_as != "/metrics";
        Some((Rule { waits: true, is_health, ..Rule::new(name, Needs::Listed(listed_as)) }, checks))
    });
    let Some((rule, checks)) = found else {
        return page(StatusCode::NOT_FOUND, TEXT, "404 page not found\n");
    };
    if head.method != Method::GET && head.method != Method::HEAD {
        return page(StatusCode::METHOD_NOT_ALLOWED, TEXT, "Method Not Allowed\n");
    }
    let (etcd, query) = (&shared.etcd, Query(head.uri.query().unwrap_or_default()));
    let pass = match etcd.core.gate.admit(rule, remote(head), &head.headers).await {
        Ok(pass) => pass,
        Err(refusal) => {
            let text = format!("{}\n", errors::not_admitted(&refusal).message());
            return page(refusal.http_code(), TEXT, text);
        }
    };
    if let Some(turn) = pass.ticket.turn(1, 0) {
        turn.await;
    }
    let response = match rule.call {
        "/health" => health(etcd, query).await,
        "/metrics" => metrics(Arc::clone(shared)).await,
        "/version" => {
            let text = format!(r#"{{"etcdserver":"{VERSION}","etcdcluster":"3.5.0"}}"#);
            page(StatusCode::OK, JSON, text)
        }
        _ => probe(etcd, checks, query).await,
    };
    if let Some(turn) = pass.ticket.turn(0, response.size_hint().lower().try_into().unwrap_or(0)) {
        turn.await;
    }
    response
}

pub(super) fn page(code: StatusCode, kind: &'static str, text: impl Into<Bytes>) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(text.into())));
    *response.status_mut() = code;
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}

#[derive(Clone, Copy)]
struct Query<'a>(&'a str);

impl Query<'_> {
    /// Without a value: with any.
    fn has(self, name: &str, value: Option<&str>) -> bool {
        let mut pairs = self.0.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        pairs.any(|pair| pair == (name, value.unwrap_or(pair.1)))
    }
}

async fn metrics(shared: Arc<Shared>) -> Response<Body> {
    let write = move || (shared.metrics)(&shared.etcd.core, &shared.traffic);
    match net::host::spawn_blocking(write).await {
        Ok(Ok(text)) => page(StatusCode::OK, "text/plain; version=0.0.4", text),
        _ => page(StatusCode::INTERNAL_SERVER_ERROR, TEXT, "cannot write the metrics\n"),
    }
}

async fn health(etcd: &Etcd, query: Query<'_>) -> Response<Body> {
    let mut alarms = alarms(etcd).into_iter().map(|alarm| alarm.to_string());
    let reason = if let Some(alarm) = alarms.find(|alarm| !query.has("exclude", Some(alarm))) {
        format!("ALARM {alarm}")
    } else if query.has("serializable", Some("true")) {
        String::new()
    } else if etcd.core.views.now().state.keys().is_importing() {
        String::from("IMPORTING")
    } else if !has_leader(etcd) {
        String::from("RAFT NO LEADER")
    } else {
        etcd.fresh().await.err().map_or(String::new(), |it| format!("RANGE ERROR:{}", it.message()))
    };
    let code = if reason.is_empty() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    page(code, TEXT, json!({"health": reason.is_empty().to_string(), "reason": reason}).to_string())
}

async fn probe(etcd: &Etcd, checks: &[&str], query: Query<'_>) -> Response<Body> {
    let (mut lines, mut has_failed) = (String::new(), false);
    for name in checks.iter().filter(|name| !query.has("exclude", Some(name))) {
        let failure = failure(etcd, name).await;
        has_failed |= failure.is_some();
        lines += &match failure {
            Some(status) => format!("[-]{name} failed: {}\n", status.message()),
            None => format!("[+]{name} ok\n"),
        };
    }
    match (has_failed, query.has("verbose", None)) {
        (true, _) => page(StatusCode::SERVICE_UNAVAILABLE, TEXT, lines + "\n"),
        (false, true) => page(StatusCode::OK, TEXT, lines + "ok\n"),
        (false, false) => page(StatusCode::OK, TEXT, "ok\n"),
    }
}

async fn failure(etcd: &Etcd, check: &str) -> Option<Status> {
    match check {
        "data_corruption" if alarms(etcd).contains(&AlarmKind::Corrupt) => {
            Some(Status::data_loss("alarm activated: CORRUPT"))
        }
        "linearizable_read" if !has_leader(etcd) => Some(errors::no_leader()),
        // During an import too: a Service has to lead here before the switch.
        "linearizable_read" => etcd.confirmed().await.err(),
        "non_learner" if etcd.core.raft.status().state == raft::MemberState::Learner => {
            Some(Status::unavailable("this member is a learner"))
        }
        // A serializable read waits for nothing that a restart would mend.
        _ => None,
    }
}

fn has_leader(etcd: &Etcd) -> bool {
    etcd.core.raft.place().leader.is_some() && !etcd.core.raft.is_fenced()
}

/// As this member knows them: a probe must not wait for a leader.
fn alarms(etcd: &Etcd) -> Vec<AlarmKind> {
    etcd.alarms(&etcd.core.views.now().state).into_iter().map(|alarm| alarm.kind).collect()
}
