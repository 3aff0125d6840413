//! One Quorate process: configuration, the core and its doors put together, HTTP, offline tools.
//! Knows neither the command line nor the terminal. Started by `cli` and by the tests.

use std::fs;

use futures::{Stream, StreamExt};
use sd_notify::NotifyState;
use tracing::{error, warn};

pub mod config;
mod continuous;
mod descriptors;
pub mod dropped_lines;
mod empty_member;
mod error;
#[doc(hidden)]
pub mod fuzz;
mod http;
pub mod manual;
pub mod memory;
mod node;
pub mod offline;
mod parts;
pub mod private;
pub mod reasons;
pub mod shutdown;
pub mod standalone;
mod storage;
mod telemetry;
pub mod undo;

pub use api::{READ_SERVICE, WRITE_SERVICE, differences};
pub use coordinator::clock;
pub use coordinator::history::ended;
pub use descriptors::raise as raise_open_files;
pub use error::Error;
pub use node::{Bound, Coordinator};
pub use state::ids::DEFAULT_GROUP;
pub use state::level::{KNOWN, SERVED};
/// The table of replicated settings, for those who show it.
pub use state::settings;

use config::{AccessConfig, Config};

/// Runs one coordinator until `shutdown` resolves, then stops it in order. Each of `reloads`
/// replaces that part of its configuration, and has it read its certificates again.
///
/// # Errors
/// When it cannot start, had to stop by itself, or could not flush its log ([`Error::Fault`]).
pub async fn run(
    config: &Config,
    reloads: impl Stream<Item = AccessConfig>,
    shutdown: impl Future<Output = ()>,
) -> Result<(), Error> {
    run_with(config, None, reloads, shutdown).await
}

async fn run_with(
    config: &Config,
    standalone: Option<standalone::Duties>,
    reloads: impl Stream<Item = AccessConfig>,
    shutdown: impl Future<Output = ()>,
) -> Result<(), Error> {
    descriptors::raise();
    descriptors::compare(config.access.connections);
    let coordinator = Coordinator::start_with(config, node::backend(config), standalone).await?;
    if let Some(path) = &config.port_file {
        write_ports(path, coordinator.bound())
            .map_err(|source| Error::Io { path: path.clone(), source })?;
    }
    // Not only with a quorum: whoever starts the members in turn would wait for the first for ever.
    tell_systemd(NotifyState::Ready);
    let mut fault = coordinator.fault();
    let reloading = reloads.chain(futures::stream::pending()).for_each(|access| {
        coordinator.reload(access);
        std::future::ready(())
    });
    let ended = tokio::select! {
        () = shutdown => {
            tell_systemd(NotifyState::Stopping);
            Ok(())
        }
        fault = broken(&mut fault) => {
            error!(%fault, "this coordinator stops");
            Err(Error::Fault(fault))
        }
        () = reloading => Ok(()),
    };
    let failed = coordinator.stop().await;
    ended.and(failed.map_or(Ok(()), |fault| Err(Error::Fault(fault))))
}

/// Does nothing unless systemd asked for it with `NOTIFY_SOCKET`.
fn tell_systemd(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        warn!(%error, "cannot reach systemd at NOTIFY_SOCKET");
    }
}

/// Resolves when the member has a fault; never when it stops in order.
async fn broken(fault: &mut tokio::sync::watch::Receiver<Option<raft::Fault>>) -> raft::Fault {
    if let Ok(found) = fault.wait_for(Option::is_some).await
        && let Some(fault) = found.clone()
    {
        return fault;
    }
    std::future::pending().await
}

/// Written whole or not at all: who waits for the file must not read half of it.
fn write_ports(path: &std::path::Path, bound: Bound) -> std::io::Result<()> {
    let etcd = bound.etcd.map(|etcd| format!(",\"etcd\":\"{etcd}\"")).unwrap_or_default();
    let milvus = bound.milvus.map(|milvus| format!(",\"milvus\":\"{milvus}\"")).unwrap_or_default();
    let text = format!(
        "{{\"client\":\"{}\",\"peer\":\"{}\",\"http\":\"{}\"{etcd}{milvus}}}\n",
        bound.client, bound.peer, bound.http
    );
    let unfinished = path.with_extension("unfinished");
    fs::write(&unfinished, text)?;
    fs::rename(&unfinished, path)
}
