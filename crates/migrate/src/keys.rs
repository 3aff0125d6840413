//! The keys of an etcd that has not moved yet, for `quorate milvus verify`.

use bytes::Bytes;
use console::{Failure, Global};
use milvus_files::Page;

use crate::pages::Span;
use crate::source::{Source, SourceFlags};

/// See the head of the file.
pub struct EtcdKeys(Source);

impl EtcdKeys {
    /// None: the flags name no etcd. `root`: under which the user may read.
    ///
    /// # Errors
    /// When no member answers, or the login fails.
    pub async fn connect(
        flags: &SourceFlags,
        root: Option<&str>,
        global: &Global,
    ) -> Result<Option<Self>, Failure> {
        if flags.from.is_empty() {
            return Ok(None);
        }
        let mut source = Source::new(flags, global)?;
        if let Some(root) = root {
            source.readable = format!("{}/", root.trim_end_matches('/')).into();
        }
        source.connect().await?;
        Ok(Some(Self(source)))
    }
}

impl milvus_files::Source for EtcdKeys {
    type Error = Failure;

    async fn page(&self, prefix: &[u8], from: &[u8], limit: usize) -> Result<Page, Failure> {
        // Only a group has them, and a user who is confined to Milvus' keys may not ask.
        if prefix == milvus_guard::standstill::FOLDER {
            return Ok(Page::default());
        }
        let whole = Span::of_prefix(prefix);
        let span = Span { start: Bytes::copy_from_slice(from).max(whole.start), ..whole };
        let found = self.0.range(span.first(limit.try_into().unwrap_or(1))).await?;
        let pairs = found.kvs.into_iter().map(|it| (it.key, it.value)).collect();
        Ok(Page { pairs, more: found.more })
    }
}
