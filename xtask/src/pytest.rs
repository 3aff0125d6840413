//! Runs pytest in the folders of tests/ that drive real programs, with what each of them installs.
//! What is tested, and how, is written there.
//! Called by the commands of xtask that have the folders' names, by the gate and the long suites.

use std::ffi::OsStr;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::{Command, ExitStatus};

use anyhow::{Context, ensure};

use crate::omission::{LEFT_OUT, LeftOut};
use crate::workspace::Workspace;

const HARNESS: &str = "tests/e2e";
pub(crate) const PROGRAM: &str = "LAB_QUORATE";
/// Times are then reported, and fail nothing.
pub(crate) const UNTIMED: (&str, &str) = ("LAB_JUDGE_SPEED", "0");

#[derive(clap::Args)]
#[command(disable_help_flag = true)]
pub(crate) struct Arguments {
    /// For pytest, such as a file, `-k NAME` or `--help`
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    pub(crate) words: Vec<String>,
}

/// Tests the program that `LAB_QUORATE` names, or else that of this workspace.
pub(crate) fn run(workspace: &Workspace, folder: &str, words: &[String]) -> anyhow::Result<()> {
    let program = own_program(workspace, words.iter().any(|it| it == "--help"))?;
    let status = command(workspace, folder, words)?.envs(program.map(|it| (PROGRAM, it))).status();
    judge(folder, &words.join(" "), status.context("cannot start the interpreter")?)
}

/// For a step of the gate: a folder, and the arguments for pytest.
pub(crate) fn in_gate(workspace: &Workspace, line: &str) -> anyhow::Result<Command> {
    let words = Vec::from_iter(line.split(' '));
    let mut command = command(workspace, words[0], &words[1..])?;
    command.env(PROGRAM, workspace.quorate()?).envs([UNTIMED]);
    Ok(command)
}

/// Runs [`in_gate`].
pub(crate) fn check(workspace: &Workspace, line: &str) -> anyhow::Result<()> {
    let (folder, words) = line.split_once(' ').unwrap_or((line, ""));
    judge(folder, words, in_gate(workspace, line)?.status().context("cannot start pytest")?)
}

/// pytest in this folder, once it has installed what these arguments need.
pub(crate) fn command(
    workspace: &Workspace,
    folder: &str,
    words: &[impl AsRef<OsStr>],
) -> anyhow::Result<Command> {
    let python = install(installer(workspace, folder).args(words), folder)?;
    let mut command = with_harness(workspace, python);
    command.current_dir(workspace.root.join("tests").join(folder));
    command.args(["-m", "pytest", "-c", "pyproject.toml"]).args(words);
    Ok(command)
}

/// The program of this workspace, unless `LAB_QUORATE` names another or only help is wanted.
pub(crate) fn own_program(workspace: &Workspace, is_help: bool) -> anyhow::Result<Option<PathBuf>> {
    let is_needed = !is_help && std::env::var_os(PROGRAM).is_none();
    is_needed.then(|| workspace.quorate()).transpose()
}

/// What it means that this command of a folder of tests/ ended so.
pub(crate) fn judge(tests: &str, line: &str, status: ExitStatus) -> anyhow::Result<()> {
    if status.code() == Some(LEFT_OUT.into()) {
        let command = format!("cargo xtask {tests} {line}");
        return Err(LeftOut(format!("`{}` says which tests, and why", command.trim_end())).into());
    }
    ensure!(status.success(), "`cargo xtask {tests} {line}` failed: {status}");
    Ok(())
}

/// The Python of this folder of tests/, once its `install.py` has run.
pub(crate) fn interpreter(workspace: &Workspace, tests: &str) -> anyhow::Result<Command> {
    Ok(with_harness(workspace, install(&mut installer(workspace, tests), tests)?))
}

fn with_harness(workspace: &Workspace, python: impl AsRef<OsStr>) -> Command {
    let mut command = workspace.command(python);
    command.env("PYTHONPATH", workspace.root.join(HARNESS));
    command
}

/// Installs what this folder of tests/ needs; a second one waits for the first.
pub(crate) fn installer(workspace: &Workspace, tests: &str) -> Command {
    let mut install = with_harness(workspace, "python3");
    install.arg(format!("tests/{tests}/install.py")).arg(workspace.target.join(tests));
    install
}

/// Runs an [`installer`]; returns the interpreter that it has made.
pub(crate) fn install(installer: &mut Command, tests: &str) -> anyhow::Result<PathBuf> {
    let done = installer.output().context("cannot start `python3`")?;
    io::stderr().write_all(&done.stderr)?;
    if done.status.code() == Some(LEFT_OUT.into()) {
        return Err(LeftOut::from_output(&done.stderr).into());
    }
    ensure!(done.status.success(), "cannot install what tests/{tests} needs");
    Ok(PathBuf::from(String::from_utf8(done.stdout)?.trim_end()))
}
