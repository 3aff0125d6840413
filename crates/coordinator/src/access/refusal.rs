//! Why a caller is not served. Each door puts that in the words that its clients understand.

use std::net::IpAddr;

use state::access::UserRole;
use tonic::Code;
use tonic::codegen::http::StatusCode;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("this port needs TLS: name the CA of the group, as with --ca-file")]
    Unencrypted,
    #[error("tls.require_client_cert is set: show a certificate, as with --cert-file")]
    NoCertificate,
    #[error("this call needs a token or a certificate, as with --token-file or --cert-file")]
    Anonymous,
    #[error(
        "etcd's authentication is enabled: get a token with `quorate user login root \
         --password-file FILE --token-out TOKEN`, and pass it with --token-file"
    )]
    AuthEnabled { is_imported: bool },
    /// Not final: etcd clients log in when they open the stream again.
    #[error("this stream needs a new token: log in and open it again")]
    Reopen,
    #[error("the certificate names nobody: it needs a user's name as its common name (CN)")]
    Nameless,
    /// For the audit only: such a caller gets no answer.
    #[error("{0}")]
    Handshake(String),
    #[error("that is not a token, which is a user's name, a dot and 64 hex digits")]
    Malformed,
    /// The same words whether the user exists or not.
    #[error("the {what} of user {user:?} is wrong, or was revoked")]
    Wrong { what: &'static str, user: String },
    #[error("there is no user {0:?} with a certificate; `quorate user add --certificate` adds one")]
    UnknownCertificate(String),
    #[error("{call} needs the role {needs}; user {user} has the role {has}")]
    Role { call: &'static str, needs: UserRole, user: String, has: UserRole },
    #[error("the roles of user {user} do not permit this {call}")]
    Permission { call: &'static str, user: String },
    #[error("the actor {claimed} is another user than {user}")]
    Actor { claimed: String, user: String },
    #[error("the session of worker {0} belongs to another user, and auth.bind_sessions is set")]
    Session(String),
    #[error("{0} is in none of the networks of milvus.allow")]
    Network(IpAddr),
    #[error("this caller is over {name} = {max}")]
    Limit { name: &'static str, max: u64 },
    #[error("{0}")]
    Memory(memory::Shortage),
    /// Not final. The call may have been under way.
    #[error("this member is installing a snapshot: ask another, or try again")]
    Installing,
    /// Not final: another member may know the user.
    #[error(
        "this member does not know the caller, and has no leader to ask; a member's certificate \
         works without one, as with --cert-file"
    )]
    Undecided,
    /// Its users are those of the past.
    #[error("{0}. It serves a member's certificate only, as with --cert-file")]
    Removed(String),
    /// With the reason, if a group looks for this member.
    #[error(
        "{}. Without a group there are no users: use a member's certificate, as with --cert-file",
        .0.as_deref().unwrap_or("this member is not part of a group yet")
    )]
    NoGroup(Option<String>),
}

/// The label of refusals in the metrics.
pub const REASONS: [&str; 3] = ["unauthenticated", "denied", "limit"];

impl Refusal {
    #[must_use]
    pub fn code(&self) -> Code {
        match self {
            Self::Unencrypted
            | Self::NoCertificate
            | Self::Anonymous
            | Self::AuthEnabled { .. }
            | Self::Nameless
            | Self::Handshake(_)
            | Self::Malformed
            | Self::Wrong { .. }
            | Self::UnknownCertificate(_) => Code::Unauthenticated,
            Self::Role { .. }
            | Self::Permission { .. }
            | Self::Actor { .. }
            | Self::Session(_)
            | Self::Network(_) => Code::PermissionDenied,
            Self::Limit { .. } | Self::Memory(_) => Code::ResourceExhausted,
            Self::Installing
            | Self::Undecided
            | Self::Reopen
            | Self::Removed(_)
            | Self::NoGroup(_) => Code::Unavailable,
        }
    }

    /// Its place in [`REASONS`]; none if it is not the caller's fault.
    pub(super) fn reason(&self) -> Option<usize> {
        let codes = [Code::Unauthenticated, Code::PermissionDenied, Code::ResourceExhausted];
        codes.iter().position(|code| *code == self.code())
    }

    pub fn http_code(&self) -> StatusCode {
        match self.code() {
            Code::Unauthenticated => StatusCode::UNAUTHORIZED,
            Code::PermissionDenied => StatusCode::FORBIDDEN,
            Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        }
    }
}
