//! `etcd switch`. The alarm CORRUPT stops etcd's writes and the expiry of its leases, and outlasts
//! a restart; NOSPACE would let deletes through. A frozen etcd still serves reads, so the group
//! opens only when no member of it answers.

use std::io::{IsTerminal, stderr, stdin};
use std::process::Stdio;
use std::time::Duration;

use clap::Args;
use client::proto::ImportPhase;
use console::{Code, Failure, Global, Output, parse, stop};
use futures::future::{join_all, try_join_all};
use proto::etcdserverpb::Member;
use proto::etcdserverpb::alarm_request::AlarmAction;
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep, timeout};

use crate::probe::{Probe, may_be_forwarded};
use crate::report::Report;
use crate::source::{Source, SourceFlags};
use crate::target::Target;
use crate::{advised, arrival, conflict, import, shown, status};

const LOOK_EVERY: Duration = Duration::from_millis(50);
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
/// From this version on, a process of Milvus panics when a flush has been refused for so long.
const FLUSH_LIMIT_SINCE: (u32, u32) = (2, 5);
const FLUSH_LIMIT: Duration = Duration::from_secs(21);
/// Leaves time to compare before it, and to unfreeze after it.
const SHORT_STOP_TIMEOUT: Duration = Duration::from_secs(15);
const FINISH: &str = "`quorate etcd switch --from ADDRESSES --etcd-is-stopped`";

/// Arguments of `etcd switch`.
#[derive(Debug, Args)]
pub struct Switch {
    #[command(flatten)]
    source: SourceFlags,
    /// Go on although keys lie outside Milvus' own, or a member of the etcd is not reached.
    #[arg(long)]
    yes: bool,
    /// A shell command that stops all members of the etcd; otherwise you are asked to.
    #[arg(long, value_name = "COMMAND")]
    stop_command: Option<String>,
    /// If the etcd still answers after this long, it is unfrozen. Default: 60s; with Milvus 2.5 or
    /// later 15s, unless --stop-command is still running or a member has stopped.
    #[arg(long, value_parser = parse::duration)]
    stop_timeout: Option<Duration>,
    /// How long to wait for Milvus' renewals at the group; 0s: not at all. Default: a third of its
    /// lease time and 3s, at most 23s.
    #[arg(long, value_parser = parse::duration)]
    arrival_timeout: Option<Duration>,
    /// Finish an interrupted switch: the etcd has stayed frozen, and all its members are stopped.
    #[arg(long, conflicts_with = "stop_command")]
    etcd_is_stopped: bool,
}

impl Switch {
    pub(crate) async fn run(self, global: &Global, output: &Output) -> Result<(), Failure> {
        if self.source.from.is_empty() {
            return Err(Failure::usage(
                "give --from with the addresses of all members of the etcd",
            ));
        }
        let target = &mut Target::new(global)?;
        let group = target.describe().await?;
        let source = Source::connect(&self.source, global).await;
        match (source, group.phase(), self.etcd_is_stopped) {
            (Ok(source), _, false) => return self.switch(&source, target, output).await,
            (Ok(source), _, true) if source.cluster_id == group.source => {
                return Err(conflict("the etcd still answers: repeat without --etcd-is-stopped"));
            }
            // An etcd that refuses a login is not stopped.
            (Err(failure @ Failure::Because(code, _)), ..) if code != Code::Unavailable => {
                return Err(failure);
            }
            (_, ImportPhase::Open, _) => output.note("the group is open already: nothing changed"),
            (_, ImportPhase::Sealed, true) => {
                output.note(&format!(
                    "opening with the keys of revision {}. A stopped etcd cannot show that it \
                     stayed frozen, so Milvus' garbage collection is off from its next start until \
                     `quorate milvus allow-cleanup`. If etcd may have been unfrozen, restart \
                     Milvus now",
                    group.revision
                ));
                target.begin(group.source, true).await?;
                target.open(true).await?;
            }
            (_, _, true) => {
                return Err(conflict(
                    "no switch has compared the group with a frozen etcd, so it may lack writes: \
                     start the etcd, and run `quorate etcd switch --from`",
                ));
            }
            (Err(failure), ImportPhase::Sealed, false) => {
                let advice = format!("Only if it stayed frozen until it was stopped, run {FINISH}");
                return Err(advised(failure, &advice));
            }
            (Err(failure), _, false) => return Err(failure),
        }
        let wait = self.arrival_timeout.unwrap_or(arrival::usual_wait(None));
        let arrival = arrival::watch(&target.operator, wait, output).await;
        status::show(&console::connect(global)?, arrival, output).await
    }

    async fn switch(
        &self,
        source: &Source,
        target: &mut Target,
        output: &Output,
    ) -> Result<(), Failure> {
        let (mut copier, mut report) = import::follow(source, target, output).await?;
        let listed = source.member_list().await?;
        let forwarded = source.members.iter().find(|member| may_be_forwarded(member, &listed));
        if let Some(member) = forwarded.filter(|_| self.stop_command.is_none()) {
            return Err(conflict(format!(
                "etcd does not advertise {}, and a forwarded port that breaks would look like a \
                 stopped etcd. Use the addresses of `etcdctl member list`, or give \
                 --stop-command. The etcd was not changed",
                member.address
            )));
        }
        self.confirm(source, &listed, &report, output)?;
        copier.catch_up(target).await?;
        let mut probes = join_all(source.members.iter().map(|it| Probe::open(source, it))).await;
        output.note(
            "freezing etcd; if this command is killed, repeat it, or go back with `quorate etcd \
             import --abort` and `etcdctl alarm disarm`",
        );
        let has_flush_limit = report.runs_at_least(FLUSH_LIMIT_SINCE);
        let usual = if has_flush_limit { SHORT_STOP_TIMEOUT } else { STOP_TIMEOUT };
        let within = self.stop_timeout.unwrap_or(usual);
        let frozen_at = Instant::now();
        let freeze = async {
            source.alarm(AlarmAction::Activate).await?;
            let (compared, leases) = tokio::join!(copier.compare(target), source.leases(None));
            let leases = compared.map_err(Failure::from).and(leases)?;
            report.update(&copier.survey, &leases);
            target.seal(leases, copier.survey.leases()).await?;
            let next = match self.stop_command {
                Some(_) => String::from("running --stop-command"),
                None => format!("stop etcd now, with SIGKILL and within {} s", within.as_secs()),
            };
            output.note(&format!("all keys and leases are equal: {next}"));
            self.stopped(&mut probes, copier.survey.revision, forwarded.is_some(), within).await
        };
        let stopped = tokio::select! {
            biased;
            told = stop::requested(false) => told.and(Err(Failure::failed("interrupted"))),
            stopped = freeze => stopped,
        };
        if has_flush_limit && frozen_at.elapsed() >= FLUSH_LIMIT {
            output.note("warning: a flush may have failed in so long a freeze: check Milvus' logs");
        }
        let command = match stopped {
            Ok(command) => command,
            Err(failure) => return Err(advised(failure, &thaw(source, target).await)),
        };
        target.open(false).await.map_err(|it| advised(it, &format!("Finish with {FINISH}")))?;
        let frozen = frozen_at.elapsed();
        (report.open, report.frozen_ms) = (true, Some(frozen.as_millis()));
        let wait = self.arrival_timeout.unwrap_or(arrival::usual_wait(report.session_ttl_s));
        report.arrival = arrival::watch(&target.operator, wait, output).await;
        let end = format!(
            "The group serves now, {:.1} s after the freeze. Keep the old etcd stopped.",
            frozen.as_secs_f64()
        );
        report.show(&end, output)?;
        if let Some(mut command) = command {
            let _it_has_done_its_job = timeout(self.longest_stop(), command.wait()).await;
        }
        Ok(())
    }

    fn longest_stop(&self) -> Duration {
        self.stop_timeout.unwrap_or(STOP_TIMEOUT)
    }

    fn confirm(
        &self,
        source: &Source,
        listed: &[Member],
        report: &Report,
        output: &Output,
    ) -> Result<(), Failure> {
        let mut doubts = Vec::from_iter(report.other_keys().map(|keys| {
            format!(
                "there are keys outside Milvus' own ({keys}): their clients are frozen and moved \
                 too, unlike with `quorate etcd import --prefix`"
            )
        }));
        if report.milvus.is_empty() {
            doubts.push(String::from("this etcd holds no Milvus"));
        }
        for member in listed {
            if source.members.iter().all(|reached| reached.id != member.id) {
                let name = format!("{} ({})", member.name, member.client_ur_ls.join(", "));
                doubts.push(format!(
                    "member {} is not reached by --from, and would serve old keys if it runs on",
                    shown(name.as_bytes())
                ));
            }
        }
        if doubts.is_empty() {
            return Ok(());
        }
        let (doubts, mut answer) = (doubts.join("; "), String::new());
        if self.yes {
            output.note(&format!("warning: {doubts}"));
        } else if stdin().is_terminal() {
            output.note(&format!("{doubts}. Freeze this etcd? [y/N]"));
            let _unread_is_no = stdin().read_line(&mut answer);
        }
        if self.yes || matches!(answer.trim().to_lowercase().as_str(), "y" | "yes") {
            return Ok(());
        }
        Err(conflict(format!("{doubts}. The etcd was not changed; to go on, repeat with --yes")))
    }

    /// Waits until no member answers. The command that stops them may still be running then,
    /// unless silence proves nothing since an address `is_forwarded`.
    async fn stopped(
        &self,
        probes: &mut [Probe<'_>],
        revision: i64,
        is_forwarded: bool,
        within: Duration,
    ) -> Result<Option<Child>, Failure> {
        let start = |text| {
            let mut shell = Command::new("sh");
            shell
                .args(["-c", text])
                .stdin(Stdio::null())
                .stdout(stderr())
                .kill_on_drop(true)
                .spawn()
        };
        let command = self.stop_command.as_deref().map(start).transpose();
        let mut command = command.map_err(|it| Failure::failed(format!("--stop-command: {it}")))?;
        let (begun, mut was_silent) = (Instant::now(), false);
        loop {
            let ended = command.as_mut().and_then(|command| command.try_wait().ok()?);
            let found = try_join_all(probes.iter_mut().map(|it| it.running(revision))).await?;
            // Giving up on an etcd that is going down would leave Milvus with no server at all.
            let is_stopping = (command.is_some() && ended.is_none()) || found.contains(&None);
            let limit = if is_stopping { self.longest_stop() } else { within };
            let is_awaited = is_forwarded && !ended.is_some_and(|status| status.success());
            let left = found.into_iter().chain([is_awaited.then_some("--stop-command")]);
            let left = Vec::from_iter(left.flatten()).join(", ");
            // Twice, since a broken connection is opened again only by the next call.
            if std::mem::replace(&mut was_silent, left.is_empty()) && left.is_empty() {
                return Ok(command);
            }
            if let Some(status) = ended.filter(|status| !status.success() && !left.is_empty()) {
                return Err(Failure::failed(format!("--stop-command failed ({status})")));
            }
            if begun.elapsed() >= limit && !left.is_empty() {
                let reason =
                    format!("etcd was not stopped within --stop-timeout: {left} still runs");
                return Err(Failure::new(Code::Unavailable, reason));
            }
            sleep(LOOK_EVERY).await;
        }
    }
}

/// Lets the etcd go on, and says where that leaves the operator. The seal goes first: nobody may
/// open the group once the etcd can have taken a write.
async fn thaw(source: &Source, target: &mut Target) -> String {
    let is_unsealed = target.unseal().await.is_ok();
    if target.is_superseded {
        return String::from(
            "Another command has the import now, so the etcd stays frozen: see `quorate etcd \
             status`; after an abort, run `etcdctl alarm disarm`",
        );
    }
    let never = if is_unsealed { "" } else { ", but not with --etcd-is-stopped" };
    match source.alarm(AlarmAction::Deactivate).await {
        Ok(_) => format!("The etcd is unfrozen and in use; the switch can be repeated{never}"),
        Err(_) => String::from(
            "The etcd may still be frozen: start its members, then repeat the switch, or go back \
             with `etcdctl alarm disarm`",
        ),
    }
}
