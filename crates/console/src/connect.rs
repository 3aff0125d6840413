//! The operator client, built from the global flags, and what its errors mean for the exit code.

use client::{Endpoints, ErrorKind, Operator, Options};

use crate::{Code, Failure, Global};

/// Connects lazily: nothing is sent before the first call.
pub fn connect(global: &Global) -> Result<Operator, Failure> {
    connect_to(&global.coordinators, global).map(crate::waiting::aloud)
}

/// Connects to these coordinators; the other global flags hold.
pub fn connect_to(coordinators: &[String], global: &Global) -> Result<Operator, Failure> {
    let endpoints = endpoints(coordinators, global)?;
    let options = Options {
        deadline: global.timeout,
        actor: global.actor(),
        read: global.read().unwrap_or_default(),
        ..Options::default()
    };
    let operator = Operator::connect(&endpoints, options);
    let operator = global.at_revision.map(|at| operator.at_revision(at)).unwrap_or(operator);
    // A group that is bootstrapped meanwhile would not know the token either.
    let has_token = global.files.credentials()?.authorization().is_some();
    Ok(if has_token { crate::waiting::not_for("NOT_BOOTSTRAPPED", operator) } else { operator })
}

/// These addresses, with the credentials that the global flags name.
pub fn endpoints(addresses: &[String], global: &Global) -> Result<Endpoints, Failure> {
    let endpoints = Endpoints::from_addresses(addresses)
        .map_err(|error| Failure::usage(format!("--coordinators: {error}")))?;
    Ok(endpoints.with_credentials(global.files.credentials()?))
}

impl From<client::Error> for Failure {
    fn from(error: client::Error) -> Self {
        let code = match error.kind() {
            ErrorKind::NotFound => Code::NotFound,
            ErrorKind::Precondition | ErrorKind::Conflict => Code::Conflict,
            ErrorKind::Invalid if crate::conflict::with_stored(&error) => Code::Conflict,
            ErrorKind::Invalid => Code::Usage,
            ErrorKind::Unavailable | ErrorKind::Timeout => Code::Unavailable,
            ErrorKind::Integrity => Code::Integrity,
            ErrorKind::Other if error.is_denied() => Code::Denied,
            ErrorKind::Other => Code::Failed,
        };
        Self::new(code, error.to_string())
    }
}
