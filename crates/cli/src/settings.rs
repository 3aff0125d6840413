//! `settings ...`: the replicated policy of the group.

use std::collections::HashMap;

use clap::Subcommand;
use client::proto::{GetSettingsRequest, SetSettingsRequest};
use client::{ErrorKind, Operator};
use console::{Code, Failure, Global, Output, connect, parse, table};
use serde::Serialize;

use crate::operator::show_receipt;

/// Commands about settings.
#[derive(Debug, Subcommand)]
pub(crate) enum Settings {
    /// List all settings with their defaults and allowed values.
    List {
        /// Print `docs/settings.md` instead; asks no server.
        #[arg(long, hide = true)]
        markdown: bool,
    },
    /// Show one setting.
    Get {
        /// Name of the setting.
        name: String,
    },
    /// Change settings: all of them or none.
    Set {
        /// Settings to change; times may have units, as in ttl_ms=5m.
        #[arg(required = true, value_parser = parse::assignment, value_name = "NAME=VALUE")]
        values: Vec<(String, String)>,
    },
}

#[derive(Debug, Clone, Serialize)]
struct Setting {
    name: String,
    value: String,
    default_value: String,
    allowed: String,
    about: String,
}

/// Runs one of them.
pub(crate) async fn run(
    command: Settings,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    if matches!(command, Settings::List { markdown: true }) {
        return output.text(&server::settings::page());
    }
    let operator = connect(global)?;
    match command {
        Settings::List { .. } => {
            output.show(&all(&operator, global).await?, |settings| list(settings))
        }
        Settings::Get { name } => {
            let name = plain_name(&name);
            let settings = all(&operator, global).await?;
            let Some(setting) = settings.iter().find(|setting| setting.name == name) else {
                return Err(Failure::new(Code::NotFound, unknown(&name, &settings)));
            };
            output.show(setting, |setting| setting.value.clone())
        }
        Settings::Set { values } => {
            let values = each_once(values)?;
            let request = SetSettingsRequest { write: None, values: values.clone() };
            let answer = operator.set_settings(request).await;
            if answer.as_ref().is_err_and(|error| error.kind() == ErrorKind::Invalid)
                && let Ok(known) = all(&operator, global).await
                && let Some(name) =
                    values.keys().find(|name| known.iter().all(|one| one.name != **name))
            {
                return Err(Failure::usage(unknown(name, &known)));
            }
            show_receipt(output, answer?.receipt)
        }
    }
}

/// Names and values as the group spells them, one value for each name:
/// which of two was meant is not for us to say.
pub(crate) fn each_once(given: Vec<(String, String)>) -> Result<HashMap<String, String>, Failure> {
    let mut values = HashMap::new();
    for (name, value) in given {
        let name = plain_name(&name);
        let value = plain_value(&name, input::trim(&value));
        if let Some(earlier) = values.insert(name.clone(), value.clone()) {
            let both = format!("setting {name} is given twice, as {earlier} and as {value}");
            return Err(Failure::usage(both));
        }
    }
    Ok(values)
}

fn plain_name(given: &str) -> String {
    input::trim(given).to_lowercase().replace('-', "_")
}

fn plain_value(name: &str, given: &str) -> String {
    match input::in_unit_of(name, given) {
        Some(number) => number.to_string(),
        None => server::settings::choice(name, given).unwrap_or(given).to_owned(),
    }
}

async fn all(operator: &Operator, global: &Global) -> Result<Vec<Setting>, Failure> {
    let answer = operator.get_settings(GetSettingsRequest { read: global.read() }).await?;
    let setting = |setting: client::proto::Setting| Setting {
        name: setting.name,
        value: setting.value,
        default_value: setting.default_value,
        allowed: setting.allowed,
        about: setting.about,
    };
    Ok(answer.settings.into_iter().map(setting).collect())
}

fn list(settings: &[Setting]) -> String {
    let mut table = table(["setting", "value", "default", "allowed", "about"]);
    for setting in settings {
        table.add_row([
            &setting.name,
            &setting.value,
            &setting.default_value,
            &setting.allowed,
            &setting.about,
        ]);
    }
    table.to_string()
}

fn unknown(name: &str, settings: &[Setting]) -> String {
    let known = settings.iter().map(|setting| setting.name.as_str());
    // `ttl` is too short to be similar to anything, and yet it is clear what it means.
    let longer = known.clone().filter(|known| known.contains(name)).min_by_key(|known| known.len());
    match server::settings::similar(name, known).or(longer) {
        Some(similar) => format!("unknown setting `{name}`; did you mean `{similar}`?"),
        None => format!("unknown setting `{name}`; `quorate settings list` shows all"),
    }
}
