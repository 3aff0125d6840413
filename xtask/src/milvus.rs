//! Runs the tests with a real Milvus and a real etcdctl: tests/milvus, with the packages it needs.
//! What is tested, and how, is written there.
//! Called by `cargo xtask milvus` and by the gate.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Output};
use std::thread::{self, ScopedJoinHandle};

use anyhow::{Context, ensure};

use crate::omission::{LEFT_OUT, LeftOut};
use crate::workspace::Workspace;

const HARNESS: &str = "tests/e2e";
pub(crate) const PROGRAM: &str = "LAB_QUORATE";
/// Those of one line run at the same time: they mostly wait, and each has a network of its own.
pub(crate) const GATE: [&[&str]; 3] = [
    &["etcdctl", "users", "story --coordinator milvus", "story --separate --tls"],
    &["stories --seeds 1-2 --steps 50 --jobs 4 --no-shrink"],
    &["migrate --rounds 1", "wipes --times 1 --calm"],
];
/// These also need the etcd 3.5 that tests/etcd installs.
const FROM_ETCD: [&str; 7] =
    ["migrate", "standalone", "rescue", "stall", "kills", "failovers", "collections"];

/// Installs what the tests need, and prints the interpreter.
pub(crate) fn print(workspace: &Workspace) -> anyhow::Result<()> {
    println!("{}", prepare(workspace, "milvus")?.display());
    Ok(())
}

/// The part of the tests that belongs to the gate: what takes about a minute each.
pub(crate) fn check(workspace: &Workspace) -> anyhow::Result<()> {
    let (python, program) = (prepare(workspace, "milvus")?, workspace.quorate()?);
    let run = |line: &str| {
        let mut command = with_harness(workspace, &python, "milvus");
        command.args(["-m", "lab"]).args(line.split(' ')).env(PROGRAM, &program).output()
    };
    // What one of them lacks is no reason to leave out the others.
    let mut omitted = Vec::new();
    for lines in GATE {
        lines.iter().try_for_each(|line| prepare_etcd(workspace, line))?;
        let ended = thread::scope(|scope| {
            let running: Vec<_> = lines.iter().map(|line| scope.spawn(|| run(line))).collect();
            running.into_iter().map(ScopedJoinHandle::join).collect::<Vec<_>>()
        });
        for (line, ended) in lines.iter().zip(ended) {
            let Output { status, stdout, stderr } = ended.ok().context("a thread panicked")??;
            println!("{line}");
            io::stderr().write_all(&stderr)?;
            io::stdout().write_all(&stdout)?;
            if status.code() == Some(LEFT_OUT.into()) {
                omitted.push(format!("`{line}`: {}", LeftOut::from_output(&stdout).0));
            } else {
                judge("milvus", line, status)?;
            }
        }
    }
    if omitted.is_empty() { Ok(()) } else { Err(LeftOut(omitted.join("; ")).into()) }
}

/// Runs one command of the tests, such as `story`, against the program that `LAB_QUORATE` names, or
/// else that of this workspace.
pub(crate) fn run(workspace: &Workspace, arguments: &[&str]) -> anyhow::Result<()> {
    let program = own_program(workspace, arguments.contains(&"--help"))?;
    prepare_etcd(workspace, &arguments.join(" "))?;
    let mut command = interpreter(workspace, "milvus")?;
    command.args(["-m", "lab"]).args(arguments).envs(program.map(|it| (PROGRAM, it)));
    judge("milvus", &arguments.join(" "), command.status().context("cannot start the interpreter")?)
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
    Ok(with_harness(workspace, &prepare(workspace, tests)?, tests))
}

/// A suite can import the harness and its own folder, and no other suite.
pub(crate) fn with_harness(workspace: &Workspace, python: &Path, tests: &str) -> Command {
    let mut path = workspace.root.join(HARNESS).into_os_string();
    // Only this one is run with `-m`. On the path, etcd's `patroni.py` would hide the real Patroni.
    if tests == "milvus" {
        path.push(":");
        path.push(workspace.root.join("tests/milvus"));
    }
    let mut command = workspace.command(python);
    command.env("PYTHONPATH", path);
    command
}

/// Installs what this folder of tests/ needs; a second one waits for the first.
pub(crate) fn installer(workspace: &Workspace, tests: &str) -> Command {
    let mut install = with_harness(workspace, Path::new("python3"), tests);
    install.arg(format!("tests/{tests}/install.py")).arg(workspace.target.join(tests));
    install
}

fn prepare_etcd(workspace: &Workspace, line: &str) -> anyhow::Result<()> {
    if FROM_ETCD.iter().any(|command| line.starts_with(command)) {
        prepare(workspace, "etcd")?;
    }
    Ok(())
}

fn prepare(workspace: &Workspace, tests: &str) -> anyhow::Result<PathBuf> {
    install(&mut installer(workspace, tests), tests)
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
