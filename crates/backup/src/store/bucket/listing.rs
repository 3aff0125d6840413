//! One page of a bucket's listing. The library's own reader takes any XML for an empty bucket,
//! stops at a page that is cut but has no token, and fails on one odd key of somebody else.

use jiff::Timestamp;
use serde::Deserialize;

use crate::error::{Error, with_remedy};
use crate::store::{Cursor, Listed, Page};

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Answer {
    is_truncated: Option<String>,
    next_continuation_token: Option<String>,
    #[serde(default)]
    contents: Vec<Entry>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Entry {
    key: String,
    #[serde(default)]
    size: u64,
    #[serde(default)]
    last_modified: String,
}

impl Answer {
    /// None: it is something else, such as a proxy's web page or the list of all buckets.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let answer: Self = quick_xml::de::from_str(text).ok()?;
        let is_listing = answer.is_truncated.is_some()
            || !answer.contents.is_empty()
            || text.contains("<ListBucketResult");
        is_listing.then_some(answer)
    }

    /// With keys relative to `root`. Only a page that says so, or an empty one, is the last.
    pub(super) fn page(self, root: &str) -> Result<Page, Error> {
        let is_truncated = self.is_truncated.map(|it| !it.trim().eq_ignore_ascii_case("false"));
        let token = self.next_continuation_token.filter(|token| !token.is_empty());
        let after = self.contents.last().map(|entry| Cursor::After(entry.key.clone()));
        let next = token.map(Cursor::Token).or(after).filter(|_| is_truncated != Some(false));
        if next.is_none() && is_truncated == Some(true) {
            return Err(Error::cut_listing());
        }
        let objects = self.contents.into_iter().filter_map(|entry| {
            let stored = entry.last_modified.trim().parse().unwrap_or(Timestamp::UNIX_EPOCH);
            let stored_ms = u64::try_from(stored.as_millisecond()).unwrap_or(0);
            Some(Listed { key: entry.key.strip_prefix(root)?.into(), bytes: entry.size, stored_ms })
        });
        Ok(Page { objects: objects.collect(), next })
    }
}

pub(super) fn not_a_listing() -> Error {
    Error::Store(with_remedy(
        "the answer is not the listing of a bucket",
        "check that `endpoint` in the address is the store's S3 port, not its web page; if the \
         store needs the bucket in the host name, add `addressing=virtual`",
    ))
}
