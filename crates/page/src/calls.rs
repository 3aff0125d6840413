//! `POST /ui/api/CALL`: which calls a page may make, and who may make them.

use std::sync::Arc;
use std::time::Duration;

use api::ApiContext;
use api::local::Local;
use axum::body::to_bytes;
use axum::extract::{ConnectInfo, Request, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use coordinator::access::rules::{KEYS, READ, ROUTE, Rule};
use coordinator::access::{Gate, Pass};
use http_body_util::{BodyExt, Full};
use net::Remote;
use prost_reflect::MethodDescriptor;
use tokio::time::timeout;
use tonic::Status;
use tonic::body::Body;

use crate::shared::{Answer, Question, Shared};
use crate::{Audience, OwnHosts, json};

const JSON: &str = "application/json";
const AT: &str = "quorate-at";
const REQUEST_BYTES_MAX: usize = 64 << 10;
const REQUEST_WAIT: Duration = Duration::from_secs(10);
/// Larger answers are put into JSON off the threads that Raft uses.
const INLINE_BYTES_MAX: usize = 4 << 10;
/// It needs the role `operate`, but changes nothing unless its plan is kept.
const OUTLOOK: &str = "PlanBalance";

#[derive(Debug)]
pub(crate) struct Calls {
    gate: Arc<Gate>,
    services: Local,
    audience: Audience,
    hosts: OwnHosts,
    shared: Shared,
}

pub(crate) async fn serve(
    State(calls): State<Arc<Calls>>,
    ConnectInfo(remote): ConnectInfo<Remote>,
    request: Request,
) -> Response {
    let ((status, body), age) = match calls.answer(&remote, request).await {
        Ok(answer) => ((answer.status, answer.body), answer.asked.elapsed()),
        Err(status) => (json::error(&status), Duration::ZERO),
    };
    let age = [("quorate-age-ms", age.as_millis().to_string())];
    // The page offers its field for a token only after this challenge.
    let is_wanted = status == StatusCode::UNAUTHORIZED && calls.gate.takes_token(&remote);
    let challenge = is_wanted.then_some([(header::WWW_AUTHENTICATE, "Bearer")]);
    (status, [(header::CONTENT_TYPE, JSON)], age, challenge, body).into_response()
}

impl Calls {
    pub(crate) fn new(api: Arc<ApiContext>, audience: Audience, hosts: OwnHosts) -> Self {
        let gate = Arc::clone(&api.core.gate);
        Self { gate, services: Local::new(api), audience, hosts, shared: Shared::default() }
    }

    fn find(&self, name: &str) -> Option<(MethodDescriptor, Rule)> {
        let method = json::method(name)?;
        let rule = self.services.rule(&path(&method))?;
        let only_reads = matches!(rule.needs, KEYS | ROUTE | READ) || name == OUTLOOK;
        (only_reads && !rule.is_stream).then_some((method, rule))
    }

    async fn answer(&self, remote: &Remote, request: Request) -> Result<Answer, Status> {
        let (head, body) = request.into_parts();
        let read_only = || Status::unimplemented("the page has no such call: it only reads");
        let name = head.uri.path().rsplit('/').next().unwrap_or_default();
        let (method, rule) = self.find(name).ok_or_else(read_only)?;
        // A page of another site cannot send this type without asking first.
        let kind = head.headers.get(header::CONTENT_TYPE);
        if !kind.is_some_and(|kind| kind.as_bytes().starts_with(JSON.as_bytes())) {
            return Err(Status::invalid_argument("send `Content-Type: application/json`"));
        }
        let pass = self.services.admit(rule, remote, &head.headers).await?;
        if pass.caller.name().is_none() {
            self.audience.admit(&self.hosts, remote, &head)?;
        }
        let text = timeout(REQUEST_WAIT, to_bytes(body, REQUEST_BYTES_MAX)).await;
        let Ok(Ok(text)) = text else {
            return Err(Status::out_of_range("a request has at most 64 KiB, and 10 s to arrive"));
        };
        let message = json::parse(&method, &text)?;
        if name == OUTLOOK && message.has_field_by_name("keep") {
            return Err(read_only());
        }
        // The answer may depend on the ranges of whoever cannot read all keys.
        let is_personal = name == "GetCaller" || !pass.caller.reads_all();
        let question = Question {
            call: rule.call,
            frame: json::frame(&message),
            at: head.headers.get(AT).cloned(),
            caller: pass.caller.name().filter(|_| is_personal).map(str::to_owned),
        };
        let ask = async {
            let answer = self.ask(&pass, method, &question).await;
            answer.map_or_else(|status| json::error(&status), |body| (StatusCode::OK, body))
        };
        let answer = self.shared.answer(&question, ask).await;
        pass.ticket.charge(0, text.len() + answer.body.len());
        Ok(answer)
    }

    async fn ask(
        &self,
        pass: &Pass,
        method: MethodDescriptor,
        question: &Question,
    ) -> Result<Bytes, Status> {
        let broken = || Status::internal("the call cannot be put into JSON");
        let body = Body::new(Full::new(question.frame.clone()));
        let mut request = Request::post(path(&method)).body(body).map_err(|_| broken())?;
        if let Some(at) = &question.at {
            request.headers_mut().insert(AT, at.clone());
        }
        let response = self.services.call(pass, request).await;
        self.gate.check_state(pass).map_err(|it| Status::new(it.code(), it.to_string()))?;
        // Success is told in the trailers.
        if let Some(status) = Status::from_header_map(response.headers()) {
            return Err(status);
        }
        let frame = response.into_body().collect().await?.to_bytes();
        if frame.len() <= INLINE_BYTES_MAX {
            return json::print(&method, &frame).ok_or_else(broken);
        }
        let printed = net::host::spawn_blocking(move || json::print(&method, &frame)).await;
        printed.ok().flatten().ok_or_else(broken)
    }
}

fn path(method: &MethodDescriptor) -> String {
    format!("/{}/{}", method.parent_service().full_name(), method.name())
}
