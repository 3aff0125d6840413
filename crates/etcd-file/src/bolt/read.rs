//! Walks the buckets of a bolt file, one node in memory at a time. Pages have no checksums, so
//! every number is checked before it is used, and no byte is visited twice.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;

use bytes::{Buf, Bytes};

use super::{BRANCH, BUCKET_HEAD, ITEM, LEAF, MAGIC, META_BYTES, PAGE_HEAD, VERSION, checksum};
use crate::error::{Cause, damaged};
use crate::wide;

const PAGE_SIZES: [u64; 8] = [512, 1024, 2048, 4096, 8192, 16_384, 32_768, 65_536];

#[derive(Debug)]
pub(crate) struct Bolt {
    file: File,
    meta: Meta,
}

/// Key and value keep their whole node in memory.
pub(crate) struct Item {
    pub(crate) key: Bytes,
    pub(crate) value: Bytes,
    /// Of the value in the file.
    pub(crate) offset: u64,
}

type Visit<'a> = &'a mut dyn FnMut(Item) -> Result<(), Cause>;

#[derive(Debug)]
struct Meta {
    page_bytes: u64,
    root: u64,
    pages: u64,
    transaction: u64,
}

enum Node {
    Branch(Vec<u64>),
    Leaf(Vec<Item>),
}

impl Bolt {
    /// None: it has no valid meta page.
    pub(crate) fn open(file: File) -> Result<Option<Self>, Cause> {
        let (first, mut second) = (Meta::read(&file, 0)?, None);
        for size in PAGE_SIZES {
            if second.is_none() && first.as_ref().is_none_or(|it| it.page_bytes == size) {
                second = Meta::read(&file, size)?.filter(|it| it.page_bytes == size);
            }
        }
        let newest = second.into_iter().chain(first).max_by_key(|it| it.transaction);
        let Some(meta) = newest else { return Ok(None) };
        let (has, needs) = (file.metadata()?.len(), meta.pages.saturating_mul(meta.page_bytes));
        if has < needs { Err(Cause::Cut { has, needs }) } else { Ok(Some(Self { file, meta })) }
    }

    pub(crate) fn file(&self) -> &File {
        &self.file
    }

    pub(crate) fn bytes(&self, offset: u64, length: u64) -> io::Result<Bytes> {
        let mut bytes = vec![0; usize::try_from(length).map_err(io::Error::other)?];
        self.file.read_exact_at(&mut bytes, offset).map(|()| bytes.into())
    }

    /// Visits the items of a bucket in ascending order. False: there is no such bucket.
    pub(crate) fn each(&self, bucket: &str, visit: Visit<'_>) -> Result<bool, Cause> {
        let mut found = None;
        self.walk(self.meta.root, &mut |item| {
            if item.key == bucket {
                found = Some(item);
            }
            Ok(())
        })?;
        let Some(Item { mut value, offset, .. }) = found else { return Ok(false) };
        let malformed = || damaged(format!("the bucket `{bucket}` is malformed"));
        let (Ok(root), Ok(_counter)) = (value.try_get_u64_le(), value.try_get_u64_le()) else {
            return Err(malformed());
        };
        let mut last = Bytes::new();
        let mut in_order = |item: Item| {
            let before = std::mem::replace(&mut last, item.key.clone());
            if before < item.key { visit(item) } else { Err(malformed()) }
        };
        if root != 0 {
            return self.walk(root, &mut in_order).map(|()| true);
        }
        match Node::parse(&value, offset + wide(BUCKET_HEAD)) {
            Some(Node::Leaf(items)) => items.into_iter().try_for_each(in_order).map(|()| true),
            Some(Node::Branch(_)) | None => Err(malformed()),
        }
    }

    fn walk(&self, root: u64, visit: Visit<'_>) -> Result<(), Cause> {
        let (mut waiting, mut seen) = (vec![root], BTreeSet::new());
        while let Some(page) = waiting.pop() {
            match self.node(page, &mut seen)? {
                Some(Node::Branch(children)) => waiting.extend(children.into_iter().rev()),
                Some(Node::Leaf(items)) => items.into_iter().try_for_each(&mut *visit)?,
                None => return Err(damaged(format!("page {page} is malformed"))),
            }
        }
        Ok(())
    }

    fn node(&self, page: u64, seen: &mut BTreeSet<u64>) -> io::Result<Option<Node>> {
        let Meta { page_bytes, pages, .. } = self.meta;
        if page >= pages {
            return Ok(None);
        }
        let offset = page * page_bytes;
        let first = self.bytes(offset, page_bytes)?;
        let mut head = &first[..PAGE_HEAD];
        let (number, _kind_and_count) = (head.get_u64_le(), head.get_u32_le());
        let span = u64::from(head.get_u32_le()) + 1;
        if number != page || page + span > pages || !(page..page + span).all(|it| seen.insert(it)) {
            return Ok(None);
        }
        let whole = if span == 1 { first } else { self.bytes(offset, span * page_bytes)? };
        Ok(Node::parse(&whole, offset))
    }
}

impl Meta {
    fn read(file: &File, offset: u64) -> io::Result<Option<Self>> {
        let mut bytes = [0; META_BYTES + 8];
        match file.read_exact_at(&mut bytes, offset + wide(PAGE_HEAD)) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(None),
            read => read?,
        }
        let (mut fields, sum) = bytes.split_at(META_BYTES);
        let is_whole = checksum(fields) == sum;
        let [magic, version, page_bytes, _flags] = [(); 4].map(|()| fields.get_u32_le());
        let [root, _counter, _free, pages, transaction] = [(); 5].map(|()| fields.get_u64_le());
        let page_bytes = page_bytes.into();
        let is_known = (magic, version) == (MAGIC, VERSION) && PAGE_SIZES.contains(&page_bytes);
        Ok((is_whole && is_known).then_some(Self { page_bytes, root, pages, transaction }))
    }
}

impl Node {
    /// bbolt leaves no gaps in a node, and zeros behind it. Insisting on that finds a damaged
    /// count or length, which would drop keys silently.
    fn parse(bytes: &Bytes, offset: u64) -> Option<Self> {
        let mut head = bytes.get(8..PAGE_HEAD)?;
        let (kind, count) = (head.get_u16_le(), usize::from(head.get_u16_le()));
        let mut next = PAGE_HEAD + count * ITEM;
        let (mut children, mut items) = (Vec::new(), Vec::new());
        for (place, mut item) in bytes.get(PAGE_HEAD..next)?.chunks_exact(ITEM).enumerate() {
            item.advance(if kind == LEAF { 4 } else { 0 });
            let mut after = |at: usize| at.checked_add(item.get_u32_le().try_into().ok()?);
            let start = after(PAGE_HEAD + place * ITEM).filter(|start| *start == next)?;
            let middle = after(start)?;
            if kind == LEAF {
                next = after(middle).filter(|end| *end <= bytes.len())?;
                let (key, value) = (bytes.slice(start..middle), bytes.slice(middle..next));
                items.push(Item { key, value, offset: offset + wide(middle) });
            } else {
                next = middle;
                children.push(item.get_u64_le());
            }
        }
        match kind {
            _ if bytes.get(next..)?.iter().take(ITEM).any(|byte| *byte != 0) => None,
            LEAF => Some(Self::Leaf(items)),
            BRANCH if count > 0 => Some(Self::Branch(children)),
            _ => None,
        }
    }
}
