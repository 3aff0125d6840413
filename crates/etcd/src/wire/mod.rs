//! gRPC for the calls whose messages can be large. Generated servers hold a message whole, twice
//! over; here a request is counted before it is decoded, and an answer is encoded as it is sent.

mod incoming;
mod message;
mod outgoing;
mod pace;

use std::convert::Infallible;
use std::marker::PhantomData;
use std::task::{Context, Poll};

use futures::future::{BoxFuture, FutureExt};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{Request, Response};
use tonic::server::NamedService;

pub(crate) use self::incoming::{Incoming, decode, no_message, unframed};
pub(crate) use self::message::{Element, Event, List, Message, Piece, Record};
pub(crate) use self::outgoing::{Answer, Outgoing, SMALL_BYTES, response};
pub(crate) use self::pace::{Pace, SLICE, Turns};
use crate::Etcd;

pub(crate) type Served = Result<Answer, Status>;

/// The calls of one service.
pub(crate) trait Methods: Clone + Send + Sync + 'static {
    const NAME: &str;
    const WAITS_FOR_IMPORT: bool = true;

    fn call(
        etcd: Etcd,
        method: &str,
        request: Request<Body>,
    ) -> impl Future<Output = Served> + Send;
}

/// Stands where a generated server would.
#[derive(Clone)]
pub(crate) struct Server<M>(Etcd, PhantomData<M>);

impl<M> Server<M> {
    pub(crate) fn new(etcd: &Etcd) -> Self {
        Self(etcd.clone(), PhantomData)
    }
}

impl<M: Methods> NamedService for Server<M> {
    const NAME: &'static str = M::NAME;
}

impl<M: Methods> Service<Request<Body>> for Server<M> {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        answer::<M>(self.0.clone(), request).map(Ok).boxed()
    }
}

/// Answers a request that has passed the gate.
fn answer<M: Methods>(etcd: Etcd, request: Request<Body>) -> BoxFuture<'static, Response<Body>> {
    let uri = request.uri().clone();
    Box::pin(async move {
        let method = uri.path().rsplit('/').next().unwrap_or_default();
        if M::WAITS_FOR_IMPORT
            && let Err(status) = etcd.opened().await
        {
            return status.into_http();
        }
        M::call(etcd, method, request).await.map(Body::new).map_or_else(Status::into_http, response)
    })
}
