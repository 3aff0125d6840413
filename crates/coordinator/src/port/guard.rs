//! Puts the gate before the services of a gRPC port, and counts what flows through each call.

use std::borrow::Borrow;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt, OptionFuture};
use http_body::{Frame, SizeHint};
use memory::{Account, Purpose, Share};
use net::Remote;
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::body::Body;
use tonic::codegen::http::{HeaderMap, Request, Response};
use tonic::service::Routes;
use tonic::{Code, Status};
use tower::Service;

use super::schema::Framing;
use super::{CallTimes, Port, unserved};
use crate::access::refusal::Refusal;
use crate::access::rules::{Needs, Rule};
use crate::access::{Gate, Pass};
use crate::leader::levels::is_too_low;

/// Of a request that anybody may send.
pub const PUBLIC_BYTES_MAX: usize = 4_096;
/// An answer that waits for its caller's rate does so in pieces, to take turns with the others.
const PIECE_BYTES: usize = 64 * 1024;
/// A generated server holds a message as it came, decoded, and as the command that is made of it.
const MESSAGE_COPIES: usize = 3;

/// The services of a port, behind the gate.
#[derive(Debug)]
pub struct Guard {
    pub(super) routes: Routes,
    pub(super) gate: Arc<Gate>,
    pub(super) port: Port,
    pub(super) raft: raft::Handle,
    pub(super) times: Arc<CallTimes>,
}

impl Guard {
    /// Answers a gRPC request.
    pub fn call(self: Arc<Self>, request: Request<Body>) -> BoxFuture<'static, Response<Body>> {
        self.route(request).map(unserved::plainly).boxed()
    }

    async fn route(self: Arc<Self>, request: Request<Body>) -> Response<Body> {
        let (head, body) = request.into_parts();
        let (arrived, uri) = (Instant::now(), head.uri.clone());
        let rule = self.port.rules.of(uri.path());
        let Some(rule) = rule else { return Status::unimplemented("").into_http() };
        let remote = head.extensions.get().unwrap_or(&Remote::UNKNOWN);
        let call = match Arc::clone(&self).check(&rule, remote, &head.headers, uri.path()).await {
            Ok(call) => Arc::new(call),
            Err(status) => return status.into_http(),
        };
        let request =
            Request::from_parts(head, Body::new(Metered::new(body, Arc::clone(&call), false)));
        // Routes are always ready.
        let Ok(response) = call.serve(self.routes.clone().call(request)).await;
        if let Err(status) = call.check_state() {
            return status.into_http();
        }
        if let Some(status) = response.extensions().get() {
            call.note_status(status);
        }
        if !rule.is_stream && is_served(&response) {
            call.observe(uri.path().rsplit('/').next().unwrap_or_default(), arrived);
        }
        response.map(|body| Body::new(Metered::new(body, call, true)))
    }

    /// Asks the gate, the fence and the level.
    pub async fn check(
        self: Arc<Self>,
        rule: &Rule,
        remote: &Remote,
        headers: &HeaderMap,
        path: &str,
    ) -> Result<Admitted, Status> {
        let pass = self.gate.admit(*rule, remote, headers).await.map_err(|it| self.status(&it))?;
        let fenced = self.raft.is_fenced().then(|| (self.port.fenced)(&self.raft, path)).flatten();
        match fenced.or_else(|| is_too_low(&self.raft).then(|| (self.port.below_level)(path))?) {
            Some(status) => Err(status),
            None => {
                let message = self.port.holds_messages.then(|| {
                    // A restore has checked that its data fits, and cannot be resumed.
                    let is_vital = rule.is_renewal || rule.is_health || rule.replaces_users;
                    let share = pass.account.empty(Purpose::Requests, is_vital);
                    Box::new(Mutex::new((Framing::default(), share)))
                });
                Ok(Admitted { guard: self, pass, message })
            }
        }
    }

    fn status(&self, refusal: &Refusal) -> Status {
        (self.port.not_admitted)(refusal)
    }
}

/// A call that was let in. It counts as open until this is dropped.
#[derive(Debug)]
pub struct Admitted {
    guard: Arc<Guard>,
    pass: Pass,
    /// The last message of the request, if the port does not count it itself.
    message: Option<Box<Mutex<(Framing, Share)>>>,
}

impl Admitted {
    /// Runs work as its caller's.
    pub fn serve<F: Future>(&self, work: F) -> impl Future<Output = F::Output> + use<F> {
        self.pass.caller.clone().serve(work)
    }

    /// For a call that reads its request itself, and whose caller waits when it is over its rate.
    pub async fn pay_for_message(&self, bytes: usize) {
        OptionFuture::from(self.pass.ticket.turn(1, bytes)).await;
    }

    /// See [`Gate::check_state`].
    pub fn check_state(&self) -> Result<(), Status> {
        self.guard.gate.check_state(&self.pass).map_err(|refusal| self.guard.status(&refusal))
    }

    /// Takes the memory for a message as soon as its length is known.
    fn count_request(&self, mut piece: &[u8]) -> Result<(), memory::Shortage> {
        let Some(mut message) = self.message.as_ref().map(|it| it.lock()) else { return Ok(()) };
        let ((framing, share), mut longest) = (&mut *message, 0);
        while !piece.is_empty() {
            framing.take(&mut piece);
            longest = framing.length().max(longest);
        }
        // The service refuses a longer one with the true reason, before it allocates.
        let bytes = if longest > crate::limits::MESSAGE_BYTES_MAX { 0 } else { longest };
        share.resize(bytes * MESSAGE_COPIES)
    }

    /// The service asks for more, so it is done with a stream's message that it has whole.
    fn forget_request(&self) {
        if let Some(mut message) = self.message.as_ref().map(|it| it.lock())
            && self.pass.rule.is_stream
            && message.0.is_whole()
        {
            message.1.settle();
        }
    }

    /// Has a large piece of an answer count until the connection has written it. A stream makes its
    /// next one only then, and would not survive a refusal, so it can only lose its connection.
    fn count_answer(&self, piece: Bytes) -> Result<Bytes, memory::Shortage> {
        let Pass { account, rule, .. } = &self.pass;
        Ok(match piece.len() {
            bytes if self.message.is_none() || bytes <= Account::OWN_BYTES => piece,
            bytes if rule.is_stream => account.take_anyway(Purpose::Answers, bytes).with(piece),
            bytes => account.take(Purpose::Answers, bytes)?.with(piece),
        })
    }

    /// Notes with what the call has failed.
    pub fn note_status(&self, status: &Status) {
        self.guard.gate.note_status(&self.pass.caller, status);
    }

    /// Notes that the head of the answer is ready.
    pub fn observe(&self, method: &str, arrived: Instant) {
        self.guard.times.observe(self.guard.port.name, method, arrived.elapsed());
    }

    /// Has the caller pay for this answer.
    pub fn metered(self, answer: impl GrpcBody + Default) -> impl GrpcBody {
        Metered::new(answer, self, true)
    }
}

/// What [`Body`] is, before it is boxed.
pub trait GrpcBody: http_body::Body<Data = Bytes, Error = Status> + Unpin + Send + 'static {}

impl<B: http_body::Body<Data = Bytes, Error = Status> + Unpin + Send + 'static> GrpcBody for B {}

/// Whether some service knew the method.
fn is_served(response: &Response<Body>) -> bool {
    let code = response.headers().get(Status::GRPC_STATUS);
    code.is_none_or(|code| Code::from_bytes(code.as_bytes()) != Code::Unimplemented)
}

/// One direction of a call. The call counts as open until both are dropped.
struct Metered<B, C> {
    body: B,
    call: C,
    is_answer: bool,
    pause: Option<BoxFuture<'static, ()>>,
    /// Is passed on after the pause.
    held: Option<Bytes>,
    /// Read from the body, and not paid for yet.
    rest: Bytes,
    seen: usize,
}

impl<B: Default, C: Borrow<Admitted>> Metered<B, C> {
    const fn new(body: B, call: C, is_answer: bool) -> Self {
        Self { body, call, is_answer, pause: None, held: None, rest: Bytes::new(), seen: 0 }
    }

    /// Pays for the next piece. Returns it, unless it is held.
    fn pay(&mut self) -> Option<Bytes> {
        let Pass { rule, ticket, .. } = &self.call.borrow().pass;
        let mut piece = std::mem::take(&mut self.rest);
        let requests = usize::from((rule.is_stream || rule.waits) && !self.is_answer);
        if !rule.waits || (rule.is_renewal && rule.is_stream) {
            let wait = ticket.charge(requests, piece.len()).filter(|_| rule.is_stream);
            self.pause = wait.map(|wait| wait.pass().boxed());
            return Some(piece);
        }
        if self.is_answer && piece.len() >= 2 * PIECE_BYTES {
            self.rest = piece.split_off(PIECE_BYTES);
        }
        self.pause = ticket.turn(requests, if rule.is_renewal { 0 } else { piece.len() });
        self.held = Some(piece);
        None
    }

    fn pass_on(&mut self, piece: Bytes) -> Result<Frame<Bytes>, Status> {
        let call @ Admitted { guard, pass, .. } = self.call.borrow();
        self.seen = self.seen.saturating_add(piece.len());
        if pass.rule.needs == Needs::Nothing && !self.is_answer && self.seen > PUBLIC_BYTES_MAX {
            return Err(Status::out_of_range("this call takes at most 4 KiB"));
        }
        let is_checked = pass.rule.is_stream && !(pass.rule.replaces_users && self.is_answer);
        let checked = if is_checked { guard.gate.check_again(pass) } else { Ok(()) };
        let counted = guard.gate.check_state(pass).and(checked).and_then(|()| {
            let counted = match self.is_answer {
                true => call.count_answer(piece),
                false => call.count_request(&piece).map(|()| piece),
            };
            counted.map_err(|it| guard.gate.refuse(&pass.caller, Refusal::Memory(it)))
        });
        counted.map_err(|it| guard.status(&it)).map(Frame::data).or_else(|it| self.end(&it))
    }

    fn end(&mut self, status: &Status) -> Result<Frame<Bytes>, Status> {
        (self.body, self.rest) = Default::default();
        let mut trailers = HeaderMap::new();
        if self.is_answer {
            status.add_header(&mut trailers).map(|()| Frame::trailers(trailers))
        } else {
            Err(status.clone())
        }
    }

    fn is_drained(&self) -> bool {
        self.held.is_none() && self.rest.is_empty()
    }
}

impl<B: GrpcBody + Default, C: Borrow<Admitted> + Unpin> http_body::Body for Metered<B, C> {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        loop {
            if let Some(waiting) = &mut self.pause {
                ready!(waiting.as_mut().poll(cx));
                self.pause = None;
            }
            if self.is_drained() {
                if !self.is_answer {
                    self.call.borrow().forget_request();
                }
                match ready!(Pin::new(&mut self.body).poll_frame(cx)?).map(Frame::into_data) {
                    Some(Ok(data)) => self.rest = data,
                    Some(Err(trailers)) => {
                        let checked = self.call.borrow().check_state();
                        return Poll::Ready(Some(
                            checked.map(|()| trailers).or_else(|it| self.end(&it)),
                        ));
                    }
                    None => return Poll::Ready(None),
                }
            }
            if let Some(piece) = self.held.take().or_else(|| self.pay()) {
                return Poll::Ready(Some(self.pass_on(piece)));
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.is_drained() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        if self.is_drained() { self.body.size_hint() } else { SizeHint::default() }
    }
}
