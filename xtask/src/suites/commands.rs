//! Turns the line of a suite into a command, and builds or installs what that needs: all before
//! the first suite starts, so that none has to compete with a compiler.

use std::path::PathBuf;
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};
use std::{env, fs};

use anyhow::{Context, bail};

use super::suite::Suite;
use crate::pytest::{self, PROGRAM, UNTIMED};
use crate::workspace::Workspace;
use crate::{fuzz, released, tests};

/// The folders of tests/ that have an `install.py`, and a command of xtask with their name.
const PYTHON: [&str; 8] =
    ["milvus", "etcd", "deploy", "containers", "database", "installation", "manual", "stores"];

pub(super) struct Commands<'a> {
    workspace: &'a Workspace,
    program: Option<PathBuf>,
}

impl<'a> Commands<'a> {
    pub(super) fn new(workspace: &'a Workspace) -> Self {
        Self { workspace, program: None }
    }

    pub(super) fn of(&mut self, suite: &Suite) -> anyhow::Result<Command> {
        let workspace = self.workspace;
        let variables: Vec<_> = suite.line.split(' ').map_while(|it| it.split_once('=')).collect();
        let words: Vec<&str> = suite.line.split(' ').skip(variables.len()).collect();
        let (mut command, arguments) = match words[..] {
            ["fuzz", ..] => {
                fuzz::build(workspace)?;
                return Ok(workspace.xtask(&words));
            }
            ["test", ..] => (tests::program_with(workspace, &words[1..])?, &words[1..]),
            ["crate", name, ..] => (tests::of_crate(workspace, name)?, &words[2..]),
            ["timed", ..] => (self.timed()?, &words[1..]),
            ["page", ..] => (workspace.xtask(&[]), &words[..]),
            [tests, ..] if PYTHON.contains(&tests) => {
                let mut installer = pytest::installer(workspace, tests);
                pytest::install(installer.args(&words[1..]).envs(variables.clone()), tests)?;
                (workspace.xtask(&[]), &words[..])
            }
            _ => bail!("the suite {} has no known command: {}", suite.name, suite.line),
        };
        for word in arguments {
            command.arg(match word.strip_prefix('@') {
                Some("last") => self.last_release()?,
                Some(other) => new_seeds(other.trim_start_matches("seeds:").parse()?)?.into(),
                None => word.into(),
            });
        }
        command.env_remove("LAB_ETCD").envs(variables).envs([UNTIMED]);
        command.env(PROGRAM, self.program()?).env("BINARY", self.program()?);
        Ok(command)
    }

    /// Some of these mount disks and set up firewalls, so they get namespaces of their own.
    fn timed(&self) -> anyhow::Result<Command> {
        let tests = tests::timed(self.workspace)?;
        let mut command = pytest::interpreter(self.workspace, "milvus")?;
        command.args(["-m", "harness.isolated"]).arg(tests.get_program()).arg("--nocapture");
        command.envs(tests.get_envs().filter_map(|(name, value)| Some((name, value?))));
        command.current_dir(tests.get_current_dir().context("the tests have no folder")?);
        command.env("OLD_BINARY", self.last_release()?);
        Ok(command)
    }

    fn last_release(&self) -> anyhow::Result<PathBuf> {
        released::binary(self.workspace, released::folder().as_deref(), released::LAST)
    }

    /// A copy, so that a build during the run does not change what is tested.
    fn program(&mut self) -> anyhow::Result<PathBuf> {
        if let Some(program) = &self.program {
            return Ok(program.clone());
        }
        let Workspace { target, .. } = self.workspace;
        let source = if let Some(named) = env::var_os(PROGRAM) {
            PathBuf::from(named)
        } else {
            self.workspace.release_program()?
        };
        let copy = released::keep(target.join("suites"), |part| {
            let copied = fs::copy(&source, part).map(drop);
            copied.with_context(|| format!("cannot copy {}", source.display()))
        })?;
        Ok(self.program.insert(copy).clone())
    }
}

/// So many in a row, as `FIRST-LAST`. They go up by one each second.
#[expect(clippy::disallowed_methods, reason = "no run is to repeat an earlier one")]
fn new_seeds(count: u64) -> anyhow::Result<String> {
    let first = 1 + SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs() % 1_000_000_000;
    Ok(format!("{first}-{}", first + count - 1))
}
