//! `member bootstrap`: forms an empty group.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use super::founders::{Answers, addresses, existing, warn_if_fragile};
use clap::Args;
use client::Operator;
use client::proto::{
    BootstrapRequest, GetSettingsRequest, GetStatusRequest, ListMembersRequest, MemberAddress,
    SetSettingsRequest,
};
use console::{Code, Failure, Global, Output, Progress, connect_to};
use restore::advice;
use serde::Serialize;
use server::SERVED;

use super::awaited::Awaited;
use super::member_address;

#[derive(Debug, Clone, Args)]
pub(crate) struct Bootstrap {
    /// All members, each as NUMBER=PEER_ADDRESS,CLIENT_ADDRESS.
    #[arg(required = true, value_parser = member_address, value_name = "N=PEER,CLIENT")]
    members: Vec<MemberAddress>,
    /// Form the empty group although the members' backup.to holds a backup, or cannot be read.
    #[arg(long)]
    ignore_backup: bool,
    /// Form no empty group either if this directory has backup files with data.
    #[arg(long, env = "QUORATE_BOOTSTRAP_BACKUP_DIR", value_name = "DIR")]
    #[arg(value_parser = console::parse::directory())]
    backup_dir: Option<PathBuf>,
    /// The Helm release whose commands a refusal names.
    #[arg(long, env = "QUORATE_HELM_RELEASE", hide = true)]
    helm_release: Option<String>,
    /// Lower the default quota to what fits into members with this much memory.
    #[arg(long, env = "QUORATE_QUOTA_FOR_MEMORY", value_name = "SIZE")]
    #[arg(value_parser = console::parse::bytes)]
    quota_for_memory: Option<u64>,
    #[command(flatten)]
    awaited: Awaited,
}

#[derive(Serialize)]
struct Bootstrapped {
    cluster_id: String,
    /// False: it existed already.
    created: bool,
}

pub(crate) async fn bootstrap(
    arguments: Bootstrap,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let Bootstrap { members, ignore_backup, backup_dir, helm_release, quota_for_memory, awaited } =
        arguments;
    awaited.wait(&members, global).await?;
    let addresses = addresses(&members, global);
    let operator = console::waiting::aloud(connect_to(&addresses, global)?);
    let progress = Progress::spinner(output, "forming the group");
    // It is not retried, and the member that is asked needs time to find out who does not answer.
    let patient = operator.for_long_calls(operator.options().deadline);
    let request = BootstrapRequest { members: members.clone() };
    let answer = if ignore_backup {
        patient.bootstrap_beside_backup(request).await
    } else {
        // The member that is asked checks only its own `backup.to`.
        let answers = Answers::of(&operator, &members, global).await;
        if answers.in_a_group.is_empty() {
            advice::check_bootstrap(&answers.reported)?;
            if let Some(dir) = &backup_dir {
                advice::check_files(dir, &members, helm_release.as_deref()).await?;
            }
        }
        patient.bootstrap(request).await
    };
    let shown = match answer {
        Ok(answer) => Bootstrapped { cluster_id: answer.cluster_id, created: true },
        Err(error) if error.reason() == Some("ALREADY_BOOTSTRAPPED") => {
            // A member without data answers first, and knows of no group.
            let answers = Answers::of(&operator, &members, global).await;
            let Some(member) = answers.in_a_group.first() else { return Err(error.into()) };
            let cluster_id = existing(member, &members).await?.ok_or(error)?;
            Bootstrapped { cluster_id, created: false }
        }
        Err(error) => return Err(advise_to_repeat(error)),
    };
    if shown.created {
        // Until a majority holds the first entry, the group lives on one disk.
        operator.list_members(ListMembersRequest::default()).await?;
    }
    if let Some(bytes) = quota_for_memory {
        await_first_raise(&operator, global).await?;
        fit_quota(&operator, server::memory::quota_for(bytes), global).await?;
    }
    drop(progress);
    warn_if_fragile(members.len(), output);
    let state = if shown.created { "exists now" } else { "exists already" };
    output.show(&shown, |shown| format!("group {} {state}", shown.cluster_id))
}

/// A new group raises its level a moment after its first election; until then its quota is fixed.
async fn await_first_raise(operator: &Operator, global: &Global) -> Result<(), Failure> {
    let began = Instant::now();
    while operator.get_status(GetStatusRequest { read: global.read() }).await?.level < SERVED {
        if began.elapsed() > operator.options().deadline {
            let reason = "the group exists, but takes no settings yet: run the same command again";
            return Err(Failure::new(Code::Unavailable, reason));
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// Also when the group exists already, in case the first run broke off. A quota that somebody has
/// chosen stays.
async fn fit_quota(operator: &Operator, fitting: u64, global: &Global) -> Result<(), Failure> {
    let settings =
        operator.get_settings(GetSettingsRequest { read: global.read() }).await?.settings;
    let quota = settings.into_iter().find(|it| it.name == "etcd_quota_bytes");
    let default = quota.filter(|it| it.value == it.default_value);
    if let Some(quota) = default.filter(|it| it.value.parse().is_ok_and(|it: u64| it > fitting)) {
        let values = [(quota.name, fitting.max(1 << 20).to_string())].into();
        operator.set_settings(SetSettingsRequest { write: None, values }).await?;
    }
    Ok(())
}

/// A bootstrap that broke off can leave members that have the group's id but no leader.
fn advise_to_repeat(error: client::Error) -> Failure {
    let is_unreachable = error.reason() == Some("MEMBER_UNREACHABLE");
    let mut failure = Failure::from(error);
    if let Failure::Because(code, reason) = &mut failure
        && (is_unreachable || *code == Code::Unavailable)
    {
        reason.push_str("; once all members answer, run the same command again");
    }
    failure
}
