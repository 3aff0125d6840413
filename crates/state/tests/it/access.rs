//! Users: their rules, and the bytes in which they are stored.

use super::build::{accept, apply, at_level, request, text};
use super::golden::{golden, in_order, keeps_its_bytes, keeps_the_snapshot};
use state::access::{AccessCommand, Attempts, Credential, TokenHash, UserRole};
use state::command::Command;
use state::ids::UserName;
use state::outcome::Outcome;
use state::{State, codec, level};

fn name(text: &str) -> UserName {
    UserName::new(text).unwrap()
}

fn commands() -> [Command; 6] {
    let token = TokenHash::of("secret");
    let add =
        |user, role, credential| AccessCommand::AddUser { name: name(user), role, credential };
    let (call, from, refusal) = (text("Put"), text("10.0.0.1"), Some(text("no token")));
    let role = Some(UserRole::Administer);
    [
        add("a", UserRole::Read, Credential::Token(token)),
        add("b", UserRole::Worker, Credential::Password { token, salt: [7; 16], rounds: 300 }),
        add("c", UserRole::Operate, Credential::Certificate),
        AccessCommand::UpdateUser { name: name("a"), role, credential: None },
        AccessCommand::RemoveUser { name: name("c") },
        AccessCommand::RecordAttempts(Attempts { call, from, refusal, count: 2 }),
    ]
    .map(Command::Access)
}

#[test]
fn users_keep_their_bytes_and_come_back_from_a_snapshot() {
    let (mut state, mut events) = (State::new(0), Vec::new());
    accept(&mut state, 1, Command::SetLevel { level: 6 });
    for command in commands() {
        let Outcome::Accepted(receipt) = apply(&mut state, 2, command) else { panic!("refused") };
        events.extend(receipt.record.events.clone());
    }
    assert_eq!(state.digest(), state.recompute_digest());
    let fresh = [codec::encode_batch(&commands().map(request))];
    assert_eq!(golden("commands-users", &fresh), fresh);
    keeps_its_bytes("record-users", events);
    let restored = keeps_the_snapshot("snapshot-users", || state.clone());
    let users: Vec<_> = restored.users().map(|(_, user)| user.to_string()).collect();
    assert_eq!(users, ["role administer with a token", "role worker with a password"]);
}

#[test]
fn a_user_is_neither_replaced_nor_made_by_accident() {
    let mut state = at_level(0, 5);
    let mut outcome = |command: &Command| match apply(&mut state, 1, command.clone()) {
        Outcome::Accepted(_) => "accepted",
        Outcome::NoChange(_) => "unchanged",
        Outcome::Rejected(rejection) => rejection.reason(),
    };
    let [add, _, _, update, remove, _] = &commands();
    assert_eq!(outcome(add), "LEVEL_TOO_LOW");
    outcome(&Command::SetLevel { level: level::KNOWN });
    assert_eq!(
        [update, remove, add, add, update, update].map(outcome),
        ["UNKNOWN_USER", "UNKNOWN_USER", "accepted", "USER_EXISTS", "accepted", "unchanged"]
    );
}

#[test]
fn the_roles_below_read_keep_their_places_and_wait_for_their_levels() {
    use UserRole::{Administer, Keys, Metrics, Operate, Read, Route, Worker};
    in_order(&[Read, Worker, Operate, Administer, Metrics, Keys, Route]);
    assert!([Keys, Metrics, Route, Read].is_sorted_by(|one, next| one < next));
    for (role, level) in [(Metrics, 8), (Route, 10)] {
        for command in [
            AccessCommand::AddUser { name: name("m"), role, credential: Credential::Certificate },
            AccessCommand::UpdateUser { name: name("a"), role: Some(role), credential: None },
        ] {
            let (mut state, command) = (State::new(0), Command::Access(command));
            accept(&mut state, 1, Command::SetLevel { level: level - 1 });
            accept(&mut state, 1, commands()[0].clone());
            assert!(state.admits(&command).is_err());
            assert!(matches!(apply(&mut state, 1, command.clone()), Outcome::Rejected(_)));
            accept(&mut state, 1, Command::SetLevel { level });
            accept(&mut state, 1, command);
        }
    }
}
