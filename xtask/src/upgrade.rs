//! Holds this build against the released ones: their data, their surface, and an upgrade of each
//! under writes. Called by `cargo xtask upgrade`; their binaries are not in the repository.

use std::path::Path;

use crate::workspace::{Workspace, run as run_command};
use crate::{released, tests};

/// The tests in tests/it that need no released binary.
pub(crate) const STORED: [&str; 3] = ["released::", "surface::", "standalone::a_released"];

/// Without a `folder` of binaries, they are built.
pub(crate) fn run(workspace: &Workspace, folder: Option<&Path>) -> anyhow::Result<()> {
    let mut upgrade = workspace.command(workspace.target.join("debug/examples/upgrade"));
    let mut binaries = Vec::new();
    for commit in released::commits(workspace)? {
        binaries.push(released::binary(workspace, folder, &commit)?);
    }
    let new = workspace.quorate()?;
    tests::matching(workspace, &STORED.map(String::from))?;
    run_command(upgrade.env("BINARY", &new).arg(&new).args(binaries))
}
