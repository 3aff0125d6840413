//! The gate: the steps that must pass before a change lands, in the order of their price.
//! What a step checks lives elsewhere; here is only which, in what order, and how long it took.
//! Called by `cargo xtask ci`, and so by `.ci/run`.

use std::io::{self, BufRead, BufReader};
use std::process::Stdio;
use std::time::Instant;

use anyhow::{Context, bail, ensure};

use crate::workspace::{Workspace, run as run_command};
use crate::{codegen, deploy, documented, milvus, python, settings_page, tidy, walls};

type Check = fn(&Workspace) -> anyhow::Result<()>;

/// Cheap ones first: most mistakes are found within seconds.
const STEPS: [(&str, Check); 15] = [
    ("format", |workspace| cargo(workspace, &["fmt", "--all", "--check"])),
    ("tidy", tidy::check),
    ("walls", walls::check),
    ("codegen is fresh", codegen::check),
    ("dependencies", |workspace| cargo(workspace, &["fetch", "--locked"])),
    ("packages can be published", |workspace| {
        let package = ["package", "--locked", "--workspace", "--no-verify", "--allow-dirty"];
        cargo(workspace, &[package.as_slice(), &["--quiet"]].concat())
    }),
    ("state compiles without planner", walls::without_planner),
    ("python environment", |workspace| python::prepare(workspace).map(drop)),
    ("lints of Python", python::lint),
    ("tests and lints", tests_and_lints),
    // By itself: with the others it would share features, and be compiled a second time for that.
    ("tests of xtask", |workspace| cargo(workspace, &["test", "--locked", "--package", "xtask"])),
    ("documented commands exist", documented::check),
    ("docs/settings.md is fresh", settings_page::check),
    ("samples for deployment", |workspace| deploy::run(workspace, &[])),
    ("a real etcdctl and Milvus", milvus::check),
];

/// Runs every step; stops at the first that fails, and names it in the last line.
pub(crate) fn run(workspace: &Workspace) -> anyhow::Result<()> {
    let begin = Instant::now();
    let mut times = Vec::new();
    for (name, check) in STEPS {
        println!("=== {name}");
        let start = Instant::now();
        let result = check(workspace);
        let seconds = start.elapsed().as_secs_f64();
        let verdict = match result {
            Ok(()) => "ok",
            Err(error) if error.is::<milvus::LeftOut>() => "LEFT OUT, this machine cannot run it",
            Err(error) => {
                println!("{error:#}");
                bail!("gate: FAILED at `{name}` after {seconds:.1} s");
            }
        };
        println!("--- {name}: {verdict}, {seconds:.1} s");
        times.push((seconds, name, verdict));
    }
    println!("\ngate: passed in {:.0} s", begin.elapsed().as_secs_f64());
    for (seconds, name, verdict) in times {
        println!("  {seconds:7.1} s  {name}: {verdict}");
    }
    Ok(())
}

/// Tests of whole groups mostly wait for timers and disks, so clippy gets the time that they leave.
fn tests_and_lints(workspace: &Workspace) -> anyhow::Result<()> {
    let mut cargo = workspace.cargo();
    let mut clippy = workspace.command("nice");
    clippy.args(["-n", "19"]).arg(cargo.get_program());
    clippy.envs(cargo.get_envs().filter_map(|(name, value)| Some((name, value?))));
    clippy.args("clippy --quiet --locked --workspace --all-targets -- -D warnings".split(' '));
    cargo.args(["test", "--locked", "--no-fail-fast", "--workspace", "--exclude", "xtask"]);
    let mut tests = cargo.stdout(Stdio::piped()).spawn().context("cannot start the tests")?;
    let mut results = BufReader::new(tests.stdout.take().context("the tests have no output")?);
    // Until the first test speaks, their build holds the lock that clippy needs.
    results.fill_buf()?;
    let mut lints = clippy.spawn().context("cannot start clippy")?;
    io::copy(&mut results, &mut io::stdout())?;
    let (tests, lints) = (tests.wait()?, lints.wait()?);
    ensure!(tests.success() && lints.success(), "tests: {tests}; clippy: {lints}");
    Ok(())
}

fn cargo(workspace: &Workspace, arguments: &[&str]) -> anyhow::Result<()> {
    run_command(workspace.cargo().args(arguments))
}
