//! A command line that a shell splits into exactly the words that it was built from.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt::{self, Write};

/// A command, or a part of one such as some flags. It is displayed in backquotes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Command(Vec<Token>);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Token {
    /// From our source, so it may be a flag or a pipe.
    Constant(&'static str),
    /// A program must not take it for a flag, unless the flag's name is ours.
    Value { bytes: Vec<u8>, is_flag: bool },
}

/// A name that need not be text, such as a key.
#[derive(Debug, Clone, Copy)]
pub struct Bytes<'a>(pub &'a [u8]);

/// What fills a `{}` of [`command!`].
#[derive(Debug)]
pub enum Word {
    Bytes(Vec<u8>),
    /// They stand in place of the whole word.
    Words(Command),
}

/// A command from a line with single blanks, in which each `{}` is a word or a part of one. It
/// takes whatever can be displayed, [`Bytes`], and the words of another [`Command`], in brackets:
/// `command!("quorate undo --prefix={} {}", [Bytes(prefix)], [flags])`.
#[macro_export]
macro_rules! command {
    (@word [$words:expr]) => { $crate::Word::from($words) };
    (@word $value:expr) => { $crate::Word::Bytes($crate::format!("{}", $value).into_bytes()) };
    ($line:literal $(, $($rest:tt)*)?) => { $crate::command!(@all $line; []; $($($rest)*)?) };
    (@all $line:literal; [$($done:expr),*]; ) => { $crate::Command::filled($line, [$($done),*]) };
    (@all $line:literal; [$($done:expr),*]; [$words:expr] $(, $($rest:tt)*)?) => {
        $crate::command!(@all $line; [$($done,)* $crate::command!(@word [$words])]; $($($rest)*)?)
    };
    (@all $line:literal; [$($done:expr),*]; $value:expr $(, $($rest:tt)*)?) => {
        $crate::command!(@all $line; [$($done,)* $crate::command!(@word $value)]; $($($rest)*)?)
    };
}

impl Command {
    /// A line without values.
    #[must_use]
    pub fn constant(line: &'static str) -> Self {
        Self(line.split_whitespace().map(Token::Constant).collect())
    }

    /// As somebody has typed them, flags and all.
    #[must_use]
    pub fn typed(words: impl Iterator<Item = Vec<u8>>) -> Self {
        Self(words.map(|bytes| Token::Value { bytes, is_flag: true }).collect())
    }

    #[doc(hidden)]
    #[must_use]
    pub fn filled<const N: usize>(line: &'static str, values: [Word; N]) -> Self {
        assert!(line.matches("{}").count() == N, "`{line}` has another number of values");
        let mut values = values.into_iter();
        let mut tokens = Vec::new();
        for word in line.split_whitespace() {
            let Some((start, rest)) = word.split_once("{}") else {
                tokens.push(Token::Constant(word));
                continue;
            };
            let mut bytes = Some(Vec::from(start));
            for (after, value) in rest.split("{}").zip(&mut values) {
                match value {
                    Word::Bytes(value) => {
                        bytes.get_or_insert_default().extend(value.iter().chain(after.as_bytes()));
                    }
                    Word::Words(words) => {
                        tokens.extend(words.0);
                        bytes = None;
                    }
                }
            }
            tokens
                .extend(bytes.map(|bytes| Token::Value { bytes, is_flag: word.starts_with('-') }));
        }
        Self(tokens)
    }

    /// What to paste into a shell.
    #[must_use]
    pub fn line(&self) -> String {
        let word = |token: &Token| match token {
            Token::Constant(word) => String::from(*word),
            Token::Value { bytes, .. } => quoted(bytes),
        };
        Vec::from_iter(self.arranged().iter().map(word)).join(" ")
    }

    /// The program and its arguments, to be run without a shell. What a list of texts cannot say,
    /// such as a pipe, is handed to one.
    #[must_use]
    pub fn words(&self) -> Vec<String> {
        let word = |token: Token| match token {
            Token::Constant(word) => {
                (!word.contains(['|', '<', '>', '\'', '"'])).then(|| word.into())
            }
            Token::Value { bytes, .. } => String::from_utf8(bytes).ok(),
        };
        let words: Option<Vec<String>> = self.arranged().into_iter().map(word).collect();
        words.unwrap_or_else(|| ["bash".into(), "-c".into(), self.line()].into())
    }

    /// The words that our source has spelled out. No name can pass for one of them.
    pub(crate) fn constants(&self) -> impl Iterator<Item = &'static str> + Clone {
        self.0
            .iter()
            .filter_map(|it| if let Token::Constant(word) = it { Some(*word) } else { None })
    }

    /// So that no value with a leading dash is read as a flag: it is joined to its flag, or goes
    /// behind `--`, and all later flags before that.
    fn arranged(&self) -> Vec<Token> {
        let mut done = Vec::new();
        for part in self.0.split_inclusive(|it| *it == Token::Constant("|")) {
            let mut operands = Vec::new();
            let mut tokens = part.iter().cloned().peekable();
            while let Some(token) = tokens.next() {
                match token {
                    Token::Constant(flag) if token.is_flag() && flag != "--" => {
                        match tokens.next_if(|it| !it.is_flag()) {
                            Some(Token::Value { bytes, .. }) if bytes.starts_with(b"-") => {
                                let bytes = [flag.as_bytes(), b"=", &bytes].concat();
                                done.push(Token::Value { bytes, is_flag: true });
                            }
                            value => done.extend([token].into_iter().chain(value)),
                        }
                    }
                    _ if token.is_flag() || (operands.is_empty() && !token.has_dash()) => {
                        done.push(token);
                    }
                    _ => operands.push(token),
                }
            }
            done.extend((!operands.is_empty()).then_some(Token::Constant("--")));
            done.append(&mut operands);
        }
        done
    }
}

impl Token {
    fn has_dash(&self) -> bool {
        matches!(self, Self::Value { bytes, .. } if bytes.starts_with(b"-"))
    }

    fn is_flag(&self) -> bool {
        match self {
            Self::Constant(word) => word.starts_with('-') && *word != "-",
            Self::Value { is_flag, .. } => *is_flag,
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}`", self.line())
    }
}

impl FromIterator<Self> for Command {
    fn from_iter<T: IntoIterator<Item = Self>>(parts: T) -> Self {
        Self(parts.into_iter().flat_map(|it| it.0).collect())
    }
}

impl From<Bytes<'_>> for Word {
    fn from(Bytes(bytes): Bytes<'_>) -> Self {
        Self::Bytes(bytes.into())
    }
}

impl From<&Command> for Word {
    fn from(words: &Command) -> Self {
        Self::Words(words.clone())
    }
}

impl From<Command> for Word {
    fn from(words: Command) -> Self {
        Self::Words(words)
    }
}

impl From<Option<Command>> for Word {
    fn from(words: Option<Command>) -> Self {
        Self::Words(words.unwrap_or_default())
    }
}

/// As one word of a shell. What a terminal would change or obey is escaped, and so is a backquote,
/// which ends a command in a text.
#[must_use]
pub fn quoted(word: impl AsRef<[u8]>) -> String {
    let bytes = word.as_ref();
    let is_plain = |it: char| it.is_alphanumeric() || "/._-:=,".contains(it);
    let is_visible = |it: char| it.is_alphanumeric() || it == ' ' || it.is_ascii_graphic();
    match str::from_utf8(bytes) {
        Ok(text) if text.chars().all(is_plain) && !text.is_empty() && !text.starts_with('=') => {
            text.to_string()
        }
        Ok(text) if text.chars().all(is_visible) && !text.contains('`') => {
            format!("'{}'", text.replace('\'', r"'\''"))
        }
        Ok(_) | Err(_) => {
            let mut text = String::from("$'");
            for byte in bytes {
                let _never_fails = match char::from(*byte) {
                    plain if plain.is_ascii() && is_plain(plain) => text.write_char(plain),
                    _ => write!(text, "\\{byte:03o}"),
                };
            }
            text + "'"
        }
    }
}
