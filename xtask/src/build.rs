//! Builds every target of the workspace, also the slow tests. It shares all but the package `tests`
//! with the build of plain `cargo test`. Nothing is run here.
//! Called by whatever needs a test program or the program itself.

use std::io::BufReader;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, ensure};
use cargo_metadata::Message;
use cargo_metadata::diagnostic::DiagnosticLevel;

use crate::workspace::Workspace;

/// Their tests stand apart from the sources, but start no process and open no socket.
const PURE: [&str; 3] = ["crates/api", "crates/planner", "crates/state"];

/// Which build a command of xtask works with.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Build {
    /// That of `cargo run` and `cargo test`.
    Plain,
    /// The same with clippy as the compiler, as in `.ci/run`: `cargo clippy` beside a build would
    /// check all code and all dependencies a second time.
    Linted,
    /// For the soak.
    Optimised,
}

/// What a build has made and found.
pub(crate) struct Built {
    /// Unit tests first.
    pub(crate) programs: Vec<Program>,
    warnings: usize,
}

/// A program with tests.
pub(crate) struct Program {
    pub(crate) path: PathBuf,
    /// Of its package.
    pub(crate) folder: PathBuf,
    pub(crate) target: String,
    pub(crate) is_unit: bool,
}

pub(crate) fn product(workspace: &Workspace) -> anyhow::Result<&Built> {
    if let Some(built) = workspace.built.get() {
        return Ok(built);
    }
    let mut built = targets(workspace, &["--bins", "--examples", "--tests"])?;
    // `--tests` has only those that `cargo test` runs, and makes cargo ignore any `--test`.
    let timed = targets(workspace, &["--test", "timed"])?;
    built.programs.extend(timed.programs);
    built.warnings += timed.warnings;
    Ok(workspace.built.get_or_init(|| built))
}

impl Build {
    /// A command of cargo, such as `test`, that works on this build.
    pub(crate) fn cargo(self, workspace: &Workspace, command: &str) -> Command {
        let mut cargo = workspace.cargo();
        cargo.args([command, "--locked"]);
        match self {
            Self::Plain => &mut cargo,
            Self::Linted => cargo.env("RUSTC_WORKSPACE_WRAPPER", "clippy-driver"),
            Self::Optimised => cargo.args(["--profile", "long"]),
        };
        cargo
    }

    /// Where its programs are.
    pub(crate) fn folder(self, workspace: &Workspace) -> PathBuf {
        workspace.target.join(match self {
            Self::Plain | Self::Linted => "debug",
            Self::Optimised => "long",
        })
    }
}

impl Built {
    /// Cargo repeats the warnings of what it does not compile again.
    pub(crate) fn has_no_warnings(&self) -> anyhow::Result<&Self> {
        ensure!(self.warnings == 0, "clippy and the compiler have {} warnings", self.warnings);
        Ok(self)
    }
}

fn targets(workspace: &Workspace, which: &[&str]) -> anyhow::Result<Built> {
    let mut cargo = workspace.build.cargo(workspace, "build");
    cargo.args(["--quiet", "--message-format", "json", "--features", "tests/slow"]).args(which);
    let mut building = cargo.stdout(Stdio::piped()).spawn().context("no cargo")?;
    let messages = BufReader::new(building.stdout.take().context("cargo has no output")?);
    let (mut programs, mut shown, mut warnings) = (Vec::new(), Vec::new(), 0);
    for message in Message::parse_stream(messages) {
        match message? {
            Message::CompilerArtifact(made) if made.profile.test => {
                let path = made.executable.context("a test has no program")?.into();
                let folder: PathBuf = made.manifest_path.parent().context("no folder")?.into();
                let is_unit = made.target.src_path.parent().is_some_and(|it| it.ends_with("src"))
                    || PURE.iter().any(|it| folder.ends_with(it));
                programs.push(Program { path, folder, target: made.target.name, is_unit });
            }
            // A library and its unit tests have the same warnings.
            Message::CompilerMessage(said) if !shown.contains(&said.message.rendered) => {
                warnings += usize::from(said.message.level == DiagnosticLevel::Warning);
                eprint!("{}", said.message);
                shown.push(said.message.rendered);
            }
            _ => {}
        }
    }
    ensure!(building.wait()?.success(), "the code does not compile");
    programs.sort_by(|a, b| (!a.is_unit, &a.folder).cmp(&(!b.is_unit, &b.folder)));
    Ok(Built { programs, warnings })
}
