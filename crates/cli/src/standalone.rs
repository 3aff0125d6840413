//! `standalone`: `serve` for one machine, and the restore of one of its backups.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use console::{Failure, Output, Progress, parse};
use serde::Serialize;
use server::config::Config;
use server::standalone::{DEFAULTS, Options, Refusal, Restore};

use crate::key_flags;
use crate::serve::{self, Serve};
use crate::snapshot::point::{Outlook, Point};
use crate::snapshot::record::Record;

/// Arguments of `standalone`.
#[derive(Debug, Args)]
#[command(mut_arg("dry_run", |flag| flag.requires("restore")))]
#[command(mut_arg("at", |flag| flag.requires("restore")))]
#[command(mut_arg("timeline", |flag| flag.requires("restore")))]
#[command(mut_arg("accept_loss", |flag| flag.requires("restore")))]
#[command(mut_arg("generation", |flag| flag.requires("restore")))]
#[command(mut_arg("data_dir", |flag| flag.help("The volume; a stopped etcd's is taken over")))]
pub(crate) struct Standalone {
    /// Where backups are saved: outside the data directory, best on another disk.
    #[arg(long, value_name = "DIR")]
    backup_dir: PathBuf,
    /// Time between two backup files.
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = parse::span)]
    backup_every: u64,
    /// How many backup files of this group are kept.
    #[arg(long, value_name = "N", default_value = "48")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    backup_keep: u16,
    /// The setting etcd_quota_bytes, if an etcd is taken over; default: 4GiB.
    #[arg(long, value_name = "SIZE", value_parser = quota)]
    take_over_quota: Option<u64>,
    /// Restore this continuous backup or file into a volume without data, and exit; `-` is standard
    /// input.
    #[arg(long, value_name = "BACKUP")]
    restore: Option<PathBuf>,
    #[command(flatten)]
    point: Point,
    #[command(flatten)]
    serve: Serve,
}

#[derive(Serialize)]
struct Restored {
    #[serde(flatten)]
    outlook: Outlook,
    cluster_id: String,
}

pub(crate) async fn run(mut arguments: Standalone, output: &Output) -> Result<(), Failure> {
    arguments.serve.keys.defaults = DEFAULTS;
    let options = Options {
        backup_dir: arguments.backup_dir.clone(),
        backup_every: Duration::from_millis(arguments.backup_every),
        backup_keep: arguments.backup_keep,
        quota_bytes: arguments.take_over_quota,
        milvus_is_stopped: arguments.point.milvus_is_stopped,
    };
    match &arguments.restore {
        Some(file) => restore(file, &arguments, &options, output).await,
        None => serve::run(arguments.serve, Some(options)).await,
    }
}

fn quota(text: &str) -> Result<u64, String> {
    let bytes = Some(parse::bytes(text)?).filter(|bytes| (1 << 20..=1 << 40).contains(bytes));
    bytes.ok_or_else(|| "must be from 1MiB to 1TiB".to_owned())
}

async fn restore(
    file: &Path,
    arguments: &Standalone,
    options: &Options,
    output: &Output,
) -> Result<(), Failure> {
    if crate::backup::locate(file)?.is_none() && file.is_dir() {
        return Err(Failure::usage(format!("{} is a directory: name one backup", file.display())));
    }
    let refused = |refusal: Refusal| serve::ended(refusal.into());
    let config =
        Config::from_layers(&arguments.serve.keys.layers()?).map_err(key_flags::refused)?;
    let point = &arguments.point;
    let restore = match point.dry_run {
        true => None,
        false => Some(Restore::prepare(&config, options, file).await.map_err(refused)?),
    };
    let mut chosen = point.read(file, output).await?;
    if chosen.is_newest {
        chosen.backup.compare_with_files(&options.backup_dir);
    }
    chosen.record = Record::Folder(options.backup_dir.clone());
    point.read_record(&mut chosen).await?;
    let outlook = point.announce(&chosen, file, output)?;
    let backup = point.beginning(&chosen, output)?;
    let Some(restore) = restore else { return output.show(&outlook, Outlook::text) };
    chosen.record.note(outlook.generation, output).await;
    let progress = Progress::spinner(output, "restoring the backup");
    let cluster_id = restore.finish(backup, outlook.generation).map_err(refused)?;
    drop(progress);
    output.show(&Restored { outlook, cluster_id }, |Restored { outlook, cluster_id }| {
        outlook.above(&format!("restored as group {cluster_id}: now start it without --restore"))
    })
}
