//! Walks two trees side by side, and skips the subtrees that they share.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::iter;

use super::{Keyed, Node, Record, Subtree, Tree};

impl<T: Keyed<Key: Ord>> Tree<T> {
    /// For each key outside the shared subtrees, ascending: its record here, and in the other.
    pub(crate) fn unshared<'a>(
        &'a self,
        other: &'a Self,
    ) -> impl Iterator<Item = (Option<&'a T>, Option<&'a T>)> {
        let [mut old, mut new] = [self, other].map(|tree| Walk(Vec::from_iter(&tree.0), &[]));
        iter::from_fn(move || {
            Walk::reach_records(&mut old, &mut new);
            let key = old.1.first().into_iter().chain(new.1.first()).map(T::key_ref).min()?;
            Some((old.take(key), new.take(key)))
        })
    }

    /// Whether one is an unchanged clone of the other. Members may differ in that.
    pub(super) fn ptr_eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Some(one), Some(other)) => is_shared(one, other),
            (one, other) => one.is_none() && other.is_none(),
        }
    }
}

/// What a comparison has left of a tree: subtrees, the next one last, and the records before them.
struct Walk<'a, T: Record>(Vec<&'a Subtree<T>>, &'a [T]);

impl<'a, T: Keyed<Key: Ord>> Walk<'a, T> {
    /// Goes on until each is at a record or at its end.
    fn reach_records(old: &mut Self, new: &mut Self) {
        loop {
            match [&*old, &*new].map(|walk| walk.0.last().copied().filter(|_| walk.1.is_empty())) {
                [Some(one), Some(other)] if is_shared(one, other) => {
                    old.0.pop();
                    new.0.pop();
                }
                [Some(one), Some(other)] if one.len < other.len => new.open(),
                [Some(_), _] => old.open(),
                [None, Some(_)] => new.open(),
                [None, None] => return,
            }
        }
    }

    fn open(&mut self) {
        match self.0.pop().map(|subtree| &*subtree.node) {
            Some(Node::Leaf(records)) => self.1 = records,
            Some(Node::Branch(children, _)) => self.0.extend(children.iter().rev()),
            None => {}
        }
    }

    fn take(&mut self, key: &T::Key) -> Option<&'a T> {
        let (first, rest) = self.1.split_first().filter(|(first, _)| first.key_ref() == key)?;
        self.1 = rest;
        Some(first)
    }
}

#[expect(clippy::disallowed_methods, reason = "it only spares comparing what is equal")]
fn is_shared<T: Record>(one: &Subtree<T>, other: &Subtree<T>) -> bool {
    Arc::ptr_eq(&one.node, &other.node)
}
