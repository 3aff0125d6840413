//! Writes a bolt file from front to back. The first page says how many follow, so the items are
//! visited twice: to lay the pages out, and to fill them.

use std::io;

use bytes::BufMut;

use super::{BRANCH, BUCKET_HEAD, FREE_LIST, IS_BUCKET, ITEM, LEAF, META, PAGE_HEAD};
use super::{MAGIC, VERSION, checksum};
use crate::wide;

const FREE_LIST_PAGE: u64 = 2;

/// A key and its value.
pub(crate) type Pair = (Vec<u8>, Vec<u8>);
/// A name, and the items in ascending order.
pub(crate) type Bucket<'a> = (&'static str, Box<dyn Iterator<Item = Pair> + 'a>);

/// Where every node goes: after the free list each bucket from its leaves up, then the root.
pub(crate) struct Layout {
    page_bytes: usize,
    /// For each bucket its levels, the leaves first.
    trees: Vec<Vec<Vec<Node>>>,
    root: Vec<Pair>,
    root_page: u64,
    pages: u64,
}

struct Node {
    page: u64,
    first_key: Vec<u8>,
    items: usize,
    bytes: usize,
}

impl Layout {
    /// The names are in ascending order.
    pub(crate) fn new(page_bytes: usize, buckets: Vec<Bucket<'_>>) -> Self {
        let (trees, root) = (Vec::new(), Vec::new());
        let mut layout = Self { page_bytes, trees, root, root_page: 0, pages: FREE_LIST_PAGE + 1 };
        for (name, items) in buckets {
            let mut levels = vec![layout.level(items)];
            while let Some(below) = levels.last().filter(|nodes| nodes.len() > 1) {
                levels.push(layout.level(below.iter().map(|it| (it.first_key.clone(), vec![]))));
            }
            let top = levels.last().and_then(|nodes| nodes.first());
            let mut value = top.map_or(0, |node| node.page).to_le_bytes().to_vec();
            value.resize(BUCKET_HEAD, 0);
            if top.is_none() {
                value.extend(head(0, LEAF, 0, 0));
            }
            layout.root.push((name.into(), value));
            layout.trees.push(levels);
        }
        layout.root_page = layout.take(PAGE_HEAD + layout.root.iter().map(size).sum::<usize>());
        layout
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.pages * wide(self.page_bytes)
    }

    /// The buckets must be the same as before.
    pub(crate) fn write(
        &self,
        buckets: Vec<Bucket<'_>>,
        sink: &mut dyn FnMut(&[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut put = |page: u64, kind: u16, items: usize, body: Vec<u8>| {
            let span = (PAGE_HEAD + body.len()).div_ceil(self.page_bytes);
            let mut bytes = head(page, kind, narrow(items)?, narrow(span - 1)?);
            bytes.extend(body);
            bytes.resize(span * self.page_bytes, 0);
            sink(&bytes)
        };
        for page in [0, 1] {
            put(page, META, 0, self.meta(page)?)?;
        }
        put(FREE_LIST_PAGE, FREE_LIST, 0, Vec::new())?;
        for (levels, (_, mut items)) in self.trees.iter().zip(buckets) {
            for node in levels.first().into_iter().flatten() {
                let items: Vec<_> = items.by_ref().take(node.items).collect();
                put(node.page, LEAF, node.items, leaf(&items, 0)?)?;
            }
            for [below, level] in levels.array_windows() {
                let mut below = below.iter();
                for node in level {
                    let children: Vec<_> = below.by_ref().take(node.items).collect();
                    put(node.page, BRANCH, node.items, branch(&children)?)?;
                }
            }
        }
        put(self.root_page, LEAF, self.root.len(), leaf(&self.root, IS_BUCKET)?)
    }

    /// A node has two items or more, unless it is the only one: bbolt panics when it rebalances
    /// below a branch with a single child.
    fn level(&mut self, items: impl Iterator<Item = Pair>) -> Vec<Node> {
        let (mut nodes, mut items) = (Vec::<Node>::new(), items.peekable());
        while let Some(item) = items.next() {
            let bytes = size(&item);
            let fits = |it: &Node| it.bytes + bytes <= it.bytes.next_multiple_of(self.page_bytes);
            match nodes.last_mut() {
                Some(node) if node.items < 2 || fits(node) || items.peek().is_none() => {
                    node.items += 1;
                    node.bytes += bytes;
                }
                _ => {
                    let bytes = PAGE_HEAD + bytes;
                    nodes.push(Node { page: 0, first_key: item.0, items: 1, bytes });
                }
            }
        }
        nodes.iter_mut().for_each(|node| node.page = self.take(node.bytes));
        nodes
    }

    fn take(&mut self, bytes: usize) -> u64 {
        let first = self.pages;
        self.pages += wide(bytes.div_ceil(self.page_bytes));
        first
    }

    fn meta(&self, transaction: u64) -> io::Result<Vec<u8>> {
        let mut meta = [MAGIC, VERSION, narrow(self.page_bytes)?, 0].map(u32::to_le_bytes).concat();
        for number in [self.root_page, 0, FREE_LIST_PAGE, self.pages, transaction] {
            meta.put_u64_le(number);
        }
        meta.extend(checksum(&meta));
        Ok(meta)
    }
}

fn size((key, value): &Pair) -> usize {
    ITEM + key.len() + value.len()
}

fn head(page: u64, kind: u16, items: u16, further: u32) -> Vec<u8> {
    let mut head = page.to_le_bytes().to_vec();
    head.put_u16_le(kind);
    head.put_u16_le(items);
    head.put_u32_le(further);
    head
}

fn leaf(items: &[Pair], flags: u32) -> io::Result<Vec<u8>> {
    let (mut table, mut data) = (Vec::new(), Vec::new());
    for (key, value) in items {
        let offset = items.len() * ITEM - table.len() + data.len();
        for number in [flags, narrow(offset)?, narrow(key.len())?, narrow(value.len())?] {
            table.put_u32_le(number);
        }
        data.put_slice(key);
        data.put_slice(value);
    }
    Ok([table, data].concat())
}

fn branch(children: &[&Node]) -> io::Result<Vec<u8>> {
    let (mut table, mut data) = (Vec::new(), Vec::new());
    for child in children {
        table.put_u32_le(narrow(children.len() * ITEM - table.len() + data.len())?);
        table.put_u32_le(narrow(child.first_key.len())?);
        table.put_u64_le(child.page);
        data.put_slice(&child.first_key);
    }
    Ok([table, data].concat())
}

fn narrow<T: TryFrom<usize>>(number: usize) -> io::Result<T> {
    T::try_from(number).map_err(|_| io::Error::other("a value is too large for etcd's file"))
}
