//! One child process of a group on this machine: started, signalled, killed, started again. It ends
//! when this process ends, however that ends: the child watches its standard input.

use std::ffi::OsString;
use std::fs::OpenOptions;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use console::Failure;
use rustix::io::retry_on_intr;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use tokio::process::{Child, Command};

use super::Home;

/// Becomes another program, and watches standard input on its behalf: when that closes, the child's
/// own process group is killed.
const WATCH_INPUT: &str = r#"exec 3<&0; (read -r _ <&3; kill -KILL 0) & exec "$0" "$@""#;

/// A child with what is needed to start it again.
#[derive(Debug)]
pub(crate) struct Process {
    name: String,
    /// None: this binary.
    program: Option<PathBuf>,
    arguments: Vec<OsString>,
    log: PathBuf,
    child: Option<Child>,
}

impl Process {
    /// Not started yet. Its output goes to `NAME.log` in `home`.
    pub(crate) fn new(
        name: &str,
        home: &mut Home,
        arguments: Vec<OsString>,
    ) -> Result<Self, Failure> {
        let log = home.reserve(&format!("{name}.log"))?;
        Ok(Self { name: name.to_owned(), program: None, arguments, log, child: None })
    }

    /// The same with another program.
    pub(crate) fn of_program(mut self, program: &Path) -> Self {
        self.program = Some(program.to_owned());
        self
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// The file that gets its output.
    pub(crate) fn log(&self) -> &Path {
        &self.log
    }

    /// The number of the running process.
    pub(crate) fn pid(&self) -> Option<u32> {
        self.child.as_ref().and_then(Child::id)
    }

    /// Starts it with the arguments.
    pub(crate) fn start(&mut self) -> Result<(), Failure> {
        let failed =
            |error: std::io::Error| Failure::failed(format!("cannot start {}: {error}", self.name));
        let log = OpenOptions::new().create(true).append(true).open(&self.log).map_err(failed)?;
        let mut command = match &self.program {
            None => Command::new(std::env::current_exe().map_err(failed)?),
            Some(program) => {
                let mut shell = Command::new("sh");
                shell.args(["-c", WATCH_INPUT]).arg(program);
                shell
            }
        };
        for (variable, _) in std::env::vars_os() {
            let name = variable.to_string_lossy();
            if name.starts_with("QUORATE_") || name.starts_with("ETCD_") {
                command.env_remove(variable);
            }
        }
        command
            .args(&self.arguments)
            // Held open by us alone: it closes with us, and the child ends.
            .stdin(Stdio::piped())
            .stdout(log.try_clone().map_err(failed)?)
            .stderr(log)
            // Ctrl-C is for us: we stop the children in order.
            .process_group(0);
        self.child = Some(command.spawn().map_err(failed)?);
        Ok(())
    }

    /// An error that tells why, if the process ended by itself.
    pub(crate) fn check(&mut self) -> Result<(), Failure> {
        let Some(child) = self.child.as_mut() else { return Ok(()) };
        let Ok(Some(status)) = child.try_wait() else { return Ok(()) };
        let last = std::fs::read_to_string(&self.log).unwrap_or_default();
        let (last, log) = (last.lines().last().unwrap_or("none"), self.log.display());
        let reason = format!("{} ended with {status}; last line of {log}: {last}", self.name);
        Err(Failure::failed(reason))
    }

    /// Kills it as `kill -9` does, and waits until it is gone.
    pub(crate) async fn kill(&mut self) -> Result<(), Failure> {
        let Some(mut child) = self.child.take() else { return Ok(()) };
        child
            .kill()
            .await
            .map_err(|error| Failure::failed(format!("cannot kill {}: {error}", self.name)))
    }

    /// Sends SIGSTOP: the process is there, and does nothing.
    pub(crate) fn pause(&self) -> Result<(), Failure> {
        self.signal(Signal::STOP).map(drop)
    }

    /// Takes a pause back.
    pub(crate) fn resume(&self) -> Result<(), Failure> {
        self.signal(Signal::CONT).map(drop)
    }

    /// Asks it to end, kills it after `patience`, and waits until it is gone.
    pub(crate) async fn stop(&mut self, patience: Duration) -> Result<(), Failure> {
        // A paused process hears nothing else.
        let asked = self.resume().and_then(|()| self.signal(Signal::TERM));
        if let (Ok(_), Some(child)) = (asked, self.child.as_mut())
            && tokio::time::timeout(patience, child.wait()).await.is_ok()
        {
            self.child = None;
            return Ok(());
        }
        self.kill().await
    }

    /// Returns who got it.
    fn signal(&self, signal: Signal) -> Result<Pid, Failure> {
        let pid = self.pid().and_then(|pid| i32::try_from(pid).ok()).and_then(Pid::from_raw);
        let Some(pid) = pid else {
            return Err(Failure::failed(format!("{} does not run", self.name)));
        };
        kill_process(pid, signal)
            .map(|()| pid)
            .map_err(|error| Failure::failed(format!("cannot signal {}: {error}", self.name)))
    }
}

/// Waits for the exit: until then the process could write to a directory that is being removed.
impl Drop for Process {
    fn drop(&mut self) {
        if let Ok(pid) = self.signal(Signal::KILL) {
            // Tokio reaps it.
            let exited = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            let _gone = retry_on_intr(|| waitid(WaitId::Pid(pid), exited));
        }
    }
}
