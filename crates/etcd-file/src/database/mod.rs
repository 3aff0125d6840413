//! etcd's database, as far as it can be judged without the log. The small buckets are read here,
//! the keys in `history`.

mod changes;
mod history;
mod strays;

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;

pub(crate) use changes::{Changes, Record};
pub(crate) use history::History;

use crate::accounts::{Access, Role, User};
use crate::bolt::{Bolt, Tree};
use crate::error::{Cause, Error};
use crate::records::{self, Alarm, CORRUPT, INDEX_MAX, Lease, NOSPACE, Place, TTL_MAX_S};
use crate::report::Loss;
use crate::store::Tables;

const NEWEST_FORMAT: (u64, u64) = (3, 7);

/// The database after one of its commits.
#[derive(Clone, Default)]
pub(crate) struct Image {
    pub(crate) bolt: Option<Bolt>,
    buckets: BTreeMap<Bytes, Tree>,
    pub(crate) tables: Tables,
    /// The last entry of the log that it holds, unless that is lost.
    pub(crate) applied: Option<u64>,
    /// Since etcd 3.5. Before, `applied` moves only with the keys, and the tables may be ahead.
    pub(crate) has_exact_index: bool,
    /// Up to here, superseded records are gone.
    pub(crate) finished_compaction: Option<i64>,
    /// In JSON: Raft's voters, since etcd 3.5, and each member.
    pub(crate) voters: Option<Bytes>,
    pub(crate) members: BTreeMap<u64, Bytes>,
    pub(crate) knows_login: bool,
    /// A header or its root page is damaged, so there may have been a later commit.
    pub(crate) is_substitute: bool,
    /// In the small buckets.
    pub(crate) losses: Vec<Loss>,
}

impl Image {
    /// The newest one that can be found in a file, and the one before.
    pub(crate) fn all(bolt: &Bolt) -> Result<(Self, Vec<Self>), Error> {
        let read = bolt.metas.iter().map(|meta| Self::read(Some(bolt), Tree::At(meta.root)));
        let mut images = read.collect::<Result<Vec<_>, _>>()?;
        let is_substitute = images.len() < 2 || !images[0].has_keys();
        images.retain(Self::has_keys);
        if !images.is_empty() {
            return Ok((Self { is_substitute, ..images.remove(0) }, images));
        }
        let mut newest = Self::read(Some(bolt), Tree::Lost)?;
        for page in strays::roots(bolt)? {
            let image = Self::read(Some(bolt), Tree::At(page))?;
            if image.age() > newest.age() {
                newest = image;
            }
        }
        Ok((Self { is_substitute: newest.has_keys(), ..newest }, images))
    }

    pub(crate) fn read(bolt: Option<&Bolt>, root: Tree) -> Result<Self, Error> {
        let mut image = Self { bolt: bolt.cloned(), ..Self::default() };
        if let Some(mut leaves) = bolt.map(|bolt| bolt.leaves(root)) {
            while let Some(leaf) = leaves.next()? {
                let buckets = leaf.items.into_iter();
                image.buckets.extend(buckets.map(|(name, value)| (name, Tree::of_bucket(&value))));
            }
        }
        let has_meta = image.read_meta()?;
        if !(image.each("alarm", Self::add_alarm)? && has_meta) && image.has_keys() {
            let cause = "the database's record of its progress or its alarms is damaged";
            image.losses.push(Loss::keys(cause, 1, None));
        }
        if !image.each("lease", Self::add_lease)? {
            image.losses.push(Loss::leases("leases may be missing: the database has lost some"));
        }
        image.knows_login = image.each("auth", Self::add_login)?;
        let has_users = image.each("authUsers", Self::add_user)?;
        if !(image.each("authRoles", Self::add_role)? && has_users && image.knows_login) {
            image.tables.access.is_incomplete = true;
            let text = "users and roles may be missing: that part of the database is damaged";
            image.losses.push(Loss::accounts(text));
        }
        image.each("members", |image, id, json| {
            image.members.insert(u64::from_str_radix(str::from_utf8(&id).ok()?, 16).ok()?, json);
            Some(())
        })?;
        Ok(image)
    }

    pub(crate) fn of_tables(tables: Tables) -> Self {
        Self { tables, ..Self::default() }
    }

    pub(crate) fn has_keys(&self) -> bool {
        self.buckets.contains_key(&b"key"[..])
    }

    /// Reads only the last leaf that is sound.
    pub(crate) fn revision(&self) -> Result<i64, Error> {
        let mut last = None;
        if let Some(mut leaves) =
            self.bolt.as_ref().map(|it| it.leaves(self.tree("key")).reversed())
        {
            while last.is_none()
                && let Some(leaf) = leaves.next()?
            {
                let item = leaf.items.last().filter(|_| leaf.is_sound);
                last = item.and_then(Record::parse).map(|it| it.place.revision);
            }
        }
        Ok(last.max(self.tables.compacted.min(self.finished_compaction)).unwrap_or(0).max(1))
    }

    /// Fills up damaged accounts from other commits. A login that may have been required stays so.
    pub(crate) fn complete_accounts(
        &self,
        access: &mut Access,
        others: &[Self],
        logged: Option<bool>,
    ) {
        if !self.tables.access.is_incomplete {
            return;
        }
        let other = others.iter().map(|it| &it.tables.access).find(|it| !it.is_incomplete);
        if let Some(Access { mut users, mut roles, .. }) = other.cloned() {
            users.append(&mut access.users);
            roles.append(&mut access.roles);
            (access.users, access.roles) = (users, roles);
        }
        if !self.knows_login {
            let has_users = matches!(self.clone().each("authUsers", Self::add_user), Ok(true));
            let is_unknown = !has_users && other.is_none();
            access.enabled |= access.has_root() || logged.unwrap_or(is_unknown);
        }
    }

    fn age(&self) -> impl Ord {
        (self.applied, self.tables.compacted, self.finished_compaction)
    }

    fn tree(&self, bucket: &str) -> Tree {
        self.buckets.get(bucket.as_bytes()).cloned().unwrap_or(Tree::Lost)
    }

    /// Whether the bucket is sound, and `add` has taken all its items.
    fn each(
        &mut self,
        bucket: &str,
        mut add: impl FnMut(&mut Self, Bytes, Bytes) -> Option<()>,
    ) -> Result<bool, Error> {
        let Some(bolt) = self.bolt.clone() else { return Ok(false) };
        let (mut leaves, mut is_sound) = (bolt.leaves(self.tree(bucket)), true);
        while let Some(leaf) = leaves.next()? {
            is_sound &= leaf.is_sound;
            for (key, value) in leaf.items {
                is_sound &= add(self, key, value.bytes).is_some();
            }
        }
        Ok(is_sound)
    }

    fn read_meta(&mut self) -> Result<bool, Error> {
        let (mut format, mut has_unknown) = (Bytes::new(), false);
        let is_sound = self.each("meta", |image, name, value| {
            let revision = || Place::parse(&value).map(|(place, _)| Some(place.revision));
            match &*name {
                records::CONSISTENT_INDEX => {
                    image.applied = Some(number(&value).filter(|it| *it < INDEX_MAX)?);
                }
                records::FINISHED_COMPACTION => image.finished_compaction = revision()?,
                records::SCHEDULED_COMPACTION => image.tables.compacted = revision()?,
                b"term" => image.has_exact_index = true,
                b"confState" => image.voters = Some(value),
                b"storageVersion" => format = value,
                _ => has_unknown = true,
            }
            Some(())
        })?;
        if let Some(bolt) = &self.bolt {
            check_format(&format).map_err(|cause| cause.at(&bolt.source.path))?;
        }
        // An unknown name may be the damaged name of the index.
        self.applied = self.applied.or((is_sound && !has_unknown).then_some(0));
        let is_ordered = self.finished_compaction <= self.tables.compacted;
        self.finished_compaction = self.finished_compaction.min(self.tables.compacted);
        Ok(is_sound && is_ordered && self.applied.is_some())
    }

    fn add_alarm(&mut self, alarm: Bytes, _: Bytes) -> Option<()> {
        let Alarm { member, kind } = Alarm::decode(alarm).ok()?;
        self.tables.alarms.extend([NOSPACE, CORRUPT].contains(&kind).then_some((kind, member)));
        Some(())
    }

    fn add_lease(&mut self, name: Bytes, lease: Bytes) -> Option<()> {
        let Lease { id, ttl_s } = Lease::decode(lease).ok()?;
        let is_sound = id != 0 && *name == id.to_be_bytes() && (1..=TTL_MAX_S).contains(&ttl_s);
        is_sound.then(|| _ = self.tables.leases.insert(id, ttl_s))
    }

    fn add_login(&mut self, name: Bytes, value: Bytes) -> Option<()> {
        match (&*name, &*value) {
            (records::AUTH_ENABLED, [flag @ (0 | 1)]) => self.tables.access.enabled = *flag == 1,
            (records::AUTH_REVISION, _) => self.tables.access.revision = number(&value)?,
            _ => return None,
        }
        Some(())
    }

    fn add_user(&mut self, name: Bytes, user: Bytes) -> Option<()> {
        let user = User::decode(user).ok().filter(|user| user.name == name)?;
        self.tables.access.users.insert(name, user);
        Some(())
    }

    fn add_role(&mut self, name: Bytes, role: Bytes) -> Option<()> {
        let role = Role::decode(role).ok().filter(|role| role.name == name)?;
        self.tables.access.roles.insert(name, role);
        Some(())
    }
}

/// What is no version at all is damage, to a field that nothing else depends on.
pub(crate) fn check_format(version: &[u8]) -> Result<(), Cause> {
    let version = String::from_utf8_lossy(version);
    let mut numbers = version.split('.').map_while(|number| number.parse().ok());
    match numbers.next().zip(numbers.next()).filter(|found| *found > NEWEST_FORMAT) {
        Some((major, minor)) => Err(Cause::UnknownFormat(format!("{major}.{minor}"))),
        None => Ok(()),
    }
}

fn number(bytes: &[u8]) -> Option<u64> {
    bytes.try_into().ok().map(u64::from_be_bytes)
}
