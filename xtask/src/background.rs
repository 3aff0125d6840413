//! A command that runs beside others; its output is shown when it has ended.
//! Used by the gate.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;
use std::process::{Child, Command};

use anyhow::{Context, ensure};

use crate::omission::{LEFT_OUT, LeftOut};
use crate::workspace::Workspace;

/// It is killed if it is dropped before its end.
pub(crate) struct Background {
    child: Child,
    log: PathBuf,
}

impl Background {
    pub(crate) fn start(
        workspace: &Workspace,
        name: &str,
        of: &Command,
        niceness: u8,
    ) -> anyhow::Result<Self> {
        let folder = workspace.target.join("gate");
        fs::create_dir_all(&folder)?;
        let log = folder.join(format!("{name}.log"));
        let output = File::create(&log)?;
        let mut nice = workspace.command("nice");
        nice.args(["-n", &niceness.to_string()]).arg(of.get_program()).args(of.get_args());
        nice.envs(of.get_envs().filter_map(|(name, value)| Some((name, value?))));
        nice.current_dir(of.get_current_dir().unwrap_or(&workspace.root));
        let child = nice.stdout(output.try_clone()?).stderr(output).spawn();
        println!("runs beside the next steps, and writes to {}", log.display());
        Ok(Self { child: child.context("cannot start `nice`")?, log })
    }

    /// If that cannot be told, [`Self::finish`] says why.
    pub(crate) fn has_ended(&mut self) -> bool {
        !matches!(self.child.try_wait(), Ok(None))
    }

    pub(crate) fn finish(mut self) -> anyhow::Result<()> {
        let status = self.child.wait()?;
        io::copy(&mut File::open(&self.log)?, &mut io::stdout())?;
        if status.code() == Some(LEFT_OUT.into()) {
            return Err(LeftOut::from_output(&fs::read(&self.log)?).into());
        }
        ensure!(status.success(), "{status}");
        Ok(())
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        // Both fail only for a process that has ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
