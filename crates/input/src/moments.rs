//! Times of day as people read them.

use std::ops::Range;

use jiff::Timestamp;

/// The years 2001 to 2286; other numbers of milliseconds are durations.
const MOMENTS_MS: Range<u64> = 1_000_000_000_000..10_000_000_000_000;

/// Milliseconds since 1970 as RFC 3339; empty for 0.
#[must_use]
pub fn time(ms: u64) -> String {
    if ms == 0 {
        return String::new();
    }
    let timestamp = i64::try_from(ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
    timestamp.map_or_else(|| format!("{ms} ms"), |timestamp| format!("{timestamp:.3}"))
}

/// The milliseconds of a value that is a time and nothing else: `1700000000000 ms`.
#[must_use]
pub fn parse(value: &str) -> Option<u64> {
    value.strip_suffix("ms")?.trim_end().parse().ok().filter(|ms| MOMENTS_MS.contains(ms))
}

/// A field of a decoded key for people: as it is, unless all of it is a time.
#[must_use]
pub fn field(value: &str) -> String {
    parse(value).map_or_else(|| value.to_owned(), time)
}
