//! Runs the tests of the Python package and the example database: tests/database.
//! What is tested, and how, is written there.
//! Called by `cargo xtask database` and by the gate.

use std::path::PathBuf;
use std::process::Command;

use crate::milvus::{PROGRAM, install, installer};
use crate::python;
use crate::workspace::Workspace;

/// The part that belongs to the gate.
pub(crate) fn gate(workspace: &Workspace) -> anyhow::Result<Command> {
    let mut command = python::pytest(workspace, "database")?;
    command.args(["-m", "gate"]).env(PROGRAM, workspace.quorate()?);
    Ok(command)
}

/// Runs them against the program that `LAB_QUORATE` names, or else that of this workspace.
pub(crate) fn run(workspace: &Workspace, arguments: &[String]) -> anyhow::Result<()> {
    python::run_suite(workspace, "database", arguments)
}

/// An interpreter that has the package, and all that it, the example and their tests import.
pub(crate) fn prepare(workspace: &Workspace) -> anyhow::Result<PathBuf> {
    install(&mut installer(workspace, "database"), "database")
}
