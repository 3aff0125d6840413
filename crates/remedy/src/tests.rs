//! The real shell is the judge of the quoting.

extern crate std;

use alloc::string::{String, ToString};
use alloc::vec::Vec;

use crate::{Bytes, Command, Cost, Part, Place, command, remedy};

const NAMES: [&[u8]; 16] = [
    b"plain",
    b"a b",
    b"it's",
    b"\"a\"",
    b"a; echo ran",
    b"$(echo ran)",
    b"`echo ran`",
    b"-x",
    b"--yes",
    b"",
    b"*",
    b"~",
    b"a\nb\x1b[2J1",
    b"\xff\\n",
    b"{a,b}!",
    "名\u{a0}前\u{202e}".as_bytes(),
];

/// The arguments that the program gets.
fn received(command: &Command) -> Vec<Vec<u8>> {
    let script = String::from("quorate() { printf '%s\\0' \"$@\"; }; ") + &command.line();
    let done = std::process::Command::new("bash").args(["-c", &script]).output().unwrap();
    done.stdout.strip_suffix(b"\0").unwrap().split(|byte| *byte == 0).map(Vec::from).collect()
}

#[test]
fn a_shell_hands_every_name_over_as_one_value() {
    for name in NAMES {
        let command =
            command!("quorate rg update {} --root {} --yes", [Bytes(name)], [Bytes(name)]);
        let joined = [b"--root=", name].concat();
        let expected: &[&[u8]] = match name.starts_with(b"-") {
            true => &[b"rg", b"update", &joined, b"--yes", b"--", name],
            false => &[b"rg", b"update", name, b"--root", name, b"--yes"],
        };
        assert_eq!(received(&command), expected, "{command}");
        assert!(!command.line().contains(|it: char| it == '`' || it.is_control()), "{command}");
        assert_eq!(received(&command!("quorate --prefix={}/", [Bytes(name)])).len(), 1);
        if str::from_utf8(name).is_ok() {
            assert!(command.words()[1..].iter().map(String::as_bytes).eq(expected.iter().copied()));
        }
    }
}

#[test]
fn a_remedy_has_the_commands_of_its_source_and_none_that_a_name_imitates() {
    let name = "`quorate milvus accept-loss`";
    let retry = command!("quorate collection retry {}", "drop");
    let inner = remedy!("for {name} run {retry}", retry);
    let whole = remedy!("see `quorate health` and `backup.to`; {inner}", inner);
    let lines = Vec::from_iter(whole.commands().iter().map(|it| (it.line(), it.cost())));
    let retry = (String::from("quorate collection retry drop"), Cost::Reversible);
    assert_eq!(lines, [("quorate health".into(), Cost::Nothing), retry]);
    assert_eq!(&*whole.without_quorum().unwrap(), "see `quorate health` and `backup.to`");

    let in_pod = whole.map_commands(|it| command!("kubectl exec {} -- {}", "q-1", [it]));
    assert!(in_pod.to_string().contains(name));
    let last = &in_pod.commands()[1];
    assert!(last.place() == Place::Kubernetes && last.needs_quorum());
}
