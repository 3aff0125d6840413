//! The gate: the steps that must pass before a change lands, in the order of their price.
//! What a step checks lives elsewhere; here is only which, in what order, and how long it took.
//! Called by `cargo xtask ci`, and so by `.ci/run`.

use std::time::Instant;

use anyhow::bail;

use crate::workspace::{Workspace, run as run_command};
use crate::{codegen, deploy, documented, milvus, python, settings_page, tidy, walls};

type Check = fn(&Workspace) -> anyhow::Result<()>;

/// Cheap ones first: most mistakes are found within seconds.
const STEPS: [(&str, Check); 16] = [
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
    ("lints", |workspace| {
        let clippy = ["clippy", "--locked", "--workspace", "--all-targets"];
        cargo(workspace, &[clippy.as_slice(), &["--", "-D", "warnings"]].concat())
    }),
    ("tests", |workspace| {
        cargo(
            workspace,
            &["test", "--locked", "--no-fail-fast", "--workspace", "--exclude", "xtask"],
        )
    }),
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

fn cargo(workspace: &Workspace, arguments: &[&str]) -> anyhow::Result<()> {
    run_command(workspace.cargo().args(arguments))
}
