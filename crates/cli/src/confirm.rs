//! The question before a change that loses something.

use std::io::{IsTerminal as _, stderr, stdin};

use console::{Code, Failure, Output};

/// Whether somebody is there to answer.
pub(crate) fn can_ask() -> bool {
    stdin().is_terminal() && stderr().is_terminal()
}

/// Fails unless the person at the terminal agrees.
pub(crate) fn ask(output: &Output) -> Result<(), Failure> {
    output.note("continue? [y/N]");
    let answer = stdin().lines().next().and_then(Result::ok).unwrap_or_default();
    match answer.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::new(Code::Conflict, "nothing was changed")),
    }
}

/// Shows what is at stake, and goes on only with `--yes` or an answer on a terminal.
pub(crate) fn require(stake: &str, has_yes: bool, output: &Output) -> Result<(), Failure> {
    if !has_yes && !can_ask() {
        let reason = format!("{stake}. Nothing was changed; add --yes to go on");
        return Err(Failure::new(Code::Conflict, reason));
    }
    output.note(stake);
    if has_yes { Ok(()) } else { ask(output) }
}
