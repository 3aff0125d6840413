//! Names and times as people read them.

/// Milvus allows names of 255 bytes.
const SHOWN_BYTES_MAX: usize = 512;

/// Bytes that a client chose, as one line of bounded text that no terminal obeys.
#[must_use]
pub fn shown(bytes: &[u8]) -> String {
    let (start, rest) = bytes.split_at(bytes.len().min(SHOWN_BYTES_MAX));
    if rest.is_empty() && start.iter().all(u8::is_ascii_graphic) {
        return String::from_utf8_lossy(start).into_owned();
    }
    let mut text = String::with_capacity(start.len());
    for chunk in start.utf8_chunks() {
        for char in chunk.valid().chars() {
            if char.is_control() { text.extend(char.escape_default()) } else { text.push(char) }
        }
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    if rest.is_empty() { text } else { text + "..." }
}

/// The first `most`, and how many more there are.
pub(crate) fn listed(mut names: impl Iterator<Item = String>, most: usize) -> String {
    let first = Vec::from_iter(names.by_ref().take(most)).join(", ");
    match names.count() {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}

pub(crate) fn span(ms: u64) -> String {
    match ms / 1_000 {
        seconds @ 0..120 => format!("{seconds} s"),
        seconds @ 120..7_200 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3_600),
    }
}

/// The count with its noun, which takes an s in the plural.
pub fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
