//! One target under libFuzzer, for so much processor time. libFuzzer takes the arguments, so
//! `cargo xtask fuzz` says the rest in the environment. Without it, tries standard input once.
#![cfg_attr(feature = "libfuzzer", no_main)]

use std::path::PathBuf;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use std::{env, fs, process, thread};

use fuzz::{TARGETS, Target};
use rustix::process::{Signal, getpid, kill_process};
use rustix::time::{ClockId, clock_gettime};

/// Processor time for one input. The limits of libFuzzer go by the wall clock, and would take a
/// busy or suspended machine for a hang.
const HANG_S: i64 = 10;
/// An input that waits for ever takes no processor time. A suspended process does not look.
const HANG_LOOKS: u32 = 600;

static RUNS: AtomicU64 = AtomicU64::new(0);
static SCRATCH: LazyLock<PathBuf> = LazyLock::new(|| setting("SCRATCH").into());
static TARGET: LazyLock<&Target> =
    LazyLock::new(|| TARGETS.iter().find(|target| target.name == setting("TARGET")).unwrap());

#[cfg(feature = "libfuzzer")]
libfuzzer_sys::fuzz_target!(init: start(), |input: &[u8]| run(input));

#[cfg(feature = "libfuzzer")]
libfuzzer_sys::fuzz_mutator!(|room: &mut [u8], length: usize, max: usize, dice: u32| {
    fuzz::widen(&mut room[..max], length, dice)
        .unwrap_or_else(|| libfuzzer_sys::fuzzer_mutate(room, length, max))
});

#[cfg(not(feature = "libfuzzer"))]
fn main() {
    let mut input = Vec::new();
    std::io::copy(&mut std::io::stdin(), &mut input).unwrap();
    start();
    run(&input);
}

fn setting(name: &str) -> String {
    env::var(format!("QUORATE_FUZZ_{name}")).unwrap_or_else(|_| panic!("no QUORATE_FUZZ_{name}"))
}

fn start() {
    // It must be our own, because it is emptied after every input.
    fs::create_dir(&*SCRATCH).unwrap();
    let corpus = PathBuf::from(setting("CORPUS"));
    let found = TARGET.found().into_iter().map(|path| fs::read(path).unwrap());
    for (number, seed) in (TARGET.seeds)().into_iter().chain(found).enumerate() {
        fs::write(corpus.join(format!("seed-{number}")), seed).unwrap();
    }
    let budget_s = setting("SECONDS").parse().unwrap();
    thread::spawn(move || watch(budget_s));
}

fn run(input: &[u8]) {
    TARGET.run(input, &SCRATCH);
    RUNS.fetch_add(1, Ordering::Relaxed);
}

/// Prints the processor seconds whenever they rise: after a finding nothing more can be said.
fn watch(budget_s: i64) {
    let (mut runs, mut since_s, mut looks, mut printed_s) = (0, 0, 0, 0);
    loop {
        thread::park_timeout(Duration::from_secs(1));
        let used_s = clock_gettime(ClockId::ProcessCPUTime).tv_sec;
        if std::mem::replace(&mut printed_s, used_s) != used_s {
            println!("{used_s}");
        }
        let now = RUNS.load(Ordering::Relaxed);
        if now != runs {
            (runs, since_s, looks) = (now, used_s, 0);
        }
        looks += 1;
        if used_s - since_s > HANG_S || looks > HANG_LOOKS {
            eprintln!("this input hangs");
            // libFuzzer catches the signal and saves the input.
            process::abort();
        }
        if used_s >= budget_s {
            // libFuzzer then ends in order, after the present input.
            kill_process(getpid(), Signal::USR1).unwrap();
        }
    }
}
