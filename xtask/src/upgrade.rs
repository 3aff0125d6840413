//! Holds this build against the releases: the data of each, and the surface of the last with an
//! upgrade from it under writes. Called by `cargo xtask upgrade`.

use std::path::Path;

use crate::workspace::{Workspace, run as run_command};
use crate::{released, tests};

/// The tests in tests/it that need no released binary.
const STORED: [&str; 3] = ["released::", "guards::stored::", "surface::"];

/// Without a `folder` that has it, the binary of the last release is built.
pub(crate) fn run(workspace: &Workspace, folder: Option<&Path>) -> anyhow::Result<()> {
    let mut upgrade = workspace.command(workspace.target.join("debug/examples/upgrade"));
    let old = released::binary(workspace, folder, released::LAST)?;
    let new = workspace.quorate()?;
    tests::matching(workspace, &STORED.map(String::from))?;
    run_command(upgrade.env("BINARY", &new).arg(&new).arg(old))
}
