//! The line with which the process fails. A coordinator that logs JSON writes it as JSON too, even
//! if it fails before it has a log: a collector would drop the one line that matters.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::path::PathBuf;
use std::sync::OnceLock;

use clap::CommandFactory;
use console::{render, stream};
use serde_json::json;
use server::config::LogFormat;

use crate::args::Arguments;

const FILE_BYTES_MAX: u64 = 1 << 20;

static IS_JSON: OnceLock<bool> = OnceLock::new();

/// The coordinator's configuration is known.
pub(crate) fn follow(format: &LogFormat) {
    IS_JSON.get_or_init(|| matches!(format, LogFormat::Json));
}

/// The default hook would write past the log's format, and wait for a reader that hangs.
pub(crate) fn tell_panics() {
    std::panic::set_hook(Box::new(|panic| {
        let trace = Backtrace::capture();
        match trace.status() {
            BacktraceStatus::Captured => write(&format!("{panic}\n{trace}")),
            _ => write(&panic.to_string()),
        }
    }));
}

/// Writes it on standard error, whatever the filter of the log says.
pub(crate) fn write(reason: &str) {
    let is_json = || asked_format().is_some_and(|format| format.eq_ignore_ascii_case("json"));
    let line = if *IS_JSON.get_or_init(is_json) {
        let object = json!({
            "timestamp": render::time(server::clock::wall_ms()),
            "level": "ERROR",
            "fields": { "message": reason },
            "target": "quorate",
        });
        object.to_string()
    } else {
        format!("quorate: {reason}")
    };
    stream::say(&input::visible(&line));
}

/// The format that `serve` was given, where the rest of what it was given cannot be read.
fn asked_format() -> Option<String> {
    let lenient = Arguments::command().ignore_errors(true).try_get_matches().ok()?;
    lenient.subcommand_name().filter(|name| ["serve", "standalone"].contains(name))?;
    given("--log-format", "QUORATE_LOG__FORMAT").or_else(|| {
        // A pipe cannot be read twice.
        let path = given("--config", "QUORATE_CONFIG").map(PathBuf::from);
        let bytes = input::file::read(&path.filter(|path| path.is_file())?, FILE_BYTES_MAX).ok()?;
        let file: toml::Table = input::file::text(&bytes).ok()?.parse().ok()?;
        Some(file.get("log")?.get("format")?.as_str()?.to_owned())
    })
}

/// clap stops at the first wrong flag, and this one may come after it.
fn given(flag: &str, variable: &str) -> Option<String> {
    let mut words = std::env::args_os().map(|word| word.to_string_lossy().into_owned());
    match words.find(|word| word.split('=').next() == Some(flag)) {
        Some(word) => word.split_once('=').map(|(_, value)| value.into()).or_else(|| words.next()),
        None => std::env::var(variable).ok().filter(|value| !value.is_empty()),
    }
}
