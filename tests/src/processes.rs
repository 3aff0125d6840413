//! Real processes under test: the binary of this build, and a group that `quorate dev` runs.
//! Used by tests of processes, of released versions and of the surface.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::OnceLock;
use std::time::{Duration, Instant, SystemTime};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

const PATIENCE: Duration = Duration::from_secs(60);
const LOOK: Duration = Duration::from_millis(50);

/// The binary, built like this test; or the one that the variable `BINARY` names.
#[must_use]
pub fn quorate() -> &'static Path {
    static BINARY: OnceLock<PathBuf> = OnceLock::new();
    BINARY.get_or_init(|| {
        if let Some(named) = std::env::var_os("BINARY") {
            return named.into();
        }
        let test = std::env::current_exe().expect("a test has a path");
        // Cargo locks the folder of the profile, whatever it lays out below.
        let is_profile = |folder: &&Path| folder.join(".cargo-lock").exists();
        let profile = test.ancestors().find(is_profile).expect("a test is below target/PROFILE");
        let binary = profile.join("quorate");
        let workspace = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
        let built = binary.metadata().and_then(|file| file.modified()).ok();
        // Plain `cargo test` has built it, but `cargo test --test it` has not.
        if built < newest(&Path::new(workspace).join("crates")) {
            let mut build = cargo();
            build.args(["build", "--quiet", "--bin", "quorate"]);
            if profile.ends_with("release") {
                build.arg("--release");
            }
            assert!(build.status().expect("cargo runs").success());
        }
        binary
    })
}

/// Cargo in the root, as by hand: `ring` watches the variables that cargo has set for this test,
/// and with them most of the workspace would be compiled again.
#[must_use]
pub fn cargo() -> Command {
    let mut cargo = Command::new(env!("CARGO"));
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for name in names.filter(|it| it.starts_with("CARGO_PKG_") || it.starts_with("CARGO_MANIFEST"))
    {
        cargo.env_remove(name);
    }
    cargo.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."));
    cargo
}

/// When the newest file below a directory was written.
fn newest(dir: &Path) -> Option<SystemTime> {
    let entries = dir.read_dir().expect("the sources are there").flatten();
    entries
        .filter_map(|entry| {
            let path = entry.path();
            if path.is_dir() { newest(&path) } else { entry.metadata().ok()?.modified().ok() }
        })
        .max()
}

/// What a command printed with `-o json`.
#[must_use]
pub fn json(output: &Output) -> Value {
    let text = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error}: {text}{errors}"))
}

/// Looks again and again, up to a minute.
pub fn wait_for(what: &str, mut condition: impl FnMut() -> bool) {
    let until = Instant::now() + PATIENCE;
    while !condition() {
        assert!(Instant::now() < until, "waited too long for {what}");
        // Other processes cannot wake this thread: it looks again after a moment.
        std::thread::park_timeout(LOOK);
    }
}

/// A group that `dev` runs.
#[derive(Debug)]
pub struct Dev {
    binary: PathBuf,
    /// The process that started all others.
    pub process: Child,
    coordinators: String,
    /// Holds its data, in `group`.
    pub directory: tempfile::TempDir,
}

impl Dev {
    /// Starts it with the binary of this build.
    #[must_use]
    pub fn start(extra: &[&str]) -> Self {
        Self::start_binary(quorate(), extra)
    }

    /// Starts it with this binary, and waits until its coordinators can be asked.
    #[must_use]
    pub fn start_binary(binary: &Path, extra: &[&str]) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        // Tests run side by side. Released versions have no such flag, and take any ports.
        let help = Command::new(binary).args(["dev", "--help"]).output().expect("it starts");
        let has_flag = String::from_utf8_lossy(&help.stdout).contains("--port ");
        let any_port = (has_flag && !extra.contains(&"--port")).then_some("--port=0");
        let mut process = Command::new(binary)
            .args(["dev", "--data-dir"])
            .arg(directory.path().join("group"))
            .args(extra)
            .args(any_port)
            .stdout(Stdio::piped())
            .spawn()
            .expect("the binary starts");
        let mut lines = BufReader::new(process.stdout.take().expect("piped")).lines();
        let coordinators = loop {
            let line = lines.next().expect("dev goes on").expect("text");
            if let Some(addresses) = line.strip_prefix("QUORATE_COORDINATORS=") {
                break addresses.to_owned();
            }
        };
        // What it says from here on must not fill the pipe.
        std::thread::spawn(move || lines.count());
        Self { binary: binary.to_owned(), process, coordinators, directory }
    }

    /// Runs a command against the group.
    #[must_use]
    pub fn ask(&self, arguments: &[&str]) -> Output {
        let mut command = Command::new(&self.binary);
        command.env("QUORATE_COORDINATORS", &self.coordinators).args(arguments);
        command.envs(self.environment()).output().expect("the binary starts")
    }

    /// The variables that a group with `--tls` needs.
    #[must_use]
    pub fn environment(&self) -> Vec<(&'static str, PathBuf)> {
        let files = [("QUORATE_CA_FILE", "ca.pem"), ("QUORATE_TOKEN_FILE", "admin.token")];
        let folder = self.directory.path().join("group/tls");
        let files = files.into_iter().map(|(name, file)| (name, folder.join(file)));
        files.filter(|(_, path)| path.exists()).collect()
    }

    /// Waits until every channel is watched.
    pub fn settled(&self) {
        wait_for("every channel to be watched", || {
            let status = self.ask(&["status", "-o", "json"]);
            status.status.success() && {
                let status = json(&status);
                let channels = &status["channels"];
                channels["total"] != 0 && channels["total"] == channels["watched"]
            }
        });
    }

    /// Where a member keeps its data.
    #[must_use]
    pub fn data(&self, member: u64) -> PathBuf {
        self.directory.path().join(format!("group/member-{member}"))
    }

    /// Where its coordinators are asked, separated by commas.
    #[must_use]
    pub fn coordinators(&self) -> &str {
        &self.coordinators
    }

    /// The address at which its first member answers HTTP.
    #[must_use]
    pub fn http(&self) -> String {
        self.address(2)
    }

    /// The address at which its first member serves etcd's API.
    #[must_use]
    pub fn etcd(&self) -> String {
        self.address(3)
    }

    /// `dev` gives a member four ports in a row: clients, members, HTTP, etcd.
    fn address(&self, offset: u16) -> String {
        let first = self.coordinators.split(',').next().expect("a member");
        let (host, port) = first.rsplit_once(':').expect("host:port");
        format!("{host}:{}", port.parse::<u16>().expect("a port") + offset)
    }

    /// Sends a signal to `dev` itself.
    pub fn signal(&self, signal: Signal) {
        let pid = i32::try_from(self.process.id()).expect("a pid");
        kill_process(Pid::from_raw(pid).expect("a pid"), signal).expect("it runs");
    }
}

impl Drop for Dev {
    fn drop(&mut self) {
        // It ended already where the test was about its end.
        let _ended = self.process.kill();
        let _ended = self.process.wait();
    }
}
