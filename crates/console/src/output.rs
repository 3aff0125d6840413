//! The one place that writes to standard output: tables for people, JSON for machines. A reader
//! that went away ends the command quietly. Used by every command.

use comfy_table::{ContentArrangement, Table, presets};
use serde::Serialize;
use serde_json::Value;

use crate::{Failure, Format, Global, stream, text_ids};

const USUAL_COLUMNS: u16 = 120;

/// Where results go.
#[derive(Debug, Clone)]
pub struct Output {
    format: Format,
    text_ids: bool,
}

impl Output {
    pub fn new(global: &Global) -> Self {
        Self { format: global.output, text_ids: global.text_ids }
    }

    pub fn json(&self) -> bool {
        self.format == Format::Json
    }

    /// Writes `value` as JSON, or what `people` makes of it.
    pub fn show<T: Serialize>(
        &self,
        value: &T,
        people: impl FnOnce(&T) -> String,
    ) -> Result<(), Failure> {
        if !self.json() {
            return self.text(&people(value));
        }
        if self.text_ids {
            return self.text(&format!("{:#}", with_text_ids(serde_json::to_value(value))?));
        }
        self.text(&serde_json::to_string_pretty(value).map_err(unwritable)?)
    }

    /// Writes one element of a stream: a line of JSON, or what `people` makes of it.
    pub fn element<T: Serialize>(
        &self,
        value: &T,
        people: impl FnOnce(&T) -> String,
    ) -> Result<(), Failure> {
        if !self.json() {
            return self.text(&people(value));
        }
        self.json_line(&serde_json::to_string(value).map_err(unwritable)?)
    }

    /// Writes a line that is JSON already.
    pub fn json_line(&self, line: &str) -> Result<(), Failure> {
        if self.text_ids {
            return self.text(&with_text_ids(serde_json::from_str(line))?.to_string());
        }
        self.text(line)
    }

    /// Writes `text` and ends the line.
    pub fn text(&self, text: &str) -> Result<(), Failure> {
        let mut bytes = Vec::with_capacity(text.len() + 1);
        bytes.extend_from_slice(input::visible(text).as_bytes());
        if !text.ends_with('\n') {
            bytes.push(b'\n');
        }
        self.bytes(&bytes)
    }

    /// Says something beside the answer, to people: on standard error, so that programs that read
    /// the answer find in it what they expect.
    pub fn note(&self, text: &str) {
        stream::say(&format!("quorate: {}", input::visible(text)));
    }

    /// Writes `bytes` as they are.
    pub fn bytes(&self, bytes: &[u8]) -> Result<(), Failure> {
        stream::STDOUT.write(bytes).map_err(|error| match error.kind() {
            std::io::ErrorKind::BrokenPipe => Failure::Unread,
            _ => Failure::failed(format!("cannot write to standard output: {error}")),
        })
    }
}

/// A table in the house style.
pub fn table<const N: usize>(header: [&str; N]) -> Table {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Dynamic);
    // A terminal that was given no size, as in some containers.
    if table.width() == Some(0) {
        table.set_width(USUAL_COLUMNS);
    }
    table.set_header(header.map(str::to_uppercase));
    table
}

/// A table of the rows that `-o json` shows: each column has a heading and the name of its field.
pub fn columns<const N: usize>(rows: &[Value], columns: [(&str, &str); N]) -> String {
    let cell = |value: &Value| match value {
        Value::Null => String::new(),
        Value::Bool(value) => if *value { "yes" } else { "no" }.to_owned(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    let mut table = table(columns.map(|(heading, _)| heading));
    for row in rows {
        table.add_row(columns.map(|(_, field)| cell(&row[field])));
    }
    table.to_string()
}

/// Names and values, one pair a line.
pub fn pairs<const N: usize>(pairs: [(&str, String); N]) -> String {
    let width = pairs.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    let lines = pairs
        .into_iter()
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| format!("{name:width$}  {value}"));
    lines.collect::<Vec<_>>().join("\n")
}

/// Writes text before there is an `Output`.
pub fn plain(text: &str) -> Result<(), Failure> {
    Output { format: Format::Table, text_ids: false }.text(text)
}

fn with_text_ids(value: serde_json::Result<Value>) -> Result<Value, Failure> {
    let mut value = value.map_err(unwritable)?;
    text_ids::quote(&mut value);
    Ok(value)
}

fn unwritable(error: serde_json::Error) -> Failure {
    Failure::failed(format!("cannot write the answer: {error}"))
}
