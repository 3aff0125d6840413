//! Walks the trees of a bolt file, one node in memory at a time. Pages have no checksums, so every
//! number is checked before it is used. A damaged node is marked, and gives what it still can.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::{Buf, Bytes};

use super::{BRANCH, BUCKET_HEAD, ITEM, LEAF, MAGIC, META_BYTES, PAGE_HEAD, VERSION, checksum};
use crate::error::Error;
use crate::source::{Extent, Source, is_zero};
use crate::{narrow, wide};

/// The usual one first.
const PAGE_SIZES: [u64; 8] = [4096, 512, 1024, 2048, 8192, 16_384, 32_768, 65_536];
/// Looked at to find the page size of a file without meta pages.
const PROBED_PAGES: u64 = 256;

#[derive(Clone)]
pub(crate) struct Bolt {
    pub(crate) source: Arc<Source>,
    /// The valid ones, newest first. Each is the whole database after one commit.
    pub(crate) metas: Vec<Meta>,
    page_bytes: u64,
}

#[derive(Clone)]
pub(crate) struct Meta {
    pub(crate) root: u64,
    pub(crate) file_bytes: u64,
    page_bytes: u64,
    transaction: u64,
}

#[derive(Clone)]
pub(crate) enum Tree {
    At(u64),
    /// A small bucket lies within the item that names it.
    Inline(Extent),
    Lost,
}

/// Keys and values keep the whole node in memory.
#[derive(Default)]
pub(crate) struct Node {
    pub(crate) is_sound: bool,
    pub(crate) items: Vec<(Bytes, Extent)>,
    children: Vec<(Bytes, u64)>,
}

/// The leaves of a tree in order, and its damaged branches. Nothing below those counts as sound.
pub(crate) struct Leaves<'a> {
    bolt: &'a Bolt,
    waiting: Vec<(Tree, Expected)>,
    seen: BTreeSet<u64>,
    /// Damaged nodes may overlap, and must not make us read the file over and over.
    bytes_left: u64,
    is_reversed: bool,
}

/// What the branch above says. A page that missed a write has the right number and is in order,
/// but usually has other keys.
#[derive(Default)]
struct Expected {
    first: Option<Bytes>,
    below: Option<Bytes>,
    is_doubtful: bool,
}

impl Bolt {
    pub(crate) fn open(source: Arc<Source>) -> Result<Self, Error> {
        let (first, mut second) = (Meta::read(&source, 0)?, None);
        for size in PAGE_SIZES {
            if second.is_none() && first.as_ref().is_none_or(|it| it.page_bytes == size) {
                second = Meta::read(&source, size)?.filter(|it| it.page_bytes == size);
            }
        }
        let mut metas: Vec<_> = first.into_iter().chain(second).collect();
        metas.sort_by_key(|meta| std::cmp::Reverse(meta.transaction));
        let page_bytes = metas.first().map_or_else(|| probe(&source), |it| Ok(it.page_bytes))?;
        Ok(Self { source, metas, page_bytes })
    }

    pub(crate) fn leaves(&self, tree: Tree) -> Leaves<'_> {
        Leaves {
            bolt: self,
            waiting: vec![(tree, Expected::default())],
            seen: BTreeSet::new(),
            bytes_left: self.source.length.saturating_mul(4),
            is_reversed: false,
        }
    }

    /// Every node of the file with its page, also those that are free or cut off from their tree.
    pub(crate) fn scan(&self, mut visit: impl FnMut(u64, Node)) -> Result<(), Error> {
        let mut end = self.source.length;
        for page in (2..end.div_ceil(self.page_bytes)).rev() {
            if begins_page(&self.source, page, self.page_bytes)? {
                // The further pages of a free node may have been used again.
                let offset = page * self.page_bytes;
                visit(page, self.node(page, &mut (end - offset))?);
                end = offset;
            }
        }
        Ok(())
    }

    fn node(&self, page: u64, bytes_left: &mut u64) -> Result<Node, Error> {
        let offset = page.saturating_mul(self.page_bytes).min(self.source.length);
        let mut extent = self.source.read(offset, self.page_bytes)?;
        let Some(mut head) = extent.bytes.get(..PAGE_HEAD) else { return Ok(Node::default()) };
        let (number, _kind_and_count) = (head.get_u64_le(), head.get_u32_le());
        let further = u64::from(head.get_u32_le());
        let count = usize::from(u16::from_le_bytes([extent.bytes[10], extent.bytes[11]]));
        if further > 0 && (number == page || count * ITEM < extent.bytes.len()) {
            extent =
                self.source.read(offset, ((further + 1) * self.page_bytes).min(*bytes_left))?;
        }
        *bytes_left = bytes_left.saturating_sub(wide(extent.bytes.len()));
        let node = Node::parse(&extent);
        Ok(Node { is_sound: node.is_sound && number == page, ..node })
    }
}

impl Tree {
    pub(crate) fn of_bucket(value: &Extent) -> Self {
        match value.bytes.first_chunk().copied().map(u64::from_le_bytes) {
            Some(0) => Self::Inline(value.part(BUCKET_HEAD, usize::MAX)),
            Some(page) if value.bytes.len() == BUCKET_HEAD => Self::At(page),
            _ => Self::Lost,
        }
    }
}

impl Leaves<'_> {
    pub(crate) fn reversed(self) -> Self {
        Self { is_reversed: true, ..self }
    }

    pub(crate) fn next(&mut self) -> Result<Option<Node>, Error> {
        while let Some((tree, expected)) = self.waiting.pop() {
            let mut node = match tree {
                Tree::At(page) if self.seen.insert(page) => {
                    self.bolt.node(page, &mut self.bytes_left)?
                }
                Tree::Inline(extent) => Node::parse(&extent),
                Tree::At(_) | Tree::Lost => Node::default(),
            };
            node.is_sound &= expected.fits(&node);
            let (mut below, before) = (expected.below, self.waiting.len());
            for (key, page) in node.children.iter().rev() {
                let (first, below) = (Some(key.clone()), below.replace(key.clone()));
                let expected = Expected { first, below, is_doubtful: !node.is_sound };
                self.waiting.push((Tree::At(*page), expected));
            }
            if self.is_reversed {
                self.waiting[before..].reverse();
            }
            if node.children.is_empty() || !node.is_sound {
                return Ok(Some(node));
            }
        }
        Ok(None)
    }
}

impl Expected {
    fn fits(&self, node: &Node) -> bool {
        !self.is_doubtful
            && self.first.as_ref().is_none_or(|first| node.keys().next() == Some(first))
            && self.below.as_ref().is_none_or(|below| node.keys().next_back() < Some(below))
    }
}

impl Meta {
    fn read(source: &Arc<Source>, offset: u64) -> Result<Option<Self>, Error> {
        let bytes = source.read(offset + wide(PAGE_HEAD), wide(META_BYTES + 8))?.bytes;
        let Some((mut fields, sum)) = bytes.split_at_checked(META_BYTES) else { return Ok(None) };
        let is_whole = checksum(fields) == sum;
        let [magic, version, page_bytes, _flags] = [(); 4].map(|()| fields.get_u32_le());
        let [root, _counter, _free, pages, transaction] = [(); 5].map(|()| fields.get_u64_le());
        let page_bytes = page_bytes.into();
        let is_known = (magic, version) == (MAGIC, VERSION) && PAGE_SIZES.contains(&page_bytes);
        let file_bytes = pages.saturating_mul(page_bytes);
        Ok((is_whole && is_known).then_some(Self { root, file_bytes, page_bytes, transaction }))
    }
}

impl Node {
    /// bbolt leaves no gaps in a node, and zeros behind it. Insisting on that finds a damaged
    /// count or length, which would drop keys silently.
    fn parse(extent: &Extent) -> Self {
        let (bytes, mut node) = (&extent.bytes, Self::default());
        let Some(mut head) = bytes.get(8..PAGE_HEAD) else { return node };
        let (kind, count) = (head.get_u16_le(), usize::from(head.get_u16_le()));
        node.is_sound = kind == LEAF || (kind == BRANCH && count > 0);
        let (mut next, mut taken) = (PAGE_HEAD + count * ITEM, 0);
        let (items, _) = bytes[PAGE_HEAD..].as_chunks::<ITEM>();
        for (place, item) in items.iter().take(count).enumerate() {
            let mut item = item.as_slice();
            item.advance(if kind == BRANCH { 0 } else { 4 });
            let mut after = |at: usize| at.saturating_add(narrow(item.get_u32_le().into()));
            let start = after(PAGE_HEAD + place * ITEM);
            let middle = after(start);
            let end = if kind == BRANCH { middle } else { after(middle) };
            node.is_sound &= start == std::mem::replace(&mut next, end) && start < middle;
            if start == middle || end > bytes.len() || taken > 2 * bytes.len() {
                continue;
            }
            taken += end - start;
            match kind {
                BRANCH => node.children.push((bytes.slice(start..middle), item.get_u64_le())),
                _ => {
                    node.items.push((bytes.slice(start..middle), extent.part(middle, end - middle)))
                }
            }
        }
        node.is_sound &=
            bytes.get(next..).is_some_and(|rest| is_zero(&rest[..rest.len().min(ITEM)]))
                && node.keys().is_sorted_by(|one, next| one < next);
        node
    }

    fn keys(&self) -> impl DoubleEndedIterator<Item = &Bytes> {
        self.items.iter().map(|(key, _)| key).chain(self.children.iter().map(|(key, _)| key))
    }
}

fn probe(source: &Arc<Source>) -> Result<u64, Error> {
    for size in PAGE_SIZES {
        for page in 2..PROBED_PAGES.min(source.length / size) {
            if begins_page(source, page, size)? {
                return Ok(size);
            }
        }
    }
    Ok(PAGE_SIZES[0])
}

fn begins_page(source: &Arc<Source>, page: u64, page_bytes: u64) -> Result<bool, Error> {
    Ok(*source.read(page * page_bytes, 8)?.bytes == page.to_le_bytes())
}
