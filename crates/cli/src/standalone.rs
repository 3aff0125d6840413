//! `standalone`: `serve` for one machine, and the restore of one of its backups.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use console::{Failure, Output, Progress, parse};
use serde::Serialize;
use server::config::Config;
use server::restore::{Backup, Contents};
use server::standalone::{DEFAULTS, Options, Refusal, Restore};

use crate::generation::{Generation, MILVUS_WARNING, contents_text};
use crate::key_flags;
use crate::serve::{self, Serve};
use crate::snapshot::restore::{LAST_GENERATION, last_generation, note_generation};
use crate::snapshot::source;

/// Arguments of `standalone`.
#[derive(Debug, Args)]
#[command(mut_arg("generation", |flag| flag.requires("restore")))]
#[command(mut_arg("data_dir", |flag| flag.help("The volume; a stopped etcd's is taken over")))]
pub(crate) struct Standalone {
    /// Where backups are saved: outside the data directory, best on another disk.
    #[arg(long, value_name = "DIR")]
    backup_dir: PathBuf,
    /// Time between two backups.
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = parse::span)]
    backup_every: u64,
    /// How many backups of this group are kept.
    #[arg(long, value_name = "N", default_value = "48")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    backup_keep: u16,
    /// The setting etcd_quota_bytes, if an etcd is taken over; default: 4GiB.
    #[arg(long, value_name = "SIZE", value_parser = quota)]
    take_over_quota: Option<u64>,
    /// Restore this backup into a volume without data, and exit; `-` is standard input.
    #[arg(long, value_name = "FILE")]
    restore: Option<PathBuf>,
    #[command(flatten)]
    generation: Generation,
    #[command(flatten)]
    serve: Serve,
}

#[derive(Serialize)]
struct Restored {
    backup: Contents,
    generation: u16,
    cluster_id: String,
}

pub(crate) async fn run(mut arguments: Standalone, output: &Output) -> Result<(), Failure> {
    arguments.serve.keys.defaults = DEFAULTS;
    let options = Options {
        backup_dir: arguments.backup_dir.clone(),
        backup_every: Duration::from_millis(arguments.backup_every),
        backup_keep: arguments.backup_keep,
        quota_bytes: arguments.take_over_quota,
    };
    match &arguments.restore {
        Some(file) => restore(file, &arguments, &options, output),
        None => serve::run(arguments.serve, Some(options)).await,
    }
}

fn quota(text: &str) -> Result<u64, String> {
    let bytes = Some(parse::bytes(text)?).filter(|bytes| (1 << 20..=1 << 40).contains(bytes));
    bytes.ok_or_else(|| "must be from 1MiB to 1TiB".to_owned())
}

fn restore(
    file: &Path,
    arguments: &Standalone,
    options: &Options,
    output: &Output,
) -> Result<(), Failure> {
    if file.is_dir() {
        return Err(Failure::usage(format!("{} is a directory: name one backup", file.display())));
    }
    let refused = |refusal: Refusal| serve::ended(refusal.into());
    let config =
        Config::from_layers(&arguments.serve.keys.layers()?).map_err(key_flags::refused)?;
    let restore = Restore::prepare(&config, options, file).map_err(refused)?;
    let progress = Progress::spinner(output, "restoring the backup");
    let backup = source::read(file, |path| Backup::read(path, None))?;
    let record = options.backup_dir.join(LAST_GENERATION);
    let used = last_generation(&record);
    let used = if arguments.generation.is_given() { used.unwrap_or(0) } else { used? };
    let (contents, generation) = (backup.contents(), arguments.generation.choose(&backup, used)?);
    note_generation(Some(&record), generation, output);
    let cluster_id = restore.finish(backup, generation).map_err(refused)?;
    drop(progress);
    output.note(MILVUS_WARNING);
    output.show(&Restored { backup: contents, generation, cluster_id }, |it| {
        let (contents, group) = (contents_text(&it.backup), &it.cluster_id);
        format!("{contents}\n\nrestored as group {group}: now start it without --restore")
    })
}
