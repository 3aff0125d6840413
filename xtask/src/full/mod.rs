//! `cargo xtask ci full`: the suites that are too long for the gate, on the release build.
//! `suites` lists them, `commands` builds what they need, `runner` runs them and keeps the record.

mod commands;
mod runner;
mod suites;

use std::fs::{self, File};
use std::time::Instant;

use anyhow::{Context, ensure};

use self::commands::Commands;
use self::runner::{Job, Outcome, Records};
use crate::omission::{self, LeftOut};
use crate::workspace::{Workspace, output};

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Only these areas, such as `etcd`, or suites, such as `etcd/crowd`
    #[arg(value_name = "AREA")]
    names: Vec<String>,
    /// Skip the suites that passed when they were last run, even if the code has changed since
    #[arg(long)]
    resume: bool,
    /// Run nothing: list the suites, and when each has passed
    #[arg(long)]
    list: bool,
    /// How many suites run side by side; those that load the machine run alone
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..))]
    jobs: u8,
}

/// Runs all that are chosen, also after a failure.
pub(crate) fn run(workspace: &Workspace, options: &Options) -> anyhow::Result<()> {
    let chosen = suites::select(suites::all(workspace)?, &options.names)?;
    let records = Records { folder: workspace.target.join("full"), build: build_name(workspace) };
    if options.list {
        for suite in &chosen {
            let passed = records.passed(suite).map(|it| format!("  [{it}]")).unwrap_or_default();
            println!("{:<32} {}{passed}", suite.name, suite.line);
        }
        return Ok(());
    }
    fs::create_dir_all(&records.folder)?;
    let lock = File::create(records.folder.join("lock"))?;
    lock.try_lock().context("another `ci full` is running in this checkout")?;
    let due = records.begin(&chosen, options.resume)?;
    let (begin, skipped) = (Instant::now(), chosen.len() - due.len());
    let (mut commands, mut jobs, mut omitted) = (Commands::new(workspace), Vec::new(), Vec::new());
    for suite in due {
        match commands.of(suite) {
            Ok(command) => jobs.push(Job { suite, command }),
            Err(error) => omitted.push((suite.name.clone(), error.downcast::<LeftOut>()?)),
        }
    }
    let built = begin.elapsed();
    let (mut passed, mut failed) = (0, Vec::new());
    for (suite, outcome) in records.run(jobs, options.jobs.into())? {
        match outcome {
            Outcome::Passed => passed += 1,
            Outcome::Failed => failed.push(suite),
            Outcome::LeftOut(reason) => omitted.push((suite.name.clone(), reason)),
        }
    }
    println!(
        "\n{passed} passed, {} failed, {} left out, {skipped} passed earlier; \
         {} s after {} s of builds",
        failed.len(),
        omitted.len(),
        (begin.elapsed() - built).as_secs(),
        built.as_secs(),
    );
    for suite in &failed {
        println!("FAILED: {}; see {}", suite.name, records.log(suite).display());
    }
    let complete = omission::report(&omitted, Some(&omission::allowed().unwrap_or_default()));
    ensure!(failed.is_empty(), "ci full: FAILED; with --resume, only what has not passed is run");
    complete?;
    let part: String = options.names.iter().flat_map(|name| [" ", name]).collect();
    println!("ci full{part}: passed");
    Ok(())
}

/// What a suite is recorded to have passed on.
fn build_name(workspace: &Workspace) -> String {
    if let Some(program) = std::env::var_os(crate::milvus::PROGRAM) {
        return program.to_string_lossy().into_owned();
    }
    let described = output(workspace.command("git").args(["describe", "--always", "--dirty"]));
    described.map_or_else(|_| "sources without a repository".into(), |it| it.trim().to_owned())
}
