//! Which of etcd's users and roles a new group keeps, and what the operator must know about them.

use coordinator::access::accounts::import;
use etcd_file::{Accounts, Role, User};

use super::draft;
use crate::Refusal;

const ROOT: &str = "root";
const LOGIN: &str = "etcd's login stays on, and clients keep their passwords. Commands, the page \
    and /metrics need a token from now on; `quorate health --ready` needs none, and \
    --auth-public-paths can open /metrics";
const DORMANT: &str = "etcd's login is off, but it has users. They move along, and can log in once \
    `etcdctl auth enable`, TLS or auth.require_login demands a login";
const LOST: &str = "Set new ones with `etcdctl user passwd`; for root's, start once with \
    --auth-ignore-auth-enable";

/// Without a login nobody depends on a user, so one that cannot be stored stops nothing.
pub(super) fn take(
    mut found: Accounts,
    may_skip: bool,
    notes: &mut Vec<String>,
) -> Result<state::auth::Accounts, Refusal> {
    let mut left_out = Vec::new();
    if convert(&found).is_err() {
        let mut keeps = |one| convert(&one).map_err(|why| left_out.push(why)).is_ok();
        found.roles.retain(|it| keeps(Accounts { roles: vec![it.clone()], ..Accounts::default() }));
        found.users.retain_mut(|user| {
            user.roles.retain(|name| name == ROOT || found.roles.iter().any(|it| it.name == *name));
            let users = vec![User { roles: Vec::new(), ..user.clone() }];
            keeps(Accounts { users, ..Accounts::default() })
        });
    }
    let is_login = found.enabled;
    if is_login && !may_skip && !left_out.is_empty() {
        return Err(Refusal::Unstorable(left_out.join("; ")));
    }
    notes.extend(left_out.iter().map(|why| format!("left out: {why}")));
    if is_login {
        notes.push(LOGIN.into());
        ensure_root(&mut found);
        notes.extend(without_password(&found, true).map(|names| {
            format!("these users have no password, and need TLS and a client certificate: {names}")
        }));
        let lost = without_password(&found, false);
        notes.extend(lost.map(|names| format!("these users' passwords are lost: {names}. {LOST}")));
    } else if !found.users.is_empty() {
        notes.push(DORMANT.into());
    }
    convert(&found).or_else(|why| {
        if is_login && !may_skip {
            return Err(Refusal::Unstorable(why));
        }
        notes.push(format!("all users and roles but root are left out: {why}"));
        found.roles.clear();
        found.users.retain(|it| it.name == ROOT);
        found.users.iter_mut().for_each(|it| it.roles.retain(|role| role == ROOT));
        convert(&found).map_err(Refusal::Rejected)
    })
}

/// Damage must not lift the login, and a login needs a root.
fn ensure_root(found: &mut Accounts) {
    if !found.users.iter().any(|it| it.name == ROOT) {
        found.users.push(User { name: ROOT.into(), ..User::default() });
    }
    let is_demoted = |it: &&mut User| it.name == ROOT && !it.roles.iter().any(|role| role == ROOT);
    if let Some(root) = found.users.iter_mut().find(is_demoted) {
        root.roles.push(ROOT.into());
        if !found.roles.iter().any(|it| it.name == ROOT) {
            found.roles.push(Role { name: ROOT.into(), ..Role::default() });
        }
    }
}

fn without_password(found: &Accounts, is_meant: bool) -> Option<String> {
    let wants_none = |user: &User| user.options.as_ref().is_some_and(|it| it.no_password);
    let users =
        found.users.iter().filter(|it| it.password.is_empty() && wants_none(it) == is_meant);
    let names = Vec::from_iter(users.map(|it| String::from_utf8_lossy(&it.name))).join(", ");
    (!names.is_empty()).then_some(names)
}

fn convert(found: &Accounts) -> Result<state::auth::Accounts, String> {
    let accounts = import(found)?;
    match draft::try_alone(accounts.clone()) {
        Err(Refusal::Rejected(why)) => Err(why),
        other => other.map(|()| accounts).map_err(|error| error.to_string()),
    }
}
