//! `etcd import`: from an etcd that Milvus uses, or one that it has left; and the abort.

use std::path::PathBuf;

use clap::Args;
use client::proto::ImportPhase;
use console::{Failure, Global, Output};
use etcd_file::Sizes;
use milvus_guard::names;
use milvus_guard::woodpecker::FOLDER;
use proto::etcdserverpb::alarm_request::AlarmAction;
use serde_json::json;
use state::keys::{Alarm, Fingerprint};

use crate::copier::Copier;
use crate::left_behind::{Guard, lift, pauses};
use crate::orphans::Orphans;
use crate::pages::Span;
use crate::protection::Dropped;
use crate::report::{Report, own_prefix};
use crate::source::{Source, SourceFlags};
use crate::stored::StoredFlags;
use crate::survey::Survey;
use crate::target::{KeySpace, Target, behind, check_leases, check_room, is_importing};
use crate::users::{UNWANTED, Users};
use crate::{advised, conflict, file, shown, woodpecker};

pub(crate) const DRY_RUN: &str = "The group can import this. Nothing was changed.";
const UNSEEN_WOODPECKER: &str = "warning: this user may not read woodpecker/, so keys there are \
    left out. If this Milvus keeps its log there, it would overwrite it";

/// Arguments of `etcd import`.
#[derive(Debug, Args)]
pub struct Import {
    #[command(flatten)]
    source: SourceFlags,
    /// Milvus is stopped: serve the copy at once, without a switch. In the etcd, Milvus' garbage
    /// collection is then turned off, and all writes are stopped if it has no other keys.
    #[arg(long, requires = "from")]
    milvus_stopped: bool,
    /// Copy only the keys that begin so, from a shared etcd; repeatable. Implies --milvus-stopped.
    #[arg(long, requires = "from", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    prefix: Vec<String>,
    /// A file of `etcdctl snapshot save`, or a stopped member's data directory. It may be old, so
    /// this is a restore: stop Milvus first.
    #[arg(long, conflicts_with_all = ["from", "prefix", "milvus_stopped"], value_name = "SNAPSHOT")]
    file: Option<PathBuf>,
    #[command(flatten)]
    stored: StoredFlags,
    #[command(flatten)]
    dropped: Dropped,
    /// Only read the source, and say whether the group can import it.
    #[arg(long)]
    dry_run: bool,
    /// Leave out the keys under woodpecker/, the message log of Milvus 2.6.
    #[arg(long, requires = "prefix")]
    without_woodpecker: bool,
    /// Leave them out even if this Milvus uses them. It then overwrites its log.
    #[arg(long, requires = "without_woodpecker")]
    force: bool,
    /// Drop an unfinished import; with --from, also give that etcd back to Milvus. That calls off a
    /// finished --milvus-stopped too, if the group has taken no write since.
    #[arg(long, conflicts_with_all = ["file", "dry_run", "prefix", "milvus_stopped"])]
    abort: bool,
}

impl Import {
    pub(crate) async fn run(self, global: &Global, output: &Output) -> Result<(), Failure> {
        let target = &mut Target::new(global)?;
        if self.abort {
            return self.abort(target, global, output).await;
        }
        if let Some(path) = &self.file {
            let left = (self.unwanted(), self.dropped);
            return file::import(path, &self.stored, self.dry_run, left, target, output).await;
        }
        if self.source.from.is_empty() {
            return Err(Failure::usage("give --from HOST:PORT, --file SNAPSHOT or --abort"));
        }
        let source = &self.connect(global).await.map_err(or_from_files)?;
        if self.dry_run || self.is_stopped() {
            return self.without_watch(source, target, output).await;
        }
        let (_, report, _) = follow(source, self.dropped, target, output).await?;
        let next = "Copied and compared. Milvus still uses the etcd. Point its name for etcd at \
            the group,\nthen run `quorate etcd switch` with the same --from.";
        report.show(next, output)
    }

    async fn connect(&self, global: &Global) -> Result<Source, Failure> {
        let mut source = Source::new(&self.source, global)?;
        if let Some(prefix) = self.prefix.first() {
            source.readable = prefix.clone().into();
        }
        source.connect().await?;
        Ok(source)
    }

    /// Why the users stay behind.
    fn unwanted(&self) -> Option<&'static str> {
        let is_part = !self.prefix.is_empty();
        self.dropped
            .without_users
            .then_some(UNWANTED)
            .or(is_part.then_some("--prefix moves only keys"))
    }

    const fn is_stopped(&self) -> bool {
        self.milvus_stopped || !self.prefix.is_empty()
    }

    /// Reads the keys, copies them in a second listing, and compares the group with the first.
    async fn without_watch(
        &self,
        source: &Source,
        target: &mut Target,
        output: &Output,
    ) -> Result<(), Failure> {
        let (group, is_whole) = (check(source, target, output).await?, self.prefix.is_empty());
        let spans = Span::of_prefixes(self.prefix.iter().map(String::as_bytes).collect());
        let spans = if is_whole { vec![Span::ALL] } else { spans };
        let survey = survey(source, &spans, output).await?;
        if is_importing(&group) && survey.revision < group.through {
            return Err(behind(survey.revision, group.through));
        }
        check_room(&group, &survey)?;
        if is_whole {
            check_leases(source.lease_ids().await?.len())?;
        } else {
            self.check_prefixes(source, &survey, output).await?;
        }
        let mut report = Report::of(source, &survey, is_whole, &group, output).await?;
        let mut users = Users::of_source(source, self.unwanted(), target, output).await?;
        users.check_protection(self.dropped, source, target).await?;
        report.note_limits(&survey, &users, target, output).await?;
        if survey.keys.count == 0 && self.is_stopped() {
            return Err(conflict("this etcd has no keys: check --from"));
        }
        let running = report.milvus.iter().find(|it| it.sessions > 0 && self.is_stopped());
        let shared = (is_whole || self.covers(FOLDER)).then_some(FOLDER);
        if self.dry_run {
            if self.is_stopped() {
                report.old_etcd = Some(Guard::plan(source, &survey.milvus, shared).await?);
            }
            let later = "The group can import this once Milvus is stopped. Nothing was changed.";
            return report.show(running.map_or(DRY_RUN, |_| later), output);
        }
        if let Some(running) = running {
            return Err(conflict(format!(
                "the Milvus under {} has {} sessions: stop it, wait until their leases expire, and \
                 repeat the command",
                running.root, running.sessions
            )));
        }
        target.begin(source.cluster_id, false).await?;
        let copied = Survey::take(source, &spans, Some(target), output).await?;
        target.through = copied.revision;
        target.listed().await?;
        if !target.has(survey.keys).await? {
            return Err(conflict(
                "keys changed while they were copied: stop their writers, or name only Milvus' \
                 keys with --prefix, and repeat the command",
            ));
        }
        let leases = source.leases((!is_whole).then(|| survey.leases().collect())).await?;
        report.update(&copied, &leases);
        users.refresh(source, target, output).await?;
        report.note_limits(&survey, &users, target, output).await?;
        target.seal(leases, survey.leases()).await?;
        let guard = report.old_etcd.insert(Guard::plan(source, &survey.milvus, shared).await?);
        // First: once the group is open, this command cannot be repeated.
        let guarded = guard.raise(source).await;
        target.open(false, &users).await?;
        report.open = true;
        let end = "Copied and compared. Start Milvus with the group as its etcd.";
        let no_milvus = "Copied and compared. There is no Milvus among these keys.";
        report.show(if report.milvus.is_empty() { no_milvus } else { end }, output)?;
        guarded
    }

    fn covers(&self, own: &[u8]) -> bool {
        self.prefix.iter().any(|it| own.starts_with(it.as_bytes()))
    }

    /// With a part of its keys, a Milvus would hand out ids twice or delete files.
    async fn check_prefixes(
        &self,
        source: &Source,
        survey: &Survey,
        output: &Output,
    ) -> Result<(), Failure> {
        if survey.keys.count == 0 {
            return Err(conflict(
                "no key has this prefix: --dry-run without it shows Milvus' root",
            ));
        }
        let mut roots = survey.milvus.clone();
        for prefix in &self.prefix {
            for (at, _) in prefix.match_indices('/') {
                let root = format!("{}/meta", &prefix[..at]);
                let id = Span::of_prefix(&names::key(&root, names::SESSION_ID));
                roots.extend(matches!(id.count(source).await, Ok((1.., _))).then(|| root.into()));
            }
        }
        if let Some(own) = roots.iter().map(|it| own_prefix(it)).find(|it| !self.covers(it)) {
            let own = shown(own);
            return Err(conflict(format!("this is only a part of a Milvus: use --prefix {own}")));
        }
        match Span::of_prefix(FOLDER).count(source).await {
            Ok((1.., _)) if !self.covers(FOLDER) => {}
            Err(Failure::Because(console::Code::Denied, _)) => {
                output.note(UNSEEN_WOODPECKER);
                return Ok(());
            }
            counted => return counted.map(drop),
        }
        if !self.without_woodpecker {
            return Err(conflict(
                "this leaves out the keys under woodpecker/, and they cannot be added later: add \
                 --prefix woodpecker/, or --without-woodpecker if this Milvus does not use it",
            ));
        }
        for root in roots.iter().filter(|_| !self.force) {
            if woodpecker::is_used_by(root, source).await? {
                return Err(conflict(format!(
                    "the Milvus under {} uses the keys under woodpecker/, and would overwrite its \
                     log without them: use --prefix woodpecker/ in place of \
                     --without-woodpecker, or add --force if they are not its own",
                    shown(root)
                )));
            }
        }
        Ok(())
    }

    async fn abort(
        &self,
        target: &mut Target,
        global: &Global,
        output: &Output,
    ) -> Result<(), Failure> {
        const DISARM: &str = "If a move has frozen the etcd, `etcdctl alarm disarm` unfreezes it";
        const LEFT_BEHIND: &str = "a move that this group does not know has frozen the etcd, and \
            it stays frozen. If Milvus has run elsewhere since, it would delete its newer files on \
            these keys: restore a backup of that group, or import a snapshot of this etcd with \
            --file, which keeps garbage collection off. Only if Milvus has never left, run \
            `etcdctl alarm disarm`";
        let mut source = Source::new(&self.source, global)?;
        // The login of that etcd may have moved in.
        target.is_locked_out(source.login.as_ref()).await?;
        let (group, has_source) = (target.describe().await?, !self.source.from.is_empty());
        // The user of a prefix may read no other key.
        source.readable = group.milvus_roots.first().cloned().unwrap_or(source.readable);
        if has_source
            && group.phase() == ImportPhase::Open
            && let Some(text) = Self::call_off(&mut source, &group, target).await?
        {
            return output.show(&json!({ "aborted": true }), |_| text.to_owned());
        }
        let aborted = is_importing(&group);
        // First, so that no switch can open the group once the etcd takes writes again.
        target.abort().await?;
        let mut text = String::from(if aborted {
            "The import is aborted and the group is empty: keep Milvus away from it."
        } else {
            "There is no import."
        });
        let give_back = async {
            source.connect().await?;
            if !aborted && frozen_by(&source).await?.contains(&Alarm::FREEZE.member) {
                return Err(conflict(LEFT_BEHIND));
            }
            source.alarm(AlarmAction::Deactivate).await?;
            let roots = if group.source == source.cluster_id { &*group.milvus_roots } else { &[] };
            lift(&source, pauses(&source, roots, group.through).await?).await
        };
        if has_source {
            give_back.await.map_err(|failure| advised(failure, &text))?;
            text += "\nThe etcd is not frozen.";
        } else {
            text += &format!("\n{DISARM}.");
        }
        output.show(&json!({ "aborted": aborted }), |_| text)
    }

    /// Takes a finished import back. None: it has left no guard, or the group has been written to.
    async fn call_off(
        source: &mut Source,
        group: &KeySpace,
        target: &Target,
    ) -> Result<Option<&'static str>, Failure> {
        if group.revision != group.through {
            return Ok(None);
        }
        source.connect().await?;
        let found = pauses(source, &group.milvus_roots, group.through).await?;
        if found.is_empty() || group.source != source.cluster_id {
            return Ok(None);
        }
        // Now it is the group on which Milvus would find outdated keys.
        target.freeze(true).await?;
        if target.describe().await?.revision != group.through {
            return target.freeze(group.frozen).await.map(|()| None);
        }
        if frozen_by(source).await?.contains(&Alarm::FREEZE.member) {
            source.alarm(AlarmAction::Deactivate).await?;
        }
        lift(source, found).await?;
        Ok(Some(
            "The move is called off: Milvus can use the etcd again, and the group is frozen. \
             Another import needs a new group.",
        ))
    }
}

/// Reads the keys as they will be copied. It asks only for their own leases, which any user may.
async fn survey(source: &Source, spans: &[Span], output: &Output) -> Result<Survey, Failure> {
    let (_, before) = spans.first().unwrap_or(&Span::ALL).count(source).await?;
    let survey = Survey::take(source, spans, None, output).await?;
    check_leases(survey.leases().count())?;
    let living = source.leases(Some(survey.leases().collect())).await?;
    if survey.leases().all(|lease| living.contains_key(&lease)) {
        return Ok(survey);
    }
    source.orphans.replace(Orphans::new(before, living.into_keys().collect()));
    Survey::take(source, spans, None, output).await
}

/// Copies or resumes until the group is equal to the source.
pub(crate) async fn follow<'a>(
    source: &'a Source,
    dropped: Dropped,
    target: &mut Target,
    output: &Output,
) -> Result<(Copier<'a>, Report, Users), Failure> {
    let group = check(source, target, output).await?;
    let each = Fingerprint::of_key(&[], &[], [0; 4]).bytes;
    let most =
        Span::ALL.count(source).await?.0.saturating_mul(each).saturating_add(source.file_bytes);
    // What keys take of the memory, only their sizes tell.
    let most = most.saturating_mul(if group.member_memory_bytes > 0 { 4 } else { 1 });
    let has_room = most <= group.quota_bytes && source.file_bytes <= Sizes::PAIR_BYTES_MAX;
    if !has_room && !is_importing(&group) {
        check_room(&group, &Survey::take(source, &[Span::ALL], None, output).await?)?;
    }
    check_leases(source.lease_ids().await?.len())?;
    let unwanted = dropped.without_users.then_some(UNWANTED);
    let users = Users::of_source(source, unwanted, target, output).await?;
    users.check_protection(dropped, source, target).await?;
    let copier = Copier::copy(source, target, output).await?;
    let mut report = Report::of(source, &copier.survey, true, &group, output).await?;
    report.note_limits(&copier.survey, &users, target, output).await?;
    Ok((copier, report, users))
}

fn or_from_files(failure: Failure) -> Failure {
    const ADVICE: &str = "If it cannot start or has lost its quorum, stop it and give its data \
        directory to `quorate etcd import --file`";
    let is_down = matches!(failure, Failure::Because(console::Code::Unavailable, _));
    if is_down { advised(failure, ADVICE) } else { failure }
}

/// The members of its alarms CORRUPT.
async fn frozen_by(source: &Source) -> Result<Vec<u64>, Failure> {
    match source.alarm(AlarmAction::Get).await {
        // The user of a prefix may not be allowed to ask.
        Err(Failure::Because(console::Code::Denied, _)) => Ok(Vec::new()),
        listed => listed,
    }
}

async fn check(source: &Source, target: &Target, output: &Output) -> Result<KeySpace, Failure> {
    let group = target.check(source.cluster_id).await?;
    output.note(&format!("the target is the group at {}", target.addresses()));
    let corrupt = frozen_by(source).await.map_err(or_from_files)?;
    if let Some(member) = corrupt.iter().find(|member| **member != Alarm::FREEZE.member) {
        return Err(conflict(format!(
            "etcd has the alarm CORRUPT for member {member:x}: repair it first, or import \
             the snapshot or data directory of a sound member with --file"
        )));
    }
    if !corrupt.is_empty() && !is_importing(&group) {
        return Err(conflict(
            "a move has frozen this etcd. If that was finished, its keys are old: restore a \
             backup of that group, or as a last resort import a snapshot with --file. If it was \
             not, run `etcdctl alarm disarm` and repeat the command",
        ));
    }
    Ok(group)
}
