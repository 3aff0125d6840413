//! `quorate etcd` and `quorate milvus`. The command copies, not the leader: no member calls an
//! etcd, or holds what it would take.

mod accounts;
mod arrival;
mod changes;
mod copier;
mod file;
mod forward;
mod import;
mod keys;
mod left_behind;
mod orphans;
mod pages;
mod probe;
mod protection;
mod report;
mod source;
mod status;
mod stored;
mod survey;
mod switch;
mod target;
mod users;
pub mod woodpecker;

use clap::Subcommand;
use console::{Code, Failure, Global, Output};

pub use self::keys::EtcdKeys;
pub use self::source::SourceFlags;
pub use self::status::Setting;
pub use self::target::{describe, refused};

/// Subcommands of `etcd`.
#[derive(Debug, Subcommand)]
pub enum Etcd {
    /// Copy keys, leases and users from a running etcd or its files into an empty group.
    Import(import::Import),
    /// Freeze the etcd, compare, and serve its clients as soon as it is stopped.
    Switch(switch::Switch),
    /// Show the keys in numbers, and how far an import is.
    Status,
    /// Stop all writes and the expiry of leases, to move back to an etcd.
    Freeze,
    /// Take a freeze back.
    Unfreeze,
}

impl Etcd {
    /// Runs it.
    pub async fn run(self, global: &Global, output: &Output) -> Result<(), Failure> {
        match self {
            Self::Import(import) => import.run(global, output).await,
            Self::Switch(switch) => switch.run(global, output).await,
            Self::Status => status::show(&console::connect(global)?, None, output).await,
            Self::Freeze => status::freeze(true, global, output).await,
            Self::Unfreeze => status::freeze(false, global, output).await,
        }
    }
}

fn conflict(reason: impl Into<String>) -> Failure {
    Failure::new(Code::Conflict, reason)
}

/// The same failure, with what to do about it.
fn advised(failure: Failure, advice: &str) -> Failure {
    match failure {
        Failure::Because(code, reason) => Failure::new(code, format!("{reason}. {advice}")),
        Failure::Unread => failure,
    }
}

/// A key as text that a terminal does not act on.
#[must_use]
pub fn shown(key: &[u8]) -> String {
    match str::from_utf8(key) {
        Ok(text) if text.len() <= 512 && !text.contains(char::is_control) => text.to_owned(),
        _ => state::octets::Octets::from(key).to_string(),
    }
}
