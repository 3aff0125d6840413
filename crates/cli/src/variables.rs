//! The variables that stand in for flags, held to the same rules as those of `server::config`:
//! empty is unset, quotes are refused, and a message names the variable. Called by `args`.

use std::ffi::OsStr;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{ArgMatches, Command, Error};
use server::config::ConfigError;

/// The only one whose value a parser can refuse.
const COORDINATORS: &str = "QUORATE_COORDINATORS";

/// Matches the command line and the environment of this process.
pub(crate) fn matches(command: Command) -> Result<ArgMatches, Error> {
    let is_empty = |name: &OsStr| std::env::var_os(name).is_some_and(|value| value.is_empty());
    let command = without(command, is_empty);
    match command.clone().try_get_matches() {
        Ok(matches) => refuse_quotes(&command, &matches).map(|()| matches),
        Err(error) if error.kind() == ErrorKind::ValueValidation => {
            // clap blames the flag. If all is well without the variable, the fault is there.
            without(command, |name| name == COORDINATORS).try_get_matches()?;
            let value = unquoted(COORDINATORS.as_ref())?;
            let why =
                std::error::Error::source(&error).map(ToString::to_string).unwrap_or_default();
            let text = format!("environment variable {COORDINATORS} = {value}: {why}");
            Err(Error::raw(error.kind(), text))
        }
        Err(error) => Err(error),
    }
}

fn without(command: Command, unset: fn(&OsStr) -> bool) -> Command {
    command
        .mut_args(|flag| if flag.get_env().is_some_and(unset) { flag.env(None) } else { flag })
        .mut_subcommands(|inner| without(inner, unset))
}

/// Looks only at the variables that were used: a flag overrides a wrong one.
fn refuse_quotes(command: &Command, matches: &ArgMatches) -> Result<(), Error> {
    for flag in command.get_arguments() {
        if let Some(name) = flag.get_env()
            && matches.value_source(flag.get_id().as_str()) == Some(ValueSource::EnvVariable)
        {
            unquoted(name)?;
        }
    }
    let Some((name, matches)) = matches.subcommand() else { return Ok(()) };
    command.find_subcommand(name).map_or(Ok(()), |inner| refuse_quotes(inner, matches))
}

fn unquoted(name: &OsStr) -> Result<String, Error> {
    let value = std::env::var(name).unwrap_or_default();
    if server::config::is_quoted(&value) {
        let place = format!("environment variable {}", name.display());
        return Err(Error::raw(ErrorKind::ValueValidation, ConfigError::Quoted { place, value }));
    }
    Ok(value)
}
