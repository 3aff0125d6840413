//! `dev --milvus`: a group that serves a Milvus on this machine as its etcd and its query
//! coordinator, and says what belongs into the configuration of that Milvus.

use std::path::Path;

use client::proto::AllowNewMilvusRequest;
use console::{Failure, Global, Output, Progress, stop};

use super::show;
use crate::group::{Group, Service};

const CONFIG: &str = "milvus.yaml";
const MILVUS_DEFAULT: &str = "by-dev";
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
    let root_path = root_path(directory, keep)?;
    let root = [("--milvus-root", &*format!("{root_path}/meta"))];
    let progress = Progress::spinner(output, "starting three coordinators");
    let mut group = tokio::select! {
        // The signals are caught before anything is started.
        biased;
        stopped = stop::requested(false) => return stopped,
        group = Group::found_with(directory, keep, &root, &SERVICES, port, global) => group?,
    };
    drop(progress);
    let ended = tokio::select! {
        ended = serve(directory, &root_path, &mut group, output) => ended,
        stopped = stop::requested(false) => stopped,
    };
    group.end(ended).await
}

/// Nobody's Milvus has it, so one that is pointed here by mistake is held. A kept group stays with
/// the one that it has.
fn root_path(directory: &Path, keep: bool) -> Result<String, Failure> {
    if keep && let Ok(text) = std::fs::read_to_string(directory.join(CONFIG)) {
        let named = text.lines().find_map(|line| line.strip_prefix("  rootPath: "));
        return Ok(named.unwrap_or(MILVUS_DEFAULT).into());
    }
    let drawn =
        getrandom::u32().map_err(|error| Failure::failed(format!("no randomness: {error}")))?;
    Ok(format!("dev-{drawn:08x}"))
}

async fn serve(
    directory: &Path,
    root_path: &str,
    group: &mut Group,
    output: &Output,
) -> Result<(), Failure> {
    let asked = AllowNewMilvusRequest {
        root_path: Some(root_path.to_owned().into()),
        ..Default::default()
    };
    group.operator.allow_new_milvus(asked).await?;
    group.reserve(CONFIG)?;
    let path = directory.join(CONFIG);
    let text = configuration(group, root_path);
    std::fs::write(&path, &text)
        .map_err(|error| Failure::failed(format!("{}: {error}", path.display())))?;
    if !output.json() {
        output.text(&format!("# for milvus.yaml; also in {}\n{text}", path.display()))?;
    }
    show(group, Some(format!("settings for Milvus in {}", path.display())), output).await
}

/// What a new Milvus on this machine has to know.
fn configuration(group: &Group, root_path: &str) -> String {
    let etcd = group.coordinators.iter().filter_map(|one| one.services.first());
    let endpoints: String = etcd.map(|address| format!("    - {address}\n")).collect();
    let ssl = group.secrets.as_ref().map(|secrets| secrets.milvus_yaml()).unwrap_or_default();
    let text = format!(
        "etcd:\n  rootPath: {root_path}\n  endpoints:\n{endpoints}{ssl}  use:\n    embed: false\n\
         queryCoord:\n  enableActiveStandby: true\n"
    );
    if root_path == MILVUS_DEFAULT {
        return text;
    }
    // With new keys it would delete the files of any other Milvus in the same place.
    let files = std::env::temp_dir().join(format!("milvus-{root_path}"));
    let [data, queue] =
        ["data", "rocksmq"].map(|name| serde_json::json!(files.join(name).to_string_lossy()));
    format!(
        "{text}minio:\n  rootPath: {root_path}\nlocalStorage:\n  path: {data}\n\
         rocksmq:\n  path: {queue}\n\
         msgChannel:\n  chanNamePrefix:\n    cluster: {root_path}\n"
    )
}
