//! Runs the tests of deploy/: tests/deploy, with the tools it needs.
//! What is tested, and how, is written there.
//! Called by `cargo xtask deploy` and by the gate.

use crate::milvus::{install, installer};
use crate::python;
use crate::workspace::Workspace;

/// Runs them against the program that `LAB_QUORATE` names, or else that of this workspace.
/// The arguments are for pytest.
pub(crate) fn run(workspace: &Workspace, arguments: &[String]) -> anyhow::Result<()> {
    if arguments.iter().any(|it| it == "--all") {
        install(installer(workspace, "deploy").arg("--all"), "deploy")?;
    }
    if arguments.is_empty() {
        // The harness' own tests take seconds, and need the same of a machine as these.
        python::run_suite(workspace, "e2e", &[])?;
    }
    python::run_suite(workspace, "deploy", arguments)
}
