//! Opens etcd's snapshot or a stopped member's directory, and gives its verdict. `draft` makes a
//! state of it; an import sends its keys to a running group instead.

mod accounts;
pub(crate) mod draft;
mod survey;
mod variables;

use std::path::{Path, PathBuf};

use etcd_file::{Directory, Error, Lock, Report, Store};
use remedy::{Code, Problem};
use serde::Serialize;
use state::keys::memory::Memory;

use self::draft::{Clock, Copied};
pub use self::variables::Variables;
use super::Read;
use crate::destination::volume::member_in;
use crate::plan::Kind;
use crate::{Backup, Refusal, Request};

const TAKEN_OVER: &str = "`quorate standalone` has taken these files over, and they lack every \
    write since: use `quorate backup restore` with one of its backups instead";
/// What `standalone` leaves beside etcd's files.
const TAKE_OVER_SIGNS: [&str; 3] = ["proxy", "ETCD-FILES-ARE-STALE.txt", "quorate/etcd-index"];
const WITHOUT_LOG: &str = "this leaves out the writes that are only in etcd's log: name the data \
    directory to get them too";

/// How etcd's files are read.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// Where etcd's log is, if not in `member`.
    pub wal_dir: Option<PathBuf>,
    /// Whether a file without a checksum is taken.
    pub skips_hash_check: bool,
    /// Whether keys and users that cannot be stored are left out.
    pub may_skip: bool,
    /// The setting `etcd_quota_bytes`; none: etcd's, or our default if that is more.
    pub quota_bytes: Option<u64>,
    /// The memory of the member that is to get the data, if that is this process.
    pub memory_bytes: Option<u64>,
    /// Whether a take-over may serve without the TLS that etcd had.
    pub drops_tls: bool,
    pub variables: Variables,
}

impl Options {
    pub(crate) fn check_memory(&self, needed: Memory) -> Result<(), Refusal> {
        self.memory_bytes.map_or(Ok(()), |it| Memory(it).covers(needed)).map_err(Refusal::Shortage)
    }
}

/// What could be read.
pub struct Stored {
    pub store: Store,
    pub verdict: Verdict,
    pub kind: Kind,
    /// What the choice of this file costs.
    pub warning: Option<&'static str>,
    /// No etcd starts on the files while they are read.
    _lock: Option<Lock>,
}

/// Whether every write is there.
#[derive(Debug, Clone, Serialize)]
pub struct Verdict {
    /// `whole`, `unchecked`, `salvageable` or `unreadable`.
    #[serde(rename = "verdict")]
    pub word: &'static str,
    /// Damage that costs nothing.
    pub repairs: Vec<String>,
    pub losses: Vec<Loss>,
}

/// Something that is or may be missing.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Loss {
    /// `keys`, `leases` or `accounts`.
    pub scope: &'static str,
    pub text: String,
    pub first_revision: Option<i64>,
    /// None: all after the first.
    pub last_revision: Option<i64>,
}

impl Stored {
    /// `may_salvage`: a damaged snapshot is read as far as that goes, as a directory always is.
    ///
    /// # Errors
    /// When it is no file or directory of etcd, is in use, or cannot be read.
    pub fn open(path: &Path, options: &Options, may_salvage: bool) -> Result<Self, Problem> {
        let mut stored = if path.is_dir() {
            let member = member(path).ok_or_else(|| no_directory(path))?;
            let Directory { store, report, lock, .. } =
                Directory::open(&member, options.wal_dir.as_deref()).map_err(unreadable)?;
            let (verdict, kind) = (Verdict::of(&report), Kind::EtcdDirectory);
            Self { store, verdict, kind, warning: None, _lock: Some(lock) }
        } else if may_salvage {
            let (store, report) = Store::salvage_snapshot(path).map_err(unreadable)?;
            Self::of_snapshot(store, Verdict::of(&report))
        } else {
            let store =
                Store::open_snapshot(path, !options.skips_hash_check).map_err(unreadable)?;
            let word = if options.skips_hash_check { "unchecked" } else { "whole" };
            Self::of_snapshot(store, Verdict::plain(word))
        };
        stored.warning = path.ends_with("snap/db").then_some(WITHOUT_LOG);
        stored.verdict.losses.iter_mut().for_each(|loss| loss.text = with_short_flag(&loss.text));
        if is_taken_over(path) {
            let (text, first_revision) = (TAKEN_OVER.into(), Some(stored.store.revision() + 1));
            stored.verdict.lose(Loss { scope: "keys", text, first_revision, last_revision: None });
        }
        Ok(stored)
    }

    const fn of_snapshot(store: Store, verdict: Verdict) -> Self {
        Self { store, verdict, kind: Kind::EtcdSnapshot, warning: None, _lock: None }
    }
}

impl Verdict {
    #[must_use]
    pub const fn plain(word: &'static str) -> Self {
        Self { word, repairs: Vec::new(), losses: Vec::new() }
    }

    /// The losses in words.
    #[must_use]
    pub fn lost(&self) -> Vec<String> {
        self.losses.iter().map(|loss| loss.text.clone()).collect()
    }

    pub(crate) fn of(report: &Report) -> Self {
        let losses = report.losses.iter().map(|loss| Loss {
            scope: loss.scope.name(),
            text: loss.text.clone(),
            first_revision: loss.revisions.map(|(first, _)| first),
            last_revision: loss.revisions.and_then(|(_, last)| last),
        });
        Self { word: report.verdict(), repairs: report.repairs.clone(), losses: losses.collect() }
    }

    pub(crate) fn lose(&mut self, loss: Loss) {
        self.word = "salvageable";
        self.losses.push(loss);
    }
}

/// With the exit code for its kind.
#[must_use]
pub fn unreadable(error: Error) -> Problem {
    let code = if error.is_damage() { Code::Integrity } else { Code::Usage };
    Problem::new(code, with_short_flag(&error.to_string()))
}

/// As a state of generation 0, which gets its guards with the next one, as any other backup does.
pub(super) fn read(path: &Path, given: &Path, request: &Request) -> Result<Read, Problem> {
    let stored = Stored::open(path, &request.etcd, request.accepts_loss);
    let Stored { store, verdict, kind, warning, .. } =
        &stored.map_err(|failure| match failure {
            Problem { code: Code::Integrity, reason: why }
                if path.is_file() && !request.accepts_loss =>
            {
                let remedy =
                    "--accept-loss restores what can be read; add --dry-run to see that first";
                Problem::new(Code::Integrity, format!("{why}. {remedy}"))
            }
            other => other,
        })?;
    let mut notes = Vec::from_iter(warning.map(String::from));
    notes.extend(verdict.repairs.iter().map(|text| format!("damage without loss: {text}")));
    let copied = Copied::of(store, &request.etcd, Clock::OfWoodpecker, &mut notes)?;
    notes.extend(copied.left_out().map(|loss| loss.text));
    let written_ms = copied.survey.written_ms;
    let mut read = Read::new(Backup::of_etcd(copied.open(None)?, written_ms), *kind, given);
    (read.etcd_losses, read.notes) = (verdict.lost(), notes);
    Ok(read)
}

/// People name the data directory, or the folder in it.
pub(super) fn member(path: &Path) -> Option<PathBuf> {
    // What cannot be looked at is not absent: the reader names the cause.
    let has = |name| path.join(name).try_exists().unwrap_or(true);
    let member = member_in(path);
    if member.try_exists().unwrap_or(true) {
        Some(member)
    } else {
        (has("snap") || has("wal")).then(|| path.to_owned())
    }
}

fn no_directory(path: &Path) -> Problem {
    Problem::usage(format!(
        "{} is not a data directory of etcd: give the one that has the folder `member`",
        path.display()
    ))
}

/// Only etcd's own files count, not a snapshot that was saved beside them.
fn is_taken_over(path: &Path) -> bool {
    let Ok(path) = path.canonicalize() else { return false };
    let volume = if path.ends_with("snap/db") {
        path.ancestors().nth(3)
    } else if member_in(&path).is_dir() {
        Some(&*path)
    } else {
        path.parent().filter(|_| path.is_dir())
    };
    volume.is_some_and(|volume| TAKE_OVER_SIGNS.iter().any(|sign| volume.join(sign).is_file()))
}

/// The reader names the flag of a take-over; this one is in the help of every restore and import.
fn with_short_flag(text: &str) -> String {
    text.replace("--etcd-wal-dir", "--wal-dir")
}
