//! The JSON gateway: turns a POST to `/v3/...` into a gRPC request, and its answer back into JSON,
//! as fast as the client reads it.

pub(crate) mod fuzz;
mod parse;
mod print;

use std::sync::Arc;

use bytes::Bytes;
use coordinator::port::Guard;
use coordinator::port::schema::Method;
use futures::stream::{self, StreamExt};
use http_body_util::BodyExt;
use memory::{Account, Purpose};
use serde_json::json;
use tokio::sync::Semaphore;
use tonic::body::Body;
use tonic::codegen::http::request::Parts;
use tonic::codegen::http::{self, HeaderValue, Request, Response, StatusCode, Uri, header};
use tonic::{Code, Status};

pub(super) use self::parse::Brackets;
use self::print::Printer;
use super::intake::{self, Format, Intake, Message, Pieces};
use super::pages::{JSON, page};
use super::{SCHEMA, Shared};
use crate::wire::{Pace, SLICE};
use crate::{errors, unserved};

/// Some clients take each chunk of a watch for one message, so only larger messages are split.
const CHUNK_BYTES: usize = 256 * 1024;
/// The share with which a chunk begins.
const FIRST_BYTES: usize = 1_024;
/// So much is parsed or printed without giving way to other tasks.
const STEP_BYTES: usize = 16 * 1024;

/// Larger requests are parsed one at a time, so that they leave processors to the group.
static PARSER: Semaphore = Semaphore::const_new(1);

/// The gRPC path for what follows `/v3/`.
fn grpc_path(route: &str) -> Option<&'static str> {
    Some(match route {
        "auth/authenticate" => "/etcdserverpb.Auth/Authenticate",
        "auth/disable" => "/etcdserverpb.Auth/AuthDisable",
        "auth/enable" => "/etcdserverpb.Auth/AuthEnable",
        "auth/role/add" => "/etcdserverpb.Auth/RoleAdd",
        "auth/role/delete" => "/etcdserverpb.Auth/RoleDelete",
        "auth/role/get" => "/etcdserverpb.Auth/RoleGet",
        "auth/role/grant" => "/etcdserverpb.Auth/RoleGrantPermission",
        "auth/role/list" => "/etcdserverpb.Auth/RoleList",
        "auth/role/revoke" => "/etcdserverpb.Auth/RoleRevokePermission",
        "auth/status" => "/etcdserverpb.Auth/AuthStatus",
        "auth/user/add" => "/etcdserverpb.Auth/UserAdd",
        "auth/user/changepw" => "/etcdserverpb.Auth/UserChangePassword",
        "auth/user/delete" => "/etcdserverpb.Auth/UserDelete",
        "auth/user/get" => "/etcdserverpb.Auth/UserGet",
        "auth/user/grant" => "/etcdserverpb.Auth/UserGrantRole",
        "auth/user/list" => "/etcdserverpb.Auth/UserList",
        "auth/user/revoke" => "/etcdserverpb.Auth/UserRevokeRole",
        "cluster/member/add" => "/etcdserverpb.Cluster/MemberAdd",
        "cluster/member/list" => "/etcdserverpb.Cluster/MemberList",
        "cluster/member/promote" => "/etcdserverpb.Cluster/MemberPromote",
        "cluster/member/remove" => "/etcdserverpb.Cluster/MemberRemove",
        "cluster/member/update" => "/etcdserverpb.Cluster/MemberUpdate",
        "election/campaign" => "/v3electionpb.Election/Campaign",
        "election/leader" => "/v3electionpb.Election/Leader",
        "election/observe" => "/v3electionpb.Election/Observe",
        "election/proclaim" => "/v3electionpb.Election/Proclaim",
        "election/resign" => "/v3electionpb.Election/Resign",
        "kv/compaction" => "/etcdserverpb.KV/Compact",
        "kv/deleterange" => "/etcdserverpb.KV/DeleteRange",
        "kv/put" => "/etcdserverpb.KV/Put",
        "kv/range" => "/etcdserverpb.KV/Range",
        "kv/txn" => "/etcdserverpb.KV/Txn",
        "lease/grant" => "/etcdserverpb.Lease/LeaseGrant",
        "lease/keepalive" => "/etcdserverpb.Lease/LeaseKeepAlive",
        "lease/leases" | "kv/lease/leases" => "/etcdserverpb.Lease/LeaseLeases",
        "lease/revoke" | "kv/lease/revoke" => "/etcdserverpb.Lease/LeaseRevoke",
        "lease/timetolive" | "kv/lease/timetolive" => "/etcdserverpb.Lease/LeaseTimeToLive",
        "lock/lock" => "/v3lockpb.Lock/Lock",
        "lock/unlock" => "/v3lockpb.Lock/Unlock",
        "maintenance/alarm" => "/etcdserverpb.Maintenance/Alarm",
        "maintenance/defragment" => "/etcdserverpb.Maintenance/Defragment",
        "maintenance/downgrade" => "/etcdserverpb.Maintenance/Downgrade",
        "maintenance/hash" => "/etcdserverpb.Maintenance/Hash",
        "maintenance/hashkv" => "/etcdserverpb.Maintenance/HashKV",
        "maintenance/snapshot" => "/etcdserverpb.Maintenance/Snapshot",
        "maintenance/status" => "/etcdserverpb.Maintenance/Status",
        "maintenance/transfer-leadership" => "/etcdserverpb.Maintenance/MoveLeader",
        "watch" => "/etcdserverpb.Watch/Watch",
        _ => return None,
    })
}

pub(super) async fn answer(
    shared: &Arc<Shared>,
    guard: Arc<Guard>,
    mut head: Parts,
    body: Body,
) -> Response<Body> {
    let path = head.uri.path().splitn(3, '/').nth(2).and_then(grpc_path).unwrap_or_default();
    let Some(method) = SCHEMA.methods.get(path) else {
        let status = unserved::refusal(path).unwrap_or_else(|| Status::not_found("Not Found"));
        return failed(&status, false);
    };
    if head.method != http::Method::POST {
        return failed(&Status::unimplemented("Method Not Allowed"), false);
    }
    head.uri = Uri::from_static(path);
    head.headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    for name in ["authorization", "hasleader", "token"] {
        if let Some(value) = head.headers.remove(format!("grpc-metadata-{name}")) {
            head.headers.append(name, value);
        }
    }
    let intake = shared.intake(&head, body, method, Format::Json(Brackets::default()));
    let account = super::remote(&head).account.clone();
    let request = Request::from_parts(head, intake::body(requests(intake, method)));
    let (head, body) = shared.call(guard, path, request).await.into_parts();
    let ended = Status::from_header_map(&head.headers);
    let is_stream = method.server_streaming();
    let (printer, pace) = (Printer::new(method), shared.etcd.turns.pace());
    Answer { body, printer, is_stream, ended, pace, account }.respond().await
}

pub(super) fn from_browser() -> Response<Body> {
    failed(&Status::permission_denied("requests with an Origin header are not served"), false)
}

fn requests(mut intake: Intake, method: &'static Method) -> Pieces {
    if !method.client_streaming() {
        let only = async move {
            match intake.next().await? {
                Some(message) => encode(message, method).await,
                None => parse::message(method, b"{}").map(Bytes::from),
            }
        };
        return stream::once(only).boxed();
    }
    let next = move |mut intake: Intake| async move {
        match intake.next().await? {
            Some(message) => Ok(Some((encode(message, method).await?, intake))),
            None => Ok(None),
        }
    };
    stream::try_unfold(intake, next).boxed()
}

async fn encode(mut message: Message, method: &'static Method) -> Result<Bytes, Status> {
    let is_small = message.bytes.len() <= STEP_BYTES;
    let work = move || {
        // The share of the text covers it, since names take more than their numbers.
        message.bytes = parse::message(method, &message.bytes)?;
        Ok(message.into())
    };
    if is_small {
        return work();
    }
    let turn = PARSER.acquire().await;
    let parsed = net::host::spawn_blocking(move || (work(), turn).0);
    parsed.await.map_err(|_| errors::stopped())?
}

struct Answer {
    body: Body,
    printer: Printer,
    is_stream: bool,
    ended: Option<Status>,
    pace: Pace,
    account: Account,
}

impl Answer {
    /// The first chunk decides the HTTP status.
    async fn respond(mut self) -> Response<Body> {
        let first = match self.chunk().await {
            Ok(first) if self.ended.is_some() => return page(StatusCode::OK, JSON, first),
            Ok(first) => first,
            Err(status) => return failed(&status, self.is_stream),
        };
        let rest = stream::unfold(Some(self), async |answer| {
            let mut answer = answer.filter(|answer| answer.ended.is_none())?;
            let is_between = answer.is_stream && answer.printer.is_between_messages();
            Some(match answer.chunk().await {
                Ok(chunk) => (Ok(chunk), Some(answer)),
                Err(status) if is_between => (Ok(error_text(&status, true).into()), None),
                // Only a broken transfer can say that half a message is not all of it.
                Err(status) => (Err(status), None),
            })
        });
        let chunks = stream::iter([Ok(first)]).chain(rest);
        page(StatusCode::OK, JSON, "").map(|_| intake::body(chunks.boxed()))
    }

    async fn chunk(&mut self) -> Result<Bytes, Status> {
        let (mut text, mut pause_at) = (String::new(), STEP_BYTES);
        tokio::task::consume_budget().await;
        // This waits until the connection has written the chunk before, if memory is short.
        let mut share = self.account.wait_for(Purpose::Text, &[FIRST_BYTES]).await;
        while self.ended.is_none() && text.len() < CHUNK_BYTES {
            if text.len() > share.bytes() && share.resize(text.capacity()).is_err() {
                break;
            }
            if !self.printer.step(&mut text)? {
                self.read().await?;
            } else if self.is_stream && self.printer.is_between_messages() {
                break;
            } else if text.len() >= pause_at {
                pause_at = text.len() + STEP_BYTES;
                self.pace.step(SLICE / 2).await;
            }
        }
        text.shrink_to_fit();
        drop(share);
        let chunk = self.account.take_anyway(Purpose::Text, text.len()).with(text);
        self.ended.clone().filter(|it| it.code() != Code::Ok).map_or(Ok(chunk), Err)
    }

    async fn read(&mut self) -> Result<(), Status> {
        let frame = self.body.frame().await.ok_or_else(errors::stopped)??;
        match frame.data_ref() {
            Some(data) => self.printer.feed(data),
            None => self.ended = frame.trailers_ref().and_then(Status::from_header_map),
        }
        Ok(())
    }
}

fn failed(status: &Status, is_stream: bool) -> Response<Body> {
    page(http_code(status.code()), JSON, error_text(status, is_stream))
}

/// Builds of etcd differ in these fields, by the version of their gateway; clients get all.
fn error_text(status: &Status, is_stream: bool) -> String {
    let (code, message) = (i32::from(status.code()), status.message());
    if !is_stream {
        return json!({"code": code, "error": message, "message": message}).to_string();
    }
    let http = http_code(status.code());
    let error = json!({
        "code": code,
        "grpc_code": code,
        "http_code": http.as_u16(),
        "http_status": http.canonical_reason(),
        "message": message,
    });
    format!("{{\"error\":{error}}}\n")
}

fn http_code(code: Code) -> StatusCode {
    match code {
        Code::Ok => StatusCode::OK,
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => {
            StatusCode::BAD_REQUEST
        }
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::Cancelled => StatusCode::REQUEST_TIMEOUT,
        Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unknown | Code::Internal | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
    }
}
