//! `undo`: the leader plans and writes it. With `--backup` this command does, since the group need
//! not be able to reach that backup.

use std::hash::{BuildHasher, RandomState};
use std::io::Write;
use std::time::Duration;

use clap::Args;
use client::Operator;
use client::proto::find_moment_request::Fit;
use client::proto::{
    self, StageUndoRequest, UndoPlan, UndoRequest, UndoResponse, UndoScope, WriteOptions,
};
use console::{Code, Failure, Global, Moment, Output, connect, render, table};
use remedy::Problem;
use restore::Backup;
use serde_json::json;

use crate::backup::Stored;
use crate::change::REASON_BYTES_MAX;

/// The leader may have to replay its log first.
const PATIENCE: Duration = Duration::from_secs(300);

/// With the state that `--to` goes back to.
type Answer = (UndoResponse, Option<proto::Moment>);

/// Arguments of `undo`.
#[derive(Debug, Args)]
pub(crate) struct Undo {
    /// The revision to undo, as `quorate health` and `quorate events` name it; not etcd's.
    #[arg(required_unless_present = "to", conflicts_with = "to")]
    #[arg(value_parser = undoable)]
    revision: Option<u64>,
    /// Instead, put --prefix back to this moment: a revision, 10m or 2026-03-01T14:30:00Z.
    #[arg(long, value_name = "WHEN", requires = "prefix")]
    to: Option<Moment>,
    /// Only keys that begin with this.
    #[arg(long)]
    prefix: Option<String>,
    /// Also overwrite and delete keys. A Milvus that owns them must be stopped.
    #[arg(long)]
    overwrite: bool,
    /// Write it even if a Milvus with a streaming node may lose rows by it.
    #[arg(long)]
    force: bool,
    /// Write it; without this, only show what would change.
    #[arg(long)]
    yes: bool,
    /// Reason, for the history.
    #[arg(long, default_value = "", hide_default_value = true)]
    reason: String,
    #[command(flatten)]
    stored: Stored,
}

pub(crate) async fn run(asked: Undo, global: &Global, output: &Output) -> Result<(), Failure> {
    if asked.reason.len() > REASON_BYTES_MAX {
        return Err(Failure::usage(format!("--reason: at most {REASON_BYTES_MAX} bytes")));
    }
    let operator = connect(global)?;
    // A group that is away is reported within the usual time.
    operator.describe_key_space(Default::default()).await.map_err(failure)?;
    let operator = operator.for_long_calls(global.timeout.max(PATIENCE));
    let (answer, to) = if asked.stored.is_given() {
        asked.with_backup(&operator, global, output).await?
    } else {
        asked.in_group(&operator).await.map_err(failure)?
    };
    let (plan, revision) = (answer.plan.unwrap_or_default(), answer.receipt.map(|it| it.revision));
    let rows = plan.rows.iter().map(|row| json!({ "key": row.key, "action": row.action }));
    let shown = json!({
        "subject": plan.subject,
        "to": to.map(super::shown),
        "revision": revision,
        "put_back": plan.put_back,
        "overwritten": plan.overwritten,
        "deleted": plan.deleted,
        "bytes": plan.bytes,
        "existing": plan.existing,
        "retired": plan.retired,
        "protected": plan.protected,
        "unchanged": plan.unchanged,
        "rows": Vec::from_iter(rows),
        "warnings": plan.warnings,
    });
    output.show(&shown, |_| text(&plan, to, revision))?;
    if plan.obstacle.is_empty() { Ok(()) } else { Err(Failure::new(Code::Conflict, plan.obstacle)) }
}

impl Undo {
    fn scope(&self, revision: u64) -> UndoScope {
        let prefix = self.prefix.clone().unwrap_or_default().into();
        let (back_to, overwrite, force) = (self.to.is_some(), self.overwrite, self.force);
        UndoScope { revision, back_to, prefix, overwrite, force }
    }

    async fn in_group(&self, operator: &Operator) -> Result<Answer, client::Error> {
        let to = match self.to {
            Some(to) => super::look_up(operator, to, Fit::Only).await?.moment,
            None => None,
        };
        let revision = to.map(|it| it.revision).or(self.revision).unwrap_or_default();
        let write = Some(WriteOptions { validate_only: !self.yes, ..Default::default() });
        let (scope, reason) = (Some(self.scope(revision)), self.reason.clone());
        Ok((operator.undo(UndoRequest { write, scope, reason }).await?, to))
    }

    async fn with_backup(
        &self,
        operator: &Operator,
        global: &Global,
        output: &Output,
    ) -> Result<Answer, Failure> {
        let named = self.to.or(self.revision.map(Moment::Revision));
        let named = self.stored.read(named, output).await?;
        let before = match self.revision {
            Some(it) => Some(self.stored.read(Some(Moment::Revision(it - 1)), output).await?),
            None => None,
        };
        let present = present(global, output).await?;
        let (then, after) = before.as_ref().map_or((&named, &present), |before| (before, &named));
        let (theirs, ours) = (named.contents(), present.contents());
        let mut plan = server::undo::plan(&self.scope(theirs.revision), then, after, &present);
        if !present.descends_from(&named) {
            plan.summary.obstacle = format!(
                "the backup is of group {}, which is neither this one nor one that it was restored \
                 from: check --backup and --timeline",
                theirs.cluster_id
            );
        }
        let (run, mut receipt) = (RandomState::new().hash_one(ours.revision), None);
        let summary = plan.summary.clone();
        if self.yes && summary.obstacle.is_empty() {
            for step in plan.into_steps(&self.reason) {
                let asked = StageUndoRequest { write: None, run, step: Some(step) };
                receipt = operator.stage_undo(asked).await.map_err(failure)?.receipt;
            }
        }
        let to = self.to.map(|_| proto::Moment { revision: theirs.revision, at_ms: theirs.now_ms });
        Ok((UndoResponse { plan: Some(summary), receipt }, to))
    }
}

async fn present(global: &Global, output: &Output) -> Result<Backup, Failure> {
    let broken = |error| Failure::failed(format!("cannot write a file in TMPDIR: {error}"));
    let mut file = tempfile::NamedTempFile::new().map_err(broken)?;
    let write = |piece: &[u8]| file.write_all(piece).map_err(broken);
    crate::backup::save::download(None, write, global, output).await?;
    Ok(Backup::read(file.path(), None).map_err(Problem::from)?)
}

fn failure(error: client::Error) -> Failure {
    let advice = match error.reason() {
        Some("PAST_GONE") => "`--backup LOCATION` reads the continuous backup instead",
        Some("KEYS_FULL") => "raise the quota with `quorate settings set`",
        _ => return error.into(),
    };
    Failure::new(Code::Conflict, format!("{error}; {advice}"))
}

fn text(plan: &UndoPlan, to: Option<proto::Moment>, written: Option<u64>) -> String {
    let UndoPlan { subject, put_back, overwritten, deleted, .. } = plan;
    let total = put_back.saturating_add(*overwritten).saturating_add(*deleted);
    let mut lines = vec![format!(
        "undo of {subject}: {put_back} to put back, {overwritten} to overwrite, {deleted} to delete"
    )];
    lines.extend(to.map(|to| format!("back to {}", super::words(to))));
    if total > 0 {
        let mut table = table(["action", "key"]);
        for row in &plan.rows {
            table.add_row([&row.action, &row.key]);
        }
        lines.push(render::with_rest(&table, total));
    }
    let left = [
        (plan.existing, "changed or new, which needs --overwrite"),
        (
            plan.retired,
            "of segments that Milvus may have compacted or flushed, which needs --overwrite",
        ),
        (plan.protected, "protected, such as sessions, ids and the switch of garbage collection"),
        (plan.unchanged, "already as before"),
    ];
    let left = Vec::from_iter(left.iter().filter(|it| it.0 > 0));
    lines.extend(left.iter().map(|(count, why)| format!("left alone: {count} {why}")));
    lines.extend(plan.warnings.iter().map(|warning| format!("warning: {warning}")));
    lines.push(match written {
        Some(revision) => format!("Written as revision {}.", render::revision(revision)),
        None if total > 0 && plan.obstacle.is_empty() => {
            "Nothing was changed: repeat with --yes to write this.".into()
        }
        None if total == 0 && left.is_empty() => {
            "No key changed there. `quorate events --notable` has the revisions of deletes.".into()
        }
        None => "Nothing was changed.".into(),
    });
    lines.join("\n")
}

/// There must be a state before it.
fn undoable(text: &str) -> Result<u64, String> {
    let revision = console::parse::revision(text)?;
    if revision < 2 { Err(String::from("must be at least 2")) } else { Ok(revision) }
}
