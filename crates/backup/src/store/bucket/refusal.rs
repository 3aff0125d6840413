//! What a store says when it refuses a request, and the words that tell an operator what to change.
//! No text from here holds a secret.

use std::error::Error as StdError;
use std::fmt;

use http::StatusCode;

use crate::error::{Error, Fault, Remedied, with_remedy};
use crate::location::is_plain;

const CAUSE_CHARS_MAX: usize = 300;
/// Of Alibaba OSS, Tencent COS and Huawei OBS.
const VIRTUAL_HOST_CODES: [&str; 3] =
    ["SecondLevelDomainForbidden", "PathStyleDomainForbidden", "VirtualHostDomainRequired"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    List,
    Get,
    Put { bytes: u64 },
    Delete,
}

/// An answer that is no success.
#[derive(Debug, thiserror::Error)]
pub(super) struct Refusal {
    status: StatusCode,
    /// Empty if the answer is not that of an S3 server, as from a proxy.
    pub(super) code: String,
    message: String,
    /// The bucket's, if the request was refused for naming another.
    pub(super) region: Option<String>,
}

impl Refusal {
    /// Keeps nothing else of the body: a server that refuses a signature sends the request back,
    /// session token included.
    pub(super) fn new(head: &http::response::Parts, body: &str) -> Self {
        let header = head.headers.get("x-amz-bucket-region").and_then(|it| it.to_str().ok());
        let is_misdirected = head.status.is_redirection() || head.status == StatusCode::BAD_REQUEST;
        let region = header.or(element(body, "Region")).filter(|it| is_misdirected && is_plain(it));
        let sentence = body.lines().next().filter(|_| !body.contains('<'));
        Self {
            status: head.status,
            code: element(body, "Code").unwrap_or_default().to_owned(),
            message: element(body, "Message").or(sentence).unwrap_or_default().to_owned(),
            region: region.map(str::to_owned),
        }
    }

    pub(super) fn is_passing(&self) -> bool {
        matches!(self.status.as_u16(), 408 | 429 | 500 | 502..)
    }

    pub(super) fn is_unsupported(&self) -> bool {
        matches!(self.status.as_u16(), 400 | 404 | 405 | 501)
    }

    pub(super) fn is_no_such_object(&self) -> bool {
        self.status == StatusCode::NOT_FOUND && self.code != "NoSuchBucket"
    }

    pub(super) fn wants_virtual_host(&self) -> bool {
        VIRTUAL_HOST_CODES.contains(&&*self.code)
            || self.says("virtual host")
            || self.says("virtual-")
    }

    pub(super) fn wants_checksum(&self) -> bool {
        self.code == "MissingContentMD5"
            || self.says("required") && (self.says("content-md5") || self.says("x-amz-checksum"))
    }

    fn is_too_large(&self) -> bool {
        self.status == StatusCode::PAYLOAD_TOO_LARGE || self.code == "EntityTooLarge"
    }

    fn says(&self, words: &str) -> bool {
        self.message.to_ascii_lowercase().contains(words)
    }

    fn remedy(&self, action: Action) -> Option<String> {
        let right = match action {
            Action::List => "s3:ListBucket",
            Action::Get => "s3:GetObject",
            Action::Put { .. } => "s3:PutObject",
            Action::Delete => "s3:DeleteObject",
        };
        Some(match (&*self.code, self.status.as_u16()) {
            _ if self.is_too_large() => {
                "raise the limit on the size of a request to 16 MiB in the \
                store or in the proxy before it: `client_max_body_size` of nginx, or \
                `proxy-body-size` of its ingress"
                    .into()
            }
            _ if self.wants_virtual_host() => "give `endpoint` as a host name without the bucket, \
                and add `addressing=virtual` to the address"
                .into(),
            _ if self.wants_checksum() => "set AWS_CHECKSUM_ALGORITHM=sha256; a store that knows \
                only Content-MD5 needs a bucket without object lock"
                .into(),
            _ if self.says("https server") => "begin `endpoint` with https://".into(),
            ("InvalidObjectState", _) => {
                "bring it back from the archive, and exempt the backup from that lifecycle rule"
                    .into()
            }
            ("InvalidAccessKeyId" | "SignatureDoesNotMatch", _) => {
                "check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or the file of credentials, \
                 and that no proxy changes the Host header"
                    .into()
            }
            ("ExpiredToken" | "InvalidToken", _) => "renew AWS_SESSION_TOKEN and its keys; those \
                in the file of AWS_SHARED_CREDENTIALS_FILE are taken without a restart"
                .into(),
            ("RequestTimeTooSkewed", _) => "correct the clock of this machine or the store".into(),
            ("NoSuchBucket", _) => "create the bucket, or correct its name in the address".into(),
            ("AuthorizationHeaderMalformed", _) | (_, 301) => {
                "set `region` in the address to that of the bucket, and `endpoint` to match".into()
            }
            ("AccessDenied", _) => format!("allow these credentials {right} on the bucket"),
            (_, 404) if action == Action::List => "check `endpoint` and the bucket's name in the \
                address; if the store needs the bucket in the host name, add `addressing=virtual`"
                .into(),
            _ => return None,
        })
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.code {
            "" => write!(f, "HTTP {}", self.status)?,
            code => f.write_str(code)?,
        }
        if self.message.is_empty() { Ok(()) } else { write!(f, ": {}", self.message) }
    }
}

pub(super) fn explain(action: Action, error: &object_store::Error, secrets: &[String]) -> Fault {
    let refusal = cause::<Refusal>(error);
    let (said, remedy) = match cause::<Remedied>(error) {
        Some(Remedied { cause, remedy }) => (cause.clone(), Some(remedy.clone())),
        None => (root_cause(error), refusal.and_then(|it| it.remedy(action))),
    };
    let said = without_secrets(&said, secrets);
    let text = |said: String| remedy.map_or(said.clone(), |remedy| with_remedy(&said, &remedy));
    match (refusal, action) {
        (Some(refusal), Action::Put { bytes }) if refusal.is_too_large() => {
            Fault::TooLarge(text(format!("an upload of {bytes} bytes is too large: {said}")))
        }
        (Some(refusal), _) if refusal.code == "InvalidObjectState" => Fault::Archived(text(said)),
        _ => Error::Store(text(said)).into(),
    }
}

/// Among the causes of an error.
pub(super) fn cause<T: StdError + 'static>(error: &object_store::Error) -> Option<&T> {
    let error: &(dyn StdError + 'static) = error;
    std::iter::successors(Some(error), |error| (*error).source()).find_map(|it| it.downcast_ref())
}

pub(super) fn root_cause(error: &(dyn StdError + 'static)) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}

fn element<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.split_once(&format!("<{name}>"))?.1.split('<').next()
}

/// The refusal of a token service comes as a text with all of its XML.
pub(super) fn without_secrets(text: &str, secrets: &[String]) -> String {
    let text = element(text, "Code").map_or_else(
        || text.to_owned(),
        |code| format!("{code}: {}", element(text, "Message").unwrap_or_default()),
    );
    let text = text.replace("&#39;", "'").replace("&#34;", "\"");
    let text = secrets.iter().fold(text, |text, secret| text.replace(secret, "(not shown)"));
    let words = Vec::from_iter(text.split_whitespace()).join(" ");
    words.chars().filter(|it| !it.is_control()).take(CAUSE_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_error_keeps_its_code_and_message_and_no_secret() {
        let body = "403: <Error><Code>Denied</Code><Message>no\nkey AKID</Message>\
            <CanonicalRequest>x-amz-security-token:fetched</CanonicalRequest></Error>";
        assert_eq!(super::without_secrets(body, &["AKID".into()]), "Denied: no key (not shown)");
    }
}
