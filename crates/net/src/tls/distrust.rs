//! Why a certificate was not accepted, in words that lead to the remedy.

use std::error::Error as StdError;
use std::io;

use tokio_rustls::rustls::{AlertDescription, CertificateError, Error};

use crate::tls::algorithms::{KEYS, identified};
use crate::tls::certificate::date;
use crate::tls::files::FileError;

const OWN: &str = "the certificate ";
const EXPIRED: &str = "expired at";
const TOO_EARLY: &str = "is not valid before";

/// A handshake that will fail again until somebody changes a file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Distrust {
    /// We do not accept the other end.
    #[error("its certificate {0}")]
    OfTheirs(String),
    /// The other end does not accept us.
    #[error("it refuses our certificate, which {0}")]
    OfOurs(&'static str),
}

impl Distrust {
    /// Looks for one among the causes of an error.
    pub fn behind(error: &(dyn StdError + 'static)) -> Option<Self> {
        std::iter::successors(Some(error), |error| (*error).source()).find_map(|cause| {
            let inner = cause.downcast_ref::<io::Error>()?.get_ref()?;
            inner.downcast_ref().cloned().or_else(|| Self::of(inner.downcast_ref()?))
        })
    }

    fn of(error: &Error) -> Option<Self> {
        use AlertDescription as Alert;
        let alert = match error {
            Error::InvalidCertificate(problem) => return Some(Self::OfTheirs(describe(problem))),
            Error::AlertReceived(alert) => alert,
            _ => return None,
        };
        Some(Self::OfOurs(match alert {
            Alert::CertificateExpired => "has expired, or is not valid yet",
            Alert::UnknownCA | Alert::DecryptError => "is not from a CA that it trusts",
            Alert::CertificateRequired => "is missing",
            Alert::BadCertificate | Alert::UnsupportedCertificate | Alert::CertificateUnknown => {
                "does not fit; its own log says why"
            }
            _ => return None,
        }))
    }
}

/// Whether a certificate is refused for its dates, which a corrected clock or an automatic renewal
/// may fix without an operator.
pub fn is_out_of_date(error: &FileError) -> bool {
    let problem = error.problem.strip_prefix(OWN).unwrap_or_default();
    problem.starts_with(EXPIRED) || problem.starts_with(TOO_EARLY)
}

/// For a certificate in a file of our own.
pub(crate) fn explain(error: &Error) -> String {
    match error {
        Error::InvalidCertificate(problem) => format!("{OWN}{}", describe(problem)),
        other => other.to_string(),
    }
}

fn describe(problem: &CertificateError) -> String {
    match problem {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            String::from("was not issued by a CA in the CA file, or lacks an intermediate")
        }
        CertificateError::ExpiredContext { not_after, .. } => {
            format!("{EXPIRED} {}; replace its files with new ones", date(not_after.as_secs()))
        }
        CertificateError::NotValidYetContext { not_before, .. } => {
            format!("{TOO_EARLY} {}; is the clock right?", date(not_before.as_secs()))
        }
        CertificateError::NotValidForNameContext { expected, presented } => {
            // The library has them as `DnsName("a")` and `IpAddress(::1)`.
            let hosts = presented.iter().filter_map(|name| name.split(['(', ')']).nth(1));
            let hosts: Vec<_> = hosts.map(|host| host.trim_matches('"')).collect();
            let name = expected.to_str();
            if name.parse::<std::net::IpAddr>().is_ok() && hosts.contains(&&*name) {
                return format!("has {name} as a DNS name; it must be an IP entry (IP:{name})");
            }
            format!("is not valid for name {name:?}; its hosts are [{}]", hosts.join(", "))
        }
        CertificateError::UnsupportedSignatureAlgorithmContext {
            signature_algorithm_id, ..
        } => {
            let used = identified(signature_algorithm_id);
            format!("is signed with {used}, which is not supported; use SHA-256 or SHA-384")
        }
        CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            format!("is signed with an unsupported key; its CA needs {KEYS}")
        }
        CertificateError::Other(why) => {
            format!("is unusable ({why}); is it of version 3, and not a CA?")
        }
        other => format!("is invalid: {other}"),
    }
}
