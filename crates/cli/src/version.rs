//! `version`: of this binary, and with `--remote` of the coordinator that answers.

use std::time::Duration;

use clap::Args;
use client::Operator;
use client::proto::GetVersionResponse;
use console::{Failure, Global, Output, connect, pairs};
use serde::Serialize;

/// The commit that this binary was built from, where that is known.
pub(crate) const COMMIT: Option<&str> = option_env!("QUORATE_BUILT_FROM");
/// Version and commit, for people.
pub(crate) const LINE: &str = env!("QUORATE_VERSION_LINE");
/// A list of members must not wait long for one that hangs.
const MEMBER_WAIT: Duration = Duration::from_secs(2);

/// What the member at this address says of itself; none: it does not answer.
pub(crate) async fn of_member(operator: &Operator, address: &str) -> Option<GetVersionResponse> {
    let pinned = operator.pinned(address).ok()?;
    tokio::time::timeout(MEMBER_WAIT, pinned.get_version(Default::default())).await.ok()?.ok()
}

/// Arguments of `version`.
#[derive(Debug, Args)]
pub(crate) struct Version {
    /// Also ask a coordinator.
    #[arg(long)]
    remote: bool,
}

#[derive(Serialize)]
struct Shown {
    version: &'static str,
    commit: Option<&'static str>,
    api: &'static str,
    known_level: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    coordinator: Option<Remote>,
}

#[derive(Serialize)]
struct Remote {
    version: String,
    level: u32,
    known_level: u32,
    log_format: u32,
    snapshot_format: u32,
}

/// Shows it.
pub(crate) async fn run(
    arguments: Version,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let mut shown = Shown {
        version: env!("CARGO_PKG_VERSION"),
        commit: COMMIT,
        api: "quorate.v1",
        known_level: server::KNOWN,
        coordinator: None,
    };
    if arguments.remote {
        let answer = connect(global)?.get_version(Default::default()).await?;
        shown.coordinator = Some(Remote {
            version: answer.version,
            level: answer.level,
            known_level: answer.known_level,
            log_format: answer.log_format,
            snapshot_format: answer.snapshot_format,
        });
    }
    output.show(&shown, |shown| {
        let mut text = pairs([("quorate", LINE.to_owned()), ("api", shown.api.to_owned())]);
        if let Some(remote) = &shown.coordinator {
            text.push('\n');
            text.push_str(&pairs([
                ("coordinator", remote.version.clone()),
                ("level", remote.level.to_string()),
                ("known level", remote.known_level.to_string()),
                ("log format", remote.log_format.to_string()),
                ("snapshot format", remote.snapshot_format.to_string()),
            ]));
        }
        text
    })
}
