//! An S3 server in front of the simulated bucket, with the quirks that real ones are reported to
//! have. The real client talks to it, without a socket.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use futures::TryStreamExt;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpResponseBody, HttpService,
};
use url::Url;

use super::bucket::Bucket;
use super::group::pass;
use crate::Error;
use crate::object::wide;

pub(super) const ADDRESS: &str = "s3://data/quorate?endpoint=http://store.test";
pub(super) const KEYS: [(&str, &str); 2] =
    [("AWS_ACCESS_KEY_ID", "name"), ("AWS_SECRET_ACCESS_KEY", "hush")];
const ROOT: &str = "quorate/";

/// How it says that a listing goes on.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Paging {
    #[default]
    Tokens,
    /// No token, but it takes `start-after`.
    NoTokens,
    /// No token, and it takes only `marker`.
    FirstVersion,
    /// It does not say whether there is more.
    Silent,
    /// The first page, whatever is asked.
    Stuck,
    /// A proxy answers with 200 and a page of its own.
    WebPage,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Quirks {
    pub(super) paging: Paging,
    pub(super) page_keys: Option<usize>,
    pub(super) page_ms: u64,
    pub(super) region: Option<&'static str>,
    /// The code with which it refuses the bucket in the path.
    pub(super) virtual_host: Option<&'static str>,
    pub(super) needs_checksum: bool,
    /// The status with which it refuses a batch delete.
    pub(super) no_batch_delete: Option<u16>,
    pub(super) no_parts: bool,
    pub(super) body_bytes_max: Option<usize>,
    /// It refuses to hand out objects with this in their keys.
    pub(super) withheld: Option<String>,
    pub(super) archived: BTreeSet<String>,
    /// It confirms uploads, and stores nothing.
    pub(super) drops_uploads: bool,
    /// So many of the next uploads never get an answer.
    pub(super) unanswered: u32,
    /// The parts of the upload that is under way.
    pub(super) parts: Vec<Bytes>,
    /// What it has seen: the key id of the last request, and the bytes that it has handed out.
    pub(super) key_id: String,
    pub(super) bytes_read: u64,
}

#[derive(Clone)]
pub(super) struct Server(pub(super) Arc<Bucket>);

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Server")
    }
}

impl HttpConnector for Server {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

struct Request {
    head: http::request::Parts,
    /// Relative to the address; empty for the bucket itself.
    key: String,
    query: BTreeMap<String, String>,
    body: Bytes,
}

#[tonic::async_trait]
impl HttpService for Server {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (head, body) = request.into_parts();
        let body =
            HttpResponseBody::new(body).bytes_stream().try_collect::<Vec<_>>().await?.concat();
        let url = Url::parse(&head.uri.to_string()).unwrap();
        let is_virtual = url.host_str() == Some("data.store.test");
        let path = if is_virtual { url.path() } else { url.path().strip_prefix("/data").unwrap() };
        let path = path.trim_start_matches('/');
        if !path.is_empty() && !path.starts_with(ROOT) {
            return Ok(refusal(404, "NoSuchKey", ""));
        }
        let (key, query) = (path.replacen(ROOT, "", 1), url.query_pairs().into_owned().collect());
        let request = Request { head, key, query, body: body.into() };
        if let Some(refusal) = self.objection(&request, is_virtual) {
            pass(10).await;
            return Ok(refusal);
        }
        let kind = match request.head.method.as_str() {
            "GET" if request.key.is_empty() => "list",
            "GET" => "get",
            "DELETE" => "delete",
            _ if request.query.contains_key("delete") => "delete",
            _ => "put",
        };
        let (page_ms, is_lost) = {
            let mut quirks = self.0.quirks.lock();
            let is_lost = kind == "put" && quirks.unanswered > 0;
            quirks.unanswered -= u32::from(is_lost);
            (if kind == "list" { quirks.page_ms } else { 0 }, is_lost)
        };
        pass(if is_lost { 3_600_000 } else { page_ms }).await;
        let served =
            self.0.request(kind, |bucket| async move { Ok(serve(&bucket, kind, request)) });
        Ok(served.await.unwrap_or_else(|error: Error| match error.to_string() {
            mood if mood.starts_with("Denying") => refusal(403, "AccessDenied", &mood),
            mood => refusal(503, "ServiceUnavailable", &mood),
        }))
    }
}

impl Server {
    fn objection(&self, request: &Request, is_virtual: bool) -> Option<HttpResponse> {
        let (mut quirks, Request { head, key, query, body }) = (self.0.quirks.lock(), request);
        let signed = head.headers["authorization"].to_str().unwrap();
        let scope = Vec::from_iter(signed.split_once("Credential=").unwrap().1.split('/'));
        quirks.key_id = scope[0].to_owned();
        let is_read = head.method == "GET" && !key.is_empty();
        Some(if let Some(region) = quirks.region.filter(|region| *region != scope[2]) {
            let mut moved = refusal(301, "PermanentRedirect", "");
            moved.headers_mut().insert("x-amz-bucket-region", region.parse().unwrap());
            moved
        } else if let Some(code) = quirks.virtual_host.filter(|_| !is_virtual) {
            refusal(403, code, "")
        } else if quirks.body_bytes_max.is_some_and(|most| body.len() > most) {
            answer(413, "<html><center>413 Request Entity Too Large</center></html>")
        } else if head.method == "PUT"
            && quirks.needs_checksum
            && !head.headers.contains_key("x-amz-checksum-sha256")
        {
            refusal(400, "InvalidRequest", "Content-MD5 OR x-amz-checksum- HTTP header is required")
        } else if let Some(status) = quirks.no_batch_delete.filter(|_| query.contains_key("delete"))
        {
            refusal(status, "NotImplemented", "")
        } else if quirks.no_parts && query.contains_key("uploads") {
            refusal(501, "NotImplemented", "")
        } else if is_read && quirks.archived.contains(key) {
            refusal(403, "InvalidObjectState", "The operation is not valid for the storage class")
        } else if is_read && quirks.withheld.as_ref().is_some_and(|part| key.contains(part)) {
            refusal(403, "AccessDenied", "Access Denied")
        } else {
            return None;
        })
    }
}

fn serve(bucket: &Bucket, kind: &str, request: Request) -> HttpResponse {
    let Request { head, key, query, mut body } = request;
    let (mut quirks, mut objects) = (bucket.quirks.lock(), bucket.objects.0.lock());
    match kind {
        "list" => return answer(200, page(&quirks, &objects, &query)),
        "get" => {
            let Some((content, _)) = objects.get(&key) else {
                return refusal(404, "NoSuchKey", "");
            };
            if !head.headers.contains_key("range") || content.is_empty() {
                quirks.bytes_read += wide(content.len());
                return answer(200, content.clone());
            }
            let (mut first, range) =
                (answer(206, content.slice(..1)), format!("bytes 0-0/{}", content.len()));
            first.headers_mut().insert("content-range", range.parse().unwrap());
            return first;
        }
        "delete" if query.contains_key("uploadId") => return answer(204, ""),
        "delete" => {
            let (body, start) = (String::from_utf8_lossy(&body), format!("<Key>{ROOT}"));
            let named = body.split(&start).skip(1).flat_map(|it| it.split('<').next());
            named.chain([key.as_str()]).for_each(|key| drop(objects.remove(key)));
            return answer(200, "<DeleteResult><Deleted><Key>all</Key></Deleted></DeleteResult>");
        }
        _ if query.contains_key("uploads") => {
            quirks.parts.clear();
            return answer(200, "<Result><UploadId>1</UploadId></Result>");
        }
        _ if query.contains_key("partNumber") => {
            quirks.parts.push(body);
            return answer(200, "");
        }
        _ if query.contains_key("uploadId") => body = quirks.parts.concat().into(),
        _ => {}
    }
    if !quirks.drops_uploads {
        quirks.archived.remove(&key);
        objects.insert(key, (body, bucket.now_ms()));
    }
    answer(200, "<Result><ETag>1</ETag></Result>")
}

fn page(
    quirks: &Quirks,
    objects: &BTreeMap<String, (Bytes, u64)>,
    query: &BTreeMap<String, String>,
) -> String {
    let parameter = match quirks.paging {
        Paging::Tokens => "continuation-token",
        Paging::NoTokens | Paging::Silent => "start-after",
        Paging::FirstVersion => "marker",
        Paging::Stuck => "none",
        Paging::WebPage => return "<html><body>Please sign in</body></html>".into(),
    };
    let after = query.get(parameter).cloned().unwrap_or_default();
    let all = objects.iter().map(|(key, object)| (format!("{ROOT}{key}"), object));
    let mut rest = all.filter(|(key, _)| key.starts_with(&query["prefix"]) && *key > after);
    let (mut text, mut last) = (String::from("<ListBucketResult>"), String::new());
    for (key, (content, stored_ms)) in rest.by_ref().take(quirks.page_keys.unwrap_or(1_000)) {
        let time = jiff::Timestamp::from_millisecond((*stored_ms).try_into().unwrap()).unwrap();
        let fields = format!("<Size>{}</Size><LastModified>{time}</LastModified>", content.len());
        text += &format!("<Contents><Key>{key}</Key>{fields}</Contents>");
        last = key;
    }
    let is_truncated = rest.next().is_some();
    if quirks.paging != Paging::Silent {
        text += &format!("<IsTruncated>{is_truncated}</IsTruncated>");
    }
    if quirks.paging == Paging::Tokens && is_truncated {
        text += &format!("<NextContinuationToken>{last}</NextContinuationToken>");
    }
    text + "</ListBucketResult>"
}

fn refusal(status: u16, code: &str, message: &str) -> HttpResponse {
    answer(status, format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>"))
}

fn answer(status: u16, body: impl Into<Bytes>) -> HttpResponse {
    let body: Bytes = body.into();
    let head = http::Response::builder().status(status).header("content-length", body.len());
    head.header("etag", "1").body(body.into()).unwrap()
}
