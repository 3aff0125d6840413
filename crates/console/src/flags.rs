//! The flags of every command, and what they mean for requests.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use client::proto::{self, ReadOptions};

use crate::parse::{address, timeout};
use crate::{CredentialFiles, Failure};

const HTTPS: &str = "https://";

/// Flags of every command.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Global options")]
pub struct Global {
    /// Addresses of coordinators, separated by commas; any one of the group is enough.
    #[arg(long, global = true, env = "QUORATE_COORDINATORS", value_delimiter = ',')]
    #[arg(default_value = "127.0.0.1:7420", value_parser = url, value_name = "HOST:PORT,...")]
    pub coordinators: Vec<String>,
    /// Output format.
    #[arg(short, long, global = true, value_enum, default_value_t = Format::Table)]
    pub output: Format,
    /// Write ids in JSON as text, for readers that round numbers above 2^53.
    #[arg(long, global = true)]
    pub text_ids: bool,
    /// Time limit for one request, including retries.
    #[arg(long, global = true, default_value = "10s", value_parser = timeout)]
    pub timeout: Duration,
    #[command(flatten)]
    pub files: CredentialFiles,
    /// Set by the commands that start a group of their own.
    #[arg(skip)]
    pub spawns_with_tls: bool,
    /// What the members of that group run; none: this binary.
    #[arg(skip)]
    pub spawned_program: Option<PathBuf>,
    /// Set by `--at`: the revision that all reads show.
    #[arg(skip)]
    pub at_revision: Option<u64>,
    /// Set by `--at`: the time that was named, if it was one.
    #[arg(skip)]
    pub at_ms: u64,
    /// Name to record in the history unless a token or certificate says who you are; default: your
    /// login. Given to `events`, it shows only what that actor did.
    #[arg(long, global = true, env = "QUORATE_ACTOR", value_name = "NAME")]
    pub actor: Option<String>,
    /// How fresh reads must be; default: linearizable, but stale for `status`.
    #[arg(long, global = true, value_enum)]
    pub consistency: Option<Consistency>,
    /// Do not use colours; the same as a non-empty NO_COLOR.
    #[arg(long, global = true)]
    pub no_color: bool,
}

/// Output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// For people.
    Table,
    /// For machines.
    Json,
}

/// How fresh a read must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Consistency {
    /// Includes every write acknowledged before the read.
    Linearizable,
    /// What the leader has applied so far.
    Leader,
    /// What the coordinator that answers has applied so far.
    Stale,
}

/// An address as people type it: with blanks, or as a URL. [`Global::bare`] finishes it.
pub fn url(text: &str) -> Result<String, String> {
    let text = text.trim().trim_end_matches('/');
    match text.split_once("://").map(|(scheme, rest)| (scheme.to_lowercase(), rest)) {
        Some((scheme, rest)) if scheme == "https" => Ok(format!("{HTTPS}{}", address(rest)?)),
        Some((scheme, rest)) if scheme == "http" => address(rest),
        _ => address(text),
    }
}

impl Global {
    /// These addresses as `host:port`. Whoever writes `https://` must not get a plain connection.
    pub fn bare(&self, urls: &[String]) -> Result<Vec<String>, Failure> {
        let bare = |url: &String| match url.strip_prefix(HTTPS) {
            Some(_) if self.files.ca_file.is_none() => {
                Err(Failure::usage(format!("{url} needs --ca-file, or QUORATE_CA_FILE")))
            }
            address => Ok(address.unwrap_or(url).to_owned()),
        };
        urls.iter().map(bare).collect()
    }

    /// Who asks, as the history will have it.
    pub(crate) fn actor(&self) -> String {
        let user = || std::env::var("USER").ok().filter(|user| !user.is_empty());
        let named = self.actor.clone().filter(|actor| !actor.is_empty());
        named.or_else(|| user().map(|user| format!("cli:{user}"))).unwrap_or_else(|| "cli".into())
    }

    /// The read options the flags ask for. None if they do not: then reads are linearizable, and
    /// what only the leader knows comes from the leader.
    pub fn read(&self) -> Option<ReadOptions> {
        self.consistency.and_then(|chosen| self.read_or(chosen))
    }

    /// The read options that the flags ask for, with this default.
    pub fn read_or(&self, default: Consistency) -> Option<ReadOptions> {
        let consistency = match self.consistency.unwrap_or(default) {
            Consistency::Linearizable => proto::Consistency::Linearizable,
            Consistency::Leader => proto::Consistency::Leader,
            Consistency::Stale => proto::Consistency::Stale,
        };
        Some(ReadOptions { consistency: consistency.into(), min_revision: 0 })
    }
}
