//! What simulations share to run their seeds: all cores, numbers from variables, and a line for
//! whoever looks.

use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

/// Runs seeds 1 to `seeds`; each run is on one thread from start to end.
pub fn on_all_cores(seeds: u64, run: impl Fn(u64) + Sync) {
    let next = AtomicU64::new(1);
    let cores = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| {
        for _ in 0..cores {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed > seeds {
                        return;
                    }
                    run(seed);
                }
            });
        }
    });
}

/// The number in a variable of the environment, if it is set.
pub fn number(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable} is a number, not {text:?}")))
}

pub fn say(line: &str) {
    println!("{line}");
}
