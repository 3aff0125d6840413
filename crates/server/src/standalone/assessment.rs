//! The verdict on an etcd's directory: a take-over logs it, and a dry run only shows it.

use std::fs;
use std::path::{Path, PathBuf};

use etcd_file::Directory;
use raft::offline::has_group;
use serde::Serialize;

use super::etcd_files::{EtcdFiles, MEMBER};
use super::evidence::Evidence;
use super::nearby::{self, Nearby};
use super::{Refusal, TakeOver, accounts, volume};
use crate::config::Config;

/// Losses in the one line of a refusal.
const SUMMARY_MAX: usize = 3;

/// What is in etcd's files, and what becomes of it.
#[derive(Debug, Default, Serialize)]
pub struct Assessment {
    /// The folder `member`.
    pub directory: PathBuf,
    /// `whole`, `salvageable` or `unreadable`.
    pub verdict: &'static str,
    /// None: it is unreadable.
    #[serde(flatten)]
    pub contents: Option<Contents>,
    /// Damage that costs nothing.
    pub repairs: Vec<String>,
    pub losses: Vec<Loss>,
    /// What changes, or does not move.
    pub notes: Vec<String>,
    /// Quorate has its own data beside them, and a start does not read them again.
    pub stale: bool,
}

/// What can be read of an etcd, in numbers.
#[derive(Debug, Default, Clone, Copy, Serialize)]
pub struct Contents {
    pub keys: usize,
    pub leases: usize,
    pub revision: i64,
    /// Those that only the log has.
    pub revisions_replayed: i64,
    pub users: usize,
    pub roles: usize,
    pub auth_enabled: bool,
}

/// Something that is or may be missing.
#[derive(Debug, Default, Serialize)]
pub struct Loss {
    /// `keys`, `leases` or `accounts`.
    pub scope: &'static str,
    pub text: String,
    pub first_revision: Option<i64>,
    /// None: all after the first.
    pub last_revision: Option<i64>,
}

/// Reads what a start would take over, and writes nothing. Beside the verdict is the refusal with
/// which that start would end.
///
/// # Errors
/// When there is nothing to judge: no etcd, one that runs, or one that this user may not read.
pub async fn dry_run(
    config: &Config,
    backup_dir: Option<&Path>,
    options: &TakeOver,
) -> Result<(Assessment, Result<(), Refusal>), Refusal> {
    let (root, wal) = (&config.data_dir, options.wal_dir.as_deref());
    if root.is_file() {
        return Err(Refusal::NoEtcd(root.clone()));
    }
    fs::read_dir(root).map_err(Refusal::io(root))?;
    let own = volume::own_dir(root)?;
    let (mut etcd, mut start) = (EtcdFiles::lock(root, &own, wal)?, Ok(()));
    match Nearby::find(root).filter(|_| !etcd.has_member()) {
        Some(Nearby::Etcd(dir)) => {
            let member = nearby::member_around(root).unwrap_or_else(|| dir.join(MEMBER));
            etcd = EtcdFiles::lock_member(&dir, member, &own, wal)?;
            start = Err(Refusal::EtcdElsewhere(Nearby::Etcd(dir)));
        }
        Some(closed) => return Err(Refusal::EtcdElsewhere(closed)),
        None if !etcd.exist() => return Err(Refusal::NoEtcd(root.clone())),
        None => {}
    }
    let stale = start.is_ok() && has_group(&own);
    if stale {
        start = etcd.check_unchanged(&own);
    } else if etcd.note.exists() {
        start = start.and(Err(Refusal::Stale { own, note: etcd.note.clone() }));
    } else if let Some(dir) = backup_dir {
        start = start.and(volume::check_outside(root, dir));
        let backups = Evidence::gather(dir, config.backup.to.as_ref()).await;
        if !backups.is_empty() {
            let (etcd, restore) = (etcd.member.clone(), backups.advice());
            start = start.and(Err(Refusal::EtcdAndBackups { etcd, restore }));
        }
    }
    let (found, taken) = match etcd.open() {
        Ok(directory) if stale => (Assessment::of(&etcd.member, &directory), Ok(())),
        Ok(directory) => rehearse(&etcd.member, &directory, config, options),
        Err(refusal @ Refusal::EtcdDamaged(_)) => {
            let (directory, verdict) = (etcd.member.clone(), "unreadable");
            (Assessment { directory, verdict, ..Assessment::default() }, Err(refusal))
        }
        Err(other) => return Err(other),
    };
    Ok((Assessment { stale, ..found }, if stale { start } else { start.and(taken) }))
}

fn rehearse(
    member: &Path,
    directory: &Directory,
    config: &Config,
    options: &TakeOver,
) -> (Assessment, Result<(), Refusal>) {
    let mut found = Assessment::of(member, directory);
    let consent = options.check_consent(&found);
    let state = options.state(&directory.store, &mut found);
    found.notes.extend(state.iter().flat_map(|state| options.variables.unmet(state)));
    found.notes.extend(accounts::way_in(config, found.contents));
    (found, state.and(consent))
}

impl Assessment {
    pub(super) fn of(member: &Path, Directory { store, report, .. }: &Directory) -> Self {
        let accounts = store.accounts();
        let contents = Contents {
            keys: store.key_count(),
            leases: store.leases().len(),
            revision: store.revision(),
            revisions_replayed: report.revisions_replayed,
            users: accounts.users.len(),
            roles: accounts.roles.len(),
            auth_enabled: accounts.enabled,
        };
        let losses = report.losses.iter().map(|loss| Loss {
            scope: loss.scope.name(),
            text: loss.text.clone(),
            first_revision: loss.revisions.map(|(first, _)| first),
            last_revision: loss.revisions.and_then(|(_, last)| last),
        });
        Self {
            directory: member.to_owned(),
            verdict: report.verdict(),
            contents: Some(contents),
            repairs: report.repairs.clone(),
            losses: losses.collect(),
            ..Self::default()
        }
    }

    pub(super) fn lose(&mut self, loss: Loss) {
        self.verdict = "salvageable";
        self.losses.push(loss);
    }

    pub(super) fn summary(&self) -> String {
        let first = self.losses.iter().take(SUMMARY_MAX).map(|it| it.text.clone());
        let more = self.losses.len().checked_sub(SUMMARY_MAX).filter(|count| *count > 0);
        let more = more.map(|count| format!("and {count} more, which --dry-run lists"));
        Vec::from_iter(first.chain(more)).join("; ")
    }
}
