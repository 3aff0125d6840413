//! A point in the history as people give it: a revision, a time, or how long ago.

use std::str::FromStr;
use std::time::Duration;

use crate::printed_time::{self, Unread};
use crate::{DURATION_MAX, duration};

/// The bits of a revision below its generation.
pub const REVISION_COUNT_BITS: u32 = 48;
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
        let text = crate::trim(text);
        if text.eq_ignore_ascii_case("now") {
            return Ok(Self::Ago(Duration::ZERO));
        }
        if let Some(revision) = revision(text) {
            return Ok(Self::Revision(revision));
        }
        // So a member's log writes times, and nobody means an age of decades.
        if let Some(ms) = crate::moments::parse(text) {
            return Ok(Self::Time(ms));
        }
        match printed_time::parse(text) {
            Ok(time) => return Ok(Self::Time(u64::try_from(time.as_millisecond()).unwrap_or(0))),
            Err(Unread::NoZone) => return Err(NO_ZONE),
            Err(Unread::NoTime) => {}
        }
        let age = text.strip_prefix("now-").or_else(|| text.strip_suffix("ago"));
        let age = duration(age.unwrap_or(text)).filter(|age| *age <= DURATION_MAX);
        age.map(Self::Ago).ok_or(ALLOWED)
    }
}

/// A revision, also as events write it after a restore: `g1.37`.
pub fn revision(text: &str) -> Option<u64> {
    text.parse().ok().or_else(|| {
        let (generation, count) = text.strip_prefix(['g', 'G'])?.split_once('.')?;
        let (generation, count) = (generation.parse::<u16>().ok()?, count.parse::<u64>().ok()?);
        let bits = REVISION_COUNT_BITS;
        (count >> bits == 0).then_some((u64::from(generation) << bits) | count)
    })
}
