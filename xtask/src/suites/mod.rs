//! The suites that are too long for the gate, on the release build: those of a `release`, and the
//! `soak`. `commands` builds what they need, and `runner` runs them and keeps the record.

mod commands;
mod release;
mod runner;
mod soak;
mod suite;

use std::fs::{self, File};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};

use self::commands::Commands;
use self::runner::{Job, Outcome, Records};
use self::suite::{Suite, select};
use crate::omission::{self, LeftOut};
use crate::release::version;
use crate::workspace::{Workspace, output};

#[derive(clap::Args)]
pub(crate) struct Release {
    #[command(flatten)]
    choice: Choice,
    /// Skip what has passed for this version, even if the code has changed since
    #[arg(long)]
    resume: bool,
}

#[derive(clap::Args)]
pub(crate) struct Soak {
    #[command(flatten)]
    choice: Choice,
    /// Run only those that have waited longest, as many as took this long last time, and at
    /// least one
    #[arg(long, required_unless_present_any = ["names", "list"])]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    minutes: Option<u32>,
}

#[derive(clap::Args)]
struct Choice {
    /// Only these: whole names, or the part before the slash
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Run nothing: list them with their commands, and when each has passed
    #[arg(long)]
    list: bool,
    /// How many run side by side; those that load the machine run alone
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..))]
    jobs: u8,
}

pub(crate) fn run_release(workspace: &Workspace, options: &Release) -> anyhow::Result<()> {
    let (records, choice) = (release_records(workspace)?, &options.choice);
    let chosen = select(release::all(), &choice.names)?;
    let ended = run(workspace, &records, &chosen, choice, options.resume);
    for (name, budget) in release::budgets() {
        let parts = chosen.iter().filter(|it| it.area() == name);
        let times = Vec::from_iter(parts.filter_map(|it| records.last_run(it)).map(|it| it.took));
        if !times.is_empty() {
            let minutes = times.iter().sum::<Duration>().as_secs_f64() / 60.0;
            let over = if times.iter().sum::<Duration>() > Duration::from_mins(budget) {
                ", OVER ITS BUDGET"
            } else {
                ""
            };
            println!("{name:<20} {minutes:5.1} of {budget:2} minutes{over}");
        }
    }
    ended
}

pub(crate) fn run_soak(workspace: &Workspace, options: &Soak) -> anyhow::Result<()> {
    let records = records(workspace, "soak")?;
    let mut chosen = select(soak::all(), &options.choice.names)?;
    if let Some(minutes) = options.minutes {
        chosen = records.longest_waiting(chosen, Duration::from_mins(minutes.into()));
    }
    run(workspace, &records, &chosen, &options.choice, false)
}

/// Each part of the release suites, with the build on which it has passed for this version.
pub(crate) fn release_passes(
    workspace: &Workspace,
) -> anyhow::Result<Vec<(String, Option<String>)>> {
    let records = release_records(workspace)?;
    Ok(release::all().into_iter().map(|it| (it.name.clone(), records.passed(&it))).collect())
}

/// Runs all, also after a failure.
fn run(
    workspace: &Workspace,
    records: &Records,
    chosen: &[Suite],
    choice: &Choice,
    resume: bool,
) -> anyhow::Result<()> {
    if choice.list {
        for suite in chosen {
            let passed = records.passed(suite).map(|it| format!("  [{it}]")).unwrap_or_default();
            println!("{:<32} {}{passed}", suite.name, suite.line);
        }
        return Ok(());
    }
    let lock = workspace.target.join("suites/lock");
    fs::create_dir_all(&records.folder)?;
    fs::write(&lock, "")?;
    let lock = File::open(lock)?;
    lock.try_lock().context("other suites are running in this checkout")?;
    let due = records.begin(chosen, resume)?;
    let (begin, skipped) = (Instant::now(), chosen.len() - due.len());
    let (mut commands, mut jobs, mut omitted) = (Commands::new(workspace), Vec::new(), Vec::new());
    for suite in due {
        match commands.of(suite) {
            Ok(mut command) => {
                // The file is empty. A suite that outlives this process keeps it locked.
                command.stdin(lock.try_clone()?);
                jobs.push(Job { suite, command });
            }
            Err(error) => {
                omitted.push((suite.name.clone(), error.downcast::<LeftOut>()?));
                // Or it would take the place of another in each soak.
                records.note_run(suite, Duration::ZERO)?;
            }
        }
    }
    let built = begin.elapsed();
    let (mut passed, mut failed) = (0, Vec::new());
    for (suite, outcome) in records.run(jobs, choice.jobs.into())? {
        match outcome {
            Outcome::Passed => passed += 1,
            Outcome::Failed => failed.push(suite),
            Outcome::LeftOut(reason) => omitted.push((suite.name.clone(), reason)),
        }
    }
    let ran = begin.elapsed() - built;
    println!("\nthe builds took {} s, and the suites {} s", built.as_secs(), ran.as_secs());
    for suite in &failed {
        println!("FAILED: {}; see {}", suite.name, records.log(suite).display());
    }
    let complete = omission::demand_allowed(&omitted);
    let (failed, omitted) = (failed.len(), omitted.len());
    println!("{passed} passed, {failed} failed, {omitted} left out, {skipped} had passed earlier");
    ensure!(failed == 0, "FAILED");
    complete
}

/// No pass for one version counts for the next.
fn release_records(workspace: &Workspace) -> anyhow::Result<Records> {
    records(workspace, &format!("release-{}", version::present(workspace)?))
}

fn records(workspace: &Workspace, name: &str) -> anyhow::Result<Records> {
    Ok(Records {
        folder: workspace.target.join("suites").join(name),
        build: build_name(workspace)?,
    })
}

/// What a suite is recorded to have passed on.
fn build_name(workspace: &Workspace) -> anyhow::Result<String> {
    if let Some(program) = std::env::var_os(crate::pytest::PROGRAM) {
        return Ok(format!("the binary with SHA-256 {:.8}", workspace.sha256(program.as_ref())?));
    }
    let described = output(workspace.command("git").args(["describe", "--always", "--dirty"]));
    Ok(described.as_deref().map_or("sources without a repository", str::trim).to_owned())
}
