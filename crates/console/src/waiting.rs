//! No command waits in silence: what is final is told at once, anything else after a second.

use std::io::IsTerminal;
use std::sync::Once;

use client::{Delay, Listener, Operator, Options};

/// For whoever reaches no coordinator.
pub const ADDRESS_HINT: &str =
    "if the coordinators are elsewhere, set QUORATE_COORDINATORS or --coordinators";

/// Says on standard error, once in a process, why a call is not answered.
pub fn aloud(operator: Operator) -> Operator {
    static SAID: Once = Once::new();
    let operator = not_for("CERTIFICATE_REFUSED", not_for("CERTIFICATE_UNTRUSTED", operator));
    operator.on_delay(Listener::new(|delay| SAID.call_once(|| say(&advised(delay)))))
}

/// Takes this refusal for the answer, unless a longer `--timeout` says that the user wants to wait.
pub fn not_for(refusal: &'static str, operator: Operator) -> Operator {
    let wants_to_wait = operator.options().deadline > Options::default().deadline;
    if wants_to_wait { operator } else { operator.giving_up_on(refusal) }
}

/// Says what a command is waiting for.
pub fn say(what: &str) {
    // A spinner may be on this line.
    let clear = if std::io::stderr().is_terminal() { "\r\x1b[K" } else { "" };
    let what = input::visible(what);
    crate::stream::say(&format!("{clear}quorate: still waiting: {what}"));
}

fn advised(delay: &Delay) -> String {
    match delay {
        Delay::Unreachable(_) => format!("{delay}; {ADDRESS_HINT}"),
        _ => delay.to_string(),
    }
}
