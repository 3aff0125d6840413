//! Calls that require a leader (the metadata `hasleader`): their clients would rather go to another
//! member than wait at one that is cut off.

use std::sync::atomic::Ordering;
use std::time::Duration;

use coordinator::port::schema::Framing;
use futures::future::{BoxFuture, FutureExt};
use futures::stream;
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{HeaderMap, Response};

use super::traffic::Traffic;
use crate::errors;

/// That a leader falls silent is no event, so it is looked for.
const LOOK: Duration = Duration::from_millis(250);
/// A new call sits out an ordinary election.
const NEW_CALL_GRACE: Duration = Duration::from_secs(1);
const STREAM_GRACE: Duration = Duration::from_secs(3);

pub(super) struct LeaderWatch {
    raft: raft::Handle,
    /// For how long there has been none.
    absent: watch::Sender<Duration>,
}

impl LeaderWatch {
    pub(super) fn new(raft: raft::Handle) -> Self {
        Self { raft, absent: watch::Sender::default() }
    }

    /// Never returns.
    pub(super) async fn follow(&self, traffic: &Traffic) {
        let (mut leadership, mut term, mut since) = (self.raft.leadership(), 0, None);
        loop {
            let (place, now) = (self.raft.place(), Instant::now());
            if place.leader.is_some() && std::mem::replace(&mut term, place.term) != place.term {
                traffic.leader_changes.fetch_add(1, Ordering::Relaxed);
            }
            since = place.leader.is_none().then_some(since.unwrap_or(now));
            let absent = now - since.unwrap_or(now);
            self.absent.send_if_modified(|told| std::mem::replace(told, absent) != absent);
            tokio::select! {
                biased;
                Ok(()) = leadership.changed() => {}
                () = sleep(LOOK) => {}
            }
        }
    }

    /// Waits a little for a leader.
    pub(super) async fn present(&self, is_renewal: bool) -> Result<(), Status> {
        while has_none(&self.raft, is_renewal) {
            if *self.absent.borrow() >= NEW_CALL_GRACE {
                return Err(errors::no_leader());
            }
            sleep(LOOK / 10).await;
        }
        Ok(())
    }

    /// A write that has begun is not cut short: "no leader" would say that it was not carried out.
    pub(super) async fn require(
        &self,
        call: BoxFuture<'static, Response<Body>>,
        is_stream: bool,
        is_renewal: bool,
    ) -> Response<Body> {
        if let Err(status) = self.present(is_renewal).await {
            return status.into_http();
        }
        if !is_stream {
            return call.await;
        }
        let (mut absent, raft) = (self.absent.subscribe(), self.raft.clone());
        let is_lost = move |absent: &_| *absent >= STREAM_GRACE && has_none(&raft, is_renewal);
        let mut lost = async move { drop(absent.wait_for(is_lost).await) }.boxed();
        let response = tokio::select! {
            biased;
            response = call => response,
            () = &mut lost => return errors::no_leader().into_http(),
        };
        response.map(|body| until(lost, body))
    }
}

/// etcd's own client requires a leader for every renewal, and may know no other member.
fn has_none(raft: &raft::Handle, is_renewal: bool) -> bool {
    raft.place().leader.is_none() && !(is_renewal && raft.relays())
}

/// Ends an answer with "no leader", but not in the middle of a message.
fn until(lost: BoxFuture<'static, ()>, body: Body) -> Body {
    // A refusal is a head alone, and must stay so.
    if http_body::Body::is_end_stream(&body) {
        return body;
    }
    let frames = stream::unfold(Some((body, lost, None)), async |open| {
        let (mut body, mut lost, inside): (_, _, Option<Framing>) = open?;
        let frame = tokio::select! {
            biased;
            () = &mut lost, if inside.is_none() => {
                let mut trailers = HeaderMap::new();
                let added = errors::no_leader().add_header(&mut trailers);
                return Some((added.map(|()| Frame::trailers(trailers)), None));
            }
            frame = body.frame() => frame?,
        };
        let data = frame.as_ref().ok().and_then(Frame::data_ref);
        let (mut inside, mut bytes) = (inside, data.map_or(&[][..], |data| data));
        while !bytes.is_empty() {
            inside.get_or_insert_default().take(&mut bytes);
            inside = inside.filter(|framing| !framing.is_whole());
        }
        Some((frame, Some((body, lost, inside))))
    });
    Body::new(StreamBody::new(frames))
}
