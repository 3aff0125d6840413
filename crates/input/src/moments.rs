//! The log's times as people read them.

use std::ops::Range;

use jiff::Timestamp;

/// Milliseconds since 1970 as RFC 3339; empty for 0.
#[must_use]
pub fn time(ms: u64) -> String {
    if ms == 0 {
        return String::new();
    }
    let timestamp = i64::try_from(ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
    timestamp.map_or_else(|| format!("{ms} ms"), |timestamp| format!("{timestamp:.3}"))
}

/// The years 2001 to 2286; other numbers of milliseconds are durations.
pub const MOMENTS_MS: Range<u64> = 1_000_000_000_000..10_000_000_000_000;

/// A line of the history with the moments it names as times: `until 1700000000000 ms`.
#[must_use]
pub fn moments(line: &str) -> String {
    // A command in backquotes has to stay as it is.
    let parts = line.split('`').zip([true, false].into_iter().cycle());
    let parts = parts.map(|(part, is_text)| if is_text { in_text(part) } else { part.to_owned() });
    Vec::from_iter(parts).join("`")
}

fn in_text(line: &str) -> String {
    let mut out = String::with_capacity(line.len());
    for piece in line.split_inclusive(" ms") {
        let moment = piece.strip_suffix(" ms").and_then(|piece| {
            let before = piece.trim_end_matches(|char: char| char.is_ascii_digit());
            let ms = piece.strip_prefix(before)?.parse().ok()?;
            MOMENTS_MS.contains(&ms).then(|| format!("{before}{}", time(ms)))
        });
        out.push_str(moment.as_deref().unwrap_or(piece));
    }
    out
}
