//! The programs that a release needs beside Rust, in exact versions. Each is installed under
//! target/tools when it is first asked for.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::omission::LeftOut;
use crate::python;
use crate::stamp::Stamp;
use crate::workspace::{Workspace, emptied, output};

/// A program from conda-forge.
pub(crate) struct Tool {
    program: &'static str,
    package: &'static str,
}

pub(crate) const ACTIONLINT: Tool = Tool { program: "actionlint", package: "actionlint==1.7.12" };
pub(crate) const CARGO_DENY: Tool = Tool { program: "cargo-deny", package: "cargo-deny==0.19.0" };
pub(crate) const HELM: Tool = Tool { program: "helm", package: "kubernetes-helm==4.2.0" };
pub(crate) const FROM_PYPI: &str = "xtask/release-tools.txt";

impl Tool {
    pub(crate) fn command(&self, workspace: &Workspace) -> anyhow::Result<Command> {
        let folder = workspace.target.join("tools").join(self.program);
        Stamp::new(folder.join("made-from"), self.package).make(|| {
            if output(workspace.command("micromamba").arg("--version")).is_err() {
                let reason = format!("no `micromamba` to install {} with", self.package);
                return Err(LeftOut(reason).into());
            }
            let cache = emptied(emptied(folder.clone())?.join("cache"))?;
            let mut create = workspace.command("micromamba");
            create.args(["create", "--yes", "--override-channels", "--channel", "conda-forge"]);
            create.arg("--root-prefix").arg(&cache).arg("--prefix").arg(folder.join("usr"));
            output(create.arg(self.package))?;
            Ok(fs::remove_dir_all(cache)?)
        })?;
        Ok(workspace.command(folder.join("usr/bin").join(self.program)))
    }
}

/// The interpreter that has the packages from PyPI. Their programs lie beside it.
pub(crate) fn python(workspace: &Workspace) -> anyhow::Result<PathBuf> {
    python::install(workspace, "tools/python", FROM_PYPI)
}
