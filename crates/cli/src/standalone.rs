//! `standalone`: `serve` for one machine, and the dry run of its take-over.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use console::{Failure, Output, Progress, pairs, parse};
use remedy::{Command, Problem, command};
use restore::destination::volume::{self, Assessment, Setup};
use restore::source::etcd::Verdict;
use restore::{Refusal, Request};
use serde::Serialize;
use server::config::Config;
use server::standalone::{self, DEFAULTS, Options};

use crate::backup::restore::{EtcdFlags, FoundingFlags};
use crate::key_flags::{self, KeyFlags};
use crate::serve::{self, Serve};

const DRY_RUN: &str = "Change nothing: say whether etcd's data is whole, salvageable or unreadable";
const IS_STOPPED: &str = "No Milvus process is running: end its sessions also in an etcd that is \
    taken over whole, so that Milvus does not wait for their leases";

/// Arguments of `standalone`.
#[derive(Debug, Args)]
#[command(mut_arg("dry_run", |flag| flag.help(DRY_RUN)))]
#[command(mut_arg("milvus_is_stopped", |flag| flag.help(IS_STOPPED)))]
#[command(mut_arg("data_dir", |flag| flag.help("The volume; a stopped etcd's is taken over")))]
pub(crate) struct Standalone {
    /// Where backups are saved: outside the data directory, best on another disk.
    #[arg(long, value_name = "DIR", required_unless_present = "dry_run")]
    #[arg(value_parser = parse::directory())]
    backup_dir: Option<PathBuf>,
    /// Time between two backup files.
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = parse::span)]
    backup_every: u64,
    /// How many backup files of this group are kept.
    #[arg(long, value_name = "N", default_value = "48")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    backup_keep: u16,
    /// Take over an etcd although writes may be missing, with Milvus' garbage collection off.
    #[arg(long)]
    salvage: bool,
    /// Take over an etcd that had TLS, although this member serves without.
    #[arg(long)]
    without_tls: bool,
    #[command(flatten)]
    founding: FoundingFlags,
    #[command(flatten)]
    etcd: EtcdFlags,
    #[command(flatten)]
    serve: Serve,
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
    let mut request = Request { etcd: arguments.etcd.options(), ..arguments.founding.request() };
    request.etcd.drops_tls = arguments.without_tls;
    request.accepts_loss |= arguments.salvage;
    let (keys, backup_dir) = (&arguments.serve.keys, arguments.backup_dir.as_deref());
    match backup_dir {
        Some(dir) if !request.is_dry_run => {
            let options = Options {
                backup_dir: dir.to_owned(),
                backup_every: Duration::from_millis(arguments.backup_every),
                backup_keep: arguments.backup_keep,
                take_over: request,
            };
            serve::run(arguments.serve, Some(options)).await
        }
        _ => dry_run(&setup(keys, request)?, backup_dir, output).await,
    }
}

pub(crate) fn setup(keys: &KeyFlags, request: Request) -> Result<Setup, Failure> {
    let config = Config::from_layers(&keys.layers()?).map_err(key_flags::refused)?;
    Ok(standalone::setup(&config, request))
}

/// Ends as a start with the same flags would.
async fn dry_run(setup: &Setup, backup_dir: Option<&Path>, output: &Output) -> Result<(), Failure> {
    let progress = Progress::spinner(output, "reading etcd's data");
    let judged = volume::dry_run(setup, backup_dir).await;
    drop(progress);
    let (found, start) = judged.map_err(Problem::from)?;
    let lacks_consent = matches!(start, Err(Refusal::Salvageable(_)));
    let next = (lacks_consent || (start.is_ok() && !found.stale)).then(|| {
        let typed = std::env::args_os().filter(|word| word != "--dry-run");
        let typed = Command::typed(typed.map(OsString::into_encoded_bytes));
        let backups = backup_dir.is_none().then(|| command!("--backup-dir BACKUPS"));
        let salvage = lacks_consent.then(|| command!("--salvage"));
        command!("{} {} {}", [typed], [backups], [salvage]).line()
    });
    let refusal = start.as_ref().err().map(Refusal::to_string);
    output.show(&Rehearsed { found, refusal, next }, Rehearsed::text)?;
    Ok(start.map_err(Problem::from)?)
}

impl Rehearsed {
    fn text(&self) -> String {
        let Assessment { directory, verdict, contents, notes, stale, .. } = &self.found;
        let Verdict { word, repairs, losses } = verdict;
        let mut lines = vec![format!("{} is {word}", directory.display())];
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
