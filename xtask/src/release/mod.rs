//! Makes a release, from the version to the tag; publishing is left to people. A second run goes
//! on where the first one ended. Called by `cargo xtask release X.Y.Z`.

pub(crate) mod version;

use std::fs::{self, File};
use std::path::PathBuf;

use anyhow::{Context, ensure};
use clap::ValueEnum;

use crate::omission::{self, LeftOut};
use crate::pytest::PROGRAM;
use crate::stamp::Stamp;
use crate::workspace::{Workspace, run as run_command};
use crate::{advisories, changelog, ci, dist, package, suites};

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Such as 0.2.0; not below the present one
    version: String,
    /// Run only these steps; those that they build on must be done
    #[arg(long, value_name = "STEP", value_delimiter = ',')]
    only: Vec<Step>,
    /// Release this binary, built elsewhere from the same sources, instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, ValueEnum)]
enum Step {
    /// Check the dependencies against RustSec's advisories
    Advisories,
    /// Commit the changelog and the versions of crates, wheel and chart
    Version,
    /// Build the binary
    Build,
    /// Pack the archive, the wheel and the chart
    Package,
    /// Run the release suites that have not passed for this version
    Test,
    /// Run the gate on the commit that is to be tagged, unless it has passed on that
    Gate,
    /// Tag the commit, with the checksums, the builds on which the suites passed, and all omissions
    Tag,
}

struct Release<'a> {
    workspace: &'a Workspace,
    options: &'a Options,
}

pub(crate) fn run(workspace: &Workspace, options: &Options) -> anyhow::Result<()> {
    version::may_become(workspace, &options.version)?;
    let release = Release { workspace, options };
    fs::create_dir_all(&workspace.target)?;
    let lock = File::create(workspace.target.join("release.lock"))?;
    lock.try_lock().context("another release is being made in this checkout")?;
    for step in Step::value_variants() {
        if options.only.is_empty() || options.only.contains(step) {
            let name = format!("{step:?}").to_lowercase();
            println!("=== {name}");
            release.take(*step).with_context(|| format!("the release stopped at `{name}`"))?;
        }
    }
    Ok(())
}

impl Release<'_> {
    fn take(&self, step: Step) -> anyhow::Result<()> {
        let (workspace, Options { version, binary, .. }) = (self.workspace, self.options);
        let changes = workspace.git(&["status", "--porcelain"])?;
        ensure!(changes.is_empty(), "commit or stash first:\n{changes}");
        let is_early = matches!(step, Step::Advisories | Step::Version);
        demand("version", is_early || version::present(workspace)? == *version)?;
        match step {
            Step::Advisories => omission::demand_allowed(self.advisories()?.as_slice()),
            Step::Version => version::commit(workspace, version),
            Step::Build if binary.is_some() || self.binary().is_ok() => Ok(()),
            Step::Build => dist::run(workspace, false),
            Step::Package => {
                let all = package::Options { binary: Some(self.binary()?), archive_only: false };
                package::run(workspace, &all)?;
                self.packed()?.remake(|| Ok(()))
            }
            Step::Test => {
                let mut suites = workspace.xtask(&["ci", "release", "--resume"]);
                run_command(suites.env(PROGRAM, self.binary()?))
            }
            Step::Gate => self.gated()?.make(|| run_command(&mut workspace.xtask(&["ci"]))),
            Step::Tag => self.tag(),
        }
    }

    /// The omission, if they cannot be checked here.
    fn advisories(&self) -> anyhow::Result<Option<(String, LeftOut)>> {
        match advisories::check(self.workspace) {
            Ok(()) => Ok(None),
            Err(error) => Ok(Some(("advisories".into(), error.downcast()?))),
        }
    }

    /// It may be of an earlier commit, so that a corrected test or page does not cost a new build.
    fn binary(&self) -> anyhow::Result<PathBuf> {
        let workspace = self.workspace;
        let binary = if let Some(given) = &self.options.binary {
            std::path::absolute(given)?
        } else {
            demand("build", dist::binary(workspace).exists())?;
            dist::binary(workspace)
        };
        let commit =
            version::of(workspace, &binary)?.commit.context("the binary names no commit")?;
        let diff = [&["diff", "--name-only", &commit, "HEAD", "--"][..], &dist::SOURCES].concat();
        let changed = workspace.git(&diff)?;
        ensure!(changed.is_empty(), "the binary is of {commit}, and these differ:\n{changed}");
        Ok(binary)
    }

    /// It lies among the packages, so that it goes when they are replaced.
    fn packed(&self) -> anyhow::Result<Stamp> {
        let commit = self.workspace.git(&["rev-parse", "HEAD"])?;
        let inputs = commit + &self.workspace.sha256(&self.binary()?)?;
        Ok(Stamp::new(package::folder(self.workspace).join(".made-from"), inputs))
    }

    fn gated(&self) -> anyhow::Result<Stamp> {
        Ok(ci::passed(self.workspace, self.workspace.git(&["rev-parse", "HEAD"])?))
    }

    fn tag(&self) -> anyhow::Result<()> {
        let (workspace, version, binary) = (self.workspace, &self.options.version, self.binary()?);
        demand("version", changelog::is_assembled(workspace, version)?)?;
        demand("package", self.packed()?.is_current())?;
        demand("gate", self.gated()?.is_current())?;
        let passes = suites::release_passes(workspace)?;
        let missing = passes.iter().filter(|(_, passed)| passed.is_none());
        let reason = || LeftOut("it has not passed; the step `test` runs it".into());
        let mut omitted = Vec::from_iter(missing.map(|(name, _)| (name.clone(), reason())));
        // Once more, because days may have passed since the first step.
        omitted.extend(self.advisories()?);
        omitted.extend(package::unportable(workspace, &binary)?);
        omission::demand_allowed(&omitted)?;

        let mut message = format!("Quorate {version}\n\n{}\n", package::checksums(workspace)?);
        message.extend(
            passes.iter().filter_map(|(name, it)| Some(format!("{name}: {}\n", it.as_ref()?))),
        );
        message.extend(omitted.iter().map(|(name, why)| format!("Left out: {name}: {}\n", why.0)));
        workspace.git(&["tag", "--annotate", &format!("v{version}"), "--message", &message])?;
        let packages = package::folder(workspace);
        println!("tagged v{version}; push it, and publish {}", packages.display());
        Ok(())
    }
}

fn demand(step: &str, is_done: bool) -> anyhow::Result<()> {
    ensure!(is_done, "the step `{step}` was not completed for these sources");
    Ok(())
}
