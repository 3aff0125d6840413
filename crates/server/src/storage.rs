//! `milvus.storage` as evidence for the guard of Milvus' files.

use std::time::Duration;

use backup::Location;
use coordinator::Core;
use milvus_files::{Page, Source};
use milvus_guard::Look;
use milvus_guard::folders::Folders;

const READ_WAIT: Duration = Duration::from_secs(10);
/// For the set of segments, by the number of keys; a segment has at least four.
const BYTES_PER_KEY: u64 = 24;
const PAGE_BYTES: u64 = 4 << 20;

#[derive(Debug)]
pub(crate) struct Storage(pub(crate) Location);

/// Each page is of the newest state, so none is kept alive during a long listing.
struct Present<'a>(&'a Core);

#[tonic::async_trait]
impl milvus_guard::Storage for Storage {
    fn location(&self) -> String {
        self.0.absolute().to_string()
    }

    async fn look(&self, core: &Core, root: &[u8], until_ms: u64, is_alone: bool) -> Look {
        let _share = match reserve(core) {
            Ok(share) => share,
            Err(shortage) => return Look::Unreadable(shortage),
        };
        let found = milvus_files::look(&Present(core), root, &self.0, until_ms, is_alone).await;
        found.unwrap_or_else(Look::Unreadable)
    }

    async fn files_without_keys(&self, core: &Core) -> Result<u64, String> {
        let _share = reserve(core)?;
        let roots = Vec::from_iter(core.views.now().state.keys().milvus_roots().map(Vec::from));
        let found = milvus_files::files_without_keys(&Present(core), &roots, &self.0).await?;
        found.map_err(|error| error.to_string())
    }

    async fn log_folders(&self) -> Result<Folders, String> {
        milvus_files::log_folders(&self.0).await
    }
}

fn reserve(core: &Core) -> Result<memory::Share, String> {
    let keys = u64::try_from(core.views.now().state.keys().len()).unwrap_or(u64::MAX);
    let bytes = keys.saturating_mul(BYTES_PER_KEY).saturating_add(PAGE_BYTES);
    core.budget.take_for_job(bytes).map_err(|shortage| shortage.to_string())
}

impl Source for Present<'_> {
    type Error = String;

    async fn page(&self, prefix: &[u8], from: &[u8], limit: usize) -> Result<Page, String> {
        let index = Box::pin(self.0.raft.read_index()).await.map_err(|error| error.to_string())?;
        let view = self.0.views.at_index(index, READ_WAIT).await;
        let view = view.map_err(|_| String::from("this member is behind its log"))?;
        Ok(Page::of(view.state.keys(), prefix, from, limit))
    }
}
