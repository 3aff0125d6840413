//! One member: its directory and disk, which outlive its process, and its process, which the world
//! starts, kills, stops for a while, and lets go on.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use futures::FutureExt as _;
use proto::v1::MemberAddress;
use raft::BackendKind;
use server::Coordinator;
use server::config::Config;
use tokio::runtime::{Builder, EnterGuard, Runtime};
use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio::time::{advance, sleep};

use super::disk::Disk;
use super::seeds::Scenario;
use super::wire;
use crate::harness;

pub(super) const CLIENT_PORT: u16 = 7420;
pub(super) const ETCD_PORT: u16 = 2379;
const PEER_PORT: u16 = 7421;
const HTTP_PORT: u16 = 7422;

/// How a process is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Life {
    Starting,
    Running,
    /// It was told to stop.
    Stopping,
    Stopped,
    /// It ended by itself, and says why.
    Ended(String),
}

/// A simulated machine's runtime: one thread, and time that only the world moves.
pub(super) struct Process {
    runtime: Runtime,
    /// Where its own time is.
    pub(super) at_ms: u64,
}

impl Process {
    pub(super) fn new(at_ms: u64) -> Self {
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
        Self { runtime: runtime.unwrap(), at_ms }
    }

    pub(super) fn enter(&self) -> EnterGuard<'_> {
        self.runtime.enter()
    }

    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
        self.runtime.spawn(task.boxed()).abort_handle()
    }

    /// Lets it work until `now`. If it was stopped meanwhile, it finds that time has jumped.
    pub(super) fn run_until(&mut self, now: u64) {
        let behind = now.saturating_sub(self.at_ms);
        if behind == 0 {
            return;
        }
        self.at_ms = now;
        self.runtime.block_on(async move {
            if behind > 1 {
                advance(Duration::from_millis(behind - 1)).await;
            }
            sleep(Duration::from_millis(1)).await;
        });
    }
}

pub(super) struct Member {
    pub(super) number: usize,
    config: Config,
    pub(super) disk: Disk,
    root: PathBuf,
    lives: u64,
    pub(super) process: Option<Process>,
    life: Arc<Mutex<Life>>,
    raft: Arc<OnceLock<raft::Handle>>,
    terminate: Arc<Notify>,
    /// When its process starts again.
    pub(super) back_at: u64,
    /// Until then its process gets no time.
    pub(super) stopped_until: u64,
    /// What its wall clock shows beyond the true time.
    pub(super) ahead_ms: u64,
}

impl Member {
    pub(super) fn new(number: usize, root: &Path, scenario: Scenario) -> Self {
        let address = |port| SocketAddr::from(([10, 0, 0, u8::try_from(number).unwrap()], port));
        let mut config = harness::config(u64::try_from(number).unwrap(), root);
        config.client_listen = address(CLIENT_PORT);
        config.peer_listen = address(PEER_PORT);
        config.http_listen = address(HTTP_PORT);
        config.etcd_listen = Some(address(ETCD_PORT));
        config.raft.snapshot_every_entries = 60;
        config.auto_rejoin = scenario == Scenario::Volumes;
        let has_name = matches!(scenario, Scenario::Deadlines | Scenario::Volumes);
        config.advertise_peer = has_name.then(|| format!("member-{number}:{PEER_PORT}"));
        Self {
            number,
            config,
            disk: Disk::default(),
            root: root.join(number.to_string()),
            lives: 0,
            process: None,
            life: Arc::new(Mutex::new(Life::Starting)),
            raft: Arc::default(),
            terminate: Arc::default(),
            back_at: 0,
            stopped_until: 0,
            ahead_ms: 0,
        }
    }

    pub(super) fn address(&self) -> MemberAddress {
        let Config { advertise_peer, peer_listen, .. } = &self.config;
        MemberAddress {
            member: self.config.member,
            peer_address: advertise_peer.clone().unwrap_or_else(|| peer_listen.to_string()),
            client_address: self.config.client_listen.to_string(),
        }
    }

    pub(super) fn life(&self) -> Life {
        self.life.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn raft(&self) -> Option<&raft::Handle> {
        self.raft.get()
    }

    /// As SIGTERM does.
    pub(super) fn terminate(&mut self, back_at: u64) {
        self.terminate.notify_one();
        self.back_at = back_at;
    }

    /// Its directory, while it does not run.
    pub(super) fn dir(&mut self) -> PathBuf {
        // The lock of a process that was killed goes with its last file: a new life gets a copy.
        let last = self.root.join(self.lives.to_string());
        self.lives += 1;
        let dir = self.root.join(self.lives.to_string());
        copy(&last, &dir);
        let _none_yet = std::fs::remove_dir_all(last);
        dir
    }

    /// Ends it, and starts it on an empty directory.
    pub(super) fn wipe(&mut self) {
        self.kill(0);
        self.lives += 1;
    }

    /// The same, and keeps its volume.
    pub(super) fn detach(&mut self) -> PathBuf {
        self.kill(0);
        let volume = self.dir();
        self.wipe();
        volume
    }

    /// Ends it, and starts it on a copy of this volume.
    pub(super) fn attach(&mut self, volume: &Path) {
        self.wipe();
        copy(volume, &self.root.join(self.lives.to_string()));
    }

    pub(super) fn start(&mut self, now: u64) {
        wire::enter(self.number);
        self.config.data_dir = self.dir();
        let process = Process::new(now);
        self.life = Arc::new(Mutex::new(Life::Starting));
        let (life, config, disk) = (Arc::clone(&self.life), self.config.clone(), self.disk.clone());
        self.terminate = Arc::default();
        let (raft, terminate) = (Arc::clone(&self.raft), Arc::clone(&self.terminate));
        process.spawn(async move {
            let set = |now| *life.lock().unwrap_or_else(PoisonError::into_inner) = now;
            match Coordinator::start_on(&config, BackendKind::Simulated(Arc::new(disk))).await {
                Ok(coordinator) => {
                    set(Life::Running);
                    raft.set(coordinator.raft().clone()).unwrap();
                    let mut fault = coordinator.fault();
                    tokio::select! {
                        biased;
                        _ = fault.wait_for(Option::is_some) => {}
                        () = terminate.notified() => set(Life::Stopping),
                    }
                    let mut found = fault.borrow().clone();
                    if found.is_none() {
                        found = coordinator.stop().await;
                    }
                    set(found.map_or(Life::Stopped, |found| Life::Ended(found.to_string())));
                }
                Err(error) => set(Life::Ended(error.to_string())),
            }
        });
        self.process = Some(process);
    }

    /// Ends the process between two instructions.
    pub(super) fn kill(&mut self, back_at: u64) {
        wire::enter(self.number);
        self.raft = Arc::default();
        self.process = None;
        self.life = Arc::new(Mutex::new(Life::Starting));
        self.back_at = back_at;
        self.stopped_until = 0;
    }
}

/// Copies the files of a directory, if there is one.
fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    let Ok(entries) = std::fs::read_dir(from) else { return };
    for entry in entries {
        let (entry, to) = (entry.as_ref().unwrap(), to.join(entry.as_ref().unwrap().file_name()));
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &to);
        } else {
            std::fs::copy(entry.path(), to).unwrap();
        }
    }
}
