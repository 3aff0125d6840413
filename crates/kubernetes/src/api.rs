//! Calls the Kubernetes API as the pod's service account, about single objects of its namespace.
//! It never lists or watches, so that the chart's roles can name every object that a job may touch.

use std::env;
use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use console::{Code, Failure};
use reqwest::header::CONTENT_TYPE;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const ANSWER_WAIT: Duration = Duration::from_secs(15);
const JSON: &str = "application/json";

#[derive(Debug, Clone, Copy)]
pub(crate) enum Kind {
    Pod,
    Claim,
    Secret,
    Service,
    StatefulSet,
    Job,
}

pub(crate) struct Api {
    http: reqwest::Client,
    server: String,
    pub(crate) namespace: String,
}

impl Api {
    pub(crate) fn of_this_pod() -> Result<Self, Failure> {
        let (Ok(host), Ok(port)) =
            (env::var("KUBERNETES_SERVICE_HOST"), env::var("KUBERNETES_SERVICE_PORT"))
        else {
            return Err(Failure::usage("this command runs in the jobs of the Helm chart only"));
        };
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        let mut roots = RootCertStore::empty();
        let authorities = account_file("ca.crt")?;
        roots.add_parsable_certificates(
            CertificateDer::pem_slice_iter(authorities.as_bytes()).map_while(Result::ok),
        );
        #[expect(deprecated, reason = "the provider of the ports; see net::tls")]
        let provider = Arc::new(tokio_rustls::rustls::crypto::ring::default_provider());
        let tls = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(unavailable)?
            .with_root_certificates(roots)
            .with_no_client_auth();
        // A proxy in the environment is meant for the bucket.
        let http = reqwest::Client::builder().tls_backend_preconfigured(tls).no_proxy();
        let http = http.http1_only().timeout(ANSWER_WAIT).build().map_err(unavailable)?;
        let namespace = account_file("namespace")?;
        Ok(Self { http, server: format!("https://{host}:{port}"), namespace })
    }

    pub(crate) async fn get(&self, kind: Kind, name: &str) -> Result<Option<Value>, Failure> {
        let text = self.call(Method::GET, kind, name, None).await?;
        text.map(|text| serde_json::from_str(&text).map_err(unavailable)).transpose()
    }

    /// The last line that the members' container in this pod has printed.
    pub(crate) async fn last_line(&self, pod: &str) -> Option<String> {
        let path = format!("{pod}/log?container=quorate&tailLines=1&limitBytes=2000");
        let line = self.call(Method::GET, Kind::Pod, &path, None).await.ok()??;
        Some(line.trim().to_owned())
    }

    /// Deletes this very object, and not a later one of the same name.
    pub(crate) async fn delete(&self, kind: Kind, object: &Value) -> Result<(), Failure> {
        let mut options = only(object);
        options["propagationPolicy"] =
            if let Kind::StatefulSet = kind { "Orphan" } else { "Background" }.into();
        let name = text(object, "/metadata/name");
        self.call(Method::DELETE, kind, name, Some((JSON, &options))).await.map(drop)
    }

    /// Deletes this very pod if its disruption budget allows that. A drain asks the same budget, so
    /// the two cannot each take a member at once.
    pub(crate) async fn evict(&self, pod: &Value) -> Result<(), Failure> {
        let name = text(pod, "/metadata/name");
        let eviction = json!({
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": { "name": name },
            "deleteOptions": only(pod),
        });
        let path = format!("{name}/eviction");
        self.call(Method::POST, Kind::Pod, &path, Some((JSON, &eviction))).await.map(drop)
    }

    /// Sets one annotation, or removes it.
    pub(crate) async fn annotate(
        &self,
        kind: Kind,
        object: &Value,
        name: &str,
        value: Option<&str>,
    ) -> Result<(), Failure> {
        if annotation(object, name) == value {
            return Ok(());
        }
        self.patch(kind, object, json!({ "metadata": { "annotations": { name: value } } })).await
    }

    /// Changes the given fields, unless the object has changed since it was read.
    pub(crate) async fn patch(
        &self,
        kind: Kind,
        object: &Value,
        mut fields: Value,
    ) -> Result<(), Failure> {
        fields["metadata"]["resourceVersion"] = text(object, "/metadata/resourceVersion").into();
        let (name, body) =
            (text(object, "/metadata/name"), ("application/merge-patch+json", &fields));
        let gone = || Failure::new(Code::Unavailable, format!("{name} was deleted meanwhile"));
        self.call(Method::PATCH, kind, name, Some(body)).await?.map(drop).ok_or_else(gone)
    }

    /// A role cannot limit a POST to a name, so this applies the object. Under a field manager of
    /// its own, that conflicts with whoever has created the same fields first.
    pub(crate) async fn create(&self, kind: Kind, object: &Value) -> Result<(), Failure> {
        let manager = blake3::hash(object.to_string().as_bytes()).to_hex();
        let name = text(object, "/metadata/name");
        let path = format!("{name}?fieldManager=quorate-{manager:.16}");
        let body = Some(("application/apply-patch+yaml", object));
        let gone = || Failure::failed(format!("{name} cannot be created: its namespace is gone"));
        self.call(Method::PATCH, kind, &path, body).await?.map(drop).ok_or_else(gone)
    }

    /// None: there is no such object. It asks once: after `Code::Unavailable` the caller looks
    /// again, because the reason for its call may have passed.
    async fn call(
        &self,
        method: Method,
        kind: Kind,
        path: &str,
        body: Option<(&str, &Value)>,
    ) -> Result<Option<String>, Failure> {
        let (group, plural) = match kind {
            Kind::Pod => ("api/v1", "pods"),
            Kind::Claim => ("api/v1", "persistentvolumeclaims"),
            Kind::Secret => ("api/v1", "secrets"),
            Kind::Service => ("api/v1", "services"),
            Kind::StatefulSet => ("apis/apps/v1", "statefulsets"),
            Kind::Job => ("apis/batch/v1", "jobs"),
        };
        let url = format!("{}/{group}/namespaces/{}/{plural}/{path}", self.server, self.namespace);
        // Read for each call, because the kubelet replaces it.
        let mut request = self.http.request(method, url).bearer_auth(account_file("token")?);
        if let Some((content_type, body)) = body {
            request = request.header(CONTENT_TYPE, content_type).body(body.to_string());
        }
        let answer = request.send().await.map_err(unreached)?;
        let status = answer.status();
        let body = answer.text().await.map_err(unreached)?;
        let code = match status {
            _ if status.is_success() => return Ok(Some(body)),
            StatusCode::NOT_FOUND => return Ok(None),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Code::Denied,
            StatusCode::BAD_REQUEST | StatusCode::UNPROCESSABLE_ENTITY => Code::Usage,
            _ => Code::Unavailable,
        };
        let told = serde_json::from_str(&body).unwrap_or(Value::Null);
        Err(Failure::new(code, format!("Kubernetes answers {status}: {}", text(&told, "/message"))))
    }
}

/// The text at this JSON pointer; empty if there is none.
pub(crate) fn text<'a>(object: &'a Value, pointer: &str) -> &'a str {
    object.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// The number at this JSON pointer; Kubernetes leaves out those that are 0.
pub(crate) fn number(object: &Value, pointer: &str) -> u64 {
    object.pointer(pointer).and_then(Value::as_u64).unwrap_or_default()
}

/// The elements of the list at this JSON pointer.
pub(crate) fn items<'a>(
    object: &'a Value,
    pointer: &str,
) -> impl Iterator<Item = &'a Value> + use<'a> {
    object.pointer(pointer).and_then(Value::as_array).into_iter().flatten()
}

pub(crate) fn annotation<'a>(object: &'a Value, name: &str) -> Option<&'a str> {
    object["metadata"]["annotations"][name].as_str()
}

pub(crate) fn is_finished(job: &Value) -> bool {
    items(job, "/status/conditions").any(|it| it["type"] == "Complete" || it["type"] == "Failed")
}

pub(crate) fn is_deleted(object: &Value) -> bool {
    !text(object, "/metadata/deletionTimestamp").is_empty()
}

fn only(object: &Value) -> Value {
    json!({ "preconditions": { "uid": object["metadata"]["uid"] } })
}

fn account_file(name: &str) -> Result<String, Failure> {
    net::tls::read_text(&Path::new(ACCOUNT).join(name))
        .map_err(|why| Failure::usage(format!("the pod has no service account: {why}")))
}

fn unreached(error: reqwest::Error) -> Failure {
    let causes = std::iter::successors(std::error::Error::source(&error), |it| it.source());
    unavailable(causes.last().map_or_else(|| error.to_string(), ToString::to_string))
}

fn unavailable(error: impl Display) -> Failure {
    Failure::new(Code::Unavailable, format!("Kubernetes cannot be asked: {error}"))
}
