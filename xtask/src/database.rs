//! Runs the tests of the Python package and the example database: tests/database.
//! What is tested, and how, is written there.
//! Called by `cargo xtask database` and by the gate.

use std::path::PathBuf;
use std::process::Command;

use anyhow::Context;

use crate::milvus::{PROGRAM, install, installer, judge, own_program};
use crate::workspace::Workspace;

/// The part that belongs to the gate.
pub(crate) fn gate(workspace: &Workspace) -> anyhow::Result<Command> {
    let mut command = pytest(workspace)?;
    command.args(["-m", "gate"]).env(PROGRAM, workspace.quorate()?);
    Ok(command)
}

/// Runs them against the program that `LAB_QUORATE` names, or else that of this workspace.
pub(crate) fn run(workspace: &Workspace, arguments: &[String]) -> anyhow::Result<()> {
    let program = own_program(workspace, arguments.iter().any(|it| it == "--help"))?;
    let status = pytest(workspace)?.args(arguments).envs(program.map(|it| (PROGRAM, it))).status();
    judge("database", &arguments.join(" "), status.context("cannot start the interpreter")?)
}

/// An interpreter that has the package, and all that it, the example and their tests import.
pub(crate) fn prepare(workspace: &Workspace) -> anyhow::Result<PathBuf> {
    install(&mut installer(workspace, "database"), "database")
}

fn pytest(workspace: &Workspace) -> anyhow::Result<Command> {
    let mut command = workspace.command(prepare(workspace)?);
    command.current_dir(workspace.root.join("tests/database"));
    command.args(["-m", "pytest", "-c", "pyproject.toml"]);
    Ok(command)
}
