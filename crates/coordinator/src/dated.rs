//! The state machine and the planner know only log time, and write it into their sentences as
//! `1700000000000 ms`. Here it becomes the time of day, before a sentence leaves the member.

use input::moments::{parse, time};
use state::calendar::Calendar;
use state::epoch::Timestamp;

const UNIT: &str = " ms";

/// A sentence of the state machine or the planner, for people. Names in quotes and commands in
/// backquotes are the user's text, and stay as they are.
#[must_use]
pub fn sentence(calendar: &Calendar, text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut open_quote = None;
    let mut is_escaped = false;
    for char in text.chars() {
        out.push(char);
        match open_quote {
            Some('"') if char == '\\' || is_escaped => is_escaped = !is_escaped,
            Some(quote) => open_quote = Some(quote).filter(|quote| *quote != char),
            None if char == '"' || char == '`' => open_quote = Some(char),
            None => convert_end(calendar, &mut out),
        }
    }
    out
}

fn convert_end(calendar: &Calendar, text: &mut String) {
    let Some(before_unit) = text.strip_suffix(UNIT) else { return };
    let start = before_unit.trim_end_matches(|char: char| char.is_ascii_digit()).len();
    if let Some(log_ms) = text.get(start..).and_then(parse) {
        text.replace_range(start.., &time(calendar.time_of_day(Timestamp(log_ms))));
    }
}

#[cfg(test)]
mod tests {
    use super::{Calendar, sentence};

    #[test]
    fn log_times_become_times_of_day_and_the_users_text_stays() {
        let told = sentence(&Calendar::default(), "by \"a\\\\\" until 1700000000000 ms -> on");
        assert_eq!(told, "by \"a\\\\\" until 2023-11-14T22:13:20.000Z -> on");
        for same in [
            "for 5000 ms",
            r#"because "x \" 1700000000000 ms""#,
            "run `quorate node drain '1700000000000 ms'`",
            "",
        ] {
            assert_eq!(sentence(&Calendar::default(), same), same);
        }
    }
}
