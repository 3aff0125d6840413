//! Times as logs and tools print them, for `moment`. Nothing is guessed: a time needs its zone, and
//! a date that may have either the day or the month first is refused.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;

/// Without weekday, zone and time of day, and with blanks for all separators.
const DATES: [&str; 5] = ["%Y %m %d", "%d %b %Y", "%b %d %Y", "%d %B %Y", "%B %d %Y"];
const CLOCKS: [&str; 4] = ["%H:%M:%S%.f", "%H:%M", "%I:%M:%S%.f %p", "%I:%M %p"];
const WEEKDAYS: [&str; 7] =
    ["MONDAY", "TUESDAY", "WEDNESDAY", "THURSDAY", "FRIDAY", "SATURDAY", "SUNDAY"];
/// `01/02/03` must not be a day of the year 1.
const YEAR_MIN: i16 = 1970;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unread {
    NoTime,
    NoZone,
}

/// The words of a time, sorted by what they say.
#[derive(Default)]
struct Parts<'a> {
    date: Vec<&'a str>,
    clock: Vec<&'a str>,
    offsets: Vec<Offset>,
}

pub(crate) fn parse(text: &str) -> Result<Timestamp, Unread> {
    if let Ok(time) = text.parse() {
        return Ok(time);
    }
    if let Some(seconds) = text.strip_prefix('@') {
        let is_number = seconds.bytes().all(|it| it.is_ascii_digit() || it == b'.');
        let since = crate::duration(&format!("{seconds}s")).filter(|_| is_number);
        let ms = since.and_then(|since| since.as_millis().try_into().ok());
        return ms.and_then(|ms| Timestamp::from_millisecond(ms).ok()).ok_or(Unread::NoTime);
    }
    let text = text.trim_matches(['[', ']', '"', '\'']).to_ascii_uppercase();
    // JavaScript adds the name of the zone in brackets, and Go its monotonic clock.
    let text = text.split(" (").next().and_then(|it| it.split(" M=").next()).unwrap_or_default();
    let mut parts = Parts::default();
    text.split_whitespace().try_for_each(|word| parts.add(word)).ok_or(Unread::NoTime)?;
    let local = parts.local().ok_or(Unread::NoTime)?;
    parts.offsets.dedup();
    match parts.offsets[..] {
        [] => Err(Unread::NoZone),
        [offset] => offset.to_timestamp(local).or(Err(Unread::NoTime)),
        _ => Err(Unread::NoTime),
    }
}

impl<'a> Parts<'a> {
    fn add(&mut self, word: &'a str) -> Option<()> {
        let word = word.trim_end_matches(',');
        if let Some(offset) = offset(word) {
            self.offsets.push(offset);
        } else if let Some(colon) = word.find(':') {
            // A date may hang on its front, and a zone on its end.
            let front = &word[..colon];
            let start = match front.rsplit_once('T') {
                Some((date, hour)) if hour.len() <= 2 => Some(date.len()),
                _ => front.contains('/').then_some(colon),
            };
            let (date, rest) = start.map_or(("", word), |at| (&word[..at], &word[at + 1..]));
            let end = rest.find(|it: char| !it.is_ascii_digit() && !":.,".contains(it));
            let (clock, zone) = rest.split_at(end.unwrap_or(rest.len()));
            self.date.push(date);
            self.clock.push(clock);
            return if zone.is_empty() { Some(()) } else { self.add_suffix(zone) };
        } else if !self.clock.is_empty() && !word.starts_with(|it: char| it.is_ascii_digit()) {
            return self.add_suffix(word);
        } else if word.len() < 3 || !WEEKDAYS.iter().any(|day| day.starts_with(word)) {
            self.date.push(word);
        }
        Some(())
    }

    /// What follows the time of day. The name of a zone says nothing beside its offset.
    fn add_suffix(&mut self, word: &'a str) -> Option<()> {
        let is_name =
            (3..=5).contains(&word.len()) && word.bytes().all(|it| it.is_ascii_alphabetic());
        match offset(word) {
            Some(offset) => self.offsets.push(offset),
            None if matches!(word, "AM" | "PM") => self.clock.push(word),
            None if is_name && word != "AGO" => {}
            None => return None,
        }
        Some(())
    }

    fn local(&self) -> Option<DateTime> {
        let date = self.date.iter().flat_map(|word| word.split(['-', '/', '.']));
        let date = Vec::from_iter(date.filter(|part| !part.is_empty())).join(" ");
        let text = format!("{date} at {}", self.clock.join(" ").replace(',', "."));
        let formats =
            DATES.iter().flat_map(|date| CLOCKS.map(|clock| format!("{date} at {clock}")));
        let mut read = formats.filter_map(|format| DateTime::strptime(format, &text).ok());
        read.find(|time| time.year() >= YEAR_MIN)
    }
}

/// `Z`, `UTC`, `+08:00`, `+0800`, `+08`, `GMT+8`.
fn offset(word: &str) -> Option<Offset> {
    let named = ["UTC", "GMT", "Z"].iter().find_map(|name| word.strip_prefix(name));
    if named == Some("") {
        return Some(Offset::UTC);
    }
    let signed = named.unwrap_or(word);
    let digits = signed.strip_prefix(['+', '-'])?;
    let (hours, minutes) = match digits.split_once(':') {
        Some(both) => both,
        None if digits.len() == 4 => digits.split_at_checked(2)?,
        None => (digits, "00"),
    };
    let number = |text: &str, below: i32| {
        let is_plain = text.len() <= 2 && text.bytes().all(|it| it.is_ascii_digit());
        text.parse::<i32>().ok().filter(|number| is_plain && *number < below)
    };
    let seconds: i32 = number(hours, 24)? * 3_600 + number(minutes, 60)? * 60;
    Offset::from_seconds(if signed.starts_with('-') { -seconds } else { seconds }).ok()
}
