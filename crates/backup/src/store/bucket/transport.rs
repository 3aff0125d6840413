//! The connections to a bucket and to a token service. Authorities are loaded only for HTTPS, since
//! a minimal image has none, and again after a failure, so that a corrected file needs no restart.

use std::sync::Arc;

use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
    ReqwestConnector,
};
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
        // The rest of the address may hold a token.
        let uri = request.uri();
        let (scheme, host) = (uri.scheme_str(), uri.authority().map(|it| it.as_str()));
        let server = format!("{}://{}", scheme.unwrap_or_default(), host.unwrap_or_default());
        let answer = match scheme {
            Some("https") => self.call_securely(request).await,
            _ => self.plain.execute(request).await,
        };
        answer.map_err(|error| HttpError::new(error.kind(), self.explain(&server, &error)))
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
        *self.secure.lock() = Some(client).filter(|_| !is_distrusted);
        answer
    }

    fn explain(&self, server: &str, error: &HttpError) -> Remedied {
        let said = root_cause(error);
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
        } else {
            let remedy = "check that this server runs and can be reached from here; `endpoint` in \
                          the address names the store";
            (&*said, remedy.into())
        };
        Remedied { cause: format!("cannot reach {server}: {why}"), remedy }
    }
}

fn unbuilt(error: object_store::Error) -> HttpError {
    HttpError::new(HttpErrorKind::InvalidRequest, error)
}
