//! The flags of `member recover`, which makes a survivor a new group.

use std::path::PathBuf;

use clap::Args;
use console::{Failure, Global, Output};

use crate::backup::restore::PlanFlags;
use crate::backup::restore::survivor::{self, Options};
use crate::key_flags::{self, KeyFlags};

#[derive(Debug, Args)]
pub(crate) struct Recover {
    /// Data directory of the survivor. Stop this one; other survivors should run, to be compared.
    #[arg(long, value_name = "DIR", value_parser = console::parse::directory())]
    data_dir: PathBuf,
    /// Number of the survivor; only needed if its FORMAT file is lost.
    #[arg(long, value_name = "N")]
    member: Option<u64>,
    /// Do it. Without this or --confirm, the command only shows what may be lost, and ends with 4.
    #[arg(long)]
    yes: bool,
    /// The group's continuous backup, which may have more than the survivor; default: the one that
    /// the survivor has noted.
    #[arg(long, value_name = "LOCATION")]
    backup_to: Option<String>,
    /// The survivor's configuration file, if that has backup.to.
    #[arg(long, env = "QUORATE_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    plan: PlanFlags,
}

impl Recover {
    pub(crate) const fn is_confirmed(&self) -> bool {
        (self.yes || self.plan.confirm.is_some()) && !self.plan.founding.dry_run
    }
}

pub(crate) async fn run(
    arguments: Recover,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let is_confirmed = arguments.is_confirmed();
    let Recover { data_dir, member, backup_to, config, plan, .. } = arguments;
    let is_given = backup_to.is_some();
    let keys = KeyFlags::of_storage(config, None, backup_to, None);
    let backup_to = match keys.layers().and_then(|it| it.backup().map_err(key_flags::refused)) {
        Ok(backup) => backup.to,
        Err(failure) if is_given => return Err(failure),
        // A configuration that was only found in the environment must not stop a recovery.
        Err(failure) => {
            let why = failure.reason().unwrap_or_default();
            output.note(&format!("warning: no continuous backup is compared: {why}"));
            None
        }
    };
    let options = Options { member, backup_to, is_confirmed };
    survivor::recover(&plan.request(data_dir)?, options, global, output).await
}
