//! The gate: the steps that must pass before a change lands, in the order of their price.
//! What a step checks lives elsewhere; here is only which, in what order, and how long it took.
//! Called by `cargo xtask ci`, and so by `.ci/run`.

use std::process::Command;
use std::time::Instant;

use anyhow::{Context, bail};

use crate::background::Background;
use crate::omission::{self, LeftOut};
use crate::stamp::Stamp;
use crate::workspace::{Workspace, run as run_command};
use crate::{build, codegen, documented, page, pytest, settings_page, tests, tidy, walls};

#[derive(Clone, Copy)]
enum Work {
    Check(fn(&Workspace) -> anyhow::Result<()>),
    /// A folder of tests/, and the arguments for pytest.
    Pytest(&'static str),
    /// It gets the processor time that later steps leave, which mostly wait for timers and disks.
    Beside(fn(&Workspace) -> anyhow::Result<Command>),
    /// The same at the usual priority: it mostly waits, but has leases to renew.
    Abreast(fn(&Workspace) -> anyhow::Result<Command>),
}

use Work::{Abreast, Beside, Check, Pytest};

type Step = (&'static str, Work);

/// A step that has not failed.
struct Ended {
    /// For the summary.
    line: String,
    omitted: Option<(String, LeftOut)>,
}

const FORMAT: Step = ("format", Check(|workspace| cargo(workspace, "fmt --all --check")));
const TIDY: Step = ("tidy", Check(tidy::check));
const BUILD: Step = ("build and clippy", Check(build_and_lint));

/// Cheap ones first: most mistakes are found within seconds.
const ALL: &[Step] = &[
    FORMAT,
    TIDY,
    ("installation of Milvus", Beside(|workspace| Ok(pytest::installer(workspace, "milvus")))),
    ("installation of promtool", Beside(|workspace| Ok(pytest::installer(workspace, "deploy")))),
    ("installation of etcd", Beside(|workspace| Ok(pytest::installer(workspace, "etcd")))),
    ("installation for the manual", Beside(|it| Ok(pytest::installer(it, "manual")))),
    ("lints of Python", Beside(|workspace| Ok(workspace.xtask(&["python-lint"])))),
    ("lints of workflows", Beside(|workspace| Ok(workspace.xtask(&["workflow-lint"])))),
    ("walls", Check(walls::check)),
    ("codegen is fresh", Check(codegen::check)),
    ("dependencies", Check(|workspace| cargo(workspace, "fetch --locked"))),
    ("packages can be published", Check(package)),
    ("state compiles without planner", Check(walls::without_planner)),
    // `.ci/run` calls this one itself, beside those above.
    ("cargo test", Check(tests::all)),
    BUILD,
    ("the slow Rust tests", Check(tests::slow)),
    ("documented commands exist", Check(documented::check)),
    ("docs/settings.md is fresh", Check(settings_page::check)),
    ("the examples in the manual", Pytest("manual")),
    ("the example database", Abreast(|workspace| pytest::in_gate(workspace, "database -m gate"))),
    ("the harness", Pytest("e2e")),
    ("samples for deployment", Pytest("deploy")),
    ("the page in Chromium", Check(|workspace| page::check(workspace, "run gate"))),
    ("the answers of etcd 3.5", Pytest("etcd -m gate --calls 1000")),
    ("a real etcdctl and Milvus", Pytest("milvus -m gate -n 2")),
];

const QUICK: &[Step] = &[
    FORMAT,
    TIDY,
    BUILD,
    ("a few seeds", Beside(tests::some_seeds)),
    ("unit tests", Check(tests::units)),
];

/// Which steps run.
#[derive(clap::Args)]
pub(crate) struct Part {
    /// Begin with the step whose name begins so
    #[arg(long, value_name = "STEP")]
    from: Option<String>,
    /// End before the step whose name begins so
    #[arg(long, value_name = "STEP")]
    before: Option<String>,
    /// For `.ci/run`, which has taken the earlier steps itself
    #[arg(long, hide = true, requires = "from")]
    completes: bool,
}

impl Part {
    fn of(&self, all: &'static [Step]) -> anyhow::Result<&'static [Step]> {
        let position = |start: &String| {
            all.iter().position(|(name, _)| name.starts_with(start)).with_context(|| {
                let names: Vec<&str> = all.iter().map(|(name, _)| *name).collect();
                format!("no step begins with `{start}`; the steps are: {}", names.join(", "))
            })
        };
        let first = self.from.as_ref().map_or(Ok(0), position)?;
        let end = self.before.as_ref().map_or(Ok(all.len()), position)?;
        all.get(first..end).filter(|it| !it.is_empty()).context("that leaves no step")
    }
}

/// Stops at the first step that fails, and names it in the last line.
pub(crate) fn run(workspace: &Workspace, quick: bool, part: &Part) -> anyhow::Result<()> {
    let steps = part.of(if quick { QUICK } else { ALL })?;
    let commit = unchanged_commit(workspace);
    let (begin, mut times, mut running) = (Instant::now(), Vec::new(), Vec::new());
    for (name, work) in steps {
        println!("=== {name}");
        let start = Instant::now();
        match work {
            Check(check) => times.push(verdict(name, check(workspace), start)?),
            Pytest(line) => times.push(verdict(name, pytest::check(workspace, line), start)?),
            Beside(command) | Abreast(command) => {
                let niceness = if matches!(work, Beside(_)) { 19 } else { 0 };
                let spawn = |it| Background::start(workspace, name, &it, niceness);
                match command(workspace).and_then(spawn) {
                    Ok(background) => running.push((*name, background)),
                    Err(error) => times.push(verdict(name, Err(error), start)?),
                }
            }
        }
        for (name, background) in running.extract_if(.., |(_, it)| it.has_ended()) {
            times.push(awaited(name, background)?);
        }
    }
    for (name, background) in running {
        times.push(awaited(name, background)?);
    }
    let is_whole = !quick && (steps.len() == ALL.len() || part.completes);
    let gate = if is_whole { "gate" } else { "a part of the gate" };
    println!();
    times.iter().for_each(|step| println!("{}", step.line));
    println!(
        "\nNot in the gate: `cargo xtask ci release --list` and `cargo xtask ci soak --list`."
    );
    let omitted: Vec<_> = times.into_iter().filter_map(|step| step.omitted).collect();
    omission::report(&omitted, omission::allowed().as_deref()).context(gate)?;
    let seconds = begin.elapsed().as_secs_f64();
    println!("{gate}: passed in {seconds:.0} s; steps left out: {}", omitted.len());
    let commit = commit.filter(|it| is_whole && unchanged_commit(workspace).as_ref() == Some(it));
    commit.map_or(Ok(()), |commit| passed(workspace, commit).remake(|| Ok(())))
}

/// Says that the whole gate has passed on this commit, so that a release need not repeat it.
pub(crate) fn passed(workspace: &Workspace, commit: String) -> Stamp {
    Stamp::new(workspace.target.join("gate/passed"), commit)
}

/// None: a file differs from the last commit, or there is no repository.
fn unchanged_commit(workspace: &Workspace) -> Option<String> {
    workspace.git(&["status", "--porcelain"]).ok().filter(String::is_empty)?;
    workspace.git(&["rev-parse", "HEAD"]).ok()
}

fn awaited(name: &str, background: Background) -> anyhow::Result<Ended> {
    let start = Instant::now();
    println!("=== waiting for {name}");
    let ended = verdict(name, background.finish(), start)?;
    Ok(Ended { line: format!("{}, beside other steps", ended.line), ..ended })
}

fn verdict(name: &str, result: anyhow::Result<()>, start: Instant) -> anyhow::Result<Ended> {
    let seconds = start.elapsed().as_secs_f64();
    let (verdict, omitted) = match result.map_err(anyhow::Error::downcast::<LeftOut>) {
        Ok(()) => ("ok", None),
        Err(Ok(reason)) => ("LEFT OUT", Some((name.to_owned(), reason))),
        Err(Err(error)) => {
            println!("{error:#}");
            bail!("gate: FAILED at `{name}` after {seconds:.1} s");
        }
    };
    println!("--- {name}: {verdict}, {seconds:.1} s");
    Ok(Ended { line: format!("  {seconds:7.1} s  {name}: {verdict}"), omitted })
}

fn package(workspace: &Workspace) -> anyhow::Result<()> {
    // They are never published, and need packages that no registry has, or files of others.
    let ours = "--workspace --exclude tests --exclude xtask";
    // Not offline: `fetch` leaves out the index entry of a crate that we patch.
    cargo(workspace, &format!("package {ours} --locked --no-verify --allow-dirty -q"))
}

fn build_and_lint(workspace: &Workspace) -> anyhow::Result<()> {
    build::product(workspace)?.has_no_warnings().map(drop)
}

fn cargo(workspace: &Workspace, arguments: &str) -> anyhow::Result<()> {
    run_command(workspace.cargo().args(arguments.split(' ')))
}
