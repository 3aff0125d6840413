//! Runs the Rust tests: all through cargo, or some from the programs that `build` has made.
//! Called by the gate and by `cargo xtask test`.

use std::ffi::OsStr;
use std::process::Command;

use anyhow::{Context, bail, ensure};

use crate::build::{self, Program};
use crate::workspace::{Workspace, run};

/// The slow tests that the gate leaves to the long suites. Of the released data it opens one
/// archive of each format.
const LONGEST: [&str; 22] = [
    "slow::bench::",
    "slow::certificates::",
    "slow::cleanup::",
    "slow::deadlines::",
    "slow::etcd_keys::dead_processes::",
    "slow::etcd_keys::memory::",
    "slow::etcd_keys::past::",
    "slow::etcd_keys::small_members::",
    "slow::python::",
    "slow::query_sim::",
    "slow::released::crowded_",
    "slow::released::group_5_to_9",
    "slow::released::group_6",
    "slow::released::group_7",
    "slow::released::group_8",
    "slow::released::group_9",
    "slow::released::group_10",
    "slow::released::standalone_7",
    "slow::released::standalone_8",
    "slow::released::standalone_9",
    "slow::sim::",
    "slow::stack::",
];
/// The target that only the long suites run.
const TIMED: &str = "timed";
/// What the quick gate runs of the simulations.
const QUICK: [&str; 2] = ["sim::nothing_forbidden", "query_sim::loaded_collections"];

/// The README's command.
pub(crate) fn all(workspace: &Workspace) -> anyhow::Result<()> {
    run(workspace.build.cargo(workspace, "test").arg("--no-fail-fast"))
}

/// Those of the tests that the README's command leaves out, which take seconds.
pub(crate) fn slow(workspace: &Workspace) -> anyhow::Result<()> {
    let skipped = LONGEST.iter().flat_map(|filter| ["--skip", filter]);
    run(integration(workspace)?.arg("slow::").args(skipped))
}

/// The tests that need no other process.
pub(crate) fn units(workspace: &Workspace) -> anyhow::Result<()> {
    let units = build::product(workspace)?.programs.iter().filter(|program| program.is_unit);
    run_all(units.map(|program| program.command(workspace)))
}

/// A few seeds of both simulations of the state machine.
pub(crate) fn some_seeds(workspace: &Workspace) -> anyhow::Result<Command> {
    let mut command = integration(workspace)?;
    command.args(QUICK);
    Ok(command)
}

/// The tests whose name has the filter in it. `arguments` are those of any Rust test program.
pub(crate) fn matching(workspace: &Workspace, arguments: &[String]) -> anyhow::Result<()> {
    let mut commands = Vec::new();
    for program in &build::product(workspace)?.programs {
        if program.target != TIMED && program.has_test(workspace, arguments)? {
            let mut command = program.command(workspace)?;
            command.args(arguments);
            commands.push(Ok(command));
        }
    }
    ensure!(!commands.is_empty(), "no test matches `{}`", arguments.join(" "));
    run_all(commands.into_iter())
}

/// The program that has a test for each of these filters.
pub(crate) fn program_with(workspace: &Workspace, filters: &[&str]) -> anyhow::Result<Command> {
    for program in &build::product(workspace)?.programs {
        let found = filters.iter().map(|filter| program.has_test(workspace, &[filter]));
        if !found.collect::<anyhow::Result<Vec<bool>>>()?.contains(&false) {
            return program.command(workspace);
        }
    }
    bail!("no program has a test for each of `{}`", filters.join(" "))
}

/// The program of tests/it.
pub(crate) fn integration(workspace: &Workspace) -> anyhow::Result<Command> {
    target(workspace, "tests", "it")
}

/// The program of crates/NAME/tests/it.
pub(crate) fn of_crate(workspace: &Workspace, name: &str) -> anyhow::Result<Command> {
    target(workspace, &format!("crates/{name}"), "it")
}

/// The program of tests/timed, which runs one test at a time.
pub(crate) fn timed(workspace: &Workspace) -> anyhow::Result<Command> {
    let mut command = target(workspace, "tests", TIMED)?;
    command.env("RUST_TEST_THREADS", "1");
    Ok(command)
}

fn target(workspace: &Workspace, folder: &str, name: &str) -> anyhow::Result<Command> {
    let is_it = |it: &&Program| it.target == name && it.folder == workspace.root.join(folder);
    let found = build::product(workspace)?.programs.iter().find(is_it);
    found.with_context(|| format!("{folder} has no tests `{name}`"))?.command(workspace)
}

/// Runs all, also after a failure.
fn run_all(commands: impl Iterator<Item = anyhow::Result<Command>>) -> anyhow::Result<()> {
    let mut failed = Vec::new();
    for command in commands {
        let mut command = command?;
        let name = command.get_program().display().to_string();
        println!("{name}");
        if !command.status().with_context(|| format!("cannot start {name}"))?.success() {
            failed.push(name);
        }
    }
    ensure!(failed.is_empty(), "tests failed in {}", failed.join(", "));
    Ok(())
}

impl Program {
    fn has_test(&self, workspace: &Workspace, words: &[impl AsRef<OsStr>]) -> anyhow::Result<bool> {
        let listed = self.bare(workspace).arg("--list").args(words).output()?;
        ensure!(listed.status.success(), "{}", String::from_utf8_lossy(&listed.stderr).trim_end());
        Ok(String::from_utf8_lossy(&listed.stdout).contains(": test"))
    }

    /// As cargo would start it.
    fn bare(&self, workspace: &Workspace) -> Command {
        let mut command = workspace.command(&self.path);
        command.current_dir(&self.folder).env("CARGO_MANIFEST_DIR", &self.folder);
        command
    }

    /// With all that the tests of the product need.
    fn command(&self, workspace: &Workspace) -> anyhow::Result<Command> {
        let mut command = self.bare(workspace);
        command.env("CARGO_BIN_EXE_quorate", workspace.quorate()?);
        if std::env::var_os("BINARY").is_none() {
            command.env("BINARY", workspace.quorate()?);
        }
        Ok(command)
    }
}
