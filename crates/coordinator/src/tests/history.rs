//! The ring and the event files: contiguous, bounded, and honest about what they no longer hold.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use state::command::Command;
use state::epoch::{Revision, Timestamp};
use state::event::EventRecord;
use state::outcome::Outcome;

use super::samples::{apply, led, spec};
use crate::history::files::Applied;
use crate::history::files::{HistoryFiles, Search};
use crate::history::{After, History, Recorded};
use crate::limits;

/// Real records: one for each channel announced.
fn records(count: u64) -> Vec<Arc<EventRecord>> {
    let mut state = led();
    (0..count)
        .map(|at| {
            let specs = vec![spec(&format!("c{at}"))];
            match apply(&mut state, at, Command::WatchChannels(specs)) {
                Outcome::Accepted(receipt) => receipt.record,
                other => panic!("{other:?}"),
            }
        })
        .collect()
}

fn revisions(records: &[Recorded]) -> Vec<u64> {
    records.iter().map(|entry| entry.record.revision.0).collect()
}

#[test]
fn the_ring_gives_what_follows_a_revision_and_says_when_it_cannot() {
    let history = History::default();
    history.restored(Revision(1));
    for (at, record) in records(10).into_iter().enumerate() {
        history.push(u64::try_from(at).unwrap(), record);
    }
    let After::Records(all) = history.after(Revision(1), 100) else { panic!("gone") };
    assert_eq!(revisions(&all), (2..=11).collect::<Vec<_>>());
    let After::Records(some) = history.after(Revision(8), 2) else { panic!("gone") };
    assert_eq!(revisions(&some), vec![9, 10]);
    assert!(matches!(history.after(Revision(11), 5), After::Records(none) if none.is_empty()));
    assert!(
        matches!(history.after(Revision(0), 5), After::Gone { oldest } if oldest == Revision(2))
    );
    history.restored(Revision(500));
    assert!(matches!(history.after(Revision(11), 5), After::Gone { .. }));
}

#[test]
fn the_ring_is_bounded() {
    let history = History::default();
    let template = records(1).remove(0);
    let most = u64::try_from(limits::HISTORY_RECORDS_MAX).unwrap();
    for at in 1..=most + 10 {
        let mut record = (*template).clone();
        record.revision = Revision(at);
        record.at = Timestamp(at);
        history.push(at, Arc::new(record));
    }
    assert_eq!(history.bounds(), (Revision(most + 10), Some(Revision(11))));
}

#[test]
fn files_give_back_what_was_appended_over_a_restart_and_a_torn_end() {
    let dir = tempfile::tempdir().unwrap();
    let all: Vec<Recorded> = records(20)
        .into_iter()
        .map(|record| Recorded { index: record.revision.0 + 100, record })
        .collect();
    let files = HistoryFiles::open(dir.path().to_owned()).unwrap();
    files.append(&all[..10]).unwrap();
    files.append(&all[5..12]).unwrap();
    drop(files);
    // The process died while it wrote: half a record at the end.
    let last = std::fs::read_dir(dir.path()).unwrap().next().unwrap().unwrap().path();
    let mut bytes = std::fs::read(&last).unwrap();
    bytes.truncate(bytes.len() - 3);
    std::fs::write(&last, bytes).unwrap();
    let files = HistoryFiles::open(dir.path().to_owned()).unwrap();
    assert_eq!(files.last(), Some(Revision(12)));
    files.append(&all).unwrap();
    assert_eq!(revisions(&files.read(Revision(2), 100)), (2..=21).collect::<Vec<_>>());
    assert_eq!(files.read(Revision(7), 1)[0].index, 107);
    let newest = files.newest(3, Search::ALL, |_| true);
    assert_eq!(revisions(&newest), vec![21, 20, 19]);
}

fn recorded(count: u64) -> Vec<Recorded> {
    let recorded = |record: Arc<EventRecord>| Recorded { index: record.revision.0 + 100, record };
    records(count).into_iter().map(recorded).collect()
}

fn files_in(dir: &Path) -> Vec<PathBuf> {
    let mut files: Vec<PathBuf> =
        std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort_unstable();
    files
}

#[test]
fn a_reader_gets_little_at_a_time_however_much_it_asks_for_and_misses_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let (written, history) =
        (HistoryFiles::open(dir.path().to_owned()).unwrap(), History::default());
    let mut record = (*records(1).remove(0)).clone();
    record.events = vec![record.events[0].clone(); 50];
    for last in 1..=400 {
        record.revision = Revision(last);
        history.push(last, Arc::new(record.clone()));
        written.append(&[Recorded { index: last, record: Arc::new(record.clone()) }]).unwrap();
    }
    let reopened = HistoryFiles::open(dir.path().to_owned()).unwrap();
    let in_memory = |after| match history.after(Revision(after), usize::MAX) {
        After::Records(records) => records,
        After::Gone { .. } => panic!("gone"),
    };
    let [in_written, in_reopened] =
        [&written, &reopened].map(|files| move |after| files.read(Revision(after + 1), usize::MAX));
    let readers: [&dyn Fn(u64) -> Vec<Recorded>; 3] = [&in_memory, &in_written, &in_reopened];
    for read in readers {
        let mut all = Vec::new();
        while let batch @ [_, ..] = &*read(all.last().map_or(0, |last| *last)) {
            assert!(batch.len() * record.size_about() < 512 << 10, "{}", batch.len());
            all.extend(revisions(batch));
        }
        assert_eq!(all, Vec::from_iter(1..=400));
    }
    let every_seventh = reopened.newest(100, Search::ALL, |it| it.revision.0 % 7 == 1);
    assert_eq!(revisions(&every_seventh), Vec::from_iter((1..=400).rev().step_by(7)));
}

#[test]
fn a_search_reads_little_of_the_routine_and_skips_nothing_else() {
    let dir = tempfile::tempdir().unwrap();
    let (written, other) =
        (HistoryFiles::open(dir.path().to_owned()).unwrap(), records(1).remove(0));
    let revision = state::keys::record::KeyRevision(1);
    let event = state::event::Event::Keys(state::keys::KeysEvent::HistoryCompacted { revision });
    let (others, missing) = ([3_000, 3_001, 9_000], 15_000);
    for index in (1..=20_000).filter(|it| *it != missing) {
        let events =
            if others.contains(&index) { other.events.clone() } else { vec![event.clone()] };
        let record =
            EventRecord { revision: Revision(index), events, ..EventRecord::clone(&other) };
        written.append(&[Recorded { index, record: Arc::new(record) }]).unwrap();
    }
    let reopened = HistoryFiles::open(dir.path().to_owned()).unwrap();
    assert!(reopened.newest(1, Search::ALL, |_| false).is_empty());
    for files in [written, reopened] {
        let (seen, search) =
            (std::cell::Cell::new(0), Search { skips_routine: true, ..Search::ALL });
        let found = files.newest(9, search, |record| {
            seen.set(seen.get() + 1);
            record.events == other.events
        });
        assert_eq!(revisions(&found), [9_000, 3_001, 3_000]);
        assert!(seen.get() < 3_000, "{seen:?}");
        let ends = [0, 2_999, 3_500, 9_500, 15_500].map(|it| files.end_of_routine(Revision(it)).0);
        assert_eq!(ends, [2_999, 2_999, 8_999, missing - 1, 20_000]);
    }
}

#[test]
fn what_stands_on_both_sides_of_a_gap_is_kept() {
    let dir = tempfile::tempdir().unwrap();
    let all = recorded(20);
    let files = HistoryFiles::open(dir.path().to_owned()).unwrap();
    files.append(&all[..3]).unwrap();
    files.append(&all[10..]).unwrap();
    assert_eq!(files.oldest(), Some(Revision(2)));
    let kept: Vec<u64> = (2..=4).chain(12..=21).collect();
    assert_eq!(revisions(&files.read(Revision(0), 100)), kept);
}

/// One flipped bit cost the whole history: what stood before it did not continue what came after
/// the restart, and both files were deleted.
#[test]
fn a_damaged_record_costs_no_other_one() {
    let all = recorded(20);
    let pristine = tempfile::tempdir().unwrap();
    let files = HistoryFiles::open(pristine.path().to_owned()).unwrap();
    files.append(&all[..10]).unwrap();
    let bytes = std::fs::read(&files_in(pristine.path())[0]).unwrap();
    for at in (0..bytes.len()).step_by(7) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(files_in(pristine.path())[0].file_name().unwrap());
        let mut damaged = bytes.clone();
        damaged[at] ^= 1 << (at % 8);
        std::fs::write(&path, damaged).unwrap();
        let files = HistoryFiles::open(dir.path().to_owned()).unwrap();
        files.examine();
        files.append(&all[10..]).unwrap();
        let read = files.read(Revision(0), 100);
        assert_eq!(read.len(), 19, "bit at {at}: {:?}", revisions(&read));
        assert!(read.iter().all(|entry| entry.index == entry.record.revision.0 + 100), "{at}");
        assert!(path.exists(), "nothing was deleted");
    }
}

#[test]
fn a_file_without_a_record_is_put_aside_and_never_overwritten() {
    let dir = tempfile::tempdir().unwrap();
    let all = recorded(20);
    for part in [&all[..5], &all[5..10]] {
        HistoryFiles::open(dir.path().to_owned()).unwrap().append(part).unwrap();
    }
    let paths = files_in(dir.path());
    std::fs::write(&paths[0], b"").unwrap();
    std::fs::write(&paths[1], b"not a record").unwrap();
    let files = HistoryFiles::open(dir.path().to_owned()).unwrap();
    assert_eq!(files.last(), None);
    // It begins where the second did, before anybody has looked what that holds.
    files.append(&all[5..]).unwrap();
    files.examine();
    assert_eq!(revisions(&files.read(Revision(0), 100)), (7..=21).collect::<Vec<_>>());
    let aside = files_in(dir.path()).into_iter().filter(|path| path.extension().unwrap() != "bin");
    let kept: Vec<Vec<u8>> = aside.map(|path| std::fs::read(path).unwrap()).collect();
    assert_eq!(kept, [b"".to_vec(), b"not a record".to_vec()]);
}

/// Files of the first release have no checksum over the place in the log.
#[test]
fn files_of_the_first_release_are_read() {
    let dir = tempfile::tempdir().unwrap();
    let all = recorded(20);
    let mut old = Vec::new();
    for entry in &all[..10] {
        let body = state::codec::encode_record(&entry.record);
        old.extend(u32::try_from(body.len()).unwrap().to_le_bytes());
        old.extend(entry.index.to_le_bytes());
        old.extend(body);
    }
    std::fs::write(dir.path().join(format!("events-{:020}.bin", 2)), &old).unwrap();
    let files = HistoryFiles::open(dir.path().to_owned()).unwrap();
    assert_eq!(files.last(), Some(Revision(11)));
    files.append(&all).unwrap();
    let read = files.read(Revision(0), 100);
    assert_eq!(revisions(&read), (2..=21).collect::<Vec<_>>());
    assert_eq!(read[3].index, 105);
}

#[test]
fn a_request_is_found_as_far_back_as_no_record_is_missing() {
    let dir = tempfile::tempdir().unwrap();
    let all = recorded(20);
    let files = HistoryFiles::open(dir.path().to_owned()).unwrap();
    files.append(&all[..5]).unwrap();
    files.append(&all[8..15]).unwrap();
    let later = (all[15].record.revision, all[15].record.at);
    let of = |at: usize| {
        let revision = all[at].record.revision;
        files.applied(later, move |record| record.revision == revision)
    };
    assert_eq!(of(9), Applied::At(all[9].record.at));
    assert_eq!(of(2), Applied::NotSince(all[8].record.at), "there is a gap between");
}

#[test]
fn the_ring_is_bounded_by_bytes_too() {
    let history = History::default();
    let mut record = EventRecord::clone(&records(1)[0]);
    let channel = spec("c0").name;
    let each = 1024 * 1024;
    record.events = vec![state::event::Event::MetaCommitted {
        channel,
        term: state::epoch::ChannelTerm(1),
        positions: vec![0; each],
    }];
    let count = u64::try_from(limits::HISTORY_BYTES_MAX / each).unwrap() + 10;
    for revision in 1..=count {
        record.revision = Revision(revision);
        history.push(revision, Arc::new(record.clone()));
    }
    let (last, oldest) = history.bounds();
    let kept = last.0 - oldest.unwrap().0 + 1;
    assert_eq!(last, Revision(count));
    assert!(kept < count && kept * u64::try_from(each).unwrap() <= 64 * 1024 * 1024, "{kept}");
    history.bound(4 * each);
    history.push(count + 1, Arc::new(EventRecord { revision: Revision(count + 1), ..record }));
    assert_eq!(history.bounds().1, Some(Revision(count - 1)));
}

#[test]
fn only_records_about_keys_leave_the_ring_early_and_only_once_they_are_filed() {
    let (history, other) = (History::default(), EventRecord::clone(&records(1)[0]));
    let root = vec![0; 1 << 20].into();
    let event = state::keys::KeysEvent::MilvusBegan { root, unasked_at: None };
    let keys = EventRecord { events: vec![state::event::Event::Keys(event)], ..other.clone() };
    for index in 1..=20 {
        let record = if index == 9 { other.clone() } else { keys.clone() };
        history.push(index, Arc::new(EventRecord { revision: Revision(index), ..record }));
    }
    for (filed, oldest) in [(0, 1), (5, 5), (20, 9)] {
        history.filed(Revision(filed));
        assert_eq!(history.bounds().1, Some(Revision(oldest)));
    }
}

/// Two of these make a sync due.
fn large_record(revision: u64) -> Arc<EventRecord> {
    let root = vec![0; 600 << 10].into();
    let event = state::keys::KeysEvent::MilvusBegan { root, unasked_at: None };
    let (revision, events) = (Revision(revision), vec![state::event::Event::Keys(event)]);
    Arc::new(EventRecord { revision, events, ..EventRecord::clone(&records(1)[0]) })
}

#[test]
fn a_stalled_event_sync_holds_up_neither_appends_nor_shutdown() {
    let dir = tempfile::tempdir().unwrap();
    let files = Arc::new(HistoryFiles::open(dir.path().to_owned()).unwrap());
    files.append(&[Recorded { index: 1, record: large_record(1) }]).unwrap();
    // A sync opens the file by name, which blocks on a FIFO; appends keep their descriptor.
    let path = files_in(dir.path()).remove(0);
    std::fs::remove_file(&path).unwrap();
    assert!(std::process::Command::new("mkfifo").arg(&path).status().unwrap().success());
    let (report, reported) = std::sync::mpsc::sync_channel(2);
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let history = Arc::new(History::default());
        history.restored(Revision(1));
        let write = |index| {
            history.push(index, large_record(index));
            let writing = crate::history::records::write(&history, &files, Revision(index - 1));
            assert_eq!(runtime.block_on(writing), Some(Revision(index)));
        };
        write(2);
        let deadline = Instant::now() + Duration::from_secs(30);
        while files.is_sync_due() {
            assert!(Instant::now() < deadline, "the sync did not start");
            std::thread::yield_now();
        }
        (3..=5).for_each(write);
        report.send("appended").unwrap();
        drop(runtime);
        report.send("shut down").unwrap();
    });
    for step in ["appended", "shut down"] {
        assert_eq!(reported.recv_timeout(Duration::from_secs(30)), Ok(step));
    }
    // Releases the sync.
    std::fs::File::options().write(true).open(&path).unwrap();
}

#[tokio::test]
async fn event_files_are_synced_as_they_grow_even_if_one_was_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let files = Arc::new(HistoryFiles::open(dir.path().to_owned()).unwrap());
    let history = Arc::new(History::default());
    for index in 1..=20 {
        files.append(&[Recorded { index, record: large_record(index) }]).unwrap();
        assert_eq!(files.is_sync_due(), index > 1);
    }
    std::fs::remove_file(&files_in(dir.path())[0]).unwrap();
    let deadline = Instant::now() + Duration::from_secs(60);
    for index in 21..=32 {
        history.push(index, large_record(index));
        let written = crate::history::records::write(&history, &files, Revision(index - 1)).await;
        assert_eq!(written, Some(Revision(index)));
        while files.is_sync_due() {
            assert!(Instant::now() < deadline, "record {index} is left to the kernel");
            tokio::task::yield_now().await;
        }
    }
}

#[test]
fn an_event_file_that_is_already_deleted_does_not_fail_the_rotation() {
    let dir = tempfile::tempdir().unwrap();
    for (at, record) in recorded(12).into_iter().enumerate() {
        let files = HistoryFiles::open(dir.path().to_owned()).unwrap();
        if at >= limits::HISTORY_FILES_MAX {
            std::fs::remove_file(&files_in(dir.path())[0]).unwrap();
        }
        files.append(&[record]).unwrap();
    }
    assert_eq!(files_in(dir.path()).len(), limits::HISTORY_FILES_MAX);
}
