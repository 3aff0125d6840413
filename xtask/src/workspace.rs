//! Where the workspace is, and how commands are run in it.
//! Nothing here knows what a command is for.
//! Used by every command of xtask.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::{env, fs};

use anyhow::{Context, bail, ensure};

use crate::build::{self, Build};

/// The root of the repository and its build directory.
pub(crate) struct Workspace {
    /// The folder that holds the workspace's Cargo.toml.
    pub(crate) root: PathBuf,
    /// Cargo's target directory.
    pub(crate) target: PathBuf,
    pub(crate) build: Build,
    /// Set once the product is built.
    pub(crate) built: OnceLock<build::Built>,
}

impl Workspace {
    /// Finds the workspace this xtask belongs to: the one cargo runs it from.
    pub(crate) fn find() -> anyhow::Result<Workspace> {
        let manifest = env::var_os("CARGO_MANIFEST_DIR").context("run this as `cargo xtask`")?;
        let root = Path::new(&manifest).parent().context("xtask has no parent folder")?;
        Ok(Workspace::at(root.to_path_buf()))
    }

    /// The workspace at `root`.
    pub(crate) fn at(root: PathBuf) -> Workspace {
        let target = match env::var_os("CARGO_TARGET_DIR") {
            Some(folder) => root.join(folder),
            None => root.join("target"),
        };
        Workspace { root, target, build: Build::Plain, built: OnceLock::new() }
    }

    /// A command that starts in the root.
    pub(crate) fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        command.current_dir(&self.root);
        // Python compiles what is imported once, and writes nothing beside the sources. Container
        // images often forbid it to write at all, and every process would compile all again.
        command.env("PYTHONPYCACHEPREFIX", self.target.join("python-cache"));
        command.env_remove("PYTHONDONTWRITEBYTECODE");
        command
    }

    /// The program itself, built with the tests.
    pub(crate) fn quorate(&self) -> anyhow::Result<PathBuf> {
        build::product(self)?;
        Ok(self.build.folder(self).join("quorate"))
    }

    /// The program as `cargo install` builds it.
    pub(crate) fn release_program(&self) -> anyhow::Result<PathBuf> {
        run(self.cargo().args(["build", "--locked", "--release", "--package", "quorate"]))?;
        Ok(self.target.join("release/quorate"))
    }

    /// Another command of xtask. Not through cargo, which would wait for any build.
    pub(crate) fn xtask(&self, arguments: &[&str]) -> Command {
        let mut xtask = self.command(self.target.join("debug/xtask"));
        xtask.args(arguments);
        xtask
    }

    /// The cargo that runs us.
    pub(crate) fn cargo(&self) -> Command {
        self.like_cargo(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
    }

    /// Cargo, or a program that calls it.
    pub(crate) fn like_cargo(&self, program: impl AsRef<OsStr>) -> Command {
        let mut cargo = self.command(program);
        // `cargo run` sets these for xtask, and `ring` watches them: with them, nearly all of a
        // build that was made by hand would be compiled again.
        let names = env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        for name in names.filter(|it| it.starts_with("CARGO_PKG_")) {
            cargo.env_remove(name);
        }
        cargo.env_remove("CARGO_MANIFEST_DIR");
        cargo
    }

    /// What git prints, without the last line break.
    pub(crate) fn git(&self, arguments: &[&str]) -> anyhow::Result<String> {
        Ok(output(self.command("git").args(arguments))?.trim_end().to_owned())
    }

    /// This machine as a target of rustc.
    pub(crate) fn host(&self) -> anyhow::Result<String> {
        Ok(output(self.command("rustc").args(["--print", "host-tuple"]))?.trim_end().to_owned())
    }

    pub(crate) fn sha256(&self, file: &Path) -> anyhow::Result<String> {
        Ok(format!("{:.64}", output(self.command("sha256sum").arg(file))?))
    }
}

/// The folder, which now exists and is empty.
pub(crate) fn emptied(folder: PathBuf) -> anyhow::Result<PathBuf> {
    if folder.exists() {
        fs::remove_dir_all(&folder)
            .with_context(|| format!("cannot clear {}", folder.display()))?;
    }
    fs::create_dir_all(&folder)?;
    Ok(folder)
}

/// Runs the command with our own standard streams; fails unless it exits with 0.
pub(crate) fn run(command: &mut Command) -> anyhow::Result<()> {
    let line = describe(command);
    let status = command.status().with_context(|| format!("cannot start `{line}`"))?;
    ensure!(status.success(), "`{line}` failed: {status}");
    Ok(())
}

/// Runs the command and returns its standard output; fails unless it exits with 0.
pub(crate) fn output(command: &mut Command) -> anyhow::Result<String> {
    let line = describe(command);
    let output = command.output().with_context(|| format!("cannot start `{line}`"))?;
    if !output.status.success() {
        let errors = String::from_utf8_lossy(&output.stderr);
        bail!("`{line}` failed: {}\n{}", output.status, errors.trim_end());
    }
    String::from_utf8(output.stdout).with_context(|| format!("`{line}` did not print UTF-8"))
}

fn describe(command: &Command) -> String {
    let program = Path::new(command.get_program());
    let mut line = program.file_name().unwrap_or_default().to_string_lossy().into_owned();
    for argument in command.get_args() {
        line.push(' ');
        line.push_str(&argument.to_string_lossy());
    }
    line
}
