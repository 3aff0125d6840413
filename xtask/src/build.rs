//! Builds every target of the workspace once, with clippy as the compiler: `cargo clippy` beside a
//! build would check all code and all dependencies a second time. Nothing is run here.
//! Called by whatever needs a test program or the program itself.

use std::env;
use std::io::BufReader;
use std::path::PathBuf;
use std::process::Stdio;

use anyhow::{Context, ensure};
use cargo_metadata::Message;
use cargo_metadata::diagnostic::DiagnosticLevel;

use crate::workspace::Workspace;

/// Their tests stand apart from the sources, but start no process and open no socket.
const PURE: [&str; 3] = ["crates/api", "crates/planner", "crates/state"];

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
    pub(crate) is_unit: bool,
}

/// All packages but xtask. One alone would get other features, and most of the workspace would be
/// compiled once more for that.
pub(crate) fn product(workspace: &Workspace) -> anyhow::Result<&Built> {
    if let Some(built) = workspace.built.get() {
        return Ok(built);
    }
    let built = packages(workspace, &["--workspace", "--exclude", "xtask"])?;
    Ok(workspace.built.get_or_init(|| built))
}

/// By itself: with the others it would share features, and be compiled a second time for that.
pub(crate) fn xtask(workspace: &Workspace) -> anyhow::Result<Built> {
    packages(workspace, &["--package", "xtask"])
}

impl Built {
    /// Cargo repeats the warnings of what it does not compile again.
    pub(crate) fn has_no_warnings(&self) -> anyhow::Result<&Self> {
        ensure!(self.warnings == 0, "clippy and the compiler have {} warnings", self.warnings);
        Ok(self)
    }
}

fn packages(workspace: &Workspace, which: &[&str]) -> anyhow::Result<Built> {
    let mut cargo = workspace.cargo();
    let cargo_path = PathBuf::from(env::var_os("CARGO").unwrap_or_default());
    let clippy = Some(cargo_path.with_file_name("clippy-driver")).filter(|it| it.exists());
    cargo.env("RUSTC_WORKSPACE_WRAPPER", workspace.root.join("xtask/compile.sh"));
    cargo.env("CLIPPY_DRIVER", clippy.unwrap_or_else(|| "clippy-driver".into()));
    cargo.args(["build", "--locked", "--quiet", "--message-format", "json"]);
    cargo.args(["--bins", "--tests", "--examples"]);
    let mut building = cargo.args(which).stdout(Stdio::piped()).spawn().context("no cargo")?;
    let messages = BufReader::new(building.stdout.take().context("cargo has no output")?);
    let (mut programs, mut shown, mut warnings) = (Vec::new(), Vec::new(), 0);
    for message in Message::parse_stream(messages) {
        match message? {
            Message::CompilerArtifact(made) if made.profile.test => {
                let path = made.executable.context("a test has no program")?.into();
                let folder: PathBuf = made.manifest_path.parent().context("no folder")?.into();
                let is_unit = made.target.src_path.parent().is_some_and(|it| it.ends_with("src"))
                    || PURE.iter().any(|it| folder.ends_with(it));
                programs.push(Program { path, folder, is_unit });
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
