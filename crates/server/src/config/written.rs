//! A configuration as people write it: the encoding of the file, and blanks, letter case and units
//! in values. Whether a value is allowed is for `keys`. Called by `layers`.

use std::io;
use std::path::Path;
use std::sync::OnceLock;

use super::error::ConfigError;
use super::keys::{Key, Kind};

const FILE_BYTES_MAX: u64 = 16 << 20;

/// Reads a TOML file, or standard input for `-`.
pub(super) fn table(path: &Path) -> Result<toml::Table, ConfigError> {
    let text = text(path).map_err(|source| ConfigError::Read { path: path.to_owned(), source })?;
    text.parse().map_err(|error: toml::de::Error| {
        let span = error.span().unwrap_or_default();
        let line = text.bytes().take(span.start).filter(|byte| *byte == b'\n').count() + 1;
        let written = text.lines().nth(line - 1).unwrap_or_default();
        let message = if text.get(span).is_some_and(|found| found.eq_ignore_ascii_case("null")) {
            "there is no null; leave the key out".to_owned()
        } else if ["//", "/*", ";"].iter().any(|mark| written.trim_start().starts_with(mark)) {
            "comments begin with #".to_owned()
        } else {
            // A curly quote or a no-break space looks right in an editor.
            let odd = written.chars().find(|char| !char.is_ascii() && !char.is_alphabetic());
            let odd = odd.map(|odd| format!("; the line has {}", named(odd))).unwrap_or_default();
            error.message().replace('\n', " ") + &odd
        };
        ConfigError::Syntax { path: path.to_owned(), line, message }
    })
}

fn named(odd: char) -> String {
    let code = u32::from(odd);
    match odd {
        _ if input::is_odd_space(odd) => format!("a no-break or typographic space (U+{code:04X})"),
        _ => format!("{odd:?}"),
    }
}

/// The value in the one form that its key knows.
pub(super) fn value(key: &Key, given: &str) -> String {
    let trimmed = input::trim(given);
    match key.kind {
        // A member whose data lie under a name with a blank must not start without them.
        Kind::Path if trimmed != given && Path::new(given).exists() => given.to_owned(),
        Kind::Switch | Kind::Choice(_) => trimmed.to_ascii_lowercase(),
        Kind::Number { .. } => input::in_unit_of(key.name, trimmed)
            .map_or_else(|| trimmed.to_owned(), |number| number.to_string()),
        _ => trimmed.to_owned(),
    }
}

fn text(path: &Path) -> io::Result<String> {
    // Standard input is empty the second time, which would put every key back to its default.
    static STDIN: OnceLock<Vec<u8>> = OnceLock::new();
    let read = || input::file::read(path, FILE_BYTES_MAX);
    let bytes = match (input::file::is_stdin(path), STDIN.get()) {
        (false, _) => read()?,
        (true, Some(kept)) => kept.clone(),
        (true, None) => read().map(|bytes| STDIN.get_or_init(|| bytes).clone())?,
    };
    input::file::text(&bytes)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_space_that_is_none_is_named_wherever_it_stands() {
        for line in ["member\u{a0}= 1", "member =\u{202f}1", "member = 1\u{a0}"] {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, line).unwrap();
            let said = super::table(file.path()).unwrap_err().to_string();
            assert!(said.contains("a no-break or typographic space (U+"), "{said}");
        }
    }
}
