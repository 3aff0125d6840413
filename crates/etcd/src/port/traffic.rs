//! What this port counts for the metrics that go by etcd's names.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use coordinator::port::GrpcBody;
use http_body_util::BodyExt;
use parking_lot::Mutex;
use raft::Latencies;
use tokio::time::Instant;
use tonic::body::Body;
use tonic::codegen::http::{HeaderMap, Response};
use tonic::{Code, Status};

use super::SCHEMA;

/// Since the port opened; calls through the gateway count too.
#[derive(Debug, Default)]
pub struct Traffic {
    pub received_bytes: AtomicUsize,
    pub sent_bytes: AtomicUsize,
    /// Terms in which this member knew a leader.
    pub leader_changes: AtomicU64,
    by_path: Mutex<BTreeMap<&'static str, Calls>>,
}

/// The calls of one method.
#[derive(Debug, Default, Clone)]
pub struct Calls {
    pub started: u64,
    /// By the number of their status.
    pub handled: BTreeMap<i32, u64>,
    /// Until their last byte.
    pub times: Latencies,
}

impl Traffic {
    /// Every method, as its service, its name and its kind.
    #[must_use]
    pub fn calls(&self) -> Vec<([&'static str; 3], Calls)> {
        let mut by_path = self.by_path.lock().clone();
        let all = SCHEMA.methods.iter().map(|(path, method)| {
            let kind = match (method.client_streaming(), method.server_streaming()) {
                (true, _) => "bidi_stream",
                (false, true) => "server_stream",
                (false, false) => "unary",
            };
            let service = path.split('/').nth(1).unwrap_or_default();
            ([service, method.name(), kind], by_path.remove(path.as_str()).unwrap_or_default())
        });
        all.collect()
    }

    pub(super) fn start(self: &Arc<Self>, path: &'static str) -> Counted {
        self.by_path.lock().entry(path).or_default().started += 1;
        Counted { traffic: Arc::clone(self), path, began: Instant::now(), code: Code::Cancelled }
    }
}

/// A call, which counts as handled when this is dropped.
pub(super) struct Counted {
    traffic: Arc<Traffic>,
    path: &'static str,
    pub(super) began: Instant,
    code: Code,
}

impl Counted {
    pub(super) fn until_end(mut self, response: Response<impl GrpcBody>) -> Response<Body> {
        self.note(Some(response.headers()));
        response.map(|body| {
            Body::new(body.map_frame(move |frame| {
                let bytes = frame.data_ref().map_or(0, |data| data.len());
                self.traffic.sent_bytes.fetch_add(bytes, Ordering::Relaxed);
                self.note(frame.trailers_ref());
                frame
            }))
        })
    }

    fn note(&mut self, headers: Option<&HeaderMap>) {
        if let Some(code) = headers.and_then(|headers| headers.get(Status::GRPC_STATUS)) {
            self.code = Code::from_bytes(code.as_bytes());
        }
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        let mut by_path = self.traffic.by_path.lock();
        let calls = by_path.entry(self.path).or_default();
        *calls.handled.entry(self.code.into()).or_default() += 1;
        calls.times.observe(self.began.elapsed());
    }
}
