//! etcd's roles: ranges against a count of single keys, checks in apply, and the stored bytes.

use state::access::{AccessCommand, Credential, FirstLogin, TokenHash, UserRole};
use state::auth::{
    Access, Accounts, AuthChange, AuthRejection, AuthStatus, Checked, EtcdUser, Login,
    PasswordHash, Permission, Principal, Shown,
};
use state::command::Command;
use state::ids::{RoleName, UserName};
use state::keys::command::{KeyRange, KeysCommand, Operation, Put, PutLease, Transaction};
use state::keys::import::{ImportCommand, Step};
use state::keys::record::{KeyRevision, LeaseId};
use state::keys::reject::KeysRejection;
use state::outcome::{Outcome, Rejection};
use state::{State, codec, level};

use super::build::{accept, apply, request};
use super::dice::Dice;
use super::golden::{golden, keeps_its_bytes, keeps_the_snapshot};

fn user(name: &str) -> UserName {
    UserName::new(name).unwrap()
}

fn role(name: &str) -> RoleName {
    RoleName::new(name).unwrap()
}

fn caller(name: &str) -> Principal {
    Principal { user: Some((user(name), Shown::Certificate)), login: Login::Always }
}

fn by(by: Option<Principal>, change: AuthChange) -> Command {
    Command::Access(AccessCommand::Auth { by, change: change.into() })
}

fn hash() -> PasswordHash {
    PasswordHash(b"bcrypted".to_vec().into())
}

fn folder(prefix: &str) -> Permission {
    Permission { access: Access::ReadWrite, keys: KeyRange::prefix(prefix.as_bytes()) }
}

fn put(key: &[u8], lease: PutLease) -> Transaction {
    Transaction::only(Operation::Put(Put { key: key.into(), value: Some(key.into()), lease }))
}

fn checked(by: Principal, command: KeysCommand) -> Command {
    Command::Checked(Checked { by, returned: Vec::new(), command }.into())
}

fn refusal(state: &mut State, command: Command) -> Option<AuthRejection> {
    match apply(state, 1, command) {
        Outcome::Rejected(Rejection::Auth(rejection)) => Some(rejection),
        Outcome::Rejected(other) => panic!("{other}"),
        Outcome::Accepted(_) | Outcome::NoChange(_) => None,
    }
}

fn set_up(level: u32) -> Vec<Command> {
    let changes = [
        AuthChange::AddUser { user: user("root"), password: None },
        AuthChange::GrantRole { user: user("root"), role: role("root") },
        AuthChange::AddUser { user: user("a"), password: Some(hash()) },
        AuthChange::AddRole { role: role("r") },
        AuthChange::GrantRole { user: user("a"), role: role("r") },
        AuthChange::GrantPermission { role: role("r"), permission: folder("a/") },
        AuthChange::Enable,
    ];
    let level = Command::SetLevel { level };
    [level].into_iter().chain(changes.map(|change| by(None, change))).collect()
}

fn group() -> State {
    let mut state = State::new(0);
    for command in set_up(level::KNOWN) {
        accept(&mut state, 1, command);
    }
    state
}

fn login(state: &State) -> Command {
    let Credential::Bcrypt { salt, .. } = state.user(&user("a")).unwrap().credential else {
        panic!("no password")
    };
    Command::Access(AccessCommand::RecordLogin(FirstLogin {
        name: user("a"),
        salt,
        token: TokenHash::of("t"),
    }))
}

/// The steps of an import whose users `a` and `b` have the roles `r` and this one.
fn import(name: &str) -> Vec<Command> {
    let account = EtcdUser { password: Some(hash()), roles: [role("r"), role(name)].into() };
    let accounts = Box::new(Accounts {
        status: AuthStatus { is_enabled: false, revision: 40 },
        users: ["a", "b"].map(|name| (user(name), account.clone())).into(),
        roles: [(role(name), vec![folder("b/")])].into(),
    });
    let steps = [
        Step::Begin { source: 1, resumes: false },
        Step::Copy { changes: Vec::new(), through: KeyRevision(1) },
        Step::Listed,
        Step::Seal { leases: Vec::new() },
        Step::OpenWithAccounts { is_stale: false, accounts },
    ];
    let steps = (1..).zip(steps).map(|(number, step)| ImportCommand { run: 1, number, step });
    steps.map(|step| Command::Keys(KeysCommand::Import(step))).collect()
}

#[test]
fn a_range_or_lease_is_permitted_exactly_if_each_of_its_keys_is() {
    // Every bound, and a key in every gap between two.
    let bounds = Vec::from_iter((1..5).flat_map(|byte| [vec![byte], vec![byte, 0], vec![byte, 9]]));
    let keys =
        Vec::from_iter(bounds.iter().flat_map(|key| [key.clone(), [key, &[0][..]].concat()]));
    let range = |dice: &mut Dice| {
        let first = dice.index(bounds.len());
        let ends = [&bounds[first + 1..], &[vec![], vec![0]]].concat();
        KeyRange { key: bounds[first].clone().into(), end: dice.pick(&ends).unwrap().into() }
    };
    let mut verdicts = [0; 2];
    for seed in 0..300 {
        let (mut state, dice, mut granted) = (group(), &mut Dice::new(seed), Vec::new());
        for role in ["x", "y", "z"].map(role) {
            accept(&mut state, 1, by(None, AuthChange::AddRole { role: role.clone() }));
            accept(
                &mut state,
                1,
                by(None, AuthChange::GrantRole { user: user("a"), role: role.clone() }),
            );
            let mut own = Vec::<Permission>::new();
            for _ in 0..dice.below(4) {
                let access = dice.pick(&[Access::Read, Access::Write, Access::ReadWrite]).unwrap();
                let permission = Permission { access, keys: range(dice) };
                own.retain(|it| it.keys != permission.keys);
                own.push(permission.clone());
                accept(
                    &mut state,
                    1,
                    by(None, AuthChange::GrantPermission { role: role.clone(), permission }),
                );
            }
            granted.extend(own);
        }
        let (lease, leased) = (LeaseId(1), [(); 3].map(|()| dice.pick(&keys).unwrap()));
        accept(&mut state, 1, Command::Keys(KeysCommand::Grant { lease, ttl_s: 9 }));
        for key in &leased {
            accept(
                &mut state,
                1,
                Command::Keys(KeysCommand::Transact(put(key, PutLease::With(lease)))),
            );
        }
        let expected = |some: &[Vec<u8>]| {
            [Access::Write, Access::Read].map(|other| {
                some.iter()
                    .all(|key| granted.iter().any(|it| it.access != other && it.keys.contains(key)))
            })
        };
        let rights = state.rights(&caller("a")).unwrap();
        assert_eq!([rights.may_read_lease(lease), rights.may_use_lease(lease)], expected(&leased));
        for asked in (0..30).map(|_| range(dice)) {
            let inside = Vec::from_iter(keys.iter().filter(|key| asked.contains(key)).cloned());
            let delete = Transaction::only(Operation::Delete { keys: asked.clone() });
            let found = [rights.may_read(&asked), rights.may_transact(&delete, &[])];
            assert_eq!(found, expected(&inside), "seed {seed}: {asked} in {granted:?}");
            verdicts[usize::from(found[0])] += 1;
        }
    }
    assert!(verdicts.iter().all(|count| *count > 2_000), "{verdicts:?}");
}

#[test]
fn a_write_that_was_let_in_before_a_revocation_is_refused_by_apply() {
    let write = |user| {
        checked(
            Principal { user, login: Login::IfEnabled },
            KeysCommand::Transact(put(b"a/1", PutLease::None)),
        )
    };
    let (denied, revoked) = (AuthRejection::Denied, AuthRejection::Revoked);
    let root = Principal { login: Login::IfEnabled, ..caller("root") };
    for (change, expected) in [
        (AuthChange::RevokePermission { role: role("r"), keys: folder("a/").keys }, &denied),
        (AuthChange::RevokeRole { user: user("a"), role: role("r") }, &denied),
        (AuthChange::DeleteRole { role: role("r") }, &denied),
        (AuthChange::SetPassword { user: user("a"), password: hash() }, &revoked),
        (AuthChange::DeleteUser { user: user("a") }, &revoked),
        (AuthChange::Disable, &revoked),
    ] {
        let (mut state, own) = (group(), write(Some((user("a"), TokenHash::of("t").shown()))));
        let login = login(&state);
        accept(&mut state, 1, login.clone());
        assert_eq!(refusal(&mut state, own.clone()), None);
        assert_eq!(
            refusal(&mut state, by(Some(caller("a")), change.clone())).as_ref(),
            Some(&denied)
        );
        accept(&mut state, 1, by(Some(root.clone()), change));
        apply(&mut state, 1, by(None, AuthChange::Enable));
        // Nor does a login that was under way bring the token back.
        apply(&mut state, 1, login);
        assert_eq!(refusal(&mut state, own).as_ref(), Some(expected));
        assert_eq!(refusal(&mut state, write(None)), Some(AuthRejection::Anonymous));
        assert_eq!(state.digest(), state.recompute_digest());
    }
}

#[test]
fn an_import_changes_no_user_and_gives_nobody_a_range_that_etcd_did_not() {
    let (mut state, before) = (group(), group());
    let last =
        import("r").into_iter().map(|step| refusal(&mut state, step)).collect::<Vec<_>>().pop();
    assert_eq!(last, Some(Some(AuthRejection::RoleDiffers(role("r")))));
    assert!(state.keys().is_importing() && state.auth() == before.auth());
    accept(&mut state, 1, import("administer").pop().unwrap());
    assert_eq!(state.user(&user("a")), before.user(&user("a")));
    assert_eq!(state.auth().status(), AuthStatus { is_enabled: true, revision: 40 });
    for (name, expected) in [("a", [true, false]), ("b", [false, true])] {
        let rights = state.rights(&caller(name)).unwrap();
        let found = ["a/", "b/"].map(|prefix| rights.may_read(&folder(prefix).keys));
        assert_eq!((rights.role, found), (UserRole::Keys, expected));
    }
}

#[test]
fn roles_wait_for_their_level_keep_their_bytes_and_come_back_from_a_snapshot() {
    let changes = [
        AuthChange::SetPassword { user: user("b"), password: hash() },
        AuthChange::RevokePermission { role: role("s"), keys: folder("b/").keys },
        AuthChange::RevokeRole { user: user("b"), role: role("s") },
        AuthChange::DeleteRole { role: role("s") },
        AuthChange::DeleteUser { user: user("b") },
        AuthChange::Disable,
    ];
    let mut commands = [set_up(8), import("s"), vec![login(&group())]].concat();
    commands.push(checked(caller("a"), KeysCommand::Transact(put(b"a/1", PutLease::None))));
    commands.extend(changes.map(|change| by(Some(caller("root")), change)));
    let older = commands.iter().filter(|it| it.needs_level().1 < 8);
    assert_eq!(older.count(), 5, "the level itself, and the import before its opening");
    let (mut state, mut events) = (State::new(0), Vec::new());
    for command in commands.clone() {
        let Outcome::Accepted(receipt) = apply(&mut state, 1, command) else { panic!("refused") };
        events.extend(
            receipt.record.events.iter().filter(|it| it.kind().starts_with("Auth")).cloned(),
        );
    }
    assert!(events.iter().all(|event| !format!("{event} {event:?}").contains("bcrypted")));
    let fresh = [codec::encode_batch(&Vec::from_iter(commands.into_iter().map(request)))];
    assert_eq!(golden("commands-auth", &fresh), fresh);
    keeps_its_bytes("record-auth", events);
    assert_eq!(keeps_the_snapshot("snapshot-auth", || state.clone()).auth(), state.auth());
}

#[test]
fn a_delete_beyond_the_free_memory_names_a_key_only_to_who_may_delete_it() {
    let mut state = group();
    for key in (0..100).flat_map(|number| ["a", "b"].map(|it| format!("{it}/{number:02}"))) {
        let put = KeysCommand::Transact(put(key.as_bytes(), PutLease::None));
        accept(&mut state, 1, checked(caller("root"), put));
    }
    let judge = |keys, free| {
        let delete = KeysCommand::Transact(Transaction::only(Operation::Delete { keys }));
        state.check_deletes(&checked(caller("a"), delete), free)
    };
    let [own, foreign] = [b"a/", b"b/"].map(|prefix| KeyRange::prefix(prefix));
    assert_eq!((judge(own.clone(), 100_000), judge(foreign, 10_000)), (Ok(()), Ok(())));
    let Err(KeysRejection::DeleteTooLarge { fitting: 1.., end }) = judge(own.clone(), 10_000)
    else {
        panic!("a hundred keys take more")
    };
    assert_eq!(judge(KeyRange { end, ..own }, 8_000), Ok(()), "with less memory by then");
}
