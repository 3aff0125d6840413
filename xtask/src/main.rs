//! The automation of the repository: `cargo xtask COMMAND`.
//! Each command lives in a file of its own; no crate of the product is linked here.
//! Called by developers and by `.ci/run`.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "a tool speaks on its terminal")]

mod advisories;
mod background;
mod build;
mod changelog;
mod ci;
mod codegen;
mod dist;
mod documented;
mod figures;
mod fuzz;
mod glibc;
mod installation;
mod omission;
mod package;
mod page;
mod pgo;
mod pytest;
mod python;
mod release;
mod released;
mod settings_page;
mod stamp;
mod suites;
mod tests;
mod tidy;
mod tools;
mod upgrade;
mod walls;
mod workspace;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};

use build::Build;
use workspace::Workspace;

#[derive(Parser)]
#[command(name = "cargo xtask", about = "Automation of the Quorate repository")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// The gate: everything that must hold before a change lands
    #[command(args_conflicts_with_subcommands = true)]
    Ci {
        #[command(subcommand)]
        tier: Option<Tier>,
        #[command(flatten)]
        part: ci::Part,
    },
    /// Runs the tests whose name contains FILTER, in the build of `cargo test`
    Test {
        /// Also flags of Rust's test programs, such as --nocapture
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "FILTER")]
        arguments: Vec<String>,
    },
    /// Checks the house rules that a compiler does not know
    Tidy,
    /// Checks which crate depends on which
    Walls {
        /// Also build `state` alone
        #[arg(long)]
        without_planner: bool,
    },
    /// Writes crates/proto/src/gen from proto/
    Codegen {
        /// Write nothing; fail when the committed files are not what would be written
        #[arg(long)]
        check: bool,
    },
    /// Builds the binary to hand out, for glibc 2.28, with its debug information beside it
    Dist {
        /// Build twice, the second time optimised with a profile of the first
        #[arg(long)]
        pgo: bool,
    },
    /// Measures the published figures beside etcd, and writes the tables of both READMEs
    Figures {
        /// Measure the binary of `cargo xtask dist` instead of a release build
        #[arg(long)]
        archive: bool,
    },
    /// Writes docs/settings.md from the table of settings
    SettingsPage {
        /// Write nothing; fail when the committed page is not what would be written
        #[arg(long)]
        check: bool,
    },
    /// Installs what examples/python needs; prints the interpreter, then the folder of the stubs
    PythonEnv,
    /// Checks style and types of all Python sources
    PythonLint,
    /// Tests with a real Milvus or etcdctl
    Milvus(pytest::Arguments),
    /// Tests the etcd port beside a real etcd
    Etcd(pytest::Arguments),
    /// Tests the manifests, units, alert rules and dashboard in deploy/
    Deploy(pytest::Arguments),
    /// Runs the Helm chart and the manifests on real kubelets; needs root
    Containers(pytest::Arguments),
    /// Runs the examples of the manual, and compares what they print with the pages
    Manual(pytest::Arguments),
    /// Backs up to a real MinIO and SeaweedFS, and to mocks of other stores
    Stores(pytest::Arguments),
    /// Tests the Python package and the example database under faults
    Database(pytest::Arguments),
    /// Lints the page, and tests it in headless Chromium
    Page {
        /// Instead, photograph every view beside a real Milvus, or time it in a large group
        #[arg(value_parser = ["pictures", "scale"])]
        part: Option<String>,
    },
    /// Opens the data of every release, and upgrades a group of the last under writes
    Upgrade {
        /// Has COMMIT/quorate or COMMIT/quorate.zst for the last release; without it, that is
        /// built once from its commit
        #[arg(env = released::FOLDER)]
        folder: Option<PathBuf>,
    },
    /// Fuzzes the decoders, guided by coverage; needs a C++ compiler
    Fuzz {
        /// Processor time for each target
        #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(u32).range(1..))]
        minutes: u32,
        /// All of them, unless some are named
        #[arg(value_parser = fuzz::TARGETS)]
        targets: Vec<String>,
    },
    /// Prints the notes of the next release, with the fragments in changelog.d
    Changelog,
    /// Checks the dependencies against RustSec's advisories
    Advisories,
    /// Checks the workflows for GitHub Actions
    WorkflowLint,
    /// Packs the archive of a binary, the Python wheel and the Helm chart
    Package(package::Options),
    /// Installs the program as a user would, and tries it in a minimal Debian
    Installation {
        /// `git` compiles the last commit
        #[arg(value_parser = installation::WAYS)]
        way: String,
    },
    /// Sets the version, builds, packs, tests and tags; run it again to resume
    Release(release::Options),
}

#[derive(Subcommand)]
enum Tier {
    /// Only format, tidy, clippy, unit tests and a few seeds of the simulations
    Quick(ci::Part),
    /// The suites that a release has to pass, on the release build
    Release(suites::Release),
    /// The other long suites, with new seeds: those that are named, or have waited longest
    Soak(suites::Soak),
}

fn main() -> ExitCode {
    match run(&Arguments::parse().command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) if error.is::<omission::LeftOut>() => {
            eprintln!("{error:#}");
            ExitCode::from(omission::LEFT_OUT)
        }
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(command: &Command) -> anyhow::Result<()> {
    let mut workspace = Workspace::find()?;
    if let Command::Ci { tier, .. } = command {
        // The Rust tests of a release only drive the release build, so those of the gate will do.
        let is_soak = matches!(tier, Some(Tier::Soak(_)));
        workspace.build = if is_soak { Build::Optimised } else { Build::Linted };
    }
    match command {
        Command::Ci { tier: None, part } => ci::run(&workspace, false, part),
        Command::Ci { tier: Some(Tier::Quick(part)), .. } => ci::run(&workspace, true, part),
        Command::Ci { tier: Some(Tier::Release(it)), .. } => suites::run_release(&workspace, it),
        Command::Ci { tier: Some(Tier::Soak(it)), .. } => suites::run_soak(&workspace, it),
        Command::Test { arguments } => tests::matching(&workspace, arguments),
        Command::Tidy => tidy::check(&workspace),
        Command::Walls { without_planner: false } => walls::check(&workspace),
        Command::Walls { without_planner: true } => {
            walls::check(&workspace)?;
            walls::without_planner(&workspace)
        }
        Command::Codegen { check: false } => codegen::write(&workspace),
        Command::Codegen { check: true } => codegen::check(&workspace),
        Command::Dist { pgo } => dist::run(&workspace, *pgo),
        Command::Figures { archive } => figures::run(&workspace, *archive),
        Command::SettingsPage { check: false } => settings_page::write(&workspace),
        Command::SettingsPage { check: true } => settings_page::check(&workspace),
        Command::PythonEnv => python::print(&workspace),
        Command::PythonLint => python::lint(&workspace),
        Command::Milvus(it) => pytest::run(&workspace, "milvus", &it.words),
        Command::Etcd(it) => pytest::run(&workspace, "etcd", &it.words),
        Command::Database(it) => pytest::run(&workspace, "database", &it.words),
        Command::Deploy(it) => pytest::run(&workspace, "deploy", &it.words),
        Command::Containers(it) => pytest::run(&workspace, "containers", &it.words),
        Command::Manual(it) => pytest::run(&workspace, "manual", &it.words),
        Command::Stores(it) => pytest::run(&workspace, "stores", &it.words),
        Command::Page { part: None } => page::check(&workspace, "test"),
        Command::Page { part: Some(part) } if part == "scale" => page::scale(&workspace),
        Command::Page { part: Some(_) } => page::pictures(&workspace),
        Command::Upgrade { folder } => upgrade::run(&workspace, folder.as_deref()),
        Command::Fuzz { minutes, targets } => fuzz::run(&workspace, *minutes, targets),
        Command::Changelog => changelog::print(&workspace),
        Command::Advisories => advisories::check(&workspace),
        Command::WorkflowLint => {
            let files = workspace.root.join(".github/workflows").read_dir()?.flatten();
            workspace::run(tools::ACTIONLINT.command(&workspace)?.args(files.map(|it| it.path())))
        }
        Command::Package(options) => package::run(&workspace, options),
        Command::Installation { way } => installation::run(&workspace, way),
        Command::Release(options) => release::run(&workspace, options),
    }
}
