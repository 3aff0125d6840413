//! Advice as a value. People paste what we print, and names in it are their clients' choice. So a
//! command is built from words by [`command!`], never by `format!`, and a [`Remedy`] knows the
//! commands in its text. Pure, so that the planner can give advice too.
#![no_std]

extern crate alloc;

mod command;
mod effect;
mod problem;
#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::{fmt, ops};

pub use command::{Bytes, Command, Word, quoted};
pub use effect::{Cost, Place};
pub use problem::{Code, Problem};

/// What mends something, in words and with the commands among them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Remedy {
    text: String,
    /// In the order of the text.
    commands: Vec<Command>,
}

/// What [`remedy!`] takes as a named argument.
pub trait Part: fmt::Display {
    fn commands(&self) -> &[Command] {
        &[]
    }
}

/// As `format!`. Commands and other remedies are given by name: `remedy!("run {undo}", undo)`.
#[macro_export]
macro_rules! remedy {
    ($text:literal $(, $name:ident $(= $value:expr)?)* $(,)?) => {{
        $($(let $name = $value;)?)*
        let text = $crate::format!($text $(, $name = $name)*);
        $crate::Remedy::new(text, $text, &[$($crate::Part::commands(&$name)),*])
    }};
}

impl Remedy {
    /// `literal`: the source text, whose constant commands count too.
    #[doc(hidden)]
    #[must_use]
    pub fn new(text: String, literal: &'static str, parts: &[&[Command]]) -> Self {
        let quotes = literal.split('`').skip(1).step_by(2);
        let constant = quotes.filter(|it| effect::is_command(it)).map(Command::constant);
        let mut commands = Vec::new();
        for command in constant.chain(parts.concat()) {
            if !commands.contains(&command) && text.contains(&command.to_string()) {
                commands.push(command);
            }
        }
        commands.sort_by_key(|it| text.find(&it.to_string()));
        Self { text, commands }
    }

    /// One after the other.
    #[must_use]
    pub fn join(all: impl IntoIterator<Item = Self>, between: &str) -> Self {
        let joined =
            all.into_iter().reduce(|first, next| remedy!("{first}{between}{next}", first, next));
        joined.unwrap_or_default()
    }

    /// With another command in place of each.
    #[must_use]
    pub fn map_commands(mut self, change: impl Fn(&Command) -> Command) -> Self {
        for command in &mut self.commands {
            let changed = change(command);
            self.text = self.text.replace(&command.to_string(), &changed.to_string());
            *command = changed;
        }
        self
    }

    /// The clauses before the first one that needs a quorum. None: no clause needs one.
    #[must_use]
    pub fn without_quorum(&self) -> Option<Self> {
        let first = self.commands.iter().find(|it| it.needs_quorum())?;
        let (before, _) = self.text.split_once(&first.to_string())?;
        // No command has a backquote of its own, so every second one ends a command.
        let is_between_commands = |text: &&str| text.matches('`').count().is_multiple_of(2);
        let clauses = before.rmatch_indices("; ").filter_map(|(end, _)| before.get(..end));
        let kept = clauses.into_iter().find(is_between_commands).unwrap_or_default();
        Some(Self::new(kept.into(), "", &[&self.commands]))
    }
}

impl From<&'static str> for Remedy {
    fn from(text: &'static str) -> Self {
        Self::new(text.into(), text, &[])
    }
}

impl From<Command> for Remedy {
    fn from(command: Command) -> Self {
        remedy!("{command}", command)
    }
}

impl ops::Deref for Remedy {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Part for Remedy {
    fn commands(&self) -> &[Command] {
        &self.commands
    }
}

impl Part for Command {
    fn commands(&self) -> &[Command] {
        core::slice::from_ref(self)
    }
}

impl<T: Part + ?Sized> Part for &T {
    fn commands(&self) -> &[Command] {
        T::commands(self)
    }
}
