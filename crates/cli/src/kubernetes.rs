//! `kubernetes ...`: the flags with which the jobs of the Helm chart run. What they do is in the
//! crate `kubernetes`. Flags and roles change together, so a chart needs the image of its release.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, value_parser};
use client::proto::UserRole;
use console::parse::duration;
use console::{Failure, Global, Output};
use kubernetes::{
    MEMBERS_MAX, Release, certificates, founding, helm, image, recovery, rollout, users, volumes,
};

use crate::backup::restore::Restore;
use crate::member::found::{self, Bootstrap};
use crate::member::recover::{self, Recover};

/// Arguments of `kubernetes`.
#[derive(Debug, Args)]
pub(crate) struct Kubernetes {
    /// Name of the StatefulSet and its Service.
    #[arg(long)]
    name: String,
    /// Version of the chart, which must be of this program's release.
    #[arg(long, value_name = "VERSION")]
    chart: Option<String>,
    /// How many members there are to be.
    #[arg(long, default_value_t = 3, value_name = "N")]
    #[arg(value_parser = value_parser!(u64).range(1..=MEMBERS_MAX))]
    members: u64,
    /// How long to wait for any one step, such as the start of a pod.
    #[arg(long, default_value = "4m", value_parser = duration, value_name = "DURATION")]
    patience: Duration,
    /// Name of this job, if Helm has started it.
    #[arg(long = "job", value_name = "JOB")]
    job_name: Option<String>,
    /// The Secrets in which Helm may record a rollback that has started this job. If the job fails,
    /// it deletes that record, which would block every upgrade.
    #[arg(long, value_delimiter = ',', value_name = "SECRET,...", requires = "job_name")]
    rollbacks: Vec<String>,
    #[command(subcommand)]
    job: Job,
}

#[derive(Debug, Subcommand)]
enum Job {
    /// Before anything is changed: make or renew certificates, and remove surplus members.
    Prepare(Prepare),
    /// Bring the pods to what is wanted: begin the group, add members and users, and restart
    /// outdated pods in turn.
    Rollout(Box<Rollout>),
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
    /// Fail unless the image that has written this with `version -o json` knows the group's level.
    #[arg(long, value_name = "FILE")]
    image_version: Option<PathBuf>,
}

#[derive(Debug, Args)]
struct Rollout {
    /// Only bootstrap the group and add its users, if the release has had no group yet.
    #[arg(long)]
    only_first_group: bool,
    /// Delete this job of a recovery if it has finished, because it holds the survivor's claim.
    #[arg(long, value_name = "JOB")]
    recovery: Option<String>,
    /// Keep a user for the backup job, with its token in the Secret NAME-backup-token.
    #[arg(long)]
    backup_token: bool,
    /// Keep a user for Prometheus, with its token in the Secret NAME-metrics-token.
    #[arg(long)]
    metrics_token: bool,
    /// Give this role to a user whose certificate `prepare` has made.
    #[arg(long, value_parser = client, value_name = "USER=ROLE")]
    client: Vec<(String, UserRole)>,
    #[command(subcommand)]
    beginning: Option<Beginning>,
}

#[derive(Debug, Subcommand)]
enum Beginning {
    /// First run `member bootstrap`, unless the release has had a group.
    Bootstrap(FirstGroup),
    /// First run `backup restore`, unless its confirmation has been used.
    Restore(Box<Restore>),
}

#[derive(Debug, Args)]
struct FirstGroup {
    /// Also if it has had one, and no pod has data now.
    #[arg(long)]
    again: bool,
    /// Take turns with this job, which may bootstrap too.
    #[arg(long, value_name = "JOB")]
    beside: Option<String>,
    #[command(flatten)]
    arguments: Bootstrap,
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
    Kubernetes { name, chart, members, patience, job_name, rollbacks, job }: Kubernetes,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    check_chart(chart.as_deref())?;
    let release = &Release::new(name, members, patience, global, output)?;
    let done = match job {
        Job::Prepare(prepare) => prepare.run(release, job_name.is_some()).await,
        Job::Rollout(rollout) => rollout.run(release, job_name.as_deref(), global, output).await,
        Job::Recover(recovery) => recovery.run(release, global, output).await,
        Job::Renew(certificates) => certificates.ensure(release).await,
    };
    if let (Err(_), Some(job)) = (&done, job_name.filter(|_| !rollbacks.is_empty())) {
        let withdraw = async || helm::withdraw_rollback(release, &job, &rollbacks).await;
        if let Err(failure) = release.patiently(withdraw).await {
            let why = failure.reason().unwrap_or_default();
            release.say(&format!("warning: Helm's history was not read: {why}"));
        }
    }
    done
}

/// The releases of one minor version share their flags and roles.
fn check_chart(chart: Option<&str>) -> Result<(), Failure> {
    const OWN: &str = env!("CARGO_PKG_VERSION");
    if chart.is_some_and(|it| it.split('.').take(2).eq(OWN.split('.').take(2))) {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "this image has Quorate {OWN}, and the chart is of another release: take the chart of \
         {OWN}, or set automation.image to the image of the chart's release"
    )))
}

impl Prepare {
    async fn run(self, release: &Release<'_>, is_hook: bool) -> Result<(), Failure> {
        if let Some(version) = &self.image_version {
            image::check(release, version).await?;
        }
        self.certificates.ensure(release).await?;
        if let Some(survivor) = self.survivor {
            return recovery::check(release, survivor).await;
        }
        rollout::shrink(release).await?;
        let Some(size) = self.storage else { return Ok(()) };
        volumes::resize(release, &size, is_hook).await
    }
}

impl Rollout {
    async fn run(
        self,
        release: &Release<'_>,
        job_name: Option<&str>,
        global: &Global,
        output: &Output,
    ) -> Result<(), Failure> {
        if let Some(job) = &self.recovery {
            release.patiently(async || recovery::clear(release, job).await).await?;
        }
        let mut has_group = false;
        match self.beginning {
            Some(Beginning::Bootstrap(FirstGroup { again, beside, arguments })) => {
                let job = job_name.unwrap_or_default().to_owned();
                let founder = founding::Founder { job, beside, is_again: again };
                let bootstrap = async || found::bootstrap(arguments.clone(), global, output).await;
                has_group = founding::bootstrap(release, &founder, bootstrap).await?;
            }
            Some(Beginning::Restore(restore)) => {
                let code = restore.code().map(str::to_owned);
                let restore = async || restore.run(global, output).await;
                founding::restore(release, code.as_deref(), restore).await?;
            }
            None => {}
        }
        if !self.only_first_group {
            has_group = rollout::run(release).await?;
        }
        if !has_group {
            return Ok(());
        }
        founding::note_formed(release).await?;
        let (backup, metrics, clients) = (self.backup_token, self.metrics_token, self.client);
        let wanted = users::Wanted { backup, metrics, clients };
        release.patiently(async || users::ensure(release, &wanted).await).await
    }
}

impl Recovery {
    async fn run(
        self,
        release: &Release<'_>,
        global: &Global,
        output: &Output,
    ) -> Result<(), Failure> {
        let (survivor, is_confirmed) = (self.survivor, self.recover.is_confirmed());
        recovery::until_stopped(release, survivor).await?;
        recover::run(self.recover, global, output).await?;
        release
            .patiently(async || recovery::drop_others(release, survivor, is_confirmed).await)
            .await
    }
}

impl Certificates {
    async fn ensure(self, release: &Release<'_>) -> Result<(), Failure> {
        let Self { host: hosts, valid_for, client: clients } = self;
        if hosts.is_empty() {
            return Ok(());
        }
        let wanted = certificates::Wanted { hosts, valid_for, clients };
        release.patiently(async || certificates::ensure(release, &wanted).await).await
    }
}

fn client(text: &str) -> Result<(String, UserRole), String> {
    let parsed = text.split_once('=').and_then(|(user, role)| {
        let role = UserRole::from_str_name(&format!("USER_ROLE_{}", role.to_uppercase()))?;
        (role != UserRole::Unspecified).then(|| (user.to_owned(), role))
    });
    parsed.ok_or_else(|| "must be USER=ROLE, such as milvus=worker".to_owned())
}
