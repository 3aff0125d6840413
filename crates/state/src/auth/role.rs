//! A role: its permissions as they were granted, and merged for look-up.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::keys::command::KeyRange;
use crate::limits;
use crate::octets::Octets;
use crate::outcome::{Rejection, limit_len};

/// What a permission allows. Writing does not include reading.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Access {
    Read,
    Write,
    ReadWrite,
}

/// A right on a range of keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Permission {
    pub access: Access,
    pub keys: KeyRange,
}

impl Permission {
    /// Old releases of etcd stored ranges without keys, which grant nothing.
    #[must_use]
    pub fn has_keys(&self) -> bool {
        !self.keys.key.is_empty() && self.keys.contains(&self.keys.key)
    }
}

/// Where a span of keys ends.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum End {
    Before(Octets),
    Open,
}

/// Ascending, and no two touch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Spans(Vec<(Octets, End)>);

/// Only its permissions are stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<Permission>")]
pub struct Role {
    permissions: Vec<Permission>,
    #[serde(skip)]
    pub(super) readable: Spans,
    #[serde(skip)]
    pub(super) writable: Spans,
}

impl From<Vec<Permission>> for Role {
    fn from(permissions: Vec<Permission>) -> Self {
        let [readable, writable] = [Access::Write, Access::Read]
            .map(|other| Spans::of(permissions.iter().filter(|it| it.access != other)));
        Self { permissions, readable, writable }
    }
}

impl Role {
    /// In the order of their first keys.
    #[must_use]
    pub fn permissions(&self) -> &[Permission] {
        &self.permissions
    }

    /// The permissions with this one, which replaces any other on the same range.
    pub(super) fn with(&self, new: &Permission) -> Vec<Permission> {
        let mut all = self.without(&new.keys);
        let former = self.permissions.iter().position(|it| it.keys == new.keys);
        let at = former.unwrap_or_else(|| all.partition_point(|it| it.keys.key <= new.keys.key));
        all.insert(at, new.clone());
        all
    }

    pub(super) fn without(&self, keys: &KeyRange) -> Vec<Permission> {
        self.permissions.iter().filter(|it| it.keys != *keys).cloned().collect()
    }
}

pub(super) fn check_size(permissions: &[Permission]) -> Result<(), Rejection> {
    limit_len("permissions of a role", permissions.len(), limits::PERMISSIONS_MAX)?;
    let bytes = permissions.iter().flat_map(|it| [it.keys.key.len(), it.keys.end.len()]);
    limit_len("bytes of a role", bytes.fold(0, usize::saturating_add), limits::ROLE_BYTES_MAX)
}

impl Spans {
    fn of<'a>(permissions: impl Iterator<Item = &'a Permission>) -> Self {
        let spans = permissions.filter(|it| it.has_keys()).map(|Permission { keys, .. }| {
            let end = match &*keys.end {
                [] => End::Before([&*keys.key, &[0]].concat().into()),
                [0] => End::Open,
                _ => End::Before(keys.end.clone()),
            };
            (keys.key.clone(), end)
        });
        let mut spans = Vec::from_iter(spans);
        spans.sort();
        spans.dedup_by(|(start, end), (_, kept)| {
            let touches = End::Before(start.clone()) <= *kept;
            if touches && end > kept {
                core::mem::swap(end, kept);
            }
            touches
        });
        Self(spans)
    }

    /// The end of the span that has this key.
    pub(super) fn end_after(&self, key: &[u8]) -> Option<&End> {
        let after = self.0.partition_point(|(start, _)| **start <= *key);
        let (_, end) = self.0.get(after.checked_sub(1)?)?;
        match end {
            End::Before(first) if **first <= *key => None,
            End::Before(_) | End::Open => Some(end),
        }
    }
}
