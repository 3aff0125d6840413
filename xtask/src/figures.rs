//! Measures the published figures beside the newest etcd: tests/etcd/test_figures.py, on an
//! optimised program. Called by `cargo xtask figures`.

use anyhow::ensure;

use crate::dist;
use crate::pytest::PROGRAM;
use crate::workspace::{self, Workspace};

const ETCD: (&str, &str) = ("LAB_ETCD", "3.7.4");

/// `is_archive`: measure what `cargo xtask dist` has built.
pub(crate) fn run(workspace: &Workspace, is_archive: bool) -> anyhow::Result<()> {
    let program = if is_archive {
        let program = dist::binary(workspace);
        ensure!(program.exists(), "run `cargo xtask dist` first");
        program
    } else {
        workspace.release_program()?
    };
    let mut command = workspace.xtask(&["etcd", "test_figures.py", "--publish", "-s"]);
    command.args(is_archive.then_some("--archive"));
    workspace::run(command.envs([ETCD]).env(PROGRAM, program))
}
