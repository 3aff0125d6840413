//! The flags with which `--file` is read, and what is printed of its verdict and its plan.

use std::path::{Path, PathBuf};

use clap::Args;
use console::{Code, Failure, Output};
use restore::GENERATION_MAX;
use restore::plan::{Facts, Plan};
use restore::source::etcd::{Options, Stored, Verdict};

use crate::advised;

const SALVAGE: &str = "--salvage imports what can be read; add --dry-run to see that first";

/// How to read `--file`.
#[derive(Debug, Default, Args)]
pub(crate) struct StoredFlags {
    /// Take a file without a checksum, such as member/snap/db, which may lack the last writes.
    #[arg(long, requires = "file")]
    skip_hash_check: bool,
    /// Import what can be read, although writes are or may be missing.
    #[arg(long, visible_alias = "accept-loss", requires = "file")]
    salvage: bool,
    /// The log of that data directory, if etcd ran with --wal-dir.
    #[arg(long, alias = "etcd-wal-dir", requires = "file", value_name = "DIR")]
    #[arg(value_parser = console::parse::directory())]
    wal_dir: Option<PathBuf>,
    /// No Milvus process is running: leave out the reminder to stop it. Its sessions in the file
    /// end in any case.
    #[arg(long, requires = "file")]
    milvus_is_stopped: bool,
    /// Reserve as many of Woodpecker's segment numbers as so many restores would; default: 1.
    #[arg(long, requires = "file", value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=i64::from(GENERATION_MAX)))]
    generation: Option<u16>,
}

impl StoredFlags {
    /// Fails unless it is whole or may be salvaged. The verdict needs no group.
    pub(crate) fn open(
        &self,
        path: &Path,
        is_dry_run: bool,
        output: &Output,
    ) -> Result<Stored, Failure> {
        let (verdict, failure) = match self.read(path) {
            Ok(stored) => {
                tell(&stored, path, output);
                if self.plan(&stored, Vec::new())?.objection.is_none() {
                    return Ok(stored);
                }
                let (keys, revision) = (stored.store.key_count(), stored.store.revision());
                let reason = format!(
                    "writes are or may be missing. If you have no better copy, --salvage imports \
                     the {keys} keys of revision {revision}, with Milvus' garbage collection off"
                );
                (stored.verdict, Failure::new(Code::Integrity, reason))
            }
            Err(failure @ Failure::Because(Code::Integrity, _)) => {
                if !self.salvage && path.is_file() {
                    return Err(advised(failure, SALVAGE));
                }
                (Verdict::plain("unreadable"), failure)
            }
            Err(failure) => return Err(failure),
        };
        if is_dry_run {
            output.show(&verdict, |it| format!("verdict  {}", it.word))?;
        }
        Err(failure)
    }

    pub(crate) fn read(&self, path: &Path) -> Result<Stored, Failure> {
        if input::file::is_stdin(path) {
            return Err(Failure::usage("a snapshot cannot be read from a pipe: save it to a file"));
        }
        if self.wal_dir.is_some() && !path.is_dir() {
            return Err(Failure::usage("--wal-dir needs --file with etcd's data directory"));
        }
        let (wal_dir, skips_hash_check) = (self.wal_dir.clone(), self.skip_hash_check);
        Stored::open(
            path,
            &Options { wal_dir, skips_hash_check, ..Options::default() },
            self.salvage,
        )
        .map_err(Failure::from)
    }

    pub(crate) fn plan(&self, stored: &Stored, milvus_roots: Vec<String>) -> Result<Plan, Failure> {
        let (kind, etcd_losses) = (stored.kind, stored.verdict.lost());
        let (generation, accepts_loss) = (self.generation, self.salvage);
        let facts = Facts { milvus_is_stopped: self.milvus_is_stopped, ..Facts::default() };
        Ok(Facts { kind, etcd_losses, milvus_roots, generation, accepts_loss, ..facts }.plan()?)
    }
}

fn tell(Stored { verdict, warning, .. }: &Stored, path: &Path, output: &Output) {
    output.note(&format!("{} is {}", path.display(), verdict.word));
    warning.iter().for_each(|text| output.note(&format!("warning: {text}")));
    verdict.repairs.iter().for_each(|text| output.note(&format!("without loss: {text}")));
    verdict.losses.iter().for_each(|loss| output.note(&format!("warning: {}", loss.text)));
}
