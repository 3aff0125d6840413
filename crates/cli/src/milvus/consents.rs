//! `milvus new`, `allow-cleanup` and `accept-loss`: the operator lifts the guards of Milvus' files.

use std::collections::BTreeSet;
use std::path::Path;

use clap::Subcommand;
use client::Operator;
use client::proto::{
    AcceptLossRequest, AllowCleanupRequest, AllowNewMilvusRequest, DescribeKeySpaceResponse,
};
use console::{Code, Failure, Global, Output, connect};
use migrate::{Setting, refused, shown, woodpecker};
use milvus_files::{Report, Verdict};
use remedy::command;
use serde_json::json;

use super::verify;

/// Subcommands of `milvus`.
#[derive(Debug, Subcommand)]
pub(crate) enum Consent {
    /// Let one Milvus start without metadata. If it has data, it deletes all its files.
    New {
        /// Only the Milvus with this etcd.rootPath; default: the first that starts.
        #[arg(long, value_name = "PATH")]
        root: Option<String>,
        /// Without --root: the group has a Milvus already, and this is one more.
        #[arg(long, conflicts_with = "root")]
        another: bool,
        /// Go on although the group's milvus.storage has files, which that Milvus then deletes.
        #[arg(long)]
        accept_loss: bool,
    },
    /// Turn garbage collection on again after a restore or an undo. It deletes all unknown files.
    AllowCleanup {
        /// The etcd.rootPath of that Milvus; needed if several are affected.
        #[arg(long, value_name = "PATH")]
        root: Option<String>,
        /// First check Milvus' files in this directory or bucket; default: the group's
        /// milvus.storage.
        #[arg(long, value_name = "STORAGE", env = verify::STORAGE_VARIABLE, hide_env_values = true)]
        milvus_storage: Option<String>,
        /// Go on although files are missing, are newer than the keys, or cannot be checked.
        #[arg(long)]
        accept_loss: bool,
    },
    /// Let Milvus start without the deleted keys, the later writes or the check of Woodpecker's
    /// files that `health` reports. Their rows are lost.
    AcceptLoss {
        /// The etcd.rootPath of that Milvus; needed if several are affected.
        #[arg(long, value_name = "PATH")]
        root: Option<String>,
    },
}

impl Consent {
    pub(crate) async fn run(self, global: &Global, output: &Output) -> Result<(), Failure> {
        let operator = connect(global)?;
        match self {
            Self::New { root, another, accept_loss } => {
                allow_new(root, another, accept_loss, &operator, output).await
            }
            Self::AcceptLoss { root } => accept_loss(root, &operator, output).await,
            Self::AllowCleanup { root, milvus_storage, accept_loss } => {
                let check = Check { storage: milvus_storage, accepts_loss: accept_loss };
                allow_cleanup(root, check, &operator, output).await
            }
        }
    }
}

async fn allow_new(
    root: Option<String>,
    another: bool,
    accept_loss: bool,
    operator: &Operator,
    output: &Output,
) -> Result<(), Failure> {
    let before = migrate::describe(operator).await?;
    let root_path = root.clone().map(Into::into);
    let asked = AllowNewMilvusRequest { write: None, another, root_path, accept_loss };
    operator.allow_new_milvus(asked).await.map_err(refused)?;
    let accepted = accepted(before.losses, operator).await?;
    let roots = Vec::from_iter(before.milvus_roots.iter().map(|root| shown(root)));
    let is_allowed = match &root {
        Some(path) => !roots.iter().any(|root| is_under(root, path)),
        None => another || before.allows_new_milvus || roots.is_empty(),
    };
    let is_added = is_allowed && (another || (root.is_some() && !roots.is_empty()));
    if is_added && woodpecker::has_keys(operator, &before.milvus_roots).await {
        output.note(woodpecker::SHARED);
    }
    if is_allowed && root.is_some() && before.allows_new_milvus {
        output.note("this takes the place of an earlier consent, which no Milvus has used yet");
    }
    let place = root.as_ref().map(|path| format!(" under {}", shown(path.as_bytes())));
    let text = match (is_allowed, place.unwrap_or_default()) {
        (true, place) => {
            format!("One new Milvus may start{place}. Restart it if it was refused before.")
        }
        (false, place) if place.is_empty() => {
            format!("The group has its Milvus: {}. One more needs --root PATH.", roots.join(", "))
        }
        (false, place) => format!("The group has a Milvus{place} already, which needs no consent."),
    };
    let shown =
        json!({ "allows_new_milvus": is_allowed, "milvus": roots, "accepted_losses": accepted });
    output.show(&shown, |_| given_up(&accepted) + &text)
}

fn is_under(root: &str, path: &str) -> bool {
    Path::new("/").join(root).starts_with(Path::new("/").join(path))
}

/// Those of the earlier losses that are no longer recorded.
async fn accepted(mut losses: Vec<String>, operator: &Operator) -> Result<Vec<String>, Failure> {
    if !losses.is_empty() {
        let left = migrate::describe(operator).await?.losses;
        losses.retain(|loss| !left.contains(loss));
    }
    Ok(losses)
}

fn given_up(losses: &[String]) -> String {
    let mut text =
        String::from_iter(losses.iter().map(|it| format!("Accepted this loss: {it}.\n")));
    if !losses.is_empty() {
        text += "If you did not mean that, do not start Milvus: docs/undo.md says how to go back \
            to before that revision.\n";
    }
    text
}

/// The look at Milvus' files before it may delete some.
struct Check {
    storage: Option<String>,
    accepts_loss: bool,
}

impl Check {
    /// Of the Milvus under this root path; none: no storage is known.
    async fn run(
        self,
        path: &str,
        described: &DescribeKeySpaceResponse,
        operator: &Operator,
        output: &Output,
    ) -> Result<Option<Report>, Failure> {
        let given = verify::location(self.storage.as_deref())?;
        let Some(storage) = given.clone().or(verify::location(Some(&described.milvus_storage))?)
        else {
            return Ok(None);
        };
        let (group, path) = (verify::Group(operator, None), path.trim_end_matches('/'));
        let known = Vec::from_iter(described.milvus_roots.iter().map(|it| it.to_vec()));
        let (_, report) = verify::compare(&group, &known, Some(path), &storage, output).await?;
        let is_sound = matches!(report.verdict, Verdict::Sound | Verdict::Garbage);
        if self.accepts_loss || (is_sound && !report.is_blank()) {
            return Ok(Some(report));
        }
        let flag = given.map(|_| command!("--milvus-storage {}", storage));
        let why = format!(
            "garbage collection stays off: {}. {} has the details. To let Milvus delete every file \
             that its keys do not name all the same, run {}",
            report.summary(),
            command!("quorate milvus verify {} --root {}", storage, path),
            command!("quorate milvus allow-cleanup --root {} {} --accept-loss", path, [flag])
        );
        Err(Failure::new(Code::Conflict, why))
    }
}

async fn allow_cleanup(
    root: Option<String>,
    check: Check,
    operator: &Operator,
    output: &Output,
) -> Result<(), Failure> {
    let described = migrate::describe(operator).await?;
    let mut paused = described.paused_cleanups.clone();
    let path_of =
        |key: &[u8]| shown(key).rsplit_once("config/").map_or(String::new(), |it| it.0.into());
    if let Some(wanted) = &root {
        // Its meta root names it too.
        let is_root =
            described.milvus_roots.iter().any(|it| Path::new(&shown(it)) == Path::new(wanted));
        let wanted = Path::new(wanted).parent().filter(|_| is_root).unwrap_or(Path::new(wanted));
        paused.retain(|setting| Path::new(&path_of(&setting.key)) == wanted);
    }
    let paths = BTreeSet::from_iter(paused.iter().map(|setting| path_of(&setting.key)));
    if paths.len() > 1 {
        let paths = Vec::from_iter(paths.iter().map(|it| it.trim_end_matches('/'))).join(", ");
        let why = format!(
            "garbage collection is off for several Milvus ({paths}): name one with --root PATH"
        );
        return Err(Failure::new(Code::Conflict, why));
    }
    let files = match paths.first() {
        Some(path) => check.run(path, &described, operator, output).await?,
        None => None,
    };
    for setting in &paused {
        let asked = AllowCleanupRequest { write: None, key: setting.key.clone() };
        operator.allow_cleanup(asked).await.map_err(refused)?;
    }
    let settings = Vec::from_iter(paused.iter().map(Setting::from));
    let lines = settings.iter().map(|it| format!("{} is no longer overridden.\n", it.key));
    let end = match (settings.len(), root) {
        (0, None) => String::from("No restore has turned garbage collection off."),
        (0, Some(root)) => {
            format!("Nothing is turned off under {root}: see `quorate etcd status`.")
        }
        _ => String::from("Your own setting applies from Milvus' next start."),
    };
    let checked = files.iter().map(|it| format!("Milvus' files: {}.\n", it.summary()));
    let shown = json!({ "settings": settings, "files": files });
    output.show(&shown, |_| checked.chain(lines).chain([end]).collect())
}

async fn accept_loss(
    root: Option<String>,
    operator: &Operator,
    output: &Output,
) -> Result<(), Failure> {
    let prefix = root.map_or(String::new(), |it| format!("{}/", it.trim_end_matches('/'))).into();
    let before = migrate::describe(operator).await?.losses;
    let answer = operator.accept_loss(AcceptLossRequest { write: None, prefix }).await;
    let is_accepted = answer.map_err(refused)?.receipt.is_some_and(|it| !it.events.is_empty());
    let text = if is_accepted {
        "The lost keys no longer hold Milvus' start. See `quorate health` for what is left to do."
    } else {
        "No keys are recorded as lost there."
    };
    let accepted = accepted(before, operator).await?;
    let shown = json!({ "accepted": is_accepted, "accepted_losses": accepted });
    output.show(&shown, |_| given_up(&accepted) + text)
}
