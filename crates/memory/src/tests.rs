//! The budget against made-up files of the system.

use std::fs;
use std::task::{Context, Waker};
use std::time::{Duration, Instant};

use crate::keeper::Rounds;
use crate::system::System;
use crate::{Brake, Budget, Connection, Fragments, KIB, MIB, Purpose, wide};

struct Machine {
    folder: tempfile::TempDir,
    budget: Budget,
    begun: Instant,
}

impl Machine {
    /// With 24 GiB, in a group that has 256 MiB.
    fn new() -> Self {
        let (folder, budget) = (tempfile::tempdir().unwrap(), Budget::new(Some(256 << 20)));
        let machine = Self { folder, budget, begun: Instant::now() };
        machine.write("proc/meminfo", "MemTotal: 25165824 kB\n");
        machine.write("proc/self/cgroup", "0::/pod/member\n");
        machine.write("sys/fs/cgroup/pod/member/memory.max", "268435456\n");
        machine
    }

    fn write(&self, file: &str, text: &str) {
        let file = self.folder.path().join(file);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    }

    fn rounds(&self, follows_system: bool) -> Rounds {
        let mut rounds =
            Rounds::new(self.budget.clone(), System(self.folder.path().into()), follows_system);
        rounds.begun = self.begun;
        rounds
    }

    fn uses(&self, mib: usize, at_s: u64) {
        self.write("proc/self/status", &format!("RssAnon:\t {} kB\n", mib * KIB));
        self.rounds(false).look(self.begun + Duration::from_secs(at_s));
    }

    fn connect(&self, host: u16, most: usize) -> Vec<Connection> {
        let connect = || self.budget.connect([host; 8].into(), 2_379).ok();
        std::iter::from_fn(connect).take(most).collect()
    }
}

fn is_closed(connection: &Connection) -> bool {
    connection.must_close(&Context::from_waker(Waker::noop()))
}

#[test]
fn every_kind_of_limit_is_seen_also_when_it_changes() {
    for (groups, file, text) in [
        ("0::/pod/member", "pod/member/memory.max", "134217728"),
        ("0::/pod/member", "pod/member/memory.high", "134217728"),
        ("0::/pod/member", "pod/memory.max", "134217728"),
        ("0::/", "memory.max", "134217728"),
        ("4:memory:/pod", "memory/pod/memory.limit_in_bytes", "134217728"),
        ("4:cpu,memory:/unseen/pod", "memory/memory.stat", "hierarchical_memory_limit 134217728"),
    ] {
        let machine = Machine::new();
        machine.write("proc/self/cgroup", groups);
        machine.write("sys/fs/cgroup/pod/member/memory.max", "max\n");
        let mut rounds = machine.rounds(true);
        rounds.tend(0);
        assert_eq!(machine.budget.limit(), Some(24 << 30));
        machine.write(&format!("sys/fs/cgroup/{file}"), text);
        machine.rounds(false).tend(0);
        assert_eq!(machine.budget.limit(), Some(24 << 30), "`memory_bytes` overrides it");
        rounds.tend(0);
        assert_eq!(machine.budget.limit(), Some(128 << 20), "{file}");
    }
}

#[test]
fn a_command_gets_what_the_others_leave_of_the_tightest_group() {
    let stat = |name: &str, mib: usize| format!("cache 999999999\n{name} {}\n", mib * MIB);
    for (group, statistics, left_mib) in [
        ("pod/member", stat("anon", 11), None),
        ("pod/member", stat("anon", 110), Some(140)),
        ("pod/member", stat("anon", 60) + &stat("shmem", 50), Some(140)),
        ("pod/member", stat("total_rss", 110) + &stat("shmem", 50), Some(140)),
        ("pod/member", stat("anon", 250), Some(16)),
        ("pod", stat("anon", 410), Some(92)),
        ("", stat("anon", 20_000), None),
    ] {
        let machine = Machine::new();
        machine.write("proc/self/status", "RssAnon: 10240 kB\n");
        machine.write("sys/fs/cgroup/pod/memory.max", "536870912\n");
        machine.write(&format!("sys/fs/cgroup/{group}/memory.stat"), &statistics);
        let system = System(machine.folder.path().into());
        let room = crate::guest::Room::tightest(&system, &system.limited_groups());
        assert_eq!(room.map(|it| it.bytes() >> 20), left_mib, "{group}: {statistics}");
    }
}

#[test]
fn a_kernel_that_tells_no_anonymous_memory_is_measured_by_what_is_resident() {
    let machine = Machine::new();
    machine.write("proc/self/status", "VmRSS: 102400 kB\n");
    machine.rounds(false).look(machine.begun);
    assert_eq!(machine.budget.usage().used_bytes, 100 << 20);
}

#[test]
fn the_buffers_of_sockets_count_where_the_kernel_counts_them() {
    let machine = Machine::new();
    machine.write("sys/fs/cgroup/pod/member/memory.stat", "anon 1\nsock 10485760\n");
    machine.uses(100, 0);
    assert_eq!(machine.budget.usage().used_bytes, 110 << 20);
}

#[test]
fn however_many_callers_take_all_they_get_the_sum_fits_and_a_session_goes_on() {
    for (used, callers, bytes) in
        [(30, 1, MIB), (30, 300, MIB), (180, 20, 1_400_000), (200, 300, 4 * KIB), (231, 50, 9_000)]
    {
        let machine = Machine::new();
        let lines = Vec::from_iter((0..=callers).flat_map(|host| machine.connect(host, 4)));
        let (bystander, greedy) = lines.split_at(4);
        machine.uses(used, 0);
        let (before, mut held) = (machine.budget.usage().held_bytes, Vec::new());
        for account in greedy.iter().map(Connection::account) {
            for purpose in [Purpose::Requests, Purpose::Decoding, Purpose::Answers, Purpose::Text] {
                held.extend(std::iter::from_fn(|| account.take(purpose, bytes).ok()));
            }
        }
        let sum = used * MIB + held.len() * bytes;
        assert!(!held.is_empty() && sum <= 256 * MIB, "{used} {callers}: {}", sum / MIB);
        for purpose in [Purpose::Requests, Purpose::Streams, Purpose::Answers] {
            drop(bystander[0].account().take(purpose, 8 * KIB).unwrap());
        }
        drop(held);
        assert_eq!(machine.budget.usage().held_bytes, before);
    }
}

#[test]
fn a_member_beyond_its_limit_still_takes_small_calls() {
    let machine = Machine::new();
    machine.uses(300, 0);
    let account = machine.connect(1, 1)[0].account();
    drop(account.take(Purpose::Requests, 4 * KIB).unwrap());
    let refusal = account.take(Purpose::Requests, MIB).unwrap_err().to_string();
    assert!(refusal.contains("uses 300 of its 256 MiB"), "{refusal}");
}

#[test]
fn a_small_vital_call_is_served_whatever_others_at_its_address_hold() {
    let machine = Machine::new();
    let [greedy, modest] = [(); 2].map(|()| machine.connect(1, 1).remove(0));
    let _held = greedy.account().take(Purpose::Requests, 12 * MIB).unwrap();
    machine.uses(235, 0);
    let takes = |is_vital, bytes| modest.account().empty(Purpose::Requests, is_vital).resize(bytes);
    assert!(takes(true, 4 * KIB).is_ok());
    assert!(takes(false, 4 * KIB).is_err() && takes(true, 100 * KIB).is_err());
}

#[test]
fn a_job_counts_until_the_measurement_has_it() {
    let machine = Machine::new();
    machine.uses(100, 0);
    let mut first = machine.budget.take_for_job(100 << 20).unwrap();
    let refusal = machine.budget.take_for_job(100 << 20).unwrap_err().to_string();
    assert!(refusal.contains("needs 100 MiB"), "{refusal}");
    assert!(first.grow(u64::MAX).is_err() && first.bytes() == 100 * MIB);
    first.settle();
    drop(machine.budget.take_for_job(100 << 20).unwrap());
}

#[test]
fn connections_make_room_for_the_state_beginning_with_the_greediest_caller() {
    let machine = Machine::new();
    let (modest, mut greedy) = (machine.connect(1, 20), machine.connect(2, usize::MAX));
    assert!((1_000..3_000).contains(&greedy.len()), "{}", greedy.len());
    machine.uses(190, 0);
    assert!(!greedy.iter().any(is_closed));
    machine.uses(200, 0);
    assert_eq!(machine.connect(4, 10).len(), 10, "another need not wait until they are closed");
    for _ in 0..200 {
        machine.uses(200, 0);
        greedy.retain(|it| !is_closed(it));
    }
    assert!((280..340).contains(&greedy.len()), "{}", greedy.len());
    assert!(!modest.iter().any(is_closed));
    assert_eq!([2, 3].map(|host| machine.connect(host, 1).len()), [0, 1]);
}

#[test]
fn a_caller_without_room_trades_its_oldest_connections_for_new_ones_but_no_session() {
    let machine = Machine::new();
    let old = machine.connect(1, 100);
    let _session = old[0].account().empty(Purpose::Streams, true);
    machine.uses(230, 1);
    assert!(machine.connect(1, 1).is_empty(), "they have not had their time yet");
    machine.uses(230, 2);
    let first = machine.connect(1, 1);
    assert_eq!((first.len(), old.iter().position(is_closed)), (1, Some(1)));
    assert_eq!(machine.connect(1, usize::MAX).len(), 98);
    assert!(!is_closed(&old[0]) && !is_closed(&first[0]));
}

#[test]
fn writes_have_slowed_down_before_a_backup_is_refused_or_ended() {
    let machine = Machine::new();
    machine.uses(170, 0);
    let snapshot = machine.budget.reader();
    let slowest = (170..256).find(|mib| {
        machine.uses(*mib, 0);
        machine.budget.headroom() == Some(1)
    });
    machine.uses(slowest.unwrap() + 12, 0);
    assert!(!snapshot.is_ended());
    let _backup = machine.budget.take_for_job(8 << 20).unwrap();
    machine.budget.take_for_job(8 << 20).unwrap_err();
}

#[test]
fn readers_give_way_to_a_large_delete_only_if_it_does_not_fit_beside_them() {
    let machine = Machine::new();
    let reader = machine.budget.reader();
    for (used, mib, is_ended) in [(180, 30, false), (230, 1, false), (210, 30, true)] {
        machine.budget.0.used.store(used * MIB, std::sync::atomic::Ordering::Relaxed);
        machine.budget.make_room(mib << 20);
        assert_eq!(reader.is_ended(), is_ended, "{used} {mib}");
    }
}

#[test]
fn among_callers_that_hold_equally_little_those_with_a_session_keep_their_connections() {
    let machine = Machine::new();
    let mut all = Vec::from_iter((0..600).flat_map(|host| machine.connect(host, 1)));
    let renew = |it: &Connection| it.account().empty(Purpose::Streams, true);
    let _sessions = Vec::from_iter(all.iter().step_by(10).map(renew));
    let sessions = Vec::from_iter((0..60).rev().map(|at| all.remove(at * 10)));
    for _ in 0..600 {
        machine.uses(230, 0);
        all.retain(|it| !is_closed(it));
    }
    assert!(all.len() < 200 && !sessions.iter().any(is_closed), "{}", all.len());
}

#[test]
fn the_reader_that_has_stalled_longest_is_ended_first_and_only_if_that_can_help() {
    let machine = Machine::new();
    machine.uses(150, 0);
    let (busy, stalled) = (machine.budget.reader(), machine.budget.reader());
    machine.uses(190, 10);
    let young = machine.budget.reader();
    busy.note_progress();
    let ended = || [&stalled, &busy, &young].map(crate::Reader::is_ended);
    assert_eq!(ended(), [false; 3]);
    machine.uses(210, 11);
    machine.uses(210, 11);
    assert_eq!(ended(), [true, false, false]);
    machine.uses(240, 11);
    let late = machine.budget.reader();
    (0..5).for_each(|_| machine.uses(240, 60));
    assert_eq!((ended(), late.is_ended()), ([true; 3], false));
    machine.budget.end_readers(Duration::ZERO);
    assert!(late.is_ended());
}

#[test]
fn rafts_snapshot_outlasts_other_readers_until_its_reserve_is_touched() {
    let machine = Machine::new();
    machine.uses(150, 0);
    let (snapshot, backup) = (machine.budget.essential_reader(), machine.budget.reader());
    (0..5).for_each(|_| machine.uses(238, 60));
    assert!(backup.is_ended() && !snapshot.is_ended());
    machine.uses(241, 60);
    assert!(snapshot.is_ended());
}

#[tokio::test(start_paused = true)]
async fn writes_follow_the_headroom_and_small_ones_do_not_wait_for_large_ones() {
    for (headroom_mib, passing) in [(0, 4..5), (8, 7..9), (80, 21..22)] {
        let (brake, begun) = (Brake::default(), tokio::time::Instant::now());
        let headroom = || Some(wide(headroom_mib * MIB + 1));
        let large = futures::future::join_all((0..21).map(|_| brake.pass(MIB, headroom)));
        let small = async { (brake.pass(100, headroom).await, begun.elapsed()) };
        let (large, small) = tokio::join!(large, small);
        assert_eq!(small, (true, Duration::ZERO));
        let passed = large.into_iter().filter(|it| *it).count();
        assert!(passing.contains(&passed) && begun.elapsed().as_secs() < 4, "{passed}");
    }
}

#[tokio::test(start_paused = true)]
async fn no_write_passes_while_the_kernel_is_about_to_kill_the_process() {
    let (machine, brake) = (Machine::new(), Brake::default());
    for (mib, passes) in [(240, true), (245, false), (240, true)] {
        machine.uses(mib, 0);
        assert_eq!(brake.pass(100, || machine.budget.headroom()).await, passes);
    }
}

#[test]
fn the_state_is_copied_when_memory_is_lost_between_its_records_and_not_again_in_vain() {
    let (machine, mut fragments) = (Machine::new(), Fragments::default());
    for (used, state, is_due) in
        [(190, 150, false), (150, 20, false), (170, 40, true), (175, 40, false), (190, 40, true)]
    {
        machine.uses(used, 0);
        assert_eq!(fragments.are_many(&machine.budget, state << 20), is_due, "{used} {state}");
        if is_due {
            fragments.note_copy(&machine.budget, state << 20);
        }
    }
}
