//! Durations in the usual spellings: `90s`, `1h30m`, `1.5 hours`, `1 hour and 30 minutes`, and
//! `PT1H30M` of ISO 8601. Used for flags, configuration keys and settings alike.

use std::time::Duration;

/// None: it is no duration, or lacks a unit. A lone `M` is a month, and `m` a minute; other units
/// may have any letter case.
pub fn duration(text: &str) -> Option<Duration> {
    let text = crate::trim(text);
    if text == "0" {
        return Some(Duration::ZERO);
    }
    let Some(iso) = text.strip_prefix(['P', 'p']) else {
        let words = text.split_whitespace().filter(|word| *word != "and").map(|word| match word {
            "a" | "an" => "1",
            _ => word
                .strip_suffix(',')
                .filter(|it| it.ends_with(char::is_alphabetic))
                .unwrap_or(word),
        });
        return sum(&Vec::from_iter(words).join(" "));
    };
    let iso = iso.to_ascii_uppercase();
    match iso.split_once('T') {
        Some((date, time)) => sum(&format!("{date}{}", time.to_ascii_lowercase())),
        None => sum(&iso),
    }
}

/// Term by term: humantime panics if a whole sum is just too large.
fn sum(mut text: &str) -> Option<Duration> {
    let mut total = Duration::ZERO;
    loop {
        let (number, rest) = text.split_at(text.find(char::is_alphabetic)?);
        let (unit, rest) =
            rest.split_at(rest.find(|it: char| !it.is_alphabetic()).unwrap_or(rest.len()));
        let lower = unit.to_lowercase();
        let unit = match lower.as_str() {
            _ if unit == "M" => unit,
            "millisecond" | "milliseconds" | "msecs" => "ms",
            "microsecond" | "microseconds" | "μs" => "us",
            other => other,
        };
        total = total.checked_add(humantime::parse_duration(&format!("{number}{unit}")).ok()?)?;
        if rest.is_empty() {
            return Some(total);
        }
        text = rest;
    }
}
