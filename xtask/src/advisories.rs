//! Looks for the dependencies in RustSec's advisories; deny.toml has those that we accept.
//! It is not in the gate, because its verdict changes without a change of ours.

use crate::omission::LeftOut;
use crate::tools::CARGO_DENY;
use crate::workspace::{Workspace, output, run};

pub(crate) fn check(workspace: &Workspace) -> anyhow::Result<()> {
    // In three calls, so that neither a mistake in deny.toml nor a finding is taken for a machine
    // without the database.
    output(CARGO_DENY.command(workspace)?.args(["--locked", "check", "licenses", "sources"]))?;
    if let Err(error) = output(CARGO_DENY.command(workspace)?.args(["fetch", "db"])) {
        eprintln!("{error:#}");
        return Err(LeftOut("the RustSec database could not be fetched".into()).into());
    }
    run(CARGO_DENY.command(workspace)?.args(["--locked", "check", "advisories"]))
}
