//! Builds the binary that is handed out, and its debug information in a file beside it.
//! A debugger, and the backtrace of a panic, find that file by themselves while it lies there.
//! Called by `cargo xtask dist`.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};

use crate::glibc;
use crate::pgo::Pgo;
use crate::workspace::{Workspace, emptied, output, run as run_command};

/// All that the program is compiled from.
pub(crate) const SOURCES: [&str; 5] =
    [".cargo", "Cargo.lock", "Cargo.toml", "crates", "rust-toolchain.toml"];

/// Builds both files, and prints where they are.
pub(crate) fn run(workspace: &Workspace, with_pgo: bool) -> anyhow::Result<()> {
    if with_pgo {
        let pgo = Pgo::new(workspace)?;
        pgo.instrument()?;
        pgo.train()?;
        pgo.optimise()?;
    } else {
        hand_out(workspace, &glibc::compile(workspace, &[])?)?;
    }
    for file in [binary(workspace), binary(workspace).with_extension("debug")] {
        println!("{} bytes  {}", file.metadata()?.len(), file.display());
    }
    Ok(())
}

pub(crate) fn binary(workspace: &Workspace) -> PathBuf {
    workspace.target.join("dist/handout/quorate")
}

/// Makes this build the [`binary`].
pub(crate) fn hand_out(workspace: &Workspace, built: &Path) -> anyhow::Result<()> {
    let lacking = glibc::lacks(workspace, built)?.join(", ");
    ensure!(lacking.is_empty(), "the build needs more than glibc {}: {lacking}", glibc::OLDEST);
    split(workspace, built, &emptied(binary(workspace).with_file_name(""))?).map(drop)
}

/// Parts a binary into what runs and what a debugger reads, both in this folder.
fn split(workspace: &Workspace, built: &Path, folder: &Path) -> anyhow::Result<[PathBuf; 2]> {
    let [binary, debug] = ["quorate", "quorate.debug"].map(|name| folder.join(name));
    run_command(objcopy(workspace)?.arg("--only-keep-debug").arg(built).arg(&debug))?;
    // The link holds a name without a folder, and a checksum: both files have to be there.
    let link = format!("--add-gnu-debuglink={}", debug.display());
    run_command(objcopy(workspace)?.args(["--strip-all", &link]).arg(built).arg(&binary))?;
    Ok([binary, debug])
}

/// The tool of the Rust tool chain, so that nothing else has to be installed.
fn objcopy(workspace: &Workspace) -> anyhow::Result<Command> {
    let mut command = workspace.command(tools(workspace)?.join("rust-objcopy"));
    command.env("LD_LIBRARY_PATH", ask_rustc(workspace, "sysroot")?.join("lib"));
    Ok(command)
}

/// Where the tool chain keeps its LLVM tools.
pub(crate) fn tools(workspace: &Workspace) -> anyhow::Result<PathBuf> {
    let libraries = ask_rustc(workspace, "target-libdir")?;
    Ok(libraries.parent().context("the tool chain has no folder of tools")?.join("bin"))
}

pub(crate) fn ask_rustc(workspace: &Workspace, folder: &str) -> anyhow::Result<PathBuf> {
    Ok(output(workspace.command("rustc").args(["--print", folder]))?.trim_end().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_runs_is_parted_from_what_a_debugger_reads() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("a parent");
        let workspace = Workspace::at(root.to_path_buf());
        let folder = tempfile::tempdir().expect("a folder");
        let built = std::env::current_exe().expect("a test has a path");
        let [binary, debug] = split(&workspace, &built, folder.path()).expect("parts it");
        let size = |file: &Path| file.metadata().expect("is there").len();
        assert!(size(&binary) < size(&built) && size(&debug) > 0);
        let listed = output(Command::new(&binary).arg("--list")).expect("still runs");
        assert!(listed.contains("what_runs_is_parted"), "{listed}");
    }
}
