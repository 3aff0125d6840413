//! A point in the history as people give it: a revision, a time, or how long ago.

use std::str::FromStr;
use std::time::Duration;

use crate::parse::{duration, revision};
use crate::time::{self, Unread};

const ALLOWED: &str = "must be a revision, a time with its zone such as 2026-03-01T14:30:00Z, or \
                       how long ago, such as 10m or \"10 minutes ago\"";
const NO_ZONE: &str = "must be a time with its zone: add UTC or an offset such as +08:00, since a \
                       name such as CST stands for several zones";

/// The value of `--since`, `--until` and `--at`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    Revision(u64),
    /// Milliseconds since 1970.
    Time(u64),
    Ago(Duration),
}

impl FromStr for Moment {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = input::trim(text);
        if text.eq_ignore_ascii_case("now") {
            return Ok(Self::Ago(Duration::ZERO));
        }
        if let Ok(revision) = revision(text) {
            return Ok(Self::Revision(revision));
        }
        // So a member's log writes times, and nobody means an age of decades.
        if let Some(ms) = input::moments::parse(text) {
            return Ok(Self::Time(ms));
        }
        match time::parse(text) {
            Ok(time) => return Ok(Self::Time(u64::try_from(time.as_millisecond()).unwrap_or(0))),
            Err(Unread::NoZone) => return Err(NO_ZONE),
            Err(Unread::NoTime) => {}
        }
        let age = text.strip_prefix("now-").or_else(|| text.strip_suffix("ago"));
        duration(age.unwrap_or(text)).map(Self::Ago).or(Err(ALLOWED))
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, Moment};

    #[test]
    fn a_moment_is_a_revision_a_time_or_an_age() {
        assert_eq!("12".parse(), Ok(Moment::Revision(12)));
        assert_eq!("g1.12".parse(), Ok(Moment::Revision((1 << 48) + 12)));
        for text in ["10m", "10 minutes ago", "9 min 60s ago"] {
            assert_eq!(text.parse(), Ok(Moment::Ago(Duration::from_secs(600))), "{text}");
        }
        for text in ["2023-11-14T22:13:20.000Z", "2023-11-14 23:13:20+01:00"] {
            assert_eq!(text.parse(), Ok(Moment::Time(1_700_000_000_000)), "{text}");
        }
        for wrong in ["", "ago", "10 ago", "-5m", "2023-11-14 22:13", "soon", "g1.281474976710656"]
        {
            assert!(wrong.parse::<Moment>().is_err(), "{wrong}");
        }
    }
}
