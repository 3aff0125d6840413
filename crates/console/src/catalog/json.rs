//! JSON as people and other languages write it: comments, trailing commas, `null` for nothing,
//! numbers as text. What the fields mean is in catalog.rs.

use std::fmt;

use serde::de::{Error, Unexpected, Visitor};
use serde::{Deserialize, Deserializer};

use super::CatalogFile;

/// The fields of a file, or the cause and the place of what is wrong with it.
pub(super) fn parse(bytes: &[u8]) -> Result<CatalogFile, String> {
    let written = input::file::text(bytes).map_err(|error| error.to_string())?.into_bytes();
    let mut plain = written.clone();
    let stripped = json_strip_comments::strip_slice(&mut plain);
    // Comments became blanks. With their line ends back, places are those that the editor shows.
    for (byte, _) in plain.iter_mut().zip(&written).filter(|(_, was)| **was == b'\n') {
        *byte = b'\n';
    }
    if stripped.is_err() {
        // It names no place, but it stopped at the last slash that it blanked.
        let slash = written.iter().zip(&plain).rposition(|pair| pair == (&b'/', &b' '));
        let line = plain[..slash.unwrap_or_default()].split(|byte| *byte == b'\n').count();
        return Err(format!("line {line} has a slash that begins no comment"));
    }
    serde_json::from_slice(&plain).map_err(|error| explain(&plain, &error))
}

/// Reads `null` like a field that is left out.
pub(super) fn nullable<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    from: D,
) -> Result<T, D::Error> {
    Option::deserialize(from).map(Option::unwrap_or_default)
}

/// Reads a whole number, with or without quotes.
pub(super) fn number<'de, D: Deserializer<'de>, T: TryFrom<i128>>(from: D) -> Result<T, D::Error> {
    let found = from.deserialize_any(Whole)?;
    T::try_from(found).map_err(|_error| Error::custom(format!("{found} is negative or too large")))
}

/// An optional field. If the file leaves it out or has `null`, it keeps what the group has.
#[derive(Debug, Default)]
pub(super) struct Field<T> {
    pub(super) value: T,
    is_given: bool,
}

impl<T: Clone> Field<T> {
    pub(super) fn keep(&mut self, stored: &T) {
        if !self.is_given {
            self.value.clone_from(stored);
        }
    }
}

impl<T: Default> From<Option<T>> for Field<T> {
    fn from(given: Option<T>) -> Self {
        Self { is_given: given.is_some(), value: given.unwrap_or_default() }
    }
}

impl<'de, T: Deserialize<'de> + Default> Deserialize<'de> for Field<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Option::deserialize(from).map(Self::from)
    }
}

/// Reads a number of replicas, for which 0 means "not set".
pub(super) fn replicas<'de, D: Deserializer<'de>>(from: D) -> Result<Field<u32>, D::Error> {
    #[derive(Deserialize)]
    struct Replicas(#[serde(deserialize_with = "number")] u32);
    Option::deserialize(from).map(|it| it.map(|Replicas(count)| count).into())
}

/// Reads a text as its bytes. A stored schema need not be text.
pub(super) fn bytes<'de, D: Deserializer<'de>>(from: D) -> Result<Field<Vec<u8>>, D::Error> {
    Option::deserialize(from).map(|it| it.map(String::into_bytes).into())
}

fn explain(bytes: &[u8], error: &serde_json::Error) -> String {
    let text = &*String::from_utf8_lossy(bytes);
    let shape = r#"expected {"collections": [...]}"#;
    match text.trim_start().chars().next() {
        None => return format!("it is empty; {shape}"),
        Some('{') => {}
        Some(other) => return format!("it begins with {other:?}; {shape}"),
    }
    // Keeping track of the path slows large files down, so only a second reading does it.
    let mut again = serde_json::Deserializer::from_str(text);
    let path = serde_path_to_error::deserialize::<_, CatalogFile>(&mut again).err();
    let path = path.map(|error| error.path().to_string()).unwrap_or_default();
    let path = path.trim_end_matches(['.', '?']);
    let mut told = if path.is_empty() { error.to_string() } else { format!("{path}: {error}") };
    let line = text.lines().nth(error.line().saturating_sub(1)).unwrap_or_default();
    let found = line.get(error.column().saturating_sub(1)..).and_then(|rest| rest.chars().next());
    if error.is_eof() {
        told.push_str("; the file is cut off, or something is not closed");
    } else if let Some(found) = found.filter(|_| error.is_syntax()) {
        // A curly quote or a no-break space looks right in an editor.
        told.push_str(&format!(", found {found:?}"));
    }
    told
}

struct Whole;

impl Visitor<'_> for Whole {
    type Value = i128;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a whole number in plain digits")
    }

    fn visit_u64<E: Error>(self, found: u64) -> Result<i128, E> {
        Ok(found.into())
    }

    fn visit_i64<E: Error>(self, found: i64) -> Result<i128, E> {
        Ok(found.into())
    }

    /// Even a whole one is refused: 4.49e17 is an id that some program has rounded.
    fn visit_f64<E: Error>(self, found: f64) -> Result<i128, E> {
        Err(E::custom(format!(
            "{found:?} may be rounded; write a whole number below 2^64 without point or exponent"
        )))
    }

    fn visit_str<E: Error>(self, found: &str) -> Result<i128, E> {
        input::trim(found).parse().map_err(|_error| E::invalid_value(Unexpected::Str(found), &self))
    }
}
