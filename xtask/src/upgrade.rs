//! Holds this build against the releases: the data of each, and the surface of the last with an
//! upgrade from it under writes. Called by `cargo xtask upgrade`.

use std::path::Path;

use crate::workspace::{Workspace, run as run_command};
use crate::{released, tests};

/// The tests in tests/it that need no released binary.
const STORED: [&str; 3] = ["released::", "guards::stored::", "surface::"];

/// Without a `folder` that has it, the binary of the last release is built.
pub(crate) fn run(workspace: &Workspace, folder: Option<&Path>) -> anyhow::Result<()> {
    let old = released::binary(workspace, folder, released::LAST)?;
    tests::matching(workspace, &STORED.map(String::from))?;
    run_command(tests::timed(workspace)?.args(["upgrade::", "--nocapture"]).env("OLD_BINARY", old))
}
