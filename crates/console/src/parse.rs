//! Values of flags: addresses, directories, durations, sizes. Each error says what is allowed.

use std::path::PathBuf;
use std::time::Duration;

use bytesize::ByteSize;
use clap::builder::{PathBufValueParser, TypedValueParser};

/// Accepts `host:port`.
pub fn address(text: &str) -> Result<String, String> {
    let allowed = || "must be host:port with a port from 1 to 65535".to_owned();
    let (host, port) = text.rsplit_once(':').ok_or_else(allowed)?;
    let port: u16 = port.parse().map_err(|_error| allowed())?;
    let plain = |char: char| char.is_ascii_graphic() && !"/@,?#".contains(char);
    if host.is_empty() || port == 0 || !host.chars().all(plain) {
        return Err(allowed());
    }
    Ok(text.to_owned())
}

/// Accepts `NAME=VALUE`. The value may be empty.
pub fn assignment(text: &str) -> Result<(String, String), String> {
    let parts = text.split_once('=').filter(|(name, _)| !name.is_empty());
    let (name, value) = parts.ok_or("must be NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// Accepts what [`input::directory`] does: `value_parser = parse::directory()`.
pub fn directory() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new()
        .try_map(|path| input::directory(path).map_err(|allowed| format!("must be {allowed}")))
}

/// Accepts durations such as `500ms`, `10s` or `2m`.
pub fn duration(text: &str) -> Result<Duration, String> {
    let duration = input::duration(text)
        .ok_or_else(|| "must be a duration such as 500ms, 10s or 2m".to_owned())?;
    if duration > input::DURATION_MAX {
        return Err("must be at most a million years".to_owned());
    }
    Ok(duration)
}

/// Accepts durations of a second or more, in milliseconds.
pub fn span(text: &str) -> Result<u64, String> {
    let ms = duration(text).map(|span| u64::try_from(span.as_millis()).unwrap_or(u64::MAX))?;
    if ms < 1_000 {
        return Err("must be at least 1s".to_owned());
    }
    Ok(ms)
}

/// Accepts sizes such as `512MiB` or `16GiB`, in bytes.
pub fn bytes(text: &str) -> Result<u64, String> {
    let size: Result<ByteSize, _> = text.parse();
    size.map(|size| size.as_u64())
        .map_err(|_error| "must be a number of bytes such as 512MiB or 16GiB".to_owned())
}

/// Accepts a revision, also as events write it after a restore: `g1.37`.
pub fn revision(text: &str) -> Result<u64, String> {
    input::revision(text).ok_or_else(|| "must be a revision such as 37 or g1.37".to_owned())
}

/// Accepts the id of a replica, also as events write it: `r1`.
pub fn replica(text: &str) -> Result<u64, String> {
    let number = text.strip_prefix(['r', 'R']).unwrap_or(text);
    number.parse().map_err(|_error| "must be an id that `quorate replica list` shows".to_owned())
}

pub(crate) fn timeout(text: &str) -> Result<Duration, String> {
    let value = duration(text)?;
    let longest = Duration::from_secs(3600);
    if value < Duration::from_millis(1) || value > longest {
        return Err("must be a duration from 1ms to 1h".to_owned());
    }
    Ok(value)
}

#[cfg(test)]
mod tests {
    use input::Moment;

    use super::{Duration, bytes, span};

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

    #[test]
    fn spans_last_a_second_at_least() {
        assert_eq!(span("2h"), Ok(7_200_000));
        assert_eq!(span("1s"), Ok(1_000));
        for wrong in ["", "0s", "-2h", "999ms", "soon"] {
            assert!(span(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn sizes_have_units_or_are_bytes() {
        assert_eq!(bytes("16GiB"), Ok(16 << 30));
        assert_eq!(bytes("1024"), Ok(1024));
        for wrong in ["", "-1", "much", "16 parsecs"] {
            assert!(bytes(wrong).is_err_and(|why| why.contains("16GiB")), "{wrong}");
        }
    }
}
