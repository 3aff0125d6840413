//! Why a caller is not served, in the words that each kind of client understands.

use std::net::IpAddr;

use state::access::UserRole;
use tonic::codegen::http::StatusCode;
use tonic::{Code, Status};

use crate::api::status;
use crate::etcd::errors;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("this port needs TLS: name the authority of the group, as with --ca-file")]
    Unencrypted,
    #[error("tls.require_client_cert is set: show a certificate, as with --cert-file")]
    NoCertificate,
    #[error("this call needs a token or a certificate, as with --token-file or --cert-file")]
    Anonymous,
    #[error("that is not a token, which is a user's name, a dot and 64 hex digits")]
    Malformed,
    /// The same words whether the user exists or not.
    #[error("the {what} of user {user:?} is wrong, or was revoked")]
    Wrong { what: &'static str, user: String },
    #[error("there is no user {0:?} with a certificate; `quorate user add --certificate` adds one")]
    UnknownCertificate(String),
    #[error("{call} needs the role {needs}; user {user} has the role {has}")]
    Role { call: &'static str, needs: UserRole, user: String, has: UserRole },
    #[error("the actor {claimed} is another user than {user}")]
    Actor { claimed: String, user: String },
    #[error("{0} is in none of the networks of milvus.allow")]
    Network(IpAddr),
    #[error("this caller is over {name} = {max}")]
    Limit { name: &'static str, max: u64 },
    /// Not final: another member may know the user.
    #[error(
        "this member does not know the caller, and has no leader to ask; a member's certificate \
         works without one, as with --cert-file"
    )]
    Undecided,
}

/// The label of refusals in the metrics.
pub(crate) const REASONS: [&str; 3] = ["unauthenticated", "denied", "limit"];

impl Refusal {
    fn code(&self) -> Code {
        match self {
            Self::Unencrypted
            | Self::NoCertificate
            | Self::Anonymous
            | Self::Malformed
            | Self::Wrong { .. }
            | Self::UnknownCertificate(_) => Code::Unauthenticated,
            Self::Role { .. } | Self::Actor { .. } | Self::Network(_) => Code::PermissionDenied,
            Self::Limit { .. } => Code::ResourceExhausted,
            Self::Undecided => Code::Unavailable,
        }
    }

    /// Its place in [`REASONS`]; none if it is not the caller's fault.
    pub(super) fn reason(&self) -> Option<usize> {
        let codes = [Code::Unauthenticated, Code::PermissionDenied, Code::ResourceExhausted];
        codes.iter().position(|code| *code == self.code())
    }

    pub(crate) fn status(&self) -> Status {
        let (reason, metadata) = match self {
            // Clients of every version wait and try again after this reason.
            Self::Limit { name, max } => {
                ("OVERLOADED", vec![("limit", (*name).to_owned()), ("max", max.to_string())])
            }
            Self::Undecided => ("NO_LEADER", Vec::new()),
            _ if self.code() == Code::PermissionDenied => ("PERMISSION_DENIED", Vec::new()),
            _ => ("UNAUTHENTICATED", Vec::new()),
        };
        status::with_reason(self.code(), reason, self.to_string(), metadata)
    }

    /// Clients of etcd match on these texts, to log in again.
    pub(crate) fn etcd_status(&self) -> Status {
        match self {
            Self::Anonymous => Status::invalid_argument("etcdserver: user name is empty"),
            Self::Wrong { what: "password", .. } => Status::invalid_argument(
                "etcdserver: authentication failed, invalid user ID or password",
            ),
            Self::Wrong { .. } | Self::Malformed => {
                Status::unauthenticated("etcdserver: invalid auth token")
            }
            Self::Role { .. } => Status::permission_denied("etcdserver: permission denied"),
            Self::Limit { .. } => {
                Status::resource_exhausted(format!("etcdserver: too many requests: {self}"))
            }
            Self::Undecided => errors::no_leader(),
            Self::Unencrypted => Status::unauthenticated("this port needs TLS"),
            _ => Status::new(self.code(), self.to_string()),
        }
    }

    pub(crate) fn http_code(&self) -> StatusCode {
        match self.code() {
            Code::Unauthenticated => StatusCode::UNAUTHORIZED,
            Code::PermissionDenied => StatusCode::FORBIDDEN,
            Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        }
    }
}
