//! Runs the tests of docs/sample: tests/deploy, with the tools it needs.
//! What is tested, and how, is written there.
//! Called by `cargo xtask deploy` and by the gate.

use crate::milvus::{installer, interpreter};
use crate::workspace::{Workspace, run as run_command};

/// Runs them against the program of this workspace; the arguments are for pytest.
pub(crate) fn run(workspace: &Workspace, arguments: &[String]) -> anyhow::Result<()> {
    if arguments.iter().any(|it| it == "--all") {
        run_command(installer(workspace, "deploy").arg("--all"))?;
    }
    let mut command = interpreter(workspace, "deploy")?;
    command.arg("tests/deploy/run.py").args(arguments);
    run_command(command.env("LAB_QUORATE", workspace.quorate()?))
}
