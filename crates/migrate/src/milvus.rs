//! `milvus new`, `allow-cleanup` and `accept-loss`: the operator lifts the guards of Milvus' files.

use clap::Subcommand;
use client::Operator;
use client::proto::{AcceptLossRequest, AllowCleanupRequest, AllowNewMilvusRequest};
use console::{Failure, Global, Output, connect};
use serde_json::json;

use crate::status::Setting;
use crate::target::{describe, refused};
use crate::{shown, woodpecker};

/// Subcommands of `milvus`.
#[derive(Debug, Subcommand)]
pub enum Milvus {
    /// Let one Milvus start without metadata. If it has data, it deletes all its files.
    New {
        /// The group has a Milvus already, and this is one more with another root path.
        #[arg(long)]
        another: bool,
    },
    /// Turn garbage collection on again after a restore or an undo. It deletes all unknown files.
    AllowCleanup {
        /// Only for the Milvus with this etcd.rootPath; default: for all.
        #[arg(long, value_name = "PATH")]
        root: Option<String>,
    },
    /// Let Milvus start without the deleted keys that `health` reports. Their rows are lost.
    AcceptLoss {
        /// Only for the Milvus with this etcd.rootPath; default: for all.
        #[arg(long, value_name = "PATH")]
        root: Option<String>,
    },
}

impl Milvus {
    /// Runs it.
    pub async fn run(self, global: &Global, output: &Output) -> Result<(), Failure> {
        let operator = connect(global)?;
        match self {
            Self::New { another } => allow_new(another, &operator, output).await,
            Self::AcceptLoss { root } => accept_loss(root, &operator, output).await,
            Self::AllowCleanup { root } => allow_cleanup(root, &operator, output).await,
        }
    }
}

async fn allow_new(another: bool, operator: &Operator, output: &Output) -> Result<(), Failure> {
    let before = describe(operator).await?;
    operator
        .allow_new_milvus(AllowNewMilvusRequest { write: None, another })
        .await
        .map_err(refused)?;
    let accepted = accepted(before.losses, operator).await?;
    let roots = Vec::from_iter(before.milvus_roots.iter().map(|root| shown(root)));
    if another && woodpecker::has_keys(operator, &before.milvus_roots).await {
        output.note(woodpecker::SHARED);
    }
    let is_allowed = another || before.allows_new_milvus || roots.is_empty();
    let text = if is_allowed {
        String::from("One new Milvus may start. Restart it if it was refused before.")
    } else {
        format!("The group has its Milvus: {}. One more needs --another.", roots.join(", "))
    };
    let shown =
        json!({ "allows_new_milvus": is_allowed, "milvus": roots, "accepted_losses": accepted });
    output.show(&shown, |_| given_up(&accepted) + &text)
}

/// Those of the earlier losses that are no longer recorded.
async fn accepted(mut losses: Vec<String>, operator: &Operator) -> Result<Vec<String>, Failure> {
    if !losses.is_empty() {
        let left = describe(operator).await?.losses;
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

async fn allow_cleanup(
    root: Option<String>,
    operator: &Operator,
    output: &Output,
) -> Result<(), Failure> {
    let prefix = root.map_or(String::new(), |it| format!("{}/config/", it.trim_end_matches('/')));
    let mut paused = describe(operator).await?.paused_cleanups;
    paused.retain(|setting| setting.key.starts_with(prefix.as_bytes()));
    for setting in &paused {
        let asked = AllowCleanupRequest { write: None, key: setting.key.clone() };
        operator.allow_cleanup(asked).await.map_err(refused)?;
    }
    let settings = Vec::from_iter(paused.iter().map(Setting::from));
    let lines = settings.iter().map(|it| format!("{} is no longer overridden.\n", it.key));
    let end = match settings.len() {
        0 if prefix.is_empty() => String::from("No restore has turned garbage collection off."),
        0 => format!("Nothing is turned off under {prefix}: see `quorate etcd status`."),
        _ => String::from("Your own setting applies from Milvus' next start."),
    };
    output.show(&json!({ "settings": settings }), |_| lines.chain([end]).collect())
}

async fn accept_loss(
    root: Option<String>,
    operator: &Operator,
    output: &Output,
) -> Result<(), Failure> {
    let prefix = root.map_or(String::new(), |it| format!("{}/", it.trim_end_matches('/'))).into();
    let before = describe(operator).await?.losses;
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
