//! A persistent B-tree that is addressed by position. Unlike the library's maps it counts
//! a range without walking it, cuts one out whole, and skips subtrees in which nothing is recent.

pub(crate) mod map;
mod pairs;

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt::Debug;
use core::ops::Range;
use core::{mem, slice};

/// Records in a leaf, and children of a branch. A write after a clone copies a node of each level.
const WIDTH: usize = 24;
/// What is appended to splits here, and neighbours that have no more together are merged.
const FILL: usize = WIDTH - SPARE;
/// A node's memory grows by room for so many, so that a half-empty node wastes little.
const SPARE: usize = 3;

/// Two revisions of a record; a subtree knows an upper bound of each.
pub(crate) type Marks = [i64; 2];
/// Below all others.
const ANY: Marks = [i64::MIN; 2];

pub(crate) trait Record: Clone {
    type Key: Clone + Debug;

    fn key(&self) -> Self::Key;

    fn marks(&self) -> Marks {
        [0; 2]
    }
}

impl<K: Clone + Debug, V: Clone> Record for (K, V) {
    type Key = K;

    fn key(&self) -> K {
        self.0.clone()
    }
}

/// A record that can lend its key.
pub(crate) trait Keyed: Record {
    fn key_ref(&self) -> &Self::Key;
}

impl<K: Clone + Debug, V: Clone> Keyed for (K, V) {
    fn key_ref(&self) -> &K {
        &self.0
    }
}

/// Whoever inserts keeps the records in the order of their keys. A clone shares all nodes.
#[derive(Debug, Clone)]
pub(crate) struct Tree<T: Record>(Option<Subtree<T>>);

/// Never empty.
#[derive(Debug, Clone)]
struct Subtree<T: Record> {
    len: usize,
    marks: Marks,
    node: Arc<Node<T>>,
}

#[derive(Debug, Clone)]
enum Node<T: Record> {
    Leaf(Vec<T>),
    /// With the first key of each child but the first. Most copies of a branch share these.
    Branch(Vec<Subtree<T>>, Arc<[T::Key]>),
}

/// Records of a range of positions.
pub(crate) struct Iter<'a, T: Record> {
    root: Option<&'a Subtree<T>>,
    /// What lies between `front` and `back`.
    rest: Range<usize>,
    above: Marks,
    front: slice::Iter<'a, T>,
    back: slice::Iter<'a, T>,
}

impl<T: Record> Default for Tree<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T: Record> FromIterator<T> for Tree<T> {
    fn from_iter<I: IntoIterator<Item = T>>(sorted: I) -> Self {
        let mut level = packed(sorted.into_iter(), Node::Leaf);
        while level.len() > 1 {
            level = packed(level.into_iter(), Node::branch);
        }
        Self(level.pop())
    }
}

impl<T: Keyed> Tree<T> {
    /// How many records lie before a point in the order of the keys, and the last of them.
    pub(crate) fn seek(&self, is_before: impl Fn(&T::Key) -> bool) -> (usize, Option<&T>) {
        self.seek_by(&is_before, |it| is_before(it.key_ref()))
    }

    /// The same without the count.
    pub(crate) fn last_before(&self, is_before: impl Fn(&T::Key) -> bool) -> Option<&T> {
        let leaf = self.descend(&is_before, |_| {});
        leaf.get(count_before(leaf, |it| is_before(it.key_ref())).checked_sub(1)?)
    }
}

impl<T: Record> Tree<T> {
    pub(crate) fn len(&self) -> usize {
        self.0.as_ref().map_or(0, |root| root.len)
    }

    /// As [`Self::seek`], for records that cannot lend their key.
    pub(crate) fn seek_by(
        &self,
        is_key_before: impl Fn(&T::Key) -> bool,
        is_before: impl Fn(&T) -> bool,
    ) -> (usize, Option<&T>) {
        let mut position = 0_usize;
        let leaf = self.descend(is_key_before, |child| position = position.wrapping_add(child.len));
        let count = count_before(leaf, is_before);
        (position.saturating_add(count), leaf.get(count.wrapping_sub(1)))
    }

    /// The last leaf that begins before a point, or else the first. `pass` sees all before it.
    fn descend(
        &self,
        is_before: impl Fn(&T::Key) -> bool,
        mut pass: impl FnMut(&Subtree<T>),
    ) -> &[T] {
        let mut next = self.0.as_ref();
        while let Some(subtree) = next {
            match &*subtree.node {
                Node::Leaf(records) => return records,
                Node::Branch(children, bounds) => {
                    let at = count_before(bounds, &is_before);
                    children.iter().take(at).for_each(&mut pass);
                    next = children.get(at);
                }
            }
        }
        &[]
    }

    pub(crate) fn iter(&self) -> Iter<'_, T> {
        self.range(0..self.len())
    }

    pub(crate) fn range(&self, positions: Range<usize>) -> Iter<'_, T> {
        self.marked(positions, ANY)
    }

    /// Only the records both of whose marks are above these.
    pub(crate) fn marked(&self, rest: Range<usize>, above: Marks) -> Iter<'_, T> {
        if let Some(Node::Leaf(all)) = self.0.as_ref().map(|root| &*root.node) {
            let front = all.get(rest.start..rest.end.min(all.len())).unwrap_or_default().iter();
            return Iter { root: self.0.as_ref(), rest: 0..0, above, front, back: [].iter() };
        }
        Iter { root: self.0.as_ref(), rest, above, front: [].iter(), back: [].iter() }
    }

    pub(crate) fn insert(&mut self, position: usize, record: T) {
        self.insert_within(WIDTH, position, record);
    }

    /// For records that will soon go again. Their leaves are of another size, so the allocator
    /// keeps them in other pages than those that stay, and can give these pages back.
    pub(crate) fn insert_transient(&mut self, position: usize, record: T) {
        self.insert_within(FILL, position, record);
    }

    fn insert_within(&mut self, width: usize, position: usize, record: T) {
        let Some(root) = &mut self.0 else {
            self.0 = Subtree::of(Node::Leaf(Vec::from([record])));
            return;
        };
        if let Some(right) = root.insert(width, position.min(root.len), record) {
            self.0 = Subtree::of(Node::branch(self.0.take().into_iter().chain([right]).collect()));
        }
    }

    /// The new record has the key of the old one, which is returned.
    pub(crate) fn replace(&mut self, position: usize, record: T) -> Option<T> {
        self.exchange::<false>(position, record)
    }

    /// The same for a copy of the old record. No branch keeps the key of that one alive.
    pub(crate) fn renew(&mut self, position: usize, record: T) {
        self.exchange::<true>(position, record);
    }

    fn exchange<const WITH_BOUNDS: bool>(&mut self, mut position: usize, record: T) -> Option<T> {
        let mut subtree = self.0.as_mut()?;
        loop {
            subtree.marks = highest(subtree.marks, record.marks());
            match Arc::make_mut(&mut subtree.node) {
                Node::Leaf(records) => {
                    return Some(mem::replace(records.get_mut(position)?, record));
                }
                Node::Branch(children, bounds) => {
                    let at = locate(children, &mut position);
                    if let Some(before) = at.checked_sub(1).filter(|_| WITH_BOUNDS && position == 0)
                    {
                        *Arc::make_mut(bounds).get_mut(before)? = record.key();
                    }
                    subtree = children.get_mut(at)?;
                }
            }
        }
    }

    pub(crate) fn remove(&mut self, positions: Range<usize>) {
        self.0.take_if(|root| !root.remove(&positions));
        while let Some(Node::Branch(children, _)) = self.0.as_ref().map(|root| &*root.node)
            && let [only] = children.as_slice()
        {
            self.0 = Some(only.clone());
        }
    }

    /// A tree that keeps only these records alive.
    pub(crate) fn slice(&self, positions: Range<usize>) -> Self {
        let mut slice = self.clone();
        slice.remove(positions.end..self.len());
        slice.remove(0..positions.start);
        slice
    }
}

impl<T: Record> Node<T> {
    fn branch(children: Vec<Subtree<T>>) -> Self {
        let bounds = bounds_of(&children);
        Self::Branch(children, bounds)
    }

    fn first(&self) -> Option<T::Key> {
        match self {
            Self::Leaf(records) => records.first().map(T::key),
            Self::Branch(children, _) => children.first()?.node.first(),
        }
    }

    const fn width(&self) -> usize {
        match self {
            Self::Leaf(records) => records.len(),
            Self::Branch(children, _) => children.len(),
        }
    }

    fn summary(&self) -> (usize, Marks) {
        let add = |(len, marks): (usize, Marks), (more, others): (usize, Marks)| {
            (len.saturating_add(more), highest(marks, others))
        };
        match self {
            Self::Leaf(all) => all.iter().map(|it| (1, it.marks())).fold((0, [0; 2]), add),
            Self::Branch(all, _) => all.iter().map(|it| (it.len, it.marks)).fold((0, [0; 2]), add),
        }
    }
}

impl<T: Record> Subtree<T> {
    fn of(node: Node<T>) -> Option<Self> {
        let (len, marks) = node.summary();
        (len > 0).then(|| Self { len, marks, node: Arc::new(node) })
    }

    /// Returns its new right neighbour, if it had to split.
    fn insert(&mut self, width: usize, position: usize, record: T) -> Option<Self> {
        (self.len, self.marks) = (self.len.saturating_add(1), highest(self.marks, record.marks()));
        let is_last = position.saturating_add(1) == self.len;
        let right = match Arc::make_mut(&mut self.node) {
            Node::Leaf(records) => Node::Leaf(insert_or_split(records, width, position, record)?),
            Node::Branch(children, bounds) => {
                // It joins the record before it, so that no bound moves.
                let mut before = position.saturating_sub(1);
                let at = match children.last().filter(|_| is_last) {
                    Some(last) => {
                        before = last.len.saturating_sub(1);
                        children.len().saturating_sub(1)
                    }
                    None => locate(children, &mut before),
                };
                let within = before.saturating_add(position.min(1));
                let new = children.get_mut(at)?.insert(width, within, record)?;
                let (lower, upper) =
                    (bounds.iter().take(at).cloned(), bounds.iter().skip(at).cloned());
                *bounds = lower.chain(new.node.first()).chain(upper).collect();
                let right = insert_or_split(children, WIDTH, at.saturating_add(1), new)?;
                *bounds = bounds_of(children);
                Node::branch(right)
            }
        };
        (self.len, self.marks) = self.node.summary();
        Self::of(right)
    }

    /// False: nothing would be left, so it is to be dropped as it is.
    fn remove(&mut self, positions: &Range<usize>) -> bool {
        let mut positions = positions.start..positions.end.min(self.len);
        if positions.is_empty() || positions.len() == self.len {
            return positions.is_empty();
        }
        self.len = self.len.saturating_sub(positions.len());
        match Arc::make_mut(&mut self.node) {
            Node::Leaf(records) => drop(records.drain(positions)),
            Node::Branch(children, bounds) => {
                let (at, width) = (locate(children, &mut positions.start.clone()), children.len());
                let [before, last] = [positions.start, positions.end]
                    .map(|edge| locate(children, &mut edge.saturating_sub(1)));
                children.retain_mut(|child| {
                    let behind = shifted(&positions, child.len);
                    let own = mem::replace(&mut positions, behind);
                    own.is_empty() || own.start >= child.len || child.remove(&own)
                });
                merge(children, at);
                merge(children, at.saturating_sub(1));
                if before != last || children.len() != width {
                    // At most two children were cut into. To ask the others is a cache miss each.
                    let gone = width.saturating_sub(children.len());
                    let lower = bounds.iter().take(at.saturating_sub(1)).cloned();
                    let cut = children.iter().take(at.saturating_add(2)).skip(at.max(1));
                    let upper = bounds.iter().skip(at.saturating_add(gone)).skip(1).cloned();
                    let all = lower.chain(cut.filter_map(|child| child.node.first())).chain(upper);
                    *bounds = with_room(WIDTH, all).into();
                }
            }
        }
        true
    }

    /// The part within `rest` of the first or last leaf that may have marks above these, and its
    /// position. This subtree begins at `start`.
    fn leaf(
        &self,
        start: usize,
        rest: &Range<usize>,
        above: Marks,
        is_last: bool,
    ) -> Option<(usize, &[T])> {
        let end = start.saturating_add(self.len);
        let wanted = rest.start.max(start)..rest.end.min(end);
        if wanted.is_empty() || !is_above(self.marks, above) {
            return None;
        }
        let mut edge = if is_last { end } else { start };
        match &*self.node {
            Node::Leaf(records) => Some((wanted.start, records.get(shifted(&wanted, start))?)),
            Node::Branch(children, _) if is_last => children.iter().rev().find_map(|child| {
                edge = edge.saturating_sub(child.len);
                (edge < rest.end).then(|| child.leaf(edge, rest, above, true))?
            }),
            Node::Branch(children, _) => children.iter().find_map(|child| {
                let start = edge;
                edge = edge.saturating_add(child.len);
                (edge > rest.start).then(|| child.leaf(start, rest, above, false))?
            }),
        }
    }
}

impl<'a, T: Record> Iterator for Iter<'a, T> {
    type Item = &'a T;

    fn next(&mut self) -> Option<&'a T> {
        let is_wanted = |record: &&T| self.above == ANY || is_above(record.marks(), self.above);
        loop {
            if let Some(record) = self.front.find(is_wanted) {
                return Some(record);
            }
            let Some((at, leaf)) = self.root?.leaf(0, &self.rest, self.above, false) else {
                return self.back.find(is_wanted);
            };
            (self.rest.start, self.front) = (at.saturating_add(leaf.len()), leaf.iter());
        }
    }
}

impl<'a, T: Record> DoubleEndedIterator for Iter<'a, T> {
    fn next_back(&mut self) -> Option<&'a T> {
        let is_wanted = |record: &&T| self.above == ANY || is_above(record.marks(), self.above);
        loop {
            if let Some(record) = self.back.rfind(is_wanted) {
                return Some(record);
            }
            let Some((at, leaf)) = self.root?.leaf(0, &self.rest, self.above, true) else {
                return self.front.rfind(is_wanted);
            };
            (self.rest.end, self.back) = (at, leaf.iter());
        }
    }
}

fn packed<T: Record, U>(
    mut parts: impl Iterator<Item = U>,
    node: fn(Vec<U>) -> Node<T>,
) -> Vec<Subtree<T>> {
    let next = || Subtree::of(node(with_room(WIDTH, parts.by_ref().take(WIDTH))));
    core::iter::from_fn(next).collect()
}

fn bounds_of<T: Record>(children: &[Subtree<T>]) -> Arc<[T::Key]> {
    with_room(WIDTH, children.iter().skip(1).filter_map(|child| child.node.first())).into()
}

/// A binary search would wait for one cache miss after the other. Here the processor can guess the
/// next addresses, and the comparisons are as few.
fn count_before<U>(sorted: &[U], is_before: impl Fn(&U) -> bool) -> usize {
    let mut rest = sorted;
    while let [_, _, _, _, fifth, later @ ..] = rest
        && is_before(fifth)
    {
        rest = later;
    }
    let within = rest.iter().take(4).take_while(|it| is_before(it)).count();
    sorted.len().wrapping_sub(rest.len()).wrapping_add(within)
}

/// The child that has this position, or else the last; the position becomes one within it.
fn locate<T: Record>(children: &[Subtree<T>], position: &mut usize) -> usize {
    let last = children.len().saturating_sub(1);
    for (at, child) in children.iter().enumerate().take(last) {
        let Some(behind) = position.checked_sub(child.len) else { return at };
        *position = behind;
    }
    last
}

fn insert_or_split<U>(parts: &mut Vec<U>, width: usize, at: usize, part: U) -> Option<Vec<U>> {
    // Ascending inserts before a later key then go on at the end of a node, and fill it.
    let fill = width.saturating_sub(SPARE);
    let split = at.max(width / 2).min(fill);
    let mut right = (parts.len() >= width).then(|| parts.split_off(split));
    if right.is_some() {
        // Allocators keep the whole block when they are asked to shrink it by half or less.
        *parts = with_room(split, parts.drain(..));
    }
    let within_right = at.checked_sub(fill);
    let (into, at) = right.as_mut().zip(within_right).unwrap_or((parts, at));
    if into.len() == into.capacity() {
        into.reserve_exact(SPARE.min(WIDTH.saturating_sub(into.len())));
    }
    into.insert(at, part);
    right
}

fn with_room<U>(room: usize, parts: impl Iterator<Item = U>) -> Vec<U> {
    let mut all = Vec::with_capacity(room);
    all.extend(parts);
    all
}

/// Joins a child and the next one if both are small.
fn merge<T: Record>(children: &mut Vec<Subtree<T>>, at: usize) {
    let Some([left, right, ..]) = children.get_mut(at..) else { return };
    if left.node.width().saturating_add(right.node.width()) > FILL {
        return;
    }
    match (Arc::make_mut(&mut left.node), &*right.node) {
        (Node::Leaf(records), Node::Leaf(more)) => records.extend_from_slice(more),
        (Node::Branch(own, bounds), Node::Branch(more, _)) => {
            own.extend_from_slice(more);
            *bounds = bounds_of(own);
        }
        // All leaves are equally deep.
        (Node::Leaf(_) | Node::Branch(..), _) => return,
    }
    (left.len, left.marks) = left.node.summary();
    children.remove(at.saturating_add(1));
}

const fn shifted(positions: &Range<usize>, by: usize) -> Range<usize> {
    positions.start.saturating_sub(by)..positions.end.saturating_sub(by)
}

fn highest([a, b]: Marks, [c, d]: Marks) -> Marks {
    [a.max(c), b.max(d)]
}

const fn is_above([a, b]: Marks, [c, d]: Marks) -> bool {
    a > c && b > d
}
