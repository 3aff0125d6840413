//! The flags of `backup restore`, and those that it shares with the other commands that restore.
//! The crate `restore` reads and plans; the modules here ask the members, and print.

mod members;
mod outlook;
pub(crate) mod survivor;
mod volume;

use std::path::PathBuf;

use clap::Args;
use client::proto::MemberAddress;
use console::{Failure, Global, Moment, Output, Progress, parse};
use restore::source::etcd::{self, Variables};
use restore::{GENERATION_MAX, Record, Request};

use self::members::Members;
use crate::key_flags::{self, KeyFlags};
use crate::member::awaited::Awaited;
use crate::member::member_address;
use crate::milvus::{STORAGE_VARIABLE, location};

const READING: &str = "reading the backup";
const SEARCHING: &str = "looking for newer backups";

/// Arguments of `backup restore`.
#[derive(Debug, Args)]
pub(crate) struct Restore {
    /// A continuous backup or any part of one, a backup file, `-` for standard input, a stopped
    /// member's data directory, or etcd's snapshot or data directory.
    source: PathBuf,
    /// Take the newest backup file in the directory SOURCE.
    #[arg(long)]
    newest_file: bool,
    /// Restore into these running members without data, each as NUMBER=PEER_ADDRESS,CLIENT_ADDRESS.
    #[arg(value_parser = member_address, value_name = "N=PEER,CLIENT")]
    members: Vec<MemberAddress>,
    /// Restore into the members that the backup names, which run without data at their old
    /// addresses.
    #[arg(long, conflicts_with_all = ["members", "backup_dir"])]
    same_members: bool,
    /// Restore into this volume of `quorate standalone`.
    #[arg(long, value_name = "DIR", requires = "backup_dir")]
    data_dir: Option<String>,
    /// The --backup-dir of that standalone.
    #[arg(long, value_name = "DIR", conflicts_with = "members", value_parser = parse::directory())]
    backup_dir: Option<PathBuf>,
    /// Its --backup-to, if it has one.
    #[arg(long, value_name = "LOCATION", requires = "backup_dir")]
    backup_to: Option<String>,
    /// Its --member, if that is not 1.
    #[arg(long, value_name = "N", requires = "backup_dir")]
    member: Option<String>,
    /// Its configuration file, if that has any of these.
    #[arg(long, env = "QUORATE_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    /// If the volume has data, move that aside.
    #[arg(long, requires = "backup_dir")]
    replace_volume: bool,
    #[command(flatten)]
    awaited: Awaited,
    #[command(flatten)]
    flags: SourceFlags,
}

/// How a source is read.
#[derive(Debug, Args)]
struct SourceFlags {
    /// Go back to a revision of `quorate events`, which is not etcd's; in a continuous backup also
    /// to 10m or 2026-03-01T14:30:00Z.
    #[arg(long, value_name = "WHEN")]
    at: Option<Moment>,
    /// The timeline of a continuous backup, if more than one went on.
    #[arg(long, value_name = "NAME")]
    timeline: Option<String>,
    #[command(flatten)]
    plan: PlanFlags,
    /// Take a file of etcd without a checksum, such as member/snap/db.
    #[arg(long)]
    skip_hash_check: bool,
    #[command(flatten)]
    etcd: EtcdFlags,
}

/// How etcd's data is read.
#[derive(Debug, Args)]
pub(crate) struct EtcdFlags {
    /// Where etcd has its log, if it ran with --wal-dir.
    #[arg(long, visible_alias = "wal-dir", value_name = "DIR", value_parser = parse::directory())]
    etcd_wal_dir: Option<PathBuf>,
    /// Leave out those of etcd's keys and users that cannot be stored.
    #[arg(long)]
    skip_unstorable: bool,
    /// The setting etcd_quota_bytes, if the data is an etcd's; default: 4GiB.
    #[arg(long, value_name = "SIZE", value_parser = quota)]
    take_over_quota: Option<u64>,
}

/// Flags of a restore and a recovery.
#[derive(Debug, Args)]
pub(crate) struct PlanFlags {
    #[command(flatten)]
    pub(crate) founding: FoundingFlags,
    /// Go on only if the plan still has this code, which its preview has printed. For jobs, whose
    /// arguments are kept: a code holds once.
    #[arg(long, value_name = "CODE", conflicts_with = "dry_run")]
    pub(crate) confirm: Option<String>,
    /// Take the users, roles and login as the source has them, and not as the newest later backup
    /// of its group has them.
    #[arg(long)]
    users_of_backup: bool,
    /// Compare the keys with Milvus' files in this directory or bucket, and reserve exactly the
    /// segments that Woodpecker has there.
    #[arg(long, value_name = "STORAGE", env = STORAGE_VARIABLE, hide_env_values = true)]
    milvus_storage: Option<String>,
}

/// Flags of every command that begins a group from old data.
#[derive(Debug, Args)]
pub(crate) struct FoundingFlags {
    /// Only show the plan: what you would get, and what is lost.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Go on although the source is damaged, ends too early, or has less than another backup.
    #[arg(long)]
    accept_loss: bool,
    /// No Milvus process is running: leave out the reminder to stop it. The sessions that are
    /// copied end in any case.
    #[arg(long)]
    milvus_is_stopped: bool,
    /// Generation of the new group, above that of every group its workers have served; default:
    /// the next one.
    #[arg(long, value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=i64::from(GENERATION_MAX)))]
    generation: Option<u16>,
}

impl Restore {
    pub(crate) fn code(&self) -> Option<&str> {
        self.flags.plan.confirm.as_deref()
    }

    pub(crate) async fn run(self, global: &Global, output: &Output) -> Result<(), Failure> {
        let source = match self.newest_file {
            true => restore::source::newest_file(&self.source).await?,
            false => self.source,
        };
        let request = self.flags.request(source)?;
        let Some(backup_dir) = self.backup_dir else {
            self.awaited.wait(&self.members, global).await?;
            let members =
                if self.same_members { Members::OfSource } else { Members::Listed(self.members) };
            return members::restore(&request, members, global, output).await;
        };
        let mut keys =
            KeyFlags::of_storage(self.config, self.data_dir, self.backup_to, self.member);
        keys.defaults = server::standalone::DEFAULTS;
        let setup = crate::standalone::setup(&keys, request)?;
        volume::restore(&setup, &backup_dir, self.replace_volume, output).await
    }
}

impl SourceFlags {
    fn request(&self, source: PathBuf) -> Result<Request, Failure> {
        let etcd = etcd::Options { skips_hash_check: self.skip_hash_check, ..self.etcd.options() };
        Ok(Request {
            at: self.at,
            timeline: self.timeline.clone(),
            etcd,
            ..self.plan.request(source)?
        })
    }
}

impl EtcdFlags {
    pub(crate) fn options(&self) -> etcd::Options {
        let variables = Variables::among(key_flags::environment());
        etcd::Options {
            wal_dir: self.etcd_wal_dir.clone().or_else(|| variables.wal_dir.clone()),
            skips_hash_check: false,
            may_skip: self.skip_unstorable,
            quota_bytes: self.take_over_quota,
            memory_bytes: None,
            drops_tls: false,
            variables,
        }
    }
}

impl PlanFlags {
    pub(crate) fn request(&self, source: PathBuf) -> Result<Request, Failure> {
        Ok(Request {
            source,
            milvus_storage: location(self.milvus_storage.as_deref())?,
            keeps_own_users: self.users_of_backup,
            confirmed: self.confirm.clone(),
            ..self.founding.request()
        })
    }
}

impl FoundingFlags {
    pub(crate) fn request(&self) -> Request {
        Request {
            generation: self.generation,
            accepts_loss: self.accept_loss,
            milvus_is_stopped: self.milvus_is_stopped,
            is_dry_run: self.dry_run,
            ..Request::default()
        }
    }
}

fn quota(text: &str) -> Result<u64, String> {
    let bytes = Some(parse::bytes(text)?).filter(|bytes| (1 << 20..=1 << 40).contains(bytes));
    bytes.ok_or_else(|| "must be from 1MiB to 1TiB".to_owned())
}

async fn shown_as<T>(what: &str, output: &Output, work: impl Future<Output = T>) -> T {
    let _progress = Progress::spinner(output, what);
    work.await
}

async fn note_generation(record: &Record, generation: u16, output: &Output) {
    if let Err(warning) = record.note(generation).await {
        output.note(&format!("warning: {warning}"));
    }
}
