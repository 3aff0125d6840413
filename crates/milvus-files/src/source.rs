//! Where keys come from: a group, an etcd or a state. They are read in pages that need not be of
//! one revision.

use bytes::Bytes;
use milvus_guard::{names, shown};
use state::keys::Keys;
use state::keys::milvus::root_path;

const PAGE_KEYS: usize = 5_000;
const PAGE_BYTES: usize = 2 << 20;
const DEFAULT_ROOT_PATH: &str = "by-dev";
const FOLDERS_MAX: usize = 64;

/// Keys with their values, ascending.
#[derive(Debug, Default)]
pub struct Page {
    pub pairs: Vec<(Bytes, Bytes)>,
    pub more: bool,
}

/// See the head of the file.
pub trait Source {
    type Error;

    /// Up to `limit` keys that begin with `prefix`, from the key `from` on. Each page must have all
    /// that was written before it was asked for.
    fn page(
        &self,
        prefix: &[u8],
        from: &[u8],
        limit: usize,
    ) -> impl Future<Output = Result<Page, Self::Error>>;
}

impl Page {
    /// What [`Source::page`] answers for these keys.
    #[must_use]
    pub fn of(keys: &Keys, prefix: &[u8], from: &[u8], limit: usize) -> Self {
        let (mut page, mut bytes) = (Self::default(), 0);
        for (key, entry) in keys.starting_at(from).take_while(|it| it.0.starts_with(prefix)) {
            if page.pairs.len() >= limit || bytes >= PAGE_BYTES {
                return Self { more: true, ..page };
            }
            bytes += key.len() + entry.value.len();
            page.pairs.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(&entry.value)));
        }
        page
    }
}

impl Source for Keys {
    type Error = std::convert::Infallible;

    async fn page(&self, prefix: &[u8], from: &[u8], limit: usize) -> Result<Page, Self::Error> {
        Ok(Page::of(self, prefix, from, limit))
    }
}

/// The meta root that `wanted` names by itself or by its root path. `known` are those that the
/// source knows of; an etcd knows of none. The inner error says what to do.
///
/// # Errors
/// When the source cannot be read.
pub async fn find_root<S: Source>(
    source: &S,
    known: &[Vec<u8>],
    wanted: Option<&str>,
) -> Result<Result<Vec<u8>, String>, S::Error> {
    let all = Vec::from_iter(known.iter().map(|it| shown(it))).join(", ");
    let path = match (wanted, known) {
        (None, [only]) => return Ok(Ok(only.clone())),
        (None, []) => DEFAULT_ROOT_PATH,
        (None, _) => {
            return Ok(Err(format!("there are several Milvus ({all}): name one with --root PATH")));
        }
        (Some(path), _) => path.trim_end_matches('/'),
    };
    let below = known.iter().filter(|it| root_path(it) == format!("{path}/").as_bytes()).cloned();
    for root in below.chain([path.into(), names::key(path, "meta")]) {
        let folder = names::key(&root, names::ROOT_COORDINATOR);
        if known.contains(&root) || !source.page(&folder, &folder, 1).await?.pairs.is_empty() {
            return Ok(Ok(root));
        }
    }
    let hint = if known.is_empty() { "its etcd.rootPath" } else { &all };
    Ok(Err(format!("no Milvus has keys under {}: give --root with {hint}", shown(path.as_bytes()))))
}

/// Hands out every key with this prefix, without the prefix.
pub(crate) async fn scan<S: Source>(
    source: &S,
    prefix: &[u8],
    mut take: impl FnMut(&[u8], &[u8]),
) -> Result<(), S::Error> {
    let mut from = prefix.to_vec();
    loop {
        let page = source.page(prefix, &from, PAGE_KEYS).await?;
        for (key, value) in &page.pairs {
            take(key.get(prefix.len()..).unwrap_or_default(), value);
        }
        let Some((last, _)) = page.pairs.last().filter(|_| page.more) else { return Ok(()) };
        from = [&**last, &[0]].concat();
    }
}

pub(crate) async fn get<S: Source>(source: &S, key: &[u8]) -> Result<Option<Bytes>, S::Error> {
    let first = source.page(key, key, 1).await?.pairs.pop();
    Ok(first.filter(|it| it.0 == key).map(|it| it.1))
}

/// The folder of the root path that has this key, since `etcd.kvSubPath` can have any name.
pub(crate) async fn folder_with<S: Source>(
    source: &S,
    root_path: &[u8],
    key: &str,
) -> Result<Option<Vec<u8>>, S::Error> {
    let mut from = root_path.to_vec();
    for _ in 0..FOLDERS_MAX {
        let Some((first, _)) = source.page(root_path, &from, 1).await?.pairs.pop() else { break };
        let below = first.get(root_path.len()..).unwrap_or_default();
        let folder =
            [root_path, below.split(|byte| *byte == b'/').next().unwrap_or_default()].concat();
        if get(source, &names::key(&folder, key)).await?.is_some() {
            return Ok(Some(folder));
        }
        // The byte after the slash.
        from = [&folder[..], b"0"].concat().max([&*first, &[0]].concat());
    }
    Ok(None)
}
