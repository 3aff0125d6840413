//! The keys that scroll the live view. The terminal is not put into raw mode, so Ctrl-C stays a
//! signal and works even while the view waits for the group.

use std::io::stdin;
use std::time::Duration;

use ratatui::crossterm::event::{self, Event, KeyCode};
use rustix::process::getpgrp;
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcgetpgrp, tcsetattr};

/// Keys arrive without Enter and without echo while this lives.
pub(super) struct Keyboard {
    before: Termios,
}

impl Keyboard {
    /// None where standard input is not a terminal of ours.
    pub(super) fn take() -> Option<Self> {
        let before = tcgetattr(stdin()).ok().filter(|_| is_ours())?;
        let mut direct = before.clone();
        direct.local_modes -= LocalModes::ICANON | LocalModes::ECHO;
        tcsetattr(stdin(), OptionalActions::Now, &direct).ok()?;
        Some(Self { before })
    }

    /// The next key that was pressed; does not wait.
    pub(super) fn pressed(&self) -> Option<KeyCode> {
        while is_ours() && event::poll(Duration::ZERO).ok()? {
            if let Event::Key(key) = event::read().ok()? {
                return Some(key.code);
            }
        }
        None
    }
}

impl Drop for Keyboard {
    fn drop(&mut self) {
        if is_ours() {
            let _gone = tcsetattr(stdin(), OptionalActions::Flush, &self.before);
        }
    }
}

/// A job in the background is stopped when it touches the terminal.
fn is_ours() -> bool {
    tcgetpgrp(stdin()).is_ok_and(|foreground| foreground == getpgrp())
}
