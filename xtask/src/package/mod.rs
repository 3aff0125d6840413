//! Packs what is handed out: the archive of a binary, the Python wheel and the Helm chart, each
//! with its checksum. Nothing is compiled here. Called by `cargo xtask package` and by release.

mod licences;

use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::{Context, ensure};

use crate::omission::{self, LeftOut};
use crate::release::version;
use crate::workspace::{Workspace, emptied, output};
use crate::{dist, glibc, tools};

/// Under the names that each shell looks for.
const COMPLETIONS: [(&str, &str); 3] =
    [("bash", "quorate.bash"), ("fish", "quorate.fish"), ("zsh", "_quorate")];

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Instead of the one that `dist` has built
    #[arg(long, value_name = "FILE")]
    pub(crate) binary: Option<PathBuf>,
    /// Leave out the wheel and the chart, which are the same for all processors
    #[arg(long)]
    pub(crate) archive_only: bool,
}

pub(crate) fn folder(workspace: &Workspace) -> PathBuf {
    workspace.target.join("dist/packages")
}

/// Fills [`folder`], and prints the checksums.
pub(crate) fn run(workspace: &Workspace, options: &Options) -> anyhow::Result<()> {
    let binary = std::path::absolute(options.binary.clone().unwrap_or(dist::binary(workspace)))?;
    ensure!(binary.is_file(), "there is no {}: `cargo xtask dist` builds one", binary.display());
    let (version, found) = (version::present(workspace)?, version::of(workspace, &binary)?.number);
    ensure!(found == version, "the binary is of version {found}, and the sources of {version}");
    omission::demand_allowed(unportable(workspace, &binary)?.as_slice())?;

    let folder = emptied(folder(workspace))?;
    archive(workspace, &binary, &folder)?;
    if !options.archive_only {
        wheel(workspace, &folder)?;
        chart(workspace, &version, &folder)?;
    }
    print!("in {}:\n{}", folder.display(), checksums(workspace)?);
    Ok(())
}

/// The omission, if the binary would not start on the oldest glibc.
pub(crate) fn unportable(
    workspace: &Workspace,
    binary: &Path,
) -> anyhow::Result<Option<(String, LeftOut)>> {
    let lacking = glibc::lacks(workspace, binary)?.join(", ");
    let reason = format!("the binary needs more than glibc {}: {lacking}", glibc::OLDEST);
    Ok((!lacking.is_empty()).then(|| ("glibc".into(), LeftOut(reason))))
}

/// A line for each package.
pub(crate) fn checksums(workspace: &Workspace) -> anyhow::Result<String> {
    output(workspace.command("sh").args(["-c", "cat *.sha256"]).current_dir(folder(workspace)))
}

/// Writes the archive into the folder, and a second one if debug information lies by the binary.
pub(crate) fn archive(
    workspace: &Workspace,
    binary: &Path,
    folder: &Path,
) -> anyhow::Result<PathBuf> {
    let name = format!("quorate-{}-{}-linux", version::present(workspace)?, env::consts::ARCH);
    let contents = emptied(folder.join(&name))?;
    fs::copy(binary, contents.join("quorate"))?;
    for file in ["LICENSE", "CHANGELOG.md"] {
        fs::copy(workspace.root.join(file), contents.join(file))?;
    }
    fs::copy(workspace.root.join("deploy/Containerfile"), contents.join("Containerfile"))?;
    licences::write(workspace, &contents)?;
    let completions = emptied(contents.join("completions"))?;
    for (shell, file) in COMPLETIONS {
        let script = output(workspace.command(binary).args(["completions", shell]))?;
        fs::write(completions.join(file), script)?;
    }
    let archive = tar(workspace, folder, &name, "")?;
    let debug = binary.with_extension("debug");
    if debug.exists() {
        fs::copy(debug, emptied(contents)?.join("quorate.debug"))?;
        tar(workspace, folder, &name, "-debug")?;
    }
    Ok(archive)
}

/// Replaces the folder `name` with its archive, which does not depend on who packs it, or when.
fn tar(workspace: &Workspace, folder: &Path, name: &str, suffix: &str) -> anyhow::Result<PathBuf> {
    let time = workspace.git(&["log", "-1", "--format=@%ct"])?;
    let archive = folder.join(format!("{name}{suffix}.tar.gz"));
    let mut tar = workspace.command("tar");
    tar.args(["--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--mode=u+w,go=rX"]);
    tar.args(["--mtime", &time, "--remove-files", "-czf"]).arg(&archive).arg(name);
    output(tar.current_dir(folder))?;
    write_checksum(workspace, &archive)?;
    Ok(archive)
}

/// By way of the source distribution, which brings the licence along.
fn wheel(workspace: &Workspace, folder: &Path) -> anyhow::Result<()> {
    let version = version::present(workspace)?;
    let mut build = workspace.command(tools::python(workspace)?);
    output(build.args(["-m", "build", "python", "--outdir"]).arg(folder))?;
    fs::remove_file(folder.join(format!("quorate-{version}.tar.gz")))?;
    write_checksum(workspace, &folder.join(format!("quorate-{version}-py3-none-any.whl")))
}

fn chart(workspace: &Workspace, version: &str, folder: &Path) -> anyhow::Result<()> {
    let mut helm = tools::HELM.command(workspace)?;
    helm.args(["package", "deploy/chart", "--version", version, "--app-version", version]);
    output(helm.arg("--destination").arg(folder))?;
    write_checksum(workspace, &folder.join(format!("quorate-{version}.tgz")))
}

fn write_checksum(workspace: &Workspace, file: &Path) -> anyhow::Result<()> {
    let name = file.file_name().context("a package has no name")?.display();
    let line = format!("{}  {name}\n", workspace.sha256(file)?);
    Ok(fs::write(file.with_added_extension("sha256"), line)?)
}
