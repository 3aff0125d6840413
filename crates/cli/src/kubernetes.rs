//! `kubernetes ...`: the flags with which the jobs of the Helm chart run. What they do is in the
//! crate `kubernetes`. Older charts run newer images, so a flag stays once it is released.

use std::time::Duration;

use clap::{Args, Subcommand, value_parser};
use client::proto::UserRole;
use console::parse::duration;
use console::{Failure, Global, Output};
use kubernetes::rollout::IfEmpty;
use kubernetes::{MEMBERS_MAX, Release, certificates, recovery, rollout, users, volumes};

use crate::member::recover::{self, Recover};

/// Arguments of `kubernetes`.
#[derive(Debug, Args)]
pub(crate) struct Kubernetes {
    /// Name of the StatefulSet and its Service.
    #[arg(long)]
    name: String,
    /// How many members there are to be.
    #[arg(long, default_value_t = 3, value_name = "N")]
    #[arg(value_parser = value_parser!(u64).range(1..=MEMBERS_MAX))]
    members: u64,
    /// How long to wait for any one step, such as the start of a pod.
    #[arg(long, default_value = "4m", value_parser = duration, value_name = "DURATION")]
    patience: Duration,
    #[command(subcommand)]
    job: Job,
}

#[derive(Debug, Subcommand)]
enum Job {
    /// Before Helm changes anything: make or renew certificates, and remove surplus members.
    Prepare(Prepare),
    /// After Helm's changes: add members and users, and restart outdated pods in turn.
    Rollout(Rollout),
    /// Recover the group from one stopped member, and delete the claims of the others.
    Recover(Recovery),
    /// Make the CA and the certificates that are missing, and renew that of the members if due.
    Renew(Certificates),
}

#[derive(Debug, Args)]
struct Certificates {
    /// Names and addresses for the members' certificate; without any, no certificate is made.
    #[arg(long, value_delimiter = ',', value_name = "HOST,...")]
    host: Vec<String>,
    /// How long the members' certificate lasts.
    #[arg(long, default_value = "365d", value_parser = duration, value_name = "DURATION")]
    valid_for: Duration,
    /// A user who gets a certificate, in the Secret USER-NAME.
    #[arg(long, value_name = "USER")]
    client: Vec<String>,
}

#[derive(Debug, Args)]
struct Prepare {
    #[command(flatten)]
    certificates: Certificates,
    /// The size that the members' claims are to have.
    #[arg(long, value_name = "SIZE")]
    storage: Option<String>,
    /// Fail unless the quorum is lost, and this member is the best one to recover from.
    #[arg(long, value_name = "N")]
    survivor: Option<u64>,
}

#[derive(Debug, Args)]
struct Rollout {
    /// Succeed if no pod has data, instead of waiting for a group.
    #[arg(long)]
    may_be_empty: bool,
    /// Keep a user for the backup job, with its token in the Secret NAME-backup-token.
    #[arg(long)]
    backup_token: bool,
    /// Keep a user for Prometheus, with its token in the Secret NAME-metrics-token.
    #[arg(long)]
    metrics_token: bool,
    /// Give this role to a user whose certificate `prepare` has made.
    #[arg(long, value_parser = client, value_name = "USER=ROLE")]
    client: Vec<(String, UserRole)>,
}

#[derive(Debug, Args)]
struct Recovery {
    /// The member whose claim is mounted.
    #[arg(long, value_name = "N")]
    survivor: u64,
    #[command(flatten)]
    recover: Recover,
}

pub(crate) async fn run(
    Kubernetes { name, members, patience, job }: Kubernetes,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let release = &Release::new(name, members, patience, global, output)?;
    match job {
        Job::Prepare(Prepare { certificates, storage, survivor }) => {
            certificates.ensure(release).await?;
            if let Some(survivor) = survivor {
                return recovery::check(release, survivor).await;
            }
            rollout::shrink(release).await?;
            let Some(size) = storage else { return Ok(()) };
            volumes::resize(release, &size).await
        }
        Job::Rollout(Rollout { may_be_empty, backup_token, metrics_token, client }) => {
            let if_empty = if may_be_empty { IfEmpty::Accept } else { IfEmpty::Wait };
            if !rollout::run(release, if_empty).await? {
                return Ok(());
            }
            let wanted =
                users::Wanted { backup: backup_token, metrics: metrics_token, clients: client };
            users::ensure(release, &wanted).await
        }
        Job::Recover(Recovery { survivor, recover }) => {
            let is_confirmed = recover.is_confirmed();
            recovery::until_stopped(release, survivor).await?;
            recover::run(recover, global, output).await?;
            recovery::drop_others(release, survivor, is_confirmed).await
        }
        Job::Renew(certificates) => certificates.ensure(release).await,
    }
}

impl Certificates {
    async fn ensure(self, release: &Release<'_>) -> Result<(), Failure> {
        let Self { host: hosts, valid_for, client: clients } = self;
        if hosts.is_empty() {
            return Ok(());
        }
        certificates::ensure(release, &certificates::Wanted { hosts, valid_for, clients }).await
    }
}

fn client(text: &str) -> Result<(String, UserRole), String> {
    let parsed = text.split_once('=').and_then(|(user, role)| {
        let role = UserRole::from_str_name(&format!("USER_ROLE_{}", role.to_uppercase()))?;
        (role != UserRole::Unspecified).then(|| (user.to_owned(), role))
    });
    parsed.ok_or_else(|| "must be USER=ROLE, such as milvus=worker".to_owned())
}
