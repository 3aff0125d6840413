//! Runs the test programs that `build` has made, and says which run beside which.
//! Called by the gate and by `cargo xtask test`.

use std::ffi::OsStr;
use std::process::Command;

use anyhow::{Context, bail, ensure};

use crate::build::{self, Program};
use crate::python;
use crate::workspace::Workspace;

/// The modules of tests/it that keep every processor busy; `sim::` is `query_sim::` as well.
const SIMULATIONS: [&str; 2] = ["sim::", "stack::"];
/// Tests in tests/it that put a group under load, and judge how much it gets done.
const UNDER_LOAD: [&str; 5] = [
    "field_reports::watchers_that_fall_behind",
    "leases::leases_outlive_their_leaders",
    "process::a_load_survives_its_leader",
    "process::nothing_acknowledged_is_lost",
    "process::the_drills_prove",
];
/// Most other tests wait for timers and disks.
const AT_ONCE: &str = "4";
/// What the quick gate runs of the simulations.
const QUICK: [&str; 2] = ["sim::nothing_forbidden", "query_sim::loaded_collections"];
const QUICK_SEEDS: &str = "100";

/// The tests of xtask itself.
pub(crate) fn own(workspace: &Workspace) -> anyhow::Result<()> {
    let built = build::xtask(workspace)?;
    run_all(built.has_no_warnings()?.programs.iter().map(|program| Ok(program.bare(workspace))))
}

/// Every test that [`simulations`] does not run.
pub(crate) fn others(workspace: &Workspace) -> anyhow::Result<()> {
    let simulator = simulator(workspace)?;
    let commands = build::product(workspace)?.programs.iter().map(|program| {
        let mut command = program.command(workspace)?;
        if program.path == simulator.path {
            // Thousands of short processes would each have huge pages cleared that they never use.
            command.env("MIMALLOC_ALLOW_THP", "0");
            let apart = SIMULATIONS.iter().chain(&UNDER_LOAD);
            command.args(apart.flat_map(|name| ["--skip", name]));
        }
        Ok(command)
    });
    let mut alone = simulator.command(workspace)?;
    alone.args(UNDER_LOAD).env("RUST_TEST_THREADS", "1");
    run_all(commands.chain([Ok(alone)]))
}

/// The seeded simulations, to be run beside tests that wait.
pub(crate) fn simulations(workspace: &Workspace) -> anyhow::Result<Command> {
    let mut command = integration(workspace)?;
    command.args(SIMULATIONS).env("RUST_TEST_THREADS", "2");
    Ok(command)
}

/// The tests that need no other process.
pub(crate) fn units(workspace: &Workspace) -> anyhow::Result<()> {
    let units = build::product(workspace)?.programs.iter().filter(|program| program.is_unit);
    run_all(units.map(|program| program.command(workspace)))
}

/// A few seeds of both simulations of the state machine.
pub(crate) fn some_seeds(workspace: &Workspace) -> anyhow::Result<Command> {
    let mut command = integration(workspace)?;
    command.args(QUICK).env("SIM_SEEDS", QUICK_SEEDS).env("QUERY_SIM_SEEDS", QUICK_SEEDS);
    Ok(command)
}

/// The tests whose name has the filter in it. `arguments` are those of any Rust test program.
pub(crate) fn matching(workspace: &Workspace, arguments: &[String]) -> anyhow::Result<()> {
    let mut commands = Vec::new();
    for program in &build::product(workspace)?.programs {
        if program.has_test(workspace, arguments)? {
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
    simulator(workspace)?.command(workspace)
}

fn simulator(workspace: &Workspace) -> anyhow::Result<&Program> {
    let is_it = |it: &&Program| !it.is_unit && it.folder == workspace.root.join("tests");
    build::product(workspace)?.programs.iter().find(is_it).context("tests/it was not built")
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
        for (name, value) in
            [("RUST_TEST_THREADS", AT_ONCE.into()), ("BINARY", workspace.quorate()?)]
        {
            if std::env::var_os(name).is_none() {
                command.env(name, value);
            }
        }
        if !self.is_unit && self.folder == workspace.root.join("tests") {
            let python::Environment { interpreter, stubs } = python::prepare(workspace)?;
            command.env("EXAMPLES_PYTHON", interpreter).env("EXAMPLES_STUBS", stubs);
        }
        Ok(command)
    }
}
