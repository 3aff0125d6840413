//! `standalone`: `serve` for one machine, the dry run of its take-over, and its restore.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use console::{Failure, Output, Progress, pairs, parse};
use serde::Serialize;
use server::config::Config;
use server::standalone::{
    self, Assessment, DEFAULTS, Options, Refusal, Restore, TakeOver, Variables,
};

use crate::key_flags;
use crate::serve::{self, Serve};
use crate::snapshot::point::{Outlook, Point};
use crate::snapshot::record::Record;

const DRY_RUN: &str = "Change nothing: say whether etcd's data is whole, salvageable or \
    unreadable, or check the backup of --restore";

/// Arguments of `standalone`.
#[derive(Debug, Args)]
#[command(mut_arg("dry_run", |flag| flag.help(DRY_RUN)))]
#[command(mut_arg("at", |flag| flag.requires("restore")))]
#[command(mut_arg("timeline", |flag| flag.requires("restore")))]
#[command(mut_arg("accept_loss", |flag| flag.requires("restore")))]
#[command(mut_arg("generation", |flag| flag.requires("restore")))]
#[command(mut_arg("data_dir", |flag| flag.help("The volume; a stopped etcd's is taken over")))]
pub(crate) struct Standalone {
    /// Where backups are saved: outside the data directory, best on another disk.
    #[arg(long, value_name = "DIR", required_unless_present = "dry_run")]
    backup_dir: Option<PathBuf>,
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
    /// Where the etcd that is taken over has its log, if it ran with --wal-dir.
    #[arg(long, value_name = "DIR", value_parser = parse::directory())]
    etcd_wal_dir: Option<PathBuf>,
    /// Take over an etcd although writes may be missing, with Milvus' garbage collection off.
    #[arg(long)]
    salvage: bool,
    /// Take over an etcd without the keys and users that cannot be stored.
    #[arg(long)]
    skip_unstorable: bool,
    /// Restore this continuous backup or file into a volume without data, and exit; `-` is standard
    /// input.
    #[arg(long, value_name = "BACKUP", requires = "backup_dir")]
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

#[derive(Serialize)]
struct Rehearsed {
    #[serde(flatten)]
    found: Assessment,
    /// Why a start with these flags would fail.
    refusal: Option<String>,
    /// The command that takes it over.
    next: Option<String>,
}

pub(crate) async fn run(mut arguments: Standalone, output: &Output) -> Result<(), Failure> {
    arguments.serve.keys.defaults = DEFAULTS;
    let variables = Variables::among(key_flags::environment());
    let take_over = TakeOver {
        wal_dir: arguments.etcd_wal_dir.clone().or_else(|| variables.wal_dir.clone()),
        may_salvage: arguments.salvage,
        may_skip: arguments.skip_unstorable,
        quota_bytes: arguments.take_over_quota,
        milvus_is_stopped: arguments.point.milvus_is_stopped,
        variables,
    };
    let is_dry_run = arguments.point.dry_run && arguments.restore.is_none();
    let Some(backup_dir) = arguments.backup_dir.clone().filter(|_| !is_dry_run) else {
        return dry_run(&arguments, &take_over, output).await;
    };
    let options = Options {
        backup_dir,
        backup_every: Duration::from_millis(arguments.backup_every),
        backup_keep: arguments.backup_keep,
        take_over,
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

fn config(arguments: &Standalone) -> Result<Config, Failure> {
    Config::from_layers(&arguments.serve.keys.layers()?).map_err(key_flags::refused)
}

fn refused(refusal: Refusal) -> Failure {
    serve::ended(refusal.into())
}

/// Ends as a start with the same flags would.
async fn dry_run(
    arguments: &Standalone,
    take_over: &TakeOver,
    output: &Output,
) -> Result<(), Failure> {
    let (config, backup_dir) = (config(arguments)?, arguments.backup_dir.as_deref());
    let progress = Progress::spinner(output, "reading etcd's data");
    let judged = standalone::dry_run(&config, backup_dir, take_over).await;
    drop(progress);
    let (found, start) = judged.map_err(refused)?;
    let lacks_consent = matches!(start, Err(Refusal::Salvageable(_)));
    let next = (lacks_consent || (start.is_ok() && !found.stale)).then(|| {
        let typed = std::env::args_os().filter(|word| word != "--dry-run");
        let mut words = Vec::from_iter(typed.map(|it| standalone::quoted(&it.to_string_lossy())));
        words.extend(backup_dir.is_none().then(|| "--backup-dir BACKUPS".into()));
        words.extend(lacks_consent.then(|| "--salvage".into()));
        words.join(" ")
    });
    let refusal = start.as_ref().err().map(Refusal::to_string);
    output.show(&Rehearsed { found, refusal, next }, Rehearsed::text)?;
    start.map_err(refused)
}

impl Rehearsed {
    fn text(&self) -> String {
        let Assessment { directory, verdict, contents, repairs, losses, notes, stale } =
            &self.found;
        let mut lines = vec![format!("{} is {verdict}", directory.display())];
        lines.extend(contents.map(|it| {
            let login = if it.auth_enabled { "on" } else { "off" };
            pairs([
                ("keys", it.keys.to_string()),
                ("leases", it.leases.to_string()),
                ("revision", format!("{} ({} from the log)", it.revision, it.revisions_replayed)),
                ("users", format!("{} (login {login})", it.users)),
                ("roles", it.roles.to_string()),
            ]) + "\n"
        }));
        lines.extend(repairs.iter().map(|text| format!("damage without loss: {text}")));
        lines.extend(losses.iter().map(|loss| format!("loss: {}", loss.text)));
        lines.extend(notes.iter().map(|text| format!("note: {text}")));
        lines.push(match &self.next {
            Some(next) => format!("Nothing was changed. To take it over, run:\n  {next}"),
            None if *stale => {
                "Quorate has its own data beside it, and will not take it over.".into()
            }
            None => "Nothing was changed.".into(),
        });
        lines.join("\n")
    }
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
    let config = config(arguments)?;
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
