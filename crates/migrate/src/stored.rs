//! Opens what `--file` names, a snapshot or a stopped member's directory, and gives its verdict.

use std::path::{Path, PathBuf};

use clap::Args;
use console::{Code, Failure, Output};
use etcd_file::{Directory, Error, Lock, Store};
use serde::Serialize;

use crate::advised;

const SALVAGE: &str = "--salvage imports what can be read; add --dry-run to see that first";
const TAKEN_OVER: &str = "`quorate standalone` has taken these files over, and they lack every \
    write since: use `quorate snapshot restore` with one of its backups instead";
/// What `standalone` leaves beside etcd's files.
const TAKE_OVER_SIGNS: [&str; 3] = ["proxy", "ETCD-FILES-ARE-STALE.txt", "quorate/etcd-index"];

/// How to read `--file`.
#[derive(Debug, Default, Args)]
pub(crate) struct StoredFlags {
    /// Take a file without a checksum, such as member/snap/db, which may lack the last writes.
    #[arg(long, requires = "file")]
    skip_hash_check: bool,
    /// Import what can be read, although writes are or may be missing.
    #[arg(long, requires = "file")]
    salvage: bool,
    /// The log of that data directory, if etcd ran with --wal-dir.
    #[arg(long, alias = "etcd-wal-dir", requires = "file", value_name = "DIR")]
    #[arg(value_parser = console::parse::directory())]
    wal_dir: Option<PathBuf>,
}

pub(crate) struct Stored {
    pub(crate) store: Store,
    pub(crate) verdict: Verdict,
    /// No etcd starts on the files while they are read.
    _lock: Option<Lock>,
}

#[derive(Clone, Serialize)]
pub(crate) struct Verdict {
    #[serde(rename = "verdict")]
    pub(crate) word: &'static str,
    repairs: Vec<String>,
    pub(crate) losses: Vec<Loss>,
}

#[derive(Clone, Serialize)]
pub(crate) struct Loss {
    pub(crate) scope: &'static str,
    pub(crate) text: String,
    first_revision: Option<i64>,
    last_revision: Option<i64>,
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
            Ok(mut stored) => {
                if is_taken_over(path) {
                    let (text, first_revision) =
                        (TAKEN_OVER.into(), Some(stored.store.revision() + 1));
                    let loss = Loss { scope: "keys", text, first_revision, last_revision: None };
                    stored.verdict.losses.push(loss);
                    stored.verdict.word = "salvageable";
                }
                stored.verdict.tell(path, output);
                if self.salvage || stored.verdict.losses.is_empty() {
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
        if path.is_dir() {
            let Directory { store, report, lock, .. } =
                Directory::open(&member(path)?, self.wal_dir.as_deref()).map_err(unreadable)?;
            return Ok(Stored { store, verdict: Verdict::of(&report), _lock: Some(lock) });
        }
        if self.wal_dir.is_some() {
            return Err(Failure::usage("--wal-dir needs --file with etcd's data directory"));
        }
        let read = if self.salvage {
            Store::salvage_snapshot(path).map(|(store, report)| (store, Verdict::of(&report)))
        } else {
            let word = if self.skip_hash_check { "unchecked" } else { "whole" };
            Store::open_snapshot(path, !self.skip_hash_check).map(|it| (it, Verdict::plain(word)))
        };
        let (store, verdict) = read.map_err(unreadable)?;
        Ok(Stored { store, verdict, _lock: None })
    }
}

impl Verdict {
    const fn plain(word: &'static str) -> Self {
        Self { word, repairs: Vec::new(), losses: Vec::new() }
    }

    fn of(report: &etcd_file::Report) -> Self {
        let losses = report.losses.iter().map(|loss| Loss {
            scope: loss.scope.name(),
            text: with_our_flag(&loss.text),
            first_revision: loss.revisions.map(|(first, _)| first),
            last_revision: loss.revisions.and_then(|(_, last)| last),
        });
        Self { word: report.verdict(), repairs: report.repairs.clone(), losses: losses.collect() }
    }

    fn tell(&self, path: &Path, output: &Output) {
        output.note(&format!("{} is {}", path.display(), self.word));
        if path.ends_with("snap/db") {
            output.note(
                "warning: this leaves out the writes that are only in etcd's log: give --file the \
                 data directory to get them too",
            );
        }
        self.repairs.iter().for_each(|text| output.note(&format!("without loss: {text}")));
        self.losses.iter().for_each(|loss| output.note(&format!("warning: {}", loss.text)));
    }
}

/// Only etcd's own files count, not a snapshot that was saved beside them.
fn is_taken_over(path: &Path) -> bool {
    let Ok(path) = path.canonicalize() else { return false };
    let volume = if path.ends_with("snap/db") {
        path.ancestors().nth(3)
    } else if path.join("member").is_dir() {
        Some(&*path)
    } else {
        path.parent().filter(|_| path.is_dir())
    };
    volume.is_some_and(|volume| TAKE_OVER_SIGNS.iter().any(|sign| volume.join(sign).is_file()))
}

/// People name the data directory, or the folder in it.
fn member(path: &Path) -> Result<PathBuf, Failure> {
    // What cannot be looked at is not absent: the reader names the cause.
    let has = |name| path.join(name).try_exists().unwrap_or(true);
    if has("member") {
        Ok(path.join("member"))
    } else if has("snap") || has("wal") {
        Ok(path.to_owned())
    } else {
        Err(Failure::usage(format!(
            "{} is not a data directory of etcd: give the one that has the folder `member`",
            path.display()
        )))
    }
}

pub(crate) fn unreadable(error: Error) -> Failure {
    let code = if error.is_damage() { Code::Integrity } else { Code::Usage };
    Failure::new(code, with_our_flag(&error.to_string()))
}

/// The reader names that of `standalone`.
fn with_our_flag(text: &str) -> String {
    text.replace("--etcd-wal-dir", "--wal-dir")
}
