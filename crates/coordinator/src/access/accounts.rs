//! Users and roles on their way from an etcd, and back to one.

use bytes::Bytes;
use state::State;
use state::access::{Credential, User, UserRole};
use state::auth::{Access, Accounts, AuthStatus, EtcdUser, Permission, ROOT};
use state::ids::{RoleName, UserName};
use state::keys::command::KeyRange;

use super::{caller, password};

/// Of the users in one warning.
const NAMED_MAX: usize = 100;

/// # Errors
/// Names the first user or role that cannot be stored.
pub fn import(given: &etcd_file::Accounts) -> Result<Accounts, String> {
    let named = |kind, name: &[u8], why| {
        let name = String::from_utf8_lossy(name.get(..300).unwrap_or(name));
        format!("the etcd {kind} {name:?} cannot be stored: {why}")
    };
    let users = given.users.iter().map(|it| user(it).map_err(|why| named("user", &it.name, why)));
    let roles = given.roles.iter().map(|it| role(it).map_err(|why| named("role", &it.name, why)));
    Ok(Accounts {
        status: AuthStatus { is_enabled: given.enabled, revision: given.revision },
        users: users.collect::<Result<_, _>>()?,
        roles: roles.collect::<Result<_, _>>()?,
    })
}

/// The same from their encoding in a request.
///
/// # Errors
/// See [`import`].
pub fn import_encoded(bytes: &[u8]) -> Result<Accounts, String> {
    import(&etcd_file::Accounts::from_bytes(bytes).ok_or("the users and roles cannot be read")?)
}

/// The name for a user of etcd.
///
/// # Errors
/// Says what is wrong with it.
pub fn user_name(text: &str) -> Result<UserName, String> {
    let name = UserName::new(text).map_err(|error| format!("its name {}", error.problem))?;
    caller::check_name(text).map(|()| name).map_err(str::to_owned)
}

/// From the fields that etcd has; none for an unknown type.
#[must_use]
pub fn permission(kind: i32, key: &[u8], end: &[u8]) -> Option<Permission> {
    let all = [Access::Read, Access::Write, Access::ReadWrite];
    let access = all.into_iter().find(|it| number(*it) == kind)?;
    Some(Permission { access, keys: KeyRange { key: key.into(), end: end.into() } })
}

#[must_use]
pub fn exported(Permission { access, keys }: &Permission) -> etcd_file::Permission {
    let [key, end] = [&keys.key, &keys.end].map(|it| Bytes::copy_from_slice(it));
    etcd_file::Permission { kind: number(*access), key, end }
}

const fn number(access: Access) -> i32 {
    match access {
        Access::Read => 0,
        Access::Write => 1,
        Access::ReadWrite => 2,
    }
}

fn text(name: &[u8]) -> Result<&str, &'static str> {
    str::from_utf8(name).map_err(|_| "its name is not UTF-8")
}

fn user(given: &etcd_file::User) -> Result<(UserName, EtcdUser), String> {
    let has_password = given.options.is_none_or(|it| !it.no_password);
    let password = has_password.then(|| password::checked_hash(&given.password)).transpose()?;
    // A role of such a name is refused by itself, if it exists.
    let roles = given.roles.iter().filter_map(|it| RoleName::new(it).ok()).collect();
    Ok((user_name(text(&given.name)?)?, EtcdUser { password, roles }))
}

fn role(given: &etcd_file::Role) -> Result<(RoleName, Vec<Permission>), String> {
    let name =
        RoleName::new(text(&given.name)?).map_err(|it| format!("its name {}", it.problem))?;
    let all = given.permissions.iter().map(|it| permission(it.kind, &it.key, &it.end));
    Ok((name, all.collect::<Option<_>>().ok_or("one of its permissions has an unknown type")?))
}

/// What a snapshot for etcd gets. Nobody has more rights there than its etcd roles give.
#[must_use]
pub fn export(state: &State) -> etcd_file::Accounts {
    let auth = state.auth();
    let users = state.users().filter(|it| moves_back(state, *it)).map(|(name, user)| {
        let no_password = user.credential == Credential::Certificate;
        etcd_file::User {
            name: name.to_string().into(),
            password: auth
                .account(name)
                .map(|it| it.password.0.to_vec())
                .unwrap_or_default()
                .into(),
            roles: auth.roles_of(name).map(RoleName::to_string).collect(),
            options: Some(etcd_file::UserOptions { no_password }),
        }
    });
    let roles = auth.roles().map(|(name, role)| etcd_file::Role {
        name: name.to_string().into(),
        permissions: role.permissions().iter().map(exported).collect(),
    });
    etcd_file::Accounts {
        enabled: stays_enabled(state),
        revision: auth.status().revision,
        users: users.collect(),
        roles: roles.collect(),
    }
}

/// What [`export`] leaves out, and what to do about it.
#[must_use]
pub fn export_warnings(state: &State) -> Vec<String> {
    let named = |is_meant: &dyn Fn((&UserName, &User)) -> bool| {
        let mut all = state.users().filter(|it| is_meant(*it)).map(|(name, _)| name.as_str());
        let names = Vec::from_iter(all.by_ref().take(NAMED_MAX)).join(", ");
        match all.count() {
            0 => Some(names).filter(|names| !names.is_empty()),
            more => Some(format!("{names} and {more} more")),
        }
    };
    let left = named(&|it| !moves_back(state, it)).map(|names| {
        format!(
            "these users cannot move back to etcd: {names}. Before the snapshot, give each an etcd \
             role with `etcdctl user grant-role` and, unless it has a certificate, a password with \
             `etcdctl user passwd`"
        )
    });
    let reduced = named(&|(name, user)| {
        moves_back(state, (name, user))
            && user.role >= UserRole::Read
            && !state.auth().is_root(name)
    });
    let reduced =
        reduced.map(|names| format!("in etcd these users keep only their etcd roles: {names}"));
    let open = (state.users().len() > 0 && !stays_enabled(state)).then(|| {
        format!(
            "the restored etcd will demand no login: that needs `etcdctl auth enable` here, and a \
             user with the etcd role {ROOT} who moves back"
        )
    });
    [left, reduced, open].into_iter().flatten().collect()
}

fn moves_back(state: &State, (name, user): (&UserName, &User)) -> bool {
    match user.credential {
        Credential::Bcrypt { .. } => true,
        Credential::Certificate => {
            user.role == UserRole::Keys || state.auth().roles_of(name).next().is_some()
        }
        Credential::Token(_) | Credential::Password { .. } => false,
    }
}

/// An etcd that demands a login and has no root could never be administered again.
fn stays_enabled(state: &State) -> bool {
    state.auth().status().is_enabled
        && state.users().any(|it| state.auth().is_root(it.0) && moves_back(state, it))
}
