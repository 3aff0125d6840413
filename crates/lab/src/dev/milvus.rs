//! `dev --milvus`: a group that serves a Milvus on this machine as its etcd and its query
//! coordinator, and says what belongs into the configuration of that Milvus.

use std::path::Path;

use console::{Failure, Global, Output, Progress, stop};

use super::show;
use crate::group::{Group, Service};

const CONFIG: &str = "milvus.yaml";
/// Not the port of Milvus' own query coordinator, which may run beside as a standby.
const SERVICES: [Service; 2] = [
    Service { flag: "--etcd-listen", port: Some(2_379) },
    Service { flag: "--milvus-listen", port: Some(17_531) },
];

/// Until it is told to stop.
pub(super) async fn run(
    directory: &Path,
    keep: bool,
    port: u16,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let progress = Progress::spinner(output, "starting three coordinators");
    let mut group = tokio::select! {
        // The signals are caught before anything is started.
        biased;
        stopped = stop::requested(false) => return stopped,
        group = Group::found_with(directory, keep, &[], &SERVICES, port, global) => group?,
    };
    drop(progress);
    let ended = tokio::select! {
        ended = serve(directory, &mut group, output) => ended,
        stopped = stop::requested(false) => stopped,
    };
    group.end(ended).await
}

async fn serve(directory: &Path, group: &mut Group, output: &Output) -> Result<(), Failure> {
    match group.operator.allow_new_milvus(Default::default()).await {
        // A kept group of an older level takes a Milvus without it.
        Err(error) if error.reason() != Some("LEVEL_TOO_LOW") => return Err(error.into()),
        Ok(_) | Err(_) => {}
    }
    group.reserve(CONFIG)?;
    let path = directory.join(CONFIG);
    let text = configuration(group);
    std::fs::write(&path, &text)
        .map_err(|error| Failure::failed(format!("{}: {error}", path.display())))?;
    if !output.json() {
        output.text(&format!("# for milvus.yaml; also in {}\n{text}", path.display()))?;
    }
    show(group, Some(format!("settings for Milvus in {}", path.display())), output).await
}

/// What a new Milvus on this machine has to know.
fn configuration(group: &Group) -> String {
    let etcd = group.coordinators.iter().filter_map(|one| one.services.first());
    let endpoints: String = etcd.map(|address| format!("    - {address}\n")).collect();
    let ssl = group.secrets.as_ref().map(|secrets| secrets.milvus_yaml()).unwrap_or_default();
    format!(
        "etcd:\n  endpoints:\n{endpoints}{ssl}  use:\n    embed: false\n\
         queryCoord:\n  enableActiveStandby: true\n"
    )
}
