//! Power fails, or the disk is full, at every write of a journal. What was synced must be there at
//! the next open, and what was not is there as a whole frame or not at all.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use openraft::storage::RaftLogStorage;

use super::Journal;
use super::files::{Blocks, Folder};
use crate::log::backend::{LogBackend, LogError, MetaKey};
use crate::log::memory::MemoryDisk;
use crate::log::open::open_log;
use crate::log::store::LogStore;
use crate::tests::noise::Noise;

const SECTOR: usize = 512;

#[derive(Clone, Default)]
struct Content {
    durable: Vec<u8>,
    current: Vec<u8>,
}

#[derive(Default)]
struct Disk {
    /// By number, so that a name can come and go.
    files: Vec<Content>,
    durable: BTreeMap<String, usize>,
    current: BTreeMap<String, usize>,
    /// Writes until the power fails.
    left: usize,
    /// Bytes that fit.
    room: usize,
    evicted: Vec<usize>,
}

impl Disk {
    fn used(&self) -> usize {
        self.current.values().map(|file| self.files[*file].current.len()).sum()
    }

    fn step(&mut self) -> io::Result<()> {
        self.left = self.left.checked_sub(1).ok_or_else(|| io::Error::other("no power"))?;
        Ok(())
    }
}

/// Files in memory that lose what was not synced, sector by sector.
#[derive(Clone, Default)]
struct Memory(Arc<Mutex<Disk>>);

impl Memory {
    fn lock(&self) -> MutexGuard<'_, Disk> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn crash(&self, noise: &mut Noise) {
        let mut disk = self.lock();
        for file in &mut disk.files {
            let longest = file.current.len().max(file.durable.len());
            let mut kept = file.durable.clone();
            if noise.below(2) == 0 {
                kept.resize(file.current.len(), 0);
            }
            for at in (0..longest).step_by(SECTOR) {
                let end = (at + SECTOR).min(file.current.len()).min(kept.len());
                if at < end && noise.below(2) == 0 {
                    kept[at..end].copy_from_slice(&file.current[at..end]);
                }
            }
            *file = Content { durable: kept.clone(), current: kept };
        }
        if noise.below(2) == 0 {
            disk.durable = disk.current.clone();
        }
        disk.current = disk.durable.clone();
        disk.left = usize::MAX;
    }
}

struct MemoryFile {
    disk: Memory,
    number: usize,
}

impl Folder for Memory {
    fn free_bytes(&self) -> Option<u64> {
        let disk = self.lock();
        disk.room.saturating_sub(disk.used()).try_into().ok()
    }
    fn names(&self) -> io::Result<Vec<String>> {
        Ok(self.lock().current.keys().cloned().collect())
    }
    fn create(&self, name: &str) -> io::Result<Arc<dyn Blocks>> {
        let mut disk = self.lock();
        disk.step()?;
        disk.files.push(Content::default());
        let number = disk.files.len() - 1;
        disk.current.insert(name.into(), number);
        Ok(Arc::new(MemoryFile { disk: self.clone(), number }))
    }
    fn open(&self, name: &str) -> io::Result<Arc<dyn Blocks>> {
        let number = self.lock().current[name];
        Ok(Arc::new(MemoryFile { disk: self.clone(), number }))
    }
    fn remove(&self, name: &str) -> io::Result<()> {
        let mut disk = self.lock();
        disk.step()?;
        disk.current.remove(name);
        Ok(())
    }
    fn sync(&self) -> io::Result<()> {
        let mut disk = self.lock();
        disk.step()?;
        disk.durable = disk.current.clone();
        Ok(())
    }
}

impl Blocks for MemoryFile {
    fn length(&self) -> io::Result<u64> {
        Ok(self.disk.lock().files[self.number].current.len().try_into().unwrap())
    }
    fn read(&self, at: u64, into: &mut [u8]) -> io::Result<()> {
        let at = usize::try_from(at).unwrap();
        into.copy_from_slice(&self.disk.lock().files[self.number].current[at..at + into.len()]);
        Ok(())
    }
    fn write(&self, at: u64, bytes: &[u8]) -> io::Result<()> {
        let mut disk = self.disk.lock();
        disk.step()?;
        let at = usize::try_from(at).unwrap();
        let file = &disk.files[self.number].current;
        let length = file.len().max(at + bytes.len());
        let used = disk.used();
        if used + length - file.len() > disk.room {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let file = &mut disk.files[self.number].current;
        file.resize(length, 0);
        file[at..at + bytes.len()].copy_from_slice(bytes);
        Ok(())
    }
    fn set_length(&self, length: u64) -> io::Result<()> {
        let mut disk = self.disk.lock();
        disk.step()?;
        disk.files[self.number].current.resize(usize::try_from(length).unwrap(), 0);
        Ok(())
    }
    fn sync(&self) -> io::Result<()> {
        let mut disk = self.disk.lock();
        disk.step()?;
        let file = &mut disk.files[self.number];
        file.durable.clone_from(&file.current);
        Ok(())
    }
    fn evict(&self, bytes: std::num::NonZeroU64) {
        let (mut disk, bytes) = (self.disk.lock(), usize::try_from(bytes.get()).unwrap());
        let file = &disk.files[self.number];
        assert!(file.durable.starts_with(&file.current[..bytes]), "dirty pages would stay");
        disk.evicted.push(bytes);
    }
}

/// What a journal should hold.
#[derive(Clone, Debug, Default, PartialEq)]
struct Model {
    entries: BTreeMap<u64, Vec<u8>>,
    committed: Option<Vec<u8>>,
}

fn found(journal: &Journal, from: u64) -> Model {
    let mut entries = BTreeMap::new();
    journal
        .scan(from, &mut |index, record: Bytes| {
            entries.insert(index, record.to_vec());
            Ok(())
        })
        .unwrap();
    Model { entries, committed: journal.read_meta(MetaKey::Committed).unwrap() }
}

fn open(disk: &Memory) -> Result<Journal, LogError> {
    Journal::on(Box::new(disk.clone()), Box::new(MemoryDisk::default()), 60_000)
}

/// Makes random writes until one fails; `synced` is what was acknowledged last. Returns what the
/// failed one would have added.
fn play(
    (disk, journal): (&Memory, &Journal),
    synced: &mut Model,
    first: &mut u64,
    noise: &mut Noise,
) -> Model {
    // Who gives room back never fills the disk.
    let frees = disk.lock().room == usize::MAX;
    let mut now = synced.clone();
    let mut next = now.entries.keys().last().map_or(*first, |last| last + 1);
    loop {
        match noise.below(12) {
            0 if next > *first => {
                next -= noise.next() % (next - *first).min(9);
                now.entries.split_off(&next);
                journal.truncate(next).unwrap();
            }
            1 => {
                let record = noise.bytes(24);
                now.committed = Some(record.clone());
                journal.save_meta(MetaKey::Committed, &record).unwrap();
            }
            2 if frees && synced.entries.len() > 30 && *synced == now => {
                *first = next - 10;
                now.entries = now.entries.split_off(first);
                synced.clone_from(&now);
                if journal.free(*first - 1).is_err() {
                    return now;
                }
            }
            _ => {
                let count = 1 + noise.next() % 4;
                let records: Vec<(u64, Vec<u8>)> = (next..next + count)
                    .map(|index| {
                        let size = 1 + noise.below(3_000);
                        (index, noise.bytes(size))
                    })
                    .collect();
                next += count;
                now.entries.extend(records.iter().cloned());
                if journal.append(&records).is_err() {
                    return synced.clone();
                }
            }
        }
        if noise.below(3) > 0 {
            assert_eq!(found(journal, *first), now, "what was written can be read at once");
            match journal.sync() {
                Ok(()) => synced.clone_from(&now),
                Err(_) => return now,
            }
        }
    }
}

#[test]
fn what_was_synced_outlives_a_power_failure_at_any_write() {
    let mut partly = 0;
    for seed in 0..40 {
        let mut noise = Noise::new(seed);
        let disk = Memory::default();
        disk.lock().room = usize::MAX;
        let (mut synced, mut first) = (Model::default(), 0);
        for life in 0..8 {
            disk.lock().left = usize::MAX;
            let journal =
                open(&disk).unwrap_or_else(|error| panic!("seed {seed}, {life}: {error}"));
            disk.lock().left = 1 + noise.below(120);
            if journal.renew().is_ok() {
                let tried = play((&disk, &journal), &mut synced, &mut first, &mut noise);
                disk.crash(&mut noise);
                let journal = open(&disk).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
                let after = found(&journal, first);
                assert!(after == synced || after == tried, "seed {seed}, life {life}: lost writes");
                partly += u32::from(after != synced);
                synced = after;
            } else {
                disk.crash(&mut noise);
            }
        }
    }
    assert!(partly > 5, "only {partly} frames were whole though their sync failed");
}

#[test]
fn a_full_disk_is_waited_for() {
    for seed in 0..12 {
        let mut noise = Noise::new(seed);
        let disk = Memory::default();
        let (mut synced, mut first) = (Model::default(), 0);
        disk.lock().left = usize::MAX;
        disk.lock().room = usize::MAX;
        let journal = open(&disk).unwrap();
        journal.append(&[(0, vec![1])]).unwrap();
        journal.sync().unwrap();
        synced.entries.insert(0, vec![1]);
        for _ in 0..5 {
            let used = disk.lock().used();
            disk.lock().room = used + noise.below(600_000);
            let tried = play((&disk, &journal), &mut synced, &mut first, &mut noise);
            assert!(matches!(journal.sync(), Err(LogError::Full(_))), "seed {seed}");
            disk.lock().room = usize::MAX;
            journal.sync().unwrap();
            assert_eq!(found(&journal, first), tried, "seed {seed}");
            assert_eq!(found(&open(&disk).unwrap(), first), tried, "seed {seed}");
            synced = tried;
        }
    }
}

#[test]
fn keys_are_not_written_before_there_is_room() {
    for key in [MetaKey::Vote, MetaKey::Purged] {
        let (disk, keys) = (Memory::default(), MemoryDisk::default());
        let journal = Journal::on(Box::new(disk.clone()), Box::new(keys.clone()), 60_000).unwrap();
        journal.save_meta(key, b"record").unwrap();
        assert!(matches!(journal.sync(), Err(LogError::Full(_))));
        disk.lock().room = usize::MAX;
        journal.sync().unwrap();
        keys.crash();
        assert_eq!(keys.read_meta(key).unwrap().unwrap(), b"record");
    }
}

#[tokio::test]
async fn a_stop_that_ends_the_wait_for_room_is_no_failure() {
    let disk = Disk { left: usize::MAX, room: usize::MAX, ..Disk::default() };
    let (disk, mut marks) = (Memory(Arc::new(disk.into())), MemoryDisk::default());
    let journal = Journal::on(Box::new(disk.clone()), Box::new(marks.clone()), 60_000).unwrap();
    let opened = open_log("log".as_ref(), &journal, &mut marks, None, 1 << 20).unwrap();
    let (failed, failures) = std::sync::mpsc::sync_channel(1);
    let failed = move |error| failed.send(error).unwrap();
    let log = LogStore::start(opened, Arc::new(journal), Box::new(marks), Arc::default(), failed);
    let (log, vote) = (log.unwrap(), crate::types::vote(2, 1, true));
    disk.lock().room = 0;
    let mut voter = log.clone();
    let (saved, ()) = tokio::join!(biased; voter.save_vote(&vote), log.close());
    assert!(saved.unwrap_err().to_string().contains("no room"));
    assert_eq!(failures.try_recv().ok(), None);
}

#[test]
fn a_flipped_bit_is_noticed_unless_it_is_in_the_last_frame() {
    let mut refused = 0;
    for seed in 0..120 {
        let mut noise = Noise::new(seed);
        let disk = Memory::default();
        disk.lock().left = usize::MAX;
        disk.lock().room = usize::MAX;
        let journal = open(&disk).unwrap();
        let mut frames = vec![Model::default()];
        for index in 0..40 {
            journal.append(&[(index, noise.bytes(3_000))]).unwrap();
            journal.sync().unwrap();
            frames.push(found(&journal, 0));
        }
        {
            let mut disk = disk.lock();
            let file = noise.below(disk.files.len());
            let bytes = &mut disk.files[file].current;
            let at = noise.below(bytes.len());
            bytes[at] ^= 1 << noise.below(8);
        }
        match open(&disk) {
            Ok(journal) => assert!(frames[39..].contains(&found(&journal, 0)), "seed {seed}"),
            Err(LogError::Damaged(detail)) => {
                assert!(detail.contains(".journal"), "{detail}");
                refused += 1;
            }
            Err(error) => panic!("{error}"),
        }
    }
    assert!(refused > 30, "only {refused} were refused");
}

#[test]
fn whole_mebibytes_leave_the_page_cache_once_they_are_durable() {
    let disk = Disk { left: usize::MAX, room: usize::MAX, ..Disk::default() };
    let (disk, keys) = (Memory(Arc::new(disk.into())), Box::new(MemoryDisk::default()));
    let journal = Journal::on(Box::new(disk.clone()), keys, super::SEGMENT_BYTES).unwrap();
    for (index, kib) in (1..).zip([600, 600, 1, 2_500, 1]) {
        journal.append(&[(index, vec![7; kib << 10])]).unwrap();
        journal.sync().unwrap();
    }
    assert_eq!(disk.lock().evicted, [1 << 20, 3 << 20]);
}
