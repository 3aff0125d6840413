//! `config show`: the configuration a coordinator would run with, and where each value comes from.

use std::fs::File;

use clap::Subcommand;
use console::{Failure, Output, table};
use serde::Serialize;
use server::config::{Config as ServerConfig, Setting};

use crate::key_flags::{KeyFlags, refused};

/// Commands about configuration.
#[derive(Debug, Subcommand)]
pub(crate) enum Config {
    /// Check the configuration and show each value with its origin.
    Show(Box<KeyFlags>),
}

#[derive(Serialize)]
struct Row {
    key: &'static str,
    value: Option<String>,
    origin: String,
    allowed: String,
    about: &'static str,
}

impl From<Setting> for Row {
    fn from(setting: Setting) -> Self {
        Self {
            key: setting.key.name,
            value: setting.value,
            origin: setting.origin.to_string(),
            allowed: setting.key.allowed(),
            about: setting.key.about,
        }
    }
}

/// Runs one of them.
pub(crate) fn run(command: Config, output: &Output) -> Result<(), Failure> {
    let Config::Show(flags) = command;
    let layers = flags.layers()?;
    for warning in layers.warnings() {
        output.note(&warning);
    }
    let rows: Vec<Row> = layers.settings().into_iter().map(Row::from).collect();
    output.show(&rows, |rows| {
        let mut table = table(["key", "value", "origin", "about"]);
        for row in rows {
            let value = row.value.clone().unwrap_or_else(|| "-".to_owned());
            table.add_row([row.key, &value, &row.origin, row.about]);
        }
        table.to_string()
    })?;
    let config = ServerConfig::from_layers(&layers).map_err(refused)?;
    let files = config.tls.iter().flat_map(|tls| [&tls.ca, &tls.own.cert, &tls.own.key]);
    // A configuration is often checked on another machine, or by another user, than it is for.
    let is_readable = files.map(File::open).all(|opened| opened.is_ok());
    match config.open_tls() {
        Ok(_) => {}
        Err(error) if is_readable => return Err(Failure::usage(format!("TLS: {error}"))),
        Err(error) => output.note(&format!("warning: the certificate is not checked: {error}")),
    }
    Ok(())
}
