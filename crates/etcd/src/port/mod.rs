//! The etcd port: gRPC, the JSON gateway and the pages for probes. The gateway makes gRPC requests,
//! so both pass the same checks.

pub(crate) mod gateway;
mod intake;
mod leader;
mod pages;
mod shortcut;
pub(crate) mod traffic;

use std::sync::{Arc, LazyLock};

use coordinator::Core;
use coordinator::access::rules::{Needs, Rules};
use coordinator::port::schema::{Framing, Method, Schema};
use coordinator::port::{self, Answering, Front, Guard, Link, PUBLIC_BYTES_MAX, Port};
use futures::future::{FutureExt, ready};
use memory::{Purpose, Shortage};
use net::Remote;
use net::host::Listener;
use proto::v3lockpb::lock_server::LockServer;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::request::Parts;
use tonic::codegen::http::{HeaderMap, HeaderName, Request, header};
use tonic::service::Routes;
use tonic_health::ServingStatus;

use self::intake::{Format, Intake, Terms};
use self::leader::LeaderWatch;
use self::traffic::Traffic;
use crate::kv::Kv;
use crate::queue::Election;
use crate::wire::Server;
use crate::{Etcd, errors, roles, sizes, unserved};

/// Writes the page `/metrics`.
pub type Metrics = fn(&Core, &Traffic) -> Result<String, std::fmt::Error>;

static SCHEMA: LazyLock<Schema> = LazyLock::new(|| {
    Schema::new(&[proto::ETCD_DESCRIPTOR_SET, tonic_health::pb::FILE_DESCRIPTOR_SET])
});

/// What the requests of this port share.
struct Shared {
    etcd: Etcd,
    rules: Rules,
    leader: Arc<LeaderWatch>,
    traffic: Arc<Traffic>,
    metrics: Metrics,
}

/// Serves these services, and all that is built on them, until the port is to close.
pub(crate) async fn serve(etcd: Etcd, listener: Listener, services: Routes, metrics: Metrics) {
    // As in etcd, it says only that the process serves: liveness probes rely on that.
    let (mut health, health_service) = tonic_health::server::health_reporter();
    let services = services
        .add_service(Server::<Kv>::new(&etcd))
        .add_service(LockServer::new(etcd.clone()))
        .add_service(Server::<Election>::new(&etcd))
        .add_service(health_service);
    let port = Port {
        name: "etcd",
        rules: roles::rules(),
        not_admitted: errors::not_admitted,
        fenced: |_, _| Some(errors::no_leader()),
        below_level: |_| Some(errors::level_not_served()),
        has_tls: true,
        is_lenient: true,
        holds_messages: false,
    };
    let traffic = Arc::default();
    let (leader, rules) = (LeaderWatch::new(etcd.core.raft.clone()).into(), roles::rules());
    let shared = Arc::new(Shared { etcd: etcd.clone(), rules, leader, traffic, metrics });
    let front = Arc::clone(&shared);
    let follow = async {
        etcd.stop.run_until_cancelled(shared.leader.follow(&shared.traffic)).await;
        // An open stream would hold up the stop.
        health.set_service_status("", ServingStatus::NotServing).await;
        health.clear_service_status("").await;
    };
    let stop = etcd.stop.clone();
    tokio::join!(port::serve(&etcd.core, port, listener, services, front, stop), follow);
}

impl Front for Shared {
    fn shortcut(
        self: Arc<Self>,
        link: &Arc<Link>,
        request: &mut Request<Body>,
    ) -> Option<Answering> {
        shortcut::answer(self, link, request)
    }

    fn answer(self: Arc<Self>, guard: Arc<Guard>, request: Request<Body>) -> Answering {
        let (head, body) = request.into_parts();
        let (path, kind) = (head.uri.path(), head.headers.get(header::CONTENT_TYPE));
        // Any web page could otherwise write to a member on its reader's machine.
        if head.headers.contains_key(header::ORIGIN) && !head.method.is_safe() {
            return ready(gateway::from_browser()).boxed();
        }
        if let Some((path, method)) = SCHEMA.methods.get_key_value(path) {
            let intake = self.intake(&head, body, method, Format::Grpc(Framing::default()));
            let request = Request::from_parts(head, intake::body(intake.messages()));
            self.call(guard, path, request)
        } else if kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc")) {
            match unserved::refusal(path) {
                Some(status) => ready(status.into_http()).boxed(),
                None => guard.call(Request::from_parts(head, body)),
            }
        } else if path.starts_with("/v3/") || path.starts_with("/v3beta/") {
            async move { gateway::answer(&self, guard, head, body).await }.boxed()
        } else {
            async move { pages::answer(&self, &head).await }.boxed()
        }
    }
}

impl intake::Port for Shared {
    fn traffic(&self) -> &Traffic {
        &self.traffic
    }

    fn refuse(&self, shortage: Shortage) -> Status {
        self.etcd.lacks_memory(shortage)
    }
}

impl Shared {
    fn call(&self, guard: Arc<Guard>, path: &'static str, request: Request<Body>) -> Answering {
        let counted = self.traffic.start(path);
        let needs_leader = needs_leader(request.headers());
        let call = guard.call(request);
        let call = if needs_leader {
            let is_stream = self.rules.of(path).is_some_and(|rule| rule.is_stream);
            let is_renewal = path.ends_with("/LeaseKeepAlive");
            let leader = Arc::clone(&self.leader);
            async move { leader.require(call, is_stream, is_renewal).await }.boxed()
        } else {
            call
        };
        call.map(|response| counted.until_end(response)).boxed()
    }

    /// It reads nothing until the gate has let the caller in.
    fn intake(
        self: &Arc<Self>,
        head: &Parts,
        body: Body,
        method: &Method,
        format: Format,
    ) -> Intake {
        let needs = self.rules.of(head.uri.path()).map(|rule| rule.needs);
        let terms = self.terms(needs, remote(head), method, &format);
        Intake::new(body, format, terms)
    }

    fn terms(
        self: &Arc<Self>,
        needs: Option<Needs>,
        remote: &Remote,
        method: &Method,
        format: &Format,
    ) -> Terms {
        let stated = sizes::message_bytes(&self.etcd.core.views.now().state);
        let bytes_max = match (needs, format) {
            (Some(Needs::Role(_)), Format::Grpc(_)) => match method.name() {
                "Range" | "Watch" => stated.max(sizes::READ_BYTES_MAX),
                _ => stated,
            },
            // Base64 takes a third more, and names take the rest.
            (Some(Needs::Role(_)), Format::Json(_)) => 2 * stated,
            _ => 4 * PUBLIC_BYTES_MAX,
        };
        Terms {
            bytes_max,
            stated_max: stated.min(bytes_max),
            is_stream: method.client_streaming(),
            share: remote.account.empty(Purpose::Requests, method.name() == "LeaseKeepAlive"),
            port: Arc::<Self>::clone(self),
        }
    }
}

fn needs_leader(headers: &HeaderMap) -> bool {
    static HEADER: HeaderName = HeaderName::from_static("hasleader");
    headers.get(&HEADER).is_some_and(|it| it == "true")
}

fn remote(head: &Parts) -> &Remote {
    head.extensions.get().unwrap_or(&Remote::UNKNOWN)
}
