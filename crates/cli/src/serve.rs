//! `serve`: one coordinator, until it is told to stop or must.

use std::io::{self, Write};

use clap::Args;
use console::stream::STDERR;
use console::{Code, Failure, stop};
use futures::StreamExt;
use remedy::Problem;
use server::config::{Config, LogConfig, LogFormat};
use server::standalone;
use tracing_subscriber::prelude::*;
use tracing_subscriber::{EnvFilter, reload};

use crate::key_flags::KeyFlags;
use crate::reload::{FilterHandle, Reload};

/// Arguments of `serve`.
#[derive(Debug, Args)]
pub(crate) struct Serve {
    #[command(flatten)]
    pub(crate) keys: KeyFlags,
    /// Also stop when standard input closes: whoever started this one is gone.
    #[arg(long, hide = true)]
    stop_with_stdin: bool,
}

/// Serves until it is told to stop; told again, it stops at once.
pub(crate) async fn run(
    arguments: Serve,
    standalone: Option<standalone::Options>,
) -> Result<(), Failure> {
    let layers = arguments.keys.layers()?;
    // A misspelt variable is the likely cause of a value that is missing.
    let mut config = Config::from_layers(&layers).map_err(|error| {
        let reasons: Vec<_> = std::iter::once(error.to_string()).chain(layers.warnings()).collect();
        Failure::usage(reasons.join("; "))
    })?;
    config.commit = crate::version::COMMIT;
    let filter = log_to_stderr(&config.log)?;
    let reload = Reload { keys: &arguments.keys, layers: &layers, filter };
    let mut signal = stop::outlive_hangups()?;
    let hangups = futures::stream::poll_fn(move |cx| signal.poll_recv(cx));
    let reloads = hangups.filter_map(|()| std::future::ready(reload.run()));
    for warning in layers.warnings() {
        tracing::warn!("{warning}");
    }
    let (told, wait) = tokio::sync::oneshot::channel();
    let shutdown = async {
        // The other end lives until the second time.
        let _told = wait.await;
    };
    let mut serving = std::pin::pin!(async {
        match &standalone {
            Some(options) => standalone::run(&config, options, reloads, shutdown).await,
            None => server::run(&config, reloads, shutdown).await,
        }
    });
    tokio::select! {
        result = &mut serving => return result.map_err(ended),
        stopped = stop::requested(arguments.stop_with_stdin) => stopped?,
    }
    let _ended_meanwhile = told.send(());
    tokio::select! {
        result = serving => result.map_err(ended),
        stopped = stop::requested(false) => stopped,
    }
}

/// Lines go to standard error. Those that it does not take are dropped.
fn log_to_stderr(config: &LogConfig) -> Result<FilterHandle, Failure> {
    crate::last_line::follow(&config.format);
    let filter = EnvFilter::try_new(&config.filter)
        .map_err(|error| Failure::usage(format!("log.filter = {}: {error}", config.filter)))?;
    let (filter, handle) = reload::Layer::new(filter);
    let filtered = tracing_subscriber::registry().with(filter);
    let lines = tracing_subscriber::fmt::layer().with_writer(|| VisibleLines);
    let begun = match config.format {
        LogFormat::Text => filtered.with(lines.with_ansi(false)).try_init(),
        LogFormat::Json => filtered.with(lines.json()).try_init(),
    };
    begun.map(|()| handle).map_err(|error| Failure::failed(format!("cannot begin to log: {error}")))
}

/// Standard error, for lines that have names chosen by callers.
struct VisibleLines;

impl Write for VisibleLines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        // A line that is lost is counted. The logger would tell of an error on standard error.
        let _counted = STDERR.write(input::visible(&String::from_utf8_lossy(line)).as_bytes());
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn ended(error: server::Error) -> Failure {
    let text = error.to_string();
    let code = match error {
        server::Error::Standalone(refusal) => return Problem::from(refusal).into(),
        error if error.is_integrity() => Code::Integrity,
        server::Error::Listen { .. } | server::Error::Start(_) => Code::Conflict,
        // Service managers do not restart after a wrong configuration.
        server::Error::Tls(error) if net::tls::is_out_of_date(&error) => Code::Unavailable,
        server::Error::Tls(_) => Code::Usage,
        server::Error::Io { .. } | server::Error::Fault(_) => Code::Failed,
    };
    Failure::new(code, text)
}
