//! How a command deals with what is around it: a reader of its lines that hangs, and a member with
//! which it shares its memory.

use console::stream::{Losses, STDERR, STDOUT};

use crate::args::Command;
use crate::last_line;

pub(crate) fn prepare(command: &Command) {
    match command {
        Command::Serve(_) | Command::Standalone(_) => detach(Losses {
            count: server::dropped_lines::count,
            report: |lines| tracing::warn!(lines, "log lines were dropped: nobody took them"),
        }),
        Command::Worker(_) => {
            STDOUT.detach(Losses::default());
            detach(Losses::default());
        }
        // These start members, which would inherit a guest's place before the OOM killer.
        Command::Dev(_) | Command::Bench(_) => detach(Losses::default()),
        // A note must not prolong the freeze of an etcd, or a rolling restart.
        Command::Etcd(_) | Command::Kubernetes(_) => {
            detach(Losses::default());
            memory::guest::enter(give_up);
        }
        _ => memory::guest::enter(give_up),
    }
}

/// Before the process ends.
pub(crate) fn flush() {
    STDOUT.flush();
    STDERR.flush();
}

fn detach(losses: Losses) {
    STDERR.detach(losses);
    last_line::tell_panics();
}

#[expect(clippy::exit, reason = "the work that fills the memory is on other threads")]
fn give_up(reason: &str) {
    // If this line hangs, the kernel still takes this process first.
    last_line::write(reason);
    std::process::exit(1);
}
