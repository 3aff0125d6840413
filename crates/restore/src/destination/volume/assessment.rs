//! The take-over of an etcd's directory: its verdict, and the state that it gives. A start logs the
//! verdict, and a dry run only shows it.

use std::fs;
use std::path::{Path, PathBuf};

use coordinator::clock::wall_ms;
use etcd_file::{Directory, Store};
use raft::offline::has_group;
use serde::Serialize;
use state::State;

use super::etcd_files::{EtcdFiles, member_in};
use super::evidence::Evidence;
use super::nearby::{self, Nearby};
use super::{Access, Setup, check_outside, own_dir};
use crate::Refusal;
use crate::guards::{self, Reserve};
use crate::plan::{Facts, Kind, Wanted};
use crate::source::etcd::Verdict;
use crate::source::etcd::draft::{Clock, Copied};

const AS_ROOT: &str = "run `quorate user login root --password-file PASSWORD --token-out TOKEN`, \
    and give commands `--token-file TOKEN`";
const ADD_ADMIN: &str = "quorate user add NAME --role administer --token-out ADMIN";
/// Losses in the one line of a refusal.
const SUMMARY_MAX: usize = 3;

/// What is in etcd's files, and what becomes of it.
#[derive(Debug, Serialize)]
pub struct Assessment {
    /// The folder `member`.
    pub directory: PathBuf,
    #[serde(flatten)]
    pub verdict: Verdict,
    /// None: it is unreadable.
    #[serde(flatten)]
    pub contents: Option<Contents>,
    /// What changes, or does not move.
    pub notes: Vec<String>,
    /// Quorate has its own data beside them, and a start does not read them again.
    pub stale: bool,
    /// By the addresses in its files.
    #[serde(skip)]
    pub had_tls: bool,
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

/// Reads what a start would take over, and writes nothing. Beside the verdict is the refusal with
/// which that start would end.
///
/// # Errors
/// When there is nothing to judge: no etcd, one that runs, or one that this user may not read.
pub async fn dry_run(
    setup: &Setup,
    backup_dir: Option<&Path>,
) -> Result<(Assessment, Result<(), Refusal>), Refusal> {
    let (root, wal) = (&setup.root, setup.request.etcd.wal_dir.as_deref());
    if root.is_file() {
        return Err(Refusal::NoEtcd(root.clone()));
    }
    fs::read_dir(root).map_err(Refusal::io(root))?;
    let own = own_dir(root)?;
    let (mut etcd, mut start) = (EtcdFiles::lock(root, &own, wal)?, Ok(()));
    match Nearby::find(root).filter(|_| !etcd.has_member()) {
        Some(Nearby::Etcd(dir)) => {
            let member = nearby::member_around(root).unwrap_or_else(|| member_in(&dir));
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
        let target = setup.flags(backup_dir.unwrap_or(Path::new("BACKUPS")));
        start = start.and(Err(Refusal::Stale { own, note: etcd.note.clone(), target }));
    } else if let Some(dir) = backup_dir {
        start = start.and(check_outside(root, dir));
        let backups = Evidence::gather(dir, setup.backup_to.as_ref(), true).await;
        if !backups.is_empty() {
            let (etcd, restore) =
                (etcd.member.clone(), backups.advice(None, &setup.flags(dir)).to_string());
            start = start.and(Err(Refusal::EtcdAndBackups { etcd, restore }));
        }
    }
    let (found, taken) = match etcd.open() {
        Ok(directory) if stale => (Assessment::of(&etcd.member, &directory), Ok(())),
        Ok(directory) => {
            let mut found = Assessment::of(&etcd.member, &directory);
            let state = found.take_over(&directory.store, setup);
            let variables = &setup.request.etcd.variables;
            found.notes.extend(state.iter().flat_map(|state| variables.unmet(state)));
            (found, state.map(drop))
        }
        Err(refusal @ Refusal::EtcdDamaged(_)) => {
            (Assessment::new(&etcd.member, Verdict::plain("unreadable"), None), Err(refusal))
        }
        Err(other) => return Err(other),
    };
    Ok((Assessment { stale, ..found }, if stale { start } else { start.and(taken) }))
}

impl Assessment {
    pub(super) fn of(member: &Path, Directory { store, report, has_tls, .. }: &Directory) -> Self {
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
        Self { had_tls: *has_tls, ..Self::new(member, Verdict::of(report), Some(contents)) }
    }

    /// If nothing is lost, revisions stay and Milvus goes on collecting garbage; otherwise the
    /// state opens as after a restore. Notes whatever changes on the way.
    pub(super) fn take_over(&mut self, store: &Store, setup: &Setup) -> Result<State, Refusal> {
        let request = &setup.request;
        self.check_protection(setup)?;
        let copied = Copied::of(store, &request.etcd, Clock::Now, &mut self.notes)?;
        let facts = Facts {
            kind: Kind::EtcdDirectory,
            etcd_losses: self.verdict.lost(),
            is_partial: copied.left_out().next().is_some(),
            milvus_roots: guards::milvus_roots(copied.state()),
            milvus_is_stopped: request.milvus_is_stopped,
            wanted: Wanted::TakeOver,
            generation: request.generation,
            accepts_loss: request.accepts_loss,
            ..Facts::default()
        };
        let plan = facts.plan().map_err(|it| Refusal::Rejected(it.reason))?;
        copied.left_out().for_each(|loss| self.verdict.lose(loss));
        let reserve =
            || Reserve::new(&copied.survey.logs, store.revision(), plan.generation, wall_ms());
        let reserve = plan.is_guarded.then(reserve);
        self.notes
            .extend(reserve.iter().flat_map(|it| it.advice.clone()).chain(plan.milvus_advice));
        self.notes.extend(way_in(setup.access, self.contents));
        let mut state = copied.open(reserve)?;
        if plan.objection.is_some() {
            return Err(Refusal::Salvageable(summary(&facts.etcd_losses)));
        }
        if request.milvus_is_stopped || plan.is_guarded {
            let sessions = guards::end_sessions(&mut state).map_err(Refusal::Rejected)?;
            tracing::info!(sessions, "ended the sessions of Milvus");
        }
        Ok(state)
    }

    /// With TLS and `insecure`, whoever leaves TLS out is let in, unless a login is demanded.
    fn check_protection(&self, setup: &Setup) -> Result<(), Refusal> {
        let has_login = self.contents.is_some_and(|it| it.auth_enabled);
        let is_kept = setup.has_tls && (has_login || matches!(setup.access, Access::Certificates));
        let variable = setup.request.etcd.variables.tls.clone();
        match variable.or_else(|| self.had_tls.then(|| "the addresses in its data".into())) {
            Some(sign) if !is_kept && !setup.request.etcd.drops_tls => Err(Refusal::LosesTls(sign)),
            _ => Ok(()),
        }
    }

    fn new(member: &Path, verdict: Verdict, contents: Option<Contents>) -> Self {
        Self {
            directory: member.to_owned(),
            verdict,
            contents,
            notes: Vec::new(),
            stale: false,
            had_tls: false,
        }
    }
}

fn summary(losses: &[String]) -> String {
    let more = losses.len().checked_sub(SUMMARY_MAX).filter(|count| *count > 0);
    let more = more.map(|count| format!("and {count} more, which --dry-run lists"));
    Vec::from_iter(losses.iter().take(SUMMARY_MAX).cloned().chain(more)).join("; ")
}

/// How the operator gets in. If our configuration demands a login, root has only the keys.
fn way_in(access: Access, found: Option<Contents>) -> Option<String> {
    let found = found.filter(|it| it.auth_enabled || it.users > 0)?;
    let as_root = found.auth_enabled.then_some(AS_ROOT);
    let how = match access {
        Access::Certificates => {
            "with this member's files as --ca-file, --cert-file and --key-file,".into()
        }
        Access::Login => {
            let login = as_root.map(|it| format!(", {it}")).unwrap_or_default();
            format!("start once without auth.require_login{login}. Then")
        }
        Access::Open => return as_root.map(|it| format!("to administer the group, {it}")),
    };
    Some(format!("no user of etcd administers this group: {how} run `{ADD_ADMIN}`"))
}
