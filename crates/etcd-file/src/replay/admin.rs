//! What a request does to users and roles, once etcd has let it through.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bcrypt::{HashParts, Version};
use bytes::Bytes;
use ring::rand::{SystemRandom, generate};

use crate::accounts::{Access, ROOT, Role, User};
use crate::log::requests::{Admin, Forbid, Name, NewPassword, NewUser, Permit, UserRole};

/// etcd's default.
const COST: u32 = 10;
/// Each step doubles the time, and a damaged hash may ask for days.
const CHECKED_COST_MAX: u32 = 12;

impl Access {
    /// None: etcd refuses it, or has nothing to do.
    pub(crate) fn apply(&mut self, admin: &Admin) -> Option<()> {
        let is_enabled = self.enabled;
        let is_protected = |name: &[u8]| is_enabled && name == ROOT.as_bytes();
        match admin {
            Admin::Enable(()) => {
                // Alone among the changes, it leaves the revision as it is.
                return (!is_enabled && (self.has_root() || self.is_incomplete))
                    .then(|| self.enabled = true);
            }
            Admin::Disable(()) => is_enabled.then(|| self.enabled = false)?,
            Admin::AddUser(NewUser { user, plain, options, hash }) => {
                (!user.is_empty() && !self.users.contains_key(user)).then_some(())?;
                let options = Some(options.unwrap_or_default());
                self.save(User { name: owned(user), options, ..User::default() }, plain, hash)?;
            }
            Admin::DeleteUser(Name { name }) if is_protected(name) => return None,
            Admin::DeleteUser(Name { name }) => _ = self.users.remove(name)?,
            Admin::SetPassword(NewPassword { user, plain, hash }) => {
                self.save(self.users.get(user)?.clone(), plain, hash)?;
            }
            Admin::GrantRole(UserRole { user, role }) => {
                self.has_role(role).then_some(())?;
                let roles = &mut self.users.get_mut(user)?.roles;
                roles.insert(roles.binary_search(role).err()?, role.clone());
            }
            Admin::RevokeRole(UserRole { user, role }) => {
                (!is_protected(user) || role != ROOT).then_some(())?;
                self.users.get_mut(user)?.roles.extract_if(.., |it| it == role).last()?;
            }
            Admin::AddRole(Name { name }) => {
                (!name.is_empty() && !self.roles.contains_key(name)).then_some(())?;
                self.roles.insert(owned(name), Role { name: owned(name), permissions: Vec::new() });
            }
            Admin::DeleteRole(Name { name }) if is_protected(name) => return None,
            Admin::DeleteRole(Name { name }) => {
                self.roles.remove(name)?;
                self.users.values_mut().for_each(|user| user.roles.retain(|role| role != name));
            }
            Admin::Permit(permit) => self.permit(permit)?,
            Admin::Forbid(Forbid { role, key, end }) => {
                let permissions = &mut self.roles.get_mut(role)?.permissions;
                permissions.extract_if(.., |it| it.key == key && it.end == end).last()?;
            }
        }
        self.revision = self.revision.max(1).saturating_add(1);
        Some(())
    }

    /// Hashes the passwords that etcd 3.4 has logged, unless the database has a hash that fits.
    pub(crate) fn hash_passwords(&mut self, stored: &Self) -> Option<()> {
        for (name, plain) in std::mem::take(&mut self.unhashed) {
            let Some(user) = self.users.get_mut(&name) else { continue };
            let fits = |hash: &Bytes| {
                let hash = String::from_utf8_lossy(hash);
                hash.parse().is_ok_and(|it: HashParts| it.get_cost() <= CHECKED_COST_MAX)
                    && bcrypt::verify(&plain, &hash).unwrap_or(false)
            };
            if let Some(known) = stored.users.get(&name).filter(|it| fits(&it.password)) {
                user.password = known.password.clone();
            } else if !plain.is_empty() {
                let salt = generate(&SystemRandom::new()).ok()?.expose();
                let hash = bcrypt::hash_with_salt(&plain, COST, salt).ok()?;
                user.password = hash.format_for_version(Version::TwoA).into();
            }
        }
        Some(())
    }

    fn save(&mut self, mut user: User, plain: &Bytes, hash: &Bytes) -> Option<()> {
        let has_password = !user.options.unwrap_or_default().no_password;
        user.password =
            if has_password { BASE64_STANDARD.decode(hash).ok()? } else { vec![] }.into();
        self.unhashed.remove(&user.name);
        if has_password && hash.is_empty() {
            self.unhashed.insert(user.name.clone(), owned(plain));
        }
        self.users.insert(user.name.clone(), user);
        Some(())
    }

    /// etcd looks only at the first range with that start, and otherwise adds a duplicate.
    fn permit(&mut self, Permit { role, permission }: &Permit) -> Option<()> {
        let (mut new, all) = (permission.clone()?, &mut self.roles.get_mut(role)?.permissions);
        (new.key, new.end) = (owned(&new.key), owned(&new.end));
        match all.iter_mut().find(|it| it.key == new.key).filter(|it| it.end == new.end) {
            Some(same) => same.kind = new.kind,
            None => all.insert(all.partition_point(|it| it.key <= new.key), new),
        }
        Some(())
    }
}

/// Or it would keep a block of the log in memory.
fn owned(bytes: &[u8]) -> Bytes {
    Bytes::copy_from_slice(bytes)
}
