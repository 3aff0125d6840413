//! Files, names and numbers as people write them, brought into one form for server and commands.
//! Never for apply: members of different versions have different tables of Unicode.

mod directory;
mod duration;
pub mod file;
mod moment;
pub mod moments;
mod printed_time;

use std::borrow::Cow;
use std::time::Duration;

use bytesize::ByteSize;
use unicode_normalization::UnicodeNormalization;

pub use self::directory::directory;
pub use self::duration::duration;
pub use self::moment::{Moment, REVISION_COUNT_BITS, revision};

/// As good as for ever, and still safe to add to a clock.
pub const DURATION_MAX: Duration = Duration::from_secs(1_000_000 * 31_557_600);

/// Takes off blanks, also the invisible ones that come with text copied from a page.
pub fn trim(text: &str) -> &str {
    text.trim_matches(|char: char| char.is_whitespace() || matches!(char, '\u{200b}' | '\u{feff}'))
}

/// Escapes what is invisible, or would reorder or break the line in which a name is printed. The
/// escapes are those of JSON, so a line of JSON keeps its meaning.
pub fn visible(text: &str) -> Cow<'_, str> {
    let misleads = |char| {
        matches!(char, '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{feff}')
            || matches!(char, '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}')
    };
    if text.is_ascii() || !text.contains(misleads) {
        return text.into();
    }
    let shown =
        |char| if misleads(char) { format!("\\u{:04x}", u32::from(char)) } else { char.into() };
    text.chars().map(shown).collect()
}

/// Whether it looks like a plain space, as those do that come with text copied from a page.
pub fn is_odd_space(char: char) -> bool {
    matches!(char, '\u{a0}' | '\u{2000}'..='\u{200a}' | '\u{202f}' | '\u{205f}')
}

/// The name that is meant, if it is not the given one: trimmed, with plain spaces, and with
/// composed accents (NFC). A name that `is_stored` exactly as given always means itself.
pub fn respelt(given: &str, is_stored: impl FnOnce() -> bool) -> Option<String> {
    let trimmed = trim(given);
    if trimmed.len() == given.len() && given.is_ascii() {
        return None;
    }
    let clean: String = trimmed.nfc().map(|it| if is_odd_space(it) { ' ' } else { it }).collect();
    (clean != given && !is_stored()).then_some(clean)
}

/// A value with a unit, in the unit that `key` ends with: `5m` for `ttl_ms` is 300000.
/// None: it has no unit, or not one that fits.
pub fn in_unit_of(key: &str, value: &str) -> Option<u64> {
    // Without a unit, 1.000 is one to some people and a thousand to others.
    if value.ends_with(|char: char| char.is_ascii_digit()) {
        return None;
    }
    let whole = |unit: Duration| {
        // No key lasts for months, so `5M` is five minutes.
        let (span, unit) = (duration(&value.to_lowercase())?.as_nanos(), unit.as_nanos());
        (span / unit).try_into().ok().filter(|_| span.is_multiple_of(unit))
    };
    match key.trim_end_matches("_per_second").rsplit(['_', '.']).next()? {
        "ms" => whole(Duration::from_millis(1)),
        "hours" => whole(Duration::from_secs(3_600)),
        "bytes" => value.parse::<ByteSize>().ok().map(|size| size.as_u64()),
        "percent" | "percentage" => value.strip_suffix('%')?.trim_end().parse().ok(),
        _ => None,
    }
}
