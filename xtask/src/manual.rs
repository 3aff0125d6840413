//! Runs the examples of the manual: tests/manual, with the programs that they call.
//! What is tested, and how, is written there.
//! Called by `cargo xtask manual` and by the gate.

use crate::python;
use crate::workspace::Workspace;

/// Runs them against the program that `LAB_QUORATE` names, or else that of this workspace.
/// The arguments are for pytest.
pub(crate) fn run(workspace: &Workspace, arguments: &[String]) -> anyhow::Result<()> {
    python::run_suite(workspace, "manual", arguments)
}
