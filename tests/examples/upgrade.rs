//! Replaces the three members of a group one by one while somebody writes, and back where that is
//! still possible: `cargo run -p tests --example upgrade -- OLD_BINARY NEW_BINARY`. It fails when a
//! write fails or is lost, or when members differ.
#![expect(clippy::unwrap_used, clippy::print_stdout, reason = "a tool speaks on its terminal")]

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use client::proto as v1;
use client::{Endpoints, Operator, Options};
use tests::members::{Group, MEMBERS};
use tests::processes::{json, wait_for};

/// Writes after each member that was replaced, before the next one.
const BETWEEN: usize = 300;
/// With these a leader proposes commands by itself, which older members may not know.
const EVERY_PORT: &[&str] = &["--etcd-listen=127.0.0.1:0", "--milvus-listen=127.0.0.1:0"];

/// Announces one channel after the other until it is told to end; how long the longest took.
async fn write(endpoints: Endpoints, written: Arc<AtomicUsize>, end: Arc<AtomicBool>) -> Duration {
    let operator = Operator::connect(&endpoints, Options::default());
    let mut longest = Duration::ZERO;
    while !end.load(Ordering::Relaxed) {
        let channel = v1::ChannelSpec {
            name: format!("c-{}", written.load(Ordering::Relaxed)),
            ..Default::default()
        };
        let request = v1::WatchChannelsRequest { channels: vec![channel], ..Default::default() };
        let begin = Instant::now();
        operator.watch_channels(request).await.unwrap();
        longest = longest.max(begin.elapsed());
        written.fetch_add(1, Ordering::Relaxed);
    }
    longest
}

/// Starts a member anew with this binary, and waits until all are ready and none differs.
fn replace(group: &mut Group, number: u8, binary: &Path, flags: &[&str]) {
    let member = group.member(number);
    member.stop();
    member.binary = Some(binary.to_owned());
    member.flags = flags.iter().map(ToString::to_string).collect();
    member.start();
    group.agreed();
    wait_for("equal witnesses", || group.ask(&["member", "witness"]).status.success());
}

fn main() {
    let arguments: Vec<PathBuf> = std::env::args_os().skip(1).map(PathBuf::from).collect();
    let [old, new] = &arguments[..] else { panic!("give OLD_BINARY and NEW_BINARY") };
    let mut group = Group::found(None, |member| {
        (member.binary, member.flags) = (Some(old.clone()), Vec::new());
    });
    let endpoints = group.coordinators().parse::<Endpoints>().unwrap();
    let (written, end) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicBool::new(false)));
    let writer = group.runtime.spawn(write(endpoints, Arc::clone(&written), Arc::clone(&end)));
    let long_name = format!("rg create {}", "g".repeat(200));
    for (from, to) in [(old, new), (new, old), (old, new)] {
        for number in MEMBERS {
            if to == old {
                // The old program knows no journal: the log goes back to where it was first.
                replace(&mut group, number, from, &["--raft-backend=sled"]);
            }
            replace(&mut group, number, to, if to == new { EVERY_PORT } else { &[] });
            // In a mixed group, once with a leader of each version.
            for leader in [number, number % 3 + 1] {
                if group.agreed().0 != leader {
                    group.must(&format!("member transfer-leader --to {leader}"));
                }
                assert!(!group.run(&long_name).status.success(), "it needs the newest level");
                let enough = written.load(Ordering::Relaxed) + BETWEEN;
                wait_for("further writes", || written.load(Ordering::Relaxed) >= enough);
                assert!(MEMBERS.iter().all(|it| group.member(*it).ended().is_none()), "one exited");
            }
            println!("member {number}: {} -> {}", from.display(), to.display());
        }
    }
    let raise = ["member", "raise-level", &state::level::KNOWN.to_string()];
    assert!(group.ask(&raise).status.success(), "the level is raised");
    group.must(&long_name);
    end.store(true, Ordering::Relaxed);
    let longest = group.runtime.block_on(writer).unwrap();
    let written = written.load(Ordering::Relaxed);
    let listed = json(&group.ask(&["channel", "list"]));
    assert_eq!(listed.as_array().unwrap().len(), written, "every acknowledged write is there");
    println!("{written} writes, none failed or lost; the longest took {longest:?}");
}
