//! Builds the fuzzer, runs its targets side by side, and says what came of each.
//! The targets are in `tests/fuzz`; their corpora stay in the build directory for the next run.
//! Called by `cargo xtask fuzz` and the soak, never by the gate.

use std::fs::{self, File};
use std::path::Path;
use std::{env, process, thread};

use anyhow::{Context, anyhow, ensure};

use crate::workspace::{Workspace, run as run_command};

/// As in `tests/fuzz/src/lib.rs`.
pub(crate) const TARGETS: [&str; 10] = [
    "log-record",
    "entry",
    "snapshot",
    "event-file",
    "catalogue",
    "messages",
    "etcd-files",
    "authority",
    "gateway",
    "backup",
];

const FLAGS: [&str; 7] = [
    // The fuzzer finds hangs itself, by processor time.
    "-timeout=0",
    "-report_slow_units=1000000",
    "-max_len=32768",
    // Short inputs first; libFuzzer turns that off when it finds a mutation of ours.
    "-len_control=100",
    // Or the few large states would take nearly all the time.
    "-entropic_scale_per_exec_time=1",
    "-dict=tests/fuzz/words.dict",
    "-print_final_stats=1",
];

pub(crate) fn build(workspace: &Workspace) -> anyhow::Result<()> {
    let mut cargo = workspace.cargo();
    cargo.env("RUSTC_WORKSPACE_WRAPPER", workspace.root.join("tests/fuzz/instrument.sh"));
    cargo.args(["build", "--locked", "--profile=fuzz", "--package=fuzz", "--features=libfuzzer"]);
    run_command(&mut cargo)
}

/// Gives each of the named targets, or all, so much processor time; fails on a finding.
pub(crate) fn run(workspace: &Workspace, minutes: u32, named: &[String]) -> anyhow::Result<()> {
    build(workspace)?;
    let seconds = u64::from(minutes) * 60;
    let wanted = |target: &&str| named.is_empty() || named.iter().any(|name| name == target);
    println!("target      processor s        runs  edges covered  findings");
    thread::scope(|scope| {
        let start = |target| scope.spawn(move || fuzz(workspace, target, seconds));
        let running: Vec<_> = TARGETS.into_iter().filter(wanted).map(start).collect();
        running.into_iter().try_for_each(|one| one.join().map_err(|_| anyhow!("xtask panicked"))?)
    })
}

/// A target ends at its first finding.
fn fuzz(workspace: &Workspace, target: &str, seconds: u64) -> anyhow::Result<()> {
    let folder = workspace.target.join("fuzz/runs").join(target);
    let (corpus, log) = (folder.join("corpus"), folder.join("log"));
    fs::create_dir_all(&corpus)?;
    // On a disk, the targets would spend their time waiting for syncs.
    let memory = Path::new("/dev/shm");
    let parent = if memory.is_dir() { memory.to_owned() } else { env::temp_dir() };
    let scratch = parent.join(format!("quorate-fuzz-{}-{target}", process::id()));
    let ended = workspace
        .command(workspace.target.join("fuzz/fuzzer"))
        .args(FLAGS)
        .arg(format!("-artifact_prefix={}/", folder.display()))
        .arg(&corpus)
        .env("QUORATE_FUZZ_TARGET", target)
        .env("QUORATE_FUZZ_SECONDS", seconds.to_string())
        .env("QUORATE_FUZZ_CORPUS", &corpus)
        .env("QUORATE_FUZZ_SCRATCH", &scratch)
        .stderr(File::create(&log)?)
        .output()
        .context("cannot start the fuzzer")?;
    // A fuzzer that could not start has made none.
    let _ = fs::remove_dir_all(&scratch);

    let printed = String::from_utf8_lossy(&ended.stdout);
    let used: u64 = printed.lines().last().unwrap_or("0").parse()?;
    let text = String::from_utf8_lossy(&fs::read(&log)?).into_owned();
    let after = |label| text.rsplit_once(label).and_then(|(_, rest)| rest.lines().next());
    let number =
        |label| after(label).and_then(|rest| rest.split_whitespace().next()).unwrap_or("-");
    let (runs, edges) = (number("number_of_executed_units:"), number(" cov:"));
    let finding = after("Test unit written to ");
    println!("{target:<10} {used:>12} {runs:>11} {edges:>14} {:>9}", finding.iter().len());
    if let Some(input) = finding {
        println!("  copy {input} to tests/fuzz/found/{target}: the tests replay what is there");
    }
    let whole = ended.status.success() && used >= seconds;
    ensure!(whole, "{target} ended early ({}); see {}", ended.status, log.display());
    Ok(())
}
