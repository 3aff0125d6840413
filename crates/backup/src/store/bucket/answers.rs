//! Sits between object_store and the network, and reads the answers that the library would misread
//! or reduce to a text: refusals, and the pages of a listing.

use std::sync::Arc;

use futures::TryStreamExt;
use object_store::ClientOptions;
use object_store::aws::{AwsAuthorizer, AwsCredential};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
    HttpResponseBody, HttpService,
};

use super::listing::Answer;
use super::refusal::Refusal;

const REFUSAL_BYTES_MAX: usize = 64 << 10;
/// A page has a thousand keys of at most a kilobyte.
const PAGE_BYTES_MAX: usize = 64 << 20;

/// Marks the request for a page. Its response gets an [`Answer`] as an extension, if it is one.
#[derive(Debug, Clone)]
pub(super) struct Listing(pub(super) Option<Marker>);

/// Servers that know only the first version of the listing, such as Ceph before 14.2.5, ignore
/// `start-after` and need `marker`. The library cannot send that.
#[derive(Debug, Clone)]
pub(super) struct Marker {
    pub(super) key: String,
    pub(super) credential: Arc<AwsCredential>,
    pub(super) region: String,
}

/// Around a connector, and around each of its clients.
#[derive(Debug)]
pub(super) struct Reading<T>(pub(super) T);

impl HttpConnector for Reading<Arc<dyn HttpConnector>> {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(Reading(self.0.connect(options)?)))
    }
}

#[tonic::async_trait]
impl HttpService for Reading<HttpClient> {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let listing = request.extensions_mut().remove::<Listing>();
        if let Some(Listing(Some(marker))) = &listing {
            let added = marker.add_to(&mut request);
            added.map_err(|error| HttpError::new_boxed(HttpErrorKind::InvalidRequest, error))?;
        }
        let (mut head, mut body) = self.0.execute(request).await?.into_parts();
        if !head.status.is_success() {
            let text = beginning(body, REFUSAL_BYTES_MAX).await.unwrap_or_default();
            let refusal = Refusal::new(&head, &text);
            // The library repeats a request that fails with this kind.
            let is_passing = refusal.is_passing();
            let kind = if is_passing { HttpErrorKind::Request } else { HttpErrorKind::Unknown };
            return Err(HttpError::new(kind, refusal));
        }
        if listing.is_some() {
            if let Some(answer) = Answer::parse(&beginning(body, PAGE_BYTES_MAX).await?) {
                head.extensions.insert(answer);
            }
            body = String::from("<ListBucketResult/>").into();
        }
        Ok(HttpResponse::from_parts(head, body))
    }
}

impl Marker {
    fn add_to(
        &self,
        request: &mut HttpRequest,
    ) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        let key = String::from_iter(url::form_urlencoded::byte_serialize(self.key.as_bytes()));
        *request.uri_mut() =
            format!("{}&marker={}", request.uri(), key.replace('+', "%20")).parse()?;
        Ok(AwsAuthorizer::new(&self.credential, "s3", &self.region).try_authorize(request, None)?)
    }
}

async fn beginning(body: HttpResponseBody, bytes_max: usize) -> Result<String, HttpError> {
    let (mut chunks, mut bytes) = (body.bytes_stream(), Vec::new());
    while bytes.len() < bytes_max
        && let Some(chunk) = chunks.try_next().await?
    {
        bytes.extend_from_slice(&chunk);
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
