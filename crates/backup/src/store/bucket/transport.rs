//! The connections to a bucket and to a token service. Authorities are loaded only for HTTPS, since
//! a minimal image has none, and again after a failure, so that a corrected file needs no restart.

use std::sync::Arc;

use http::Uri;
use hyper_util::client::proxy::matcher::Matcher;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
    ReqwestConnector,
};
use object_store::{ClientConfigKey, ClientOptions};
use parking_lot::Mutex;

use super::refusal::root_cause;
use super::trust::{SELF_SIGNED, Trust};
use crate::error::Remedied;

#[derive(Debug)]
pub(super) struct Transport(Arc<Trust>);

impl Transport {
    pub(super) fn new(trust: Trust) -> Self {
        #[expect(deprecated, reason = "the provider of the ports; see net::tls")]
        let _installed_before =
            tokio_rustls::rustls::crypto::ring::default_provider().install_default();
        Self(Arc::new(trust))
    }
}

impl HttpConnector for Transport {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let without_authorities = options.clone().with_no_system_certificates(true);
        let plain = ReqwestConnector::default().connect(&without_authorities)?;
        let (options, trust) = (options.clone(), Arc::clone(&self.0));
        Ok(HttpClient::new(Clients { options, trust, plain, secure: Mutex::default() }))
    }
}

#[derive(Debug)]
struct Clients {
    options: ClientOptions,
    trust: Arc<Trust>,
    plain: HttpClient,
    secure: Mutex<Option<HttpClient>>,
}

#[tonic::async_trait]
impl HttpService for Clients {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let uri = request.uri().clone();
        let answer = match uri.scheme_str() {
            Some("https") => self.call_securely(request).await,
            _ => self.plain.execute(request).await,
        };
        answer.map_err(|error| HttpError::new(error.kind(), self.explain(&uri, &error)))
    }
}

impl Clients {
    async fn call_securely(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let held = self.secure.lock().clone();
        let mut client =
            held.map_or_else(|| self.trust.client(&self.options), Ok).map_err(unbuilt)?;
        let mut answer = client.execute(request.clone()).await;
        if answer.as_ref().is_err_and(|error| root_cause(error).contains(SELF_SIGNED))
            && let Some(pinning) = self.trust.pinning_client(&self.options)
        {
            client = pinning;
            answer = client.execute(request).await;
        }
        let is_distrusted = answer.as_ref().is_err_and(|it| root_cause(it).contains("certificate"));
        *self.secure.lock() = (!is_distrusted).then_some(client);
        answer
    }

    /// The proxy that the client has chosen, without its password, and the variable that exempts
    /// a host from it.
    fn proxy(&self, uri: &Uri) -> Option<(String, &'static str)> {
        let value = |key| self.options.get_config_value(&key);
        let (proxies, exemptions) = match value(ClientConfigKey::ProxyUrl) {
            Some(url) => {
                let exempt = value(ClientConfigKey::ProxyExcludes).unwrap_or_default();
                (Matcher::builder().all(url).no(exempt).build_lossy(), "AWS_PROXY_EXCLUDES")
            }
            None => (Matcher::from_system(), "NO_PROXY"),
        };
        Some((server(proxies.intercept(uri)?.uri()), exemptions))
    }

    fn explain(&self, uri: &Uri, error: &HttpError) -> Remedied {
        let (said, proxy) = (root_cause(error), self.proxy(uri));
        let says = |words: &[&str]| words.iter().any(|word| said.contains(word));
        let (why, remedy) = if says(&[SELF_SIGNED]) {
            ("its certificate is self-signed", self.trust.remedy("that very certificate"))
        } else if says(&["UnknownIssuer", "BadSignature", "No CA certificates"]) {
            let why = "its certificate is not from an authority that this machine trusts";
            (why, self.trust.remedy("the certificate of that authority"))
        } else if says(&["not valid for name", "NotValidForName"]) {
            let remedy = "use a host name that the certificate has, or issue one that names this \
                          host in its subjectAltName";
            (&*said, remedy.into())
        } else if says(&["certificate"]) {
            (&*said, "renew the server's certificate, or correct this machine's clock".into())
        } else if says(&["InvalidContentType", "corrupt message"]) {
            ("it does not speak TLS", "begin `endpoint` with http://".into())
        } else if let Some((_, exemptions)) = &proxy {
            let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
            let remedy = format!(
                "check that this proxy runs and reaches the server; to do without it, add {host} \
                 to {exemptions}"
            );
            (&*said, remedy)
        } else {
            let remedy = "check that this server runs and can be reached from here; `endpoint` in \
                          the address names the store";
            (&*said, remedy.into())
        };
        let way = proxy.map(|(proxy, _)| format!(" through the proxy {proxy}")).unwrap_or_default();
        Remedied { cause: format!("cannot reach {}{way}: {why}", server(uri)), remedy }
    }
}

/// The rest of an address may hold a token.
fn server(uri: &Uri) -> String {
    let (scheme, host) = (uri.scheme_str(), uri.authority().map(|it| it.as_str()));
    format!("{}://{}", scheme.unwrap_or_default(), host.unwrap_or_default())
}

fn unbuilt(error: object_store::Error) -> HttpError {
    HttpError::new(HttpErrorKind::InvalidRequest, error)
}
