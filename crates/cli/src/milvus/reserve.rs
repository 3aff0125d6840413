//! `milvus reserve`: lists Woodpecker's folder here, and has the group fit its keys to that.

use std::path::{Path, PathBuf};

use clap::Args;
use client::proto::{ReserveSegmentsRequest, ReserveSegmentsResponse};
use console::{Code, Failure, Global, Output, Progress, connect};
use migrate::refused;
use milvus_guard::folders::Folders;
use milvus_guard::woodpecker;
use serde_json::json;

use super::verify::{STORAGE_VARIABLE, location, needed};

/// Enough for three million files.
const LISTING_BYTES_MAX: u64 = 512 << 20;

/// Arguments of `milvus reserve`.
#[derive(Debug, Args)]
pub(crate) struct Reserve {
    /// The directory or s3://BUCKET/ROOTPATH?endpoint=URL that has the folder wp; default: the
    /// group's milvus.storage.
    #[arg(env = STORAGE_VARIABLE, hide_env_values = true)]
    storage: Option<String>,
    /// In its place, the output of `ls -lRn wp`, or a listing of the bucket with a path at the end
    /// of each line; - is standard input.
    #[arg(long, value_name = "FILE")]
    listing: Option<PathBuf>,
    /// The etcd.rootPath of that Milvus; needed if there are several.
    #[arg(long, value_name = "PATH")]
    root: Option<String>,
}

impl Reserve {
    pub(super) async fn run(self, global: &Global, output: &Output) -> Result<(), Failure> {
        let operator = connect(global)?;
        let folders = if let Some(file) = &self.listing {
            read(file).map_err(|why| format!("{}: {why}", file.display()))
        } else {
            let described = operator.describe_key_space(Default::default()).await?;
            let own = location(Some(&described.milvus_storage))?;
            let storage = needed(location(self.storage.as_deref())?.or(own))?;
            let _progress = Progress::spinner(output, "listing Woodpecker's files");
            milvus_files::log_folders(&storage).await
        };
        let nothing = |why| Failure::new(Code::NotFound, format!("nothing was changed: {why}"));
        let folders = folders.map_err(nothing)?;
        woodpecker::newest(&folders).iter().for_each(|it| output.note(it));
        let (logs, root) = (folders.into(), self.root.unwrap_or_default());
        let done = operator.reserve_segments(ReserveSegmentsRequest { root, logs }).await;
        let ReserveSegmentsResponse { logs, unseen, reserved, released, closed, has_sessions } =
            done.map_err(refused)?;
        let shown = json!({
            "logs": logs, "reserved": reserved, "released": released, "closed": closed,
            "unseen": unseen, "has_sessions": has_sessions,
        });
        let next = match (unseen.is_empty(), has_sessions) {
            (false, _) => "",
            (true, false) => "\nStart Milvus.",
            (true, true) => {
                "\nMilvus has sessions, so only empty segments were closed. If it has crashed, \
                 start it again."
            }
        };
        output.show(&shown, |_| {
            format!(
                "logs checked: {logs}; segments reserved: {reserved}, released: {released}, closed \
                 as empty: {closed}{next}"
            )
        })?;
        woodpecker::unseen(&unseen).map_or(Ok(()), |why| Err(Failure::new(Code::NotFound, why)))
    }
}

fn read(file: &Path) -> Result<Folders, String> {
    let bytes = input::file::read(file, LISTING_BYTES_MAX).map_err(|it| it.to_string())?;
    Folders::of_listing(&input::file::lossy_text(&bytes))?.checked()
}
