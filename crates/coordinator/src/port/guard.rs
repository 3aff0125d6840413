//! Puts the gate before the services of a gRPC port, and counts what flows through each call.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use http_body::{Frame, SizeHint};
use net::Remote;
use tokio::time::Instant;
use tonic::body::Body;
use tonic::codegen::http::{HeaderMap, Request, Response};
use tonic::service::Routes;
use tonic::{Code, Status};
use tower::{Layer, Service};

use super::{CallTimes, Port};
use crate::access::refusal::Refusal;
use crate::access::rules::Needs;
use crate::access::{Gate, Pass};

/// Of a request that anybody may send.
const PUBLIC_BYTES_MAX: usize = 4_096;

/// The layer.
#[derive(Debug, Clone)]
pub(super) struct Guard {
    pub(super) gate: Arc<Gate>,
    pub(super) port: Arc<Port>,
    pub(super) raft: raft::Handle,
    pub(super) times: Arc<CallTimes>,
}

#[derive(Debug, Clone)]
pub(super) struct Guarded(Guard, Routes);

impl Layer<Routes> for Guard {
    type Service = Guarded;

    fn layer(&self, routes: Routes) -> Guarded {
        Guarded(self.clone(), routes)
    }
}

impl Guard {
    fn status(&self, refusal: &Refusal) -> Status {
        (self.port.not_admitted)(refusal)
    }
}

impl Service<Request<Body>> for Guarded {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    /// Routes are always ready.
    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let Self(guard, mut routes) = self.clone();
        let (head, body) = request.into_parts();
        Box::pin(async move {
            let (arrived, uri) = (Instant::now(), head.uri.clone());
            let rule = guard.port.rules.of(uri.path());
            let Some(rule) = rule else { return Ok(Status::unimplemented("").into_http()) };
            let remote = head.extensions.get().unwrap_or(&Remote::UNKNOWN);
            let pass = match guard.gate.admit(rule, remote, &head.headers).await {
                Ok(pass) => pass,
                Err(refusal) => return Ok(guard.status(&refusal).into_http()),
            };
            if guard.raft.is_fenced()
                && let Some(status) = (guard.port.fenced)(&guard.raft, uri.path())
            {
                return Ok(status.into_http());
            }
            let (caller, call) = (pass.caller.clone(), Arc::new((guard, pass)));
            let metered = |body, is_answer| {
                Body::new(Metered {
                    body,
                    call: Arc::clone(&call),
                    is_answer,
                    pause: None,
                    seen: 0,
                })
            };
            let request = Request::from_parts(head, metered(body, false));
            let response = caller.serve(routes.call(request)).await?;
            if !rule.is_stream && is_served(&response) {
                let (guard, method) = (&call.0, uri.path().rsplit('/').next().unwrap_or_default());
                guard.times.observe(guard.port.name, method, arrived.elapsed());
            }
            Ok(response.map(|body| metered(body, true)))
        })
    }
}

/// Whether some service knew the method.
fn is_served(response: &Response<Body>) -> bool {
    let code = response.headers().get(Status::GRPC_STATUS);
    code.is_none_or(|code| Code::from_bytes(code.as_bytes()) != Code::Unimplemented)
}

/// One direction of a call. The call counts as open until both are dropped.
struct Metered {
    body: Body,
    call: Arc<(Guard, Pass)>,
    is_answer: bool,
    pause: Option<BoxFuture<'static, ()>>,
    seen: usize,
}

impl http_body::Body for Metered {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Self { body, call, is_answer, pause, seen } = self.get_mut();
        if let Some(waiting) = pause {
            ready!(waiting.as_mut().poll(cx));
            *pause = None;
        }
        let frame = ready!(Pin::new(&mut *body).poll_frame(cx));
        let data = frame.as_ref().and_then(|frame| frame.as_ref().ok()?.data_ref());
        let Some(bytes) = data.map(Bytes::len) else { return Poll::Ready(frame) };
        let (guard, pass) = &**call;
        *seen = seen.saturating_add(bytes);
        if pass.rule.needs == Needs::Nothing && !*is_answer && *seen > PUBLIC_BYTES_MAX {
            return Poll::Ready(Some(Err(Status::out_of_range("this call takes at most 4 KiB"))));
        }
        let wait = pass.ticket.charge(usize::from(pass.rule.is_stream && !*is_answer), bytes);
        if !pass.rule.is_stream {
            return Poll::Ready(frame);
        }
        *pause = wait.map(|wait| wait.pass().boxed());
        let Err(refusal) = guard.gate.check_again(pass) else { return Poll::Ready(frame) };
        *body = Body::empty();
        let (status, mut trailers) = (guard.status(&refusal), HeaderMap::new());
        Poll::Ready(Some(if *is_answer {
            status.add_header(&mut trailers).map(|()| Frame::trailers(trailers))
        } else {
            Err(status)
        }))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
