//! Which groups a leader raises by itself, and which commands it must not propose before.

use state::command::Command;
use state::ids::NodeName;
use state::outcome::Rejection;

use super::samples::{accept, led, register, watch};
use crate::leader::levels::common;

#[test]
fn only_a_group_in_which_nothing_happened_is_new() {
    assert!(led().is_untouched());
    let mut worker = led();
    register(&mut worker, 1, "a");
    assert!(!worker.is_untouched());
    let mut channel = led();
    let name = watch(&mut channel, 1, "c");
    assert!(!channel.is_untouched());
    accept(&mut channel, 2, Command::RemoveChannel { channel: name });
    assert!(!channel.is_untouched(), "the removed channel is remembered");
}

#[test]
fn a_new_group_is_raised_only_to_what_every_member_knows() {
    let newest = state::level::KNOWN;
    let of = |known: [Option<u32>; 3]| common(&(1..).zip(known).collect());
    assert_eq!(of([Some(newest); 3]), newest);
    assert_eq!(of([Some(newest), Some(5), Some(newest)]), 5, "an older program is among them");
    assert_eq!(of([Some(newest), None, Some(newest)]), 5, "one of them may be older");
    assert_eq!(of([Some(newest + 1); 3]), newest, "this program is the older one");
}

#[test]
fn what_older_members_cannot_decode_is_held_back() {
    let mut state = led();
    let name = || NodeName::new("k").unwrap();
    let newer =
        [Command::RegisterCleaner { name: name() }, Command::DeregisterCleaner { name: name() }];
    for command in &newer {
        let refused = state.admits(command).unwrap_err();
        assert!(matches!(refused, Rejection::LevelTooLow { needed: 2, present: 1, .. }));
    }
    assert_eq!(state.admits(&Command::Tick), Ok(()));
    accept(&mut state, 1, Command::SetLevel { level: 2 });
    for command in &newer {
        assert_eq!(state.admits(command), Ok(()));
    }
}
