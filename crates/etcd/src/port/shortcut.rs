//! The unary calls on keys, which are nearly all calls. They pass the same checks as the others,
//! but in one future, without a boxed future and body for each layer.

use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use coordinator::access::rules::Rule;
use coordinator::port::schema::{Framing, Method};
use coordinator::port::{Admitted, Answering, Link};
use futures::FutureExt;
use tonic::body::Body;
use tonic::codegen::http::{HeaderMap, Request, header};
use tonic::{Code, Status};

use super::intake::{Format, Intake};
use super::{SCHEMA, Shared, needs_leader};
use crate::{roles, wire};

struct Route {
    path: &'static str,
    method: &'static Method,
    rule: Rule,
}

static ROUTES: LazyLock<Vec<Route>> = LazyLock::new(|| {
    let rules = roles::rules();
    let all = SCHEMA.methods.iter().filter(|(path, _)| path.starts_with("/etcdserverpb.KV/"));
    let all = all.filter_map(|(path, method)| Some(Route { path, method, rule: rules.of(path)? }));
    all.filter(|route| !route.rule.is_stream).collect()
});

struct Call {
    shared: Arc<Shared>,
    link: Arc<Link>,
    route: &'static Route,
    headers: HeaderMap,
    body: Body,
}

/// None: it is another call, or one from a browser.
pub(super) fn answer(
    shared: Arc<Shared>,
    link: &Arc<Link>,
    request: &mut Request<Body>,
) -> Option<Answering> {
    let path = request.uri().path();
    let route = ROUTES.iter().find(|route| route.path == path)?;
    if request.headers().contains_key(header::ORIGIN) {
        return None;
    }
    let (headers, body) =
        (std::mem::take(request.headers_mut()), std::mem::take(request.body_mut()));
    let counted = shared.traffic.start(route.path);
    let mut call = Call { shared, link: Arc::clone(link), route, headers, body };
    let answering = async move {
        let admitted = match call.admit().await {
            Ok(admitted) => admitted,
            Err(status) => return counted.until_end(status.into_http::<Body>()),
        };
        let answer = admitted.serve(call.serve(&admitted)).await;
        let answer = admitted.check_state().and(answer);
        if !answer.as_ref().is_err_and(|status| status.code() == Code::Unimplemented) {
            admitted.observe(route.rule.call, counted.began);
        }
        match answer {
            Ok(answer) => counted.until_end(wire::response(admitted.metered(answer))),
            Err(status) => {
                admitted.note_status(&status);
                counted.until_end(status.into_http::<Body>())
            }
        }
    };
    Some(answering.boxed())
}

impl Call {
    async fn admit(&mut self) -> Result<Admitted, Status> {
        let (headers, Route { path, rule, .. }) = (std::mem::take(&mut self.headers), self.route);
        if needs_leader(&headers) {
            self.shared.leader.present(false).await?;
        }
        Arc::clone(&self.link.guard).check(rule, &self.link.remote, &headers, path).await
    }

    async fn serve(&mut self, admitted: &Admitted) -> Result<wire::Answer, Status> {
        self.shared.etcd.opened().await?;
        let asked = self.read(admitted).await?;
        self.shared.etcd.unary(self.route.rule.call, asked, &self.link.remote).await
    }

    /// Reads to the end, as [`wire::Incoming::only`] does.
    async fn read(&mut self, admitted: &Admitted) -> Result<Bytes, Status> {
        let (Route { method, rule, .. }, format) = (self.route, Format::Grpc(Framing::default()));
        let terms = self.shared.terms(Some(rule.needs), &self.link.remote, method, &format);
        let (mut intake, mut first) =
            (Intake::new(std::mem::take(&mut self.body), format, terms), None);
        while let Some(message) = intake.next().await? {
            admitted.pay_for_message(message.bytes.len()).await;
            first.get_or_insert(wire::unframed(message.into())?);
        }
        first.ok_or_else(wire::no_message)
    }
}
