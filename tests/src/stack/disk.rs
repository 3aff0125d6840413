//! The disk under a member's real journal. Writes go to real files, which the offline commands can
//! read; when the power fails, drawn sectors of those that were not synced are taken back.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use std::{fmt, io};

use raft::simulation::{Blocks, Folder};
use sim::Rng;

const SECTOR: usize = 512;

/// Clones share it.
#[derive(Clone, Default)]
pub(super) struct Disk(Arc<Mutex<Condition>>);

#[derive(Default)]
pub(super) struct Condition {
    pub(super) sync_delay: Duration,
    pub(super) is_full: bool,
    /// None: there is plenty of room.
    pub(super) free_bytes: Option<u64>,
    /// A sync makes durable only what was written before the previous one.
    pub(super) acknowledges_early: bool,
    pub(super) fails_in_next_sync: bool,
    pub(super) has_failed: bool,
    unsynced: Vec<Overwritten>,
}

struct Overwritten {
    file: Arc<dyn Blocks>,
    at: u64,
    before: Vec<u8>,
    was_acknowledged: bool,
}

/// A real folder or file on this disk.
struct On<T>(Disk, T);

impl Disk {
    pub(super) fn condition(&self) -> MutexGuard<'_, Condition> {
        self.0.lock().unwrap()
    }

    pub(super) fn lose_power(&self, chance: &mut Rng) {
        let mut condition = self.condition();
        (condition.fails_in_next_sync, condition.has_failed) = (false, false);
        for Overwritten { file, at, before, .. } in condition.unsynced.drain(..).rev() {
            let to_border = SECTOR - usize::try_from(at).unwrap() % SECTOR;
            let ((first, rest), mut at) = (before.split_at(to_border.min(before.len())), at);
            for sector in [first].into_iter().chain(rest.chunks(SECTOR)) {
                if chance.permille(500) {
                    file.write(at, sector).unwrap();
                }
                at += u64::try_from(sector.len()).unwrap();
            }
        }
    }

    fn powered(&self) -> io::Result<MutexGuard<'_, Condition>> {
        Some(self.condition()).filter(|it| !it.has_failed).ok_or(io::Error::other("no power"))
    }
}

impl fmt::Debug for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Disk")
    }
}

impl raft::simulation::Disk for Disk {
    fn folder(&self, real: Box<dyn Folder>) -> Box<dyn Folder> {
        Box::new(On(self.clone(), real))
    }

    /// A few dozen entries.
    fn segment_bytes(&self) -> u64 {
        12 << 10
    }

    fn free_bytes(&self) -> u64 {
        self.condition().free_bytes.unwrap_or(1 << 40)
    }
}

impl Folder for On<Box<dyn Folder>> {
    fn names(&self) -> io::Result<Vec<String>> {
        self.1.names()
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn Blocks>> {
        Ok(Arc::new(On(self.0.clone(), self.1.create(name)?)))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn Blocks>> {
        Ok(Arc::new(On(self.0.clone(), self.1.open(name)?)))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.1.remove(name)
    }

    fn sync(&self) -> io::Result<()> {
        self.0.powered().map(drop)
    }

    fn sync_delay(&self) -> Option<Duration> {
        let condition = self.0.condition();
        (!condition.is_full).then_some(condition.sync_delay)
    }
}

impl Blocks for On<Arc<dyn Blocks>> {
    fn length(&self) -> io::Result<u64> {
        self.1.length()
    }

    fn read(&self, at: u64, into: &mut [u8]) -> io::Result<()> {
        self.1.read(at, into)
    }

    fn write(&self, at: u64, bytes: &[u8]) -> io::Result<()> {
        let there = usize::try_from(self.length()?.saturating_sub(at)).unwrap().min(bytes.len());
        let (mut before, file) = (vec![0; bytes.len()], Arc::clone(&self.1));
        self.read(at, &mut before[..there])?;
        self.0.powered()?.unsynced.push(Overwritten { file, at, before, was_acknowledged: false });
        self.1.write(at, bytes)
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.1.set_length(length)
    }

    fn sync(&self) -> io::Result<()> {
        let mut condition = self.0.powered()?;
        if condition.fails_in_next_sync {
            condition.has_failed = true;
            return Err(io::Error::other("no power"));
        }
        let is_early = condition.acknowledges_early;
        condition.unsynced.retain_mut(|write| {
            !Arc::ptr_eq(&write.file, &self.1)
                || (is_early && !std::mem::replace(&mut write.was_acknowledged, true))
        });
        Ok(())
    }
}
