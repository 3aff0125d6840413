//! Runs the tests of deploy/ and of the tutorial: tests/deploy, with the tools it needs.
//! What is tested, and how, is written there.
//! Called by `cargo xtask deploy` and by the gate.

use anyhow::Context;

use crate::milvus::{PROGRAM, install, installer, interpreter, judge, own_program};
use crate::workspace::Workspace;

/// Runs them against the program that `LAB_QUORATE` names, or else that of this workspace.
/// The arguments are for pytest.
pub(crate) fn run(workspace: &Workspace, arguments: &[String]) -> anyhow::Result<()> {
    if arguments.iter().any(|it| it == "--all") {
        install(installer(workspace, "deploy").arg("--all"), "deploy")?;
    }
    let mut command = interpreter(workspace, "deploy")?;
    command.arg("tests/deploy/run.py").args(arguments);
    command.envs(own_program(workspace, false)?.map(|it| (PROGRAM, it)));
    judge("deploy", &arguments.join(" "), command.status().context("cannot start the interpreter")?)
}
