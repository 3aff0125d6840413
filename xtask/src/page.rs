//! Runs the tests of the page: tests/page, with the browser and the packages it needs.
//! What is tested, and how, is written there.
//! Called by `cargo xtask page` and by the gate.

use std::process::Command;

use crate::omission::LeftOut;
use crate::pytest::{self, PROGRAM};
use crate::workspace::{Workspace, output, run};

const FOLDER: &str = "tests/page";

/// Style and types are checked even where there is no browser. `script` names the tests.
pub(crate) fn check(workspace: &Workspace, script: &str) -> anyhow::Result<()> {
    install_packages(workspace)?;
    run(&mut npm(workspace, "run lint"))?;
    in_browser(workspace, script)
}

/// Needs a release build and an idle machine.
pub(crate) fn scale(workspace: &Workspace) -> anyhow::Result<()> {
    install_packages(workspace)?;
    in_browser(workspace, "run scale")
}

fn in_browser(workspace: &Workspace, script: &str) -> anyhow::Result<()> {
    install_chromium(workspace)?;
    let program = pytest::own_program(workspace, false)?;
    run(npm(workspace, script).envs(program.map(|it| (PROGRAM, it))))
}

/// Writes them to target/page, and the one of the README to docs.
pub(crate) fn pictures(workspace: &Workspace) -> anyhow::Result<()> {
    install_packages(workspace)?;
    install_chromium(workspace)?;
    pytest::run(workspace, "milvus", &["test_pictures.py".into()])
}

fn install_packages(workspace: &Workspace) -> anyhow::Result<()> {
    if !is_installed(workspace, "npm") {
        return left_out("install Node.js 26 or later, with npm");
    }
    run(&mut npm(workspace, "ci --prefer-offline --no-audit --no-fund"))
}

fn install_chromium(workspace: &Workspace) -> anyhow::Result<()> {
    if is_installed(workspace, "chromium") {
        return Ok(());
    }
    if output(workspace.command("id").arg("-u"))?.trim() != "0" {
        return left_out("install Chromium, so that `chromium` is on the PATH");
    }
    for line in ["update", "install --no-install-recommends chromium fonts-inter"] {
        let mut apt = workspace.command("apt-get");
        apt.env("DEBIAN_FRONTEND", "noninteractive").args(["-qq", "-o", "DPkg::Lock::Timeout=120"]);
        if let Err(error) = output(apt.args(line.split(' '))) {
            return left_out(&format!("Chromium cannot be installed: {error:#}"));
        }
    }
    Ok(())
}

fn is_installed(workspace: &Workspace, program: &str) -> bool {
    workspace.command(program).arg("--version").output().is_ok_and(|it| it.status.success())
}

fn left_out(reason: &str) -> anyhow::Result<()> {
    Err(LeftOut(reason.to_owned()).into())
}

fn npm(workspace: &Workspace, line: &str) -> Command {
    let mut command = workspace.command("npm");
    command.current_dir(workspace.root.join(FOLDER)).args(line.split(' '));
    command
}
