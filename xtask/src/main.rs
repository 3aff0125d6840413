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
mod database;
mod deploy;
mod dist;
mod documented;
mod etcd;
mod figures;
mod fuzz;
mod glibc;
mod installation;
mod manual;
mod milvus;
mod omission;
mod package;
mod page;
mod pgo;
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
    /// Installs what the tests with a real Milvus need; prints their interpreter
    MilvusEnv,
    /// Runs a test with a real Milvus or etcdctl; `--help` lists them
    #[command(disable_help_flag = true)]
    Milvus {
        /// The test and its flags
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
        arguments: Vec<String>,
    },
    /// Runs a test of the etcd port beside a real etcd; `--help` lists them
    #[command(disable_help_flag = true)]
    Etcd {
        /// The test and its flags
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
        arguments: Vec<String>,
    },
    /// Tests the manifests, units, alert rules and dashboard in deploy/
    Deploy {
        /// For pytest, such as `-k outage`; `--all` adds the slow tests
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Runs the Helm chart and the manifests on real kubelets; needs root
    Containers {
        /// For pytest, such as `test_upgrades.py`
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Runs the examples of the manual, and compares what they print with the pages
    Manual {
        /// For pytest, such as `-k repair`
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Backs up to a real MinIO and SeaweedFS, and to mocks of other stores
    Stores {
        /// For pytest, such as `-k seaweedfs`
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Tests the Python package and the example database under faults
    #[command(disable_help_flag = true)]
    Database {
        /// For pytest, such as `test_seeds.py -k test_faults --seeds 7`
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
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
        let is_long = matches!(tier, Some(Tier::Release(_) | Tier::Soak(_)));
        workspace.build = if is_long { Build::Optimised } else { Build::Linted };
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
        Command::MilvusEnv => milvus::print(&workspace),
        Command::Milvus { arguments } => {
            let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
            milvus::run(&workspace, &arguments)
        }
        Command::Etcd { arguments } => etcd::run(&workspace, arguments),
        Command::Database { arguments } => database::run(&workspace, arguments),
        Command::Deploy { arguments } => deploy::run(&workspace, arguments),
        Command::Containers { arguments } => python::run_suite(&workspace, "containers", arguments),
        Command::Manual { arguments } => manual::run(&workspace, arguments),
        Command::Stores { arguments } => python::run_suite(&workspace, "stores", arguments),
        Command::Page { part: None } => page::check(&workspace),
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
