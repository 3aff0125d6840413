//! The Python environment of examples/python: a virtual environment and stubs under target/.
//! The example itself is not run here; the tests do that.
//! Called by `cargo xtask python-env`, `python-lint` and by the gate.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::Context;

use crate::pytest;
use crate::workspace::{Workspace, emptied, run};

const REQUIREMENTS: &str = "examples/python/requirements.txt";
const LINTS: &str = "xtask/python-lints.txt";
const LINTED: [&str; 9] = [
    "examples/python",
    "tests/containers",
    "tests/data/recorder",
    "tests/milvus",
    "tests/deploy",
    "tests/etcd",
    "tests/installation",
    "tests/manual",
    "tests/stores",
];
/// These are checked against the types of the packages that they import.
const TYPED: [&str; 4] = ["python", "examples/vectordb", "tests/database", "tests/e2e"];
const STAMP: &str = "made-from";

/// Where the interpreter and the generated modules are.
pub(crate) struct Environment {
    pub(crate) interpreter: PathBuf,
    pub(crate) stubs: PathBuf,
}

/// Prepares the environment and prints both paths, one a line.
pub(crate) fn print(workspace: &Workspace) -> anyhow::Result<()> {
    let environment = prepare(workspace)?;
    println!("{}", environment.interpreter.display());
    println!("{}", environment.stubs.display());
    Ok(())
}

/// Installs the pinned packages and makes the stubs, unless both are there and up to date.
pub(crate) fn prepare(workspace: &Workspace) -> anyhow::Result<Environment> {
    fs::create_dir_all(&workspace.target)?;
    // Tests may ask at the same time; the second waits and finds everything done.
    let lock = File::create(workspace.target.join("python.lock"))?;
    lock.lock().context("cannot lock target/python.lock")?;
    let interpreter = install(workspace, "python-venv", REQUIREMENTS)?;
    let stubs = generate(workspace, &interpreter)?;
    Ok(Environment { interpreter, stubs })
}

/// Checks style and types of the sources that have settings for that beside them.
pub(crate) fn lint(workspace: &Workspace) -> anyhow::Result<()> {
    fs::create_dir_all(&workspace.target)?;
    let interpreter = install(workspace, "python-lints", LINTS)?;
    let checks: [&[&str]; 3] = [&["ruff", "check"], &["ruff", "format", "--check"], &["mypy"]];
    let folders = LINTED.iter().chain(&TYPED);
    for (folder, check) in folders.flat_map(|folder| checks.map(|check| (folder, check))) {
        let mut command = workspace.command(&interpreter);
        command.current_dir(workspace.root.join(folder)).arg("-m").args(check);
        let mut cache = workspace.target.join("mypy-cache");
        if TYPED.contains(folder) && check == ["mypy"] {
            // It has the package, and all that it, the example and their tests import.
            let python = pytest::install(&mut pytest::installer(workspace, "database"), "database");
            command.arg("--python-executable").arg(python?);
            cache.push("typed");
        }
        command.env("MYPY_CACHE_DIR", cache);
        run(command.env("RUFF_NO_CACHE", "true"))?;
    }
    Ok(())
}

/// An environment under target/ with these packages.
pub(crate) fn install(
    workspace: &Workspace,
    name: &str,
    requirements: &str,
) -> anyhow::Result<PathBuf> {
    let folder = workspace.target.join(name);
    let interpreter = folder.join("bin/python");
    let wanted = fs::read(workspace.root.join(requirements))
        .with_context(|| format!("cannot read {requirements}"))?;
    if is_made_from(&folder, &wanted) {
        return Ok(interpreter);
    }
    let folder = emptied(folder)?;
    let mut venv = workspace.command("python3");
    quiet(venv.args(["-m", "venv"]).arg(&folder))?;
    let mut pip = workspace.command(&interpreter);
    pip.args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-input"]);
    // Only what is imported is compiled.
    pip.arg("--no-compile");
    quiet(pip.arg("--requirement").arg(workspace.root.join(requirements)))?;
    fs::write(folder.join(STAMP), wanted)?;
    Ok(interpreter)
}

fn generate(workspace: &Workspace, interpreter: &Path) -> anyhow::Result<PathBuf> {
    let folder = workspace.target.join("python-stubs");
    let include = workspace.root.join("proto");
    let mut files = Vec::new();
    for entry in fs::read_dir(include.join("quorate/v1"))? {
        let path = entry?.path();
        if path.extension() == Some(OsStr::new("proto")) {
            files.push(path);
        }
    }
    files.sort();
    let mut wanted = fs::read(workspace.root.join(REQUIREMENTS))?;
    for file in &files {
        wanted.extend(fs::read(file)?);
    }
    if is_made_from(&folder, &wanted) {
        return Ok(folder);
    }
    let folder = emptied(folder)?;
    let mut protoc = workspace.command(interpreter);
    protoc.args(["-m", "grpc_tools.protoc"]).arg("--proto_path").arg(&include);
    protoc.arg("--python_out").arg(&folder).arg("--grpc_python_out").arg(&folder);
    quiet(protoc.args(&files))?;
    fs::write(folder.join(STAMP), wanted)?;
    Ok(folder)
}

/// Runs the command; what it prints must not mix with the paths we print.
fn quiet(command: &mut std::process::Command) -> anyhow::Result<()> {
    run(command.stdout(std::process::Stdio::null()))
}

fn is_made_from(folder: &Path, wanted: &[u8]) -> bool {
    fs::read(folder.join(STAMP)).is_ok_and(|found| found == wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_is_reused_only_for_the_same_source() {
        let folder = tempfile::tempdir().expect("a folder");
        assert!(!is_made_from(folder.path(), b"a"));
        fs::write(folder.path().join(STAMP), "a").expect("writes");
        assert!(is_made_from(folder.path(), b"a"));
        assert!(!is_made_from(folder.path(), b"b"));
    }
}
