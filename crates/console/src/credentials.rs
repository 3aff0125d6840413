//! The flags that name the files of TLS and the token. No flag takes a secret itself: other users
//! of the machine can read a command line.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use clap::Args;
use client::{Credentials, KeyPairFiles};

use crate::Failure;

/// Files for a group with TLS and users.
#[derive(Debug, Clone, Default, Args)]
pub struct CredentialFiles {
    /// Use TLS, and trust the CAs in this file (PEM).
    #[arg(long, global = true, env = "QUORATE_CA_FILE", value_name = "FILE")]
    pub(crate) ca_file: Option<PathBuf>,
    /// File with the token of a user.
    #[arg(long, global = true, env = "QUORATE_TOKEN_FILE", value_name = "FILE")]
    #[arg(hide_env_values = true)]
    token_file: Option<PathBuf>,
    /// Send the token unencrypted beyond loopback, to a group that has no TLS.
    #[arg(long, global = true, env = "QUORATE_TOKEN_WITHOUT_TLS")]
    token_without_tls: bool,
    /// Certificate of a user or a member (PEM).
    #[arg(long, global = true, env = "QUORATE_CERT_FILE", value_name = "FILE")]
    cert_file: Option<PathBuf>,
    /// Private key of that certificate (PEM).
    #[arg(long, global = true, env = "QUORATE_KEY_FILE", value_name = "FILE")]
    #[arg(hide_env_values = true)]
    key_file: Option<PathBuf>,
    /// Name to expect in the members' certificates, as behind a forwarded port.
    #[arg(long, global = true, value_name = "HOST")]
    tls_server_name: Option<String>,
    /// Read once: a file may be a pipe.
    #[arg(skip)]
    read: Arc<OnceLock<Result<Credentials, String>>>,
}

impl CredentialFiles {
    pub fn credentials(&self) -> Result<Credentials, Failure> {
        self.read.get_or_init(|| self.open()).clone().map_err(Failure::usage)
    }

    fn open(&self) -> Result<Credentials, String> {
        let own = match (self.cert_file.clone(), self.key_file.clone()) {
            (Some(cert), Some(key)) => Some(KeyPairFiles { cert, key }),
            (None, None) => None,
            _ => return Err(String::from("--cert-file and --key-file need each other")),
        };
        let credentials = match (&self.ca_file, own) {
            (Some(ca), own) => Credentials::tls(ca, own).map_err(|why| format!("TLS: {why}"))?,
            (None, None) if self.token_without_tls => {
                Credentials::default().allowing_token_without_tls()
            }
            (None, None) => Credentials::default(),
            (None, Some(_)) => return Err(String::from("--cert-file needs --ca-file")),
        };
        let credentials = match &self.tls_server_name {
            Some(name) => credentials
                .with_server_name(name)
                .ok_or("--tls-server-name needs --ca-file, and a host without a port")?,
            None => credentials,
        };
        let Some(path) = &self.token_file else { return Ok(credentials) };
        let hint = match self.cert_file {
            Some(_) => "; to use the certificate alone, unset QUORATE_TOKEN_FILE",
            None => "",
        };
        credentials.with_token_file(path).map_err(|error| format!("token file {error}{hint}"))
    }
}

impl From<Credentials> for CredentialFiles {
    fn from(credentials: Credentials) -> Self {
        Self { read: Arc::new(OnceLock::from(Ok(credentials))), ..Self::default() }
    }
}
