//! Runs tests/installation, which installs the program as a user would, in a minimal Debian.
//! Called by `cargo xtask installation`.

use anyhow::Context;

use crate::package;
use crate::pytest::{PROGRAM, interpreter, judge, own_program};
use crate::workspace::{Workspace, emptied};

pub(crate) const WAYS: [&str; 2] = ["archive", "git"];

/// The archive is made of the program that `LAB_QUORATE` names, or else that of this workspace.
pub(crate) fn run(workspace: &Workspace, way: &str) -> anyhow::Result<()> {
    let mut test = interpreter(workspace, "installation")?;
    test.args(["tests/installation/run.py", way]);
    if way == "archive" {
        let named = std::env::var_os(PROGRAM).unwrap_or_default();
        let program = own_program(workspace, false)?.unwrap_or(named.into());
        let folder = emptied(workspace.target.join("installation/archive"))?;
        test.arg(package::archive(workspace, &std::path::absolute(program)?, &folder)?);
    } else {
        let folder = workspace.target.join("installation/git");
        // Only the dependencies are kept. Cargo takes its git checkouts to be immutable, and would
        // link our libraries as it compiled them for an earlier commit.
        let build = folder.join("build");
        let clean = ["clean", "--workspace", "--release", "--target-dir"];
        crate::workspace::run(workspace.cargo().args(clean).arg(&build))?;
        let mut cargo = workspace.cargo();
        cargo.args(["install", "--locked", "--force", "quorate", "--git"]);
        cargo.arg(format!("file://{}", workspace.root.display())).arg("--root").arg(&folder);
        crate::workspace::run(cargo.arg("--target-dir").arg(build))?;
        test.arg(folder.join("bin/quorate"));
    }
    judge("installation", way, test.status().context("cannot start the interpreter")?)
}
