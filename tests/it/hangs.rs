//! Goal: writers get past a leader that hangs, and it does nothing on its own when it goes on.
//! Method: real processes, the leader stopped with SIGSTOP. The simulation judges how soon.

use std::time::Duration;

use client::proto as v1;
use client::{Endpoints, Operator, Options};
use rustix::process::{Pid, Signal, kill_process};
use tests::processes::{Dev, json};
use tokio::time::timeout;

/// The process of a member: a child of `dev` with this number among its arguments.
fn process_of(dev: &Dev, member: u64) -> Pid {
    let (parent, member) = (format!("PPid:\t{}\n", dev.process.id()), member.to_string());
    let is_it = |pid: &i32| {
        let of = |file: &str| std::fs::read_to_string(format!("/proc/{pid}/{file}"));
        let arguments = of("cmdline").unwrap_or_default();
        let arguments: Vec<&str> = arguments.split('\0').collect();
        of("status").is_ok_and(|status| status.contains(&parent))
            && arguments.windows(2).any(|pair| pair == ["--member", &member])
    };
    let all = std::fs::read_dir("/proc").unwrap();
    let mut pids = all.filter_map(|entry| entry.unwrap().file_name().to_str()?.parse().ok());
    Pid::from_raw(pids.find(is_it).expect("it runs")).unwrap()
}

fn ttl(ttl_ms: u64) -> v1::SetSettingsRequest {
    let values = [(String::from("ttl_ms"), ttl_ms.to_string())].into();
    v1::SetSettingsRequest { write: None, values }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_hung_costs_writers_an_election_and_acknowledges_nothing() {
    let dev = Dev::start(&["--workers", "1"]);
    let status = json(&dev.ask(&["status", "-o", "json"]));
    let leader = status["leader"].as_u64().unwrap();
    let address = status["leader_address"].as_str().unwrap();
    let endpoints: Endpoints = dev.coordinators().parse().unwrap();
    let operator = Operator::connect(&endpoints, Options::default());
    operator.set_settings(ttl(20_000)).await.unwrap();

    let process = process_of(&dev, leader);
    kill_process(process, Signal::STOP).unwrap();
    operator.set_settings(ttl(21_000)).await.unwrap();

    // This waits for the old leader, which reads it as the first thing when it goes on.
    let pinned = operator.pinned(address).unwrap();
    let mut late = tokio::spawn(async move { pinned.set_settings(ttl(22_000)).await });
    assert!(timeout(Duration::from_millis(300), &mut late).await.is_err(), "it hangs");
    kill_process(process, Signal::CONT).unwrap();
    let late = late.await.unwrap();
    assert!(late.is_err(), "acknowledged by a leader that has a successor: {late:?}");
    let settings = operator.get_settings(v1::GetSettingsRequest::default()).await.unwrap();
    let kept = settings.settings.iter().find(|setting| setting.name == "ttl_ms").unwrap();
    assert_eq!(kept.value, "21000");
}

/// Whoever reads who leads, and reads it again while still holding it, waits behind the writer that
/// waits for it: the member would stand still for ever.
#[test]
fn questions_during_a_change_of_leader_do_not_lock_a_member_up() {
    let (done, ended) = std::sync::mpsc::sync_channel(1);
    let hand_over = async move {
        let group = tests::harness::Group::start(3).await;
        let over = client::CancellationToken::new();
        for at in group.running() {
            let (raft, over) = (group.raft(at).clone(), over.clone());
            std::thread::spawn(move || {
                while !over.is_cancelled() {
                    std::hint::black_box(coordinator::readiness(&raft, Duration::MAX));
                }
            });
        }
        for _ in 0..10 {
            // Another may lead by now, which is a change as well.
            let _changed = group.raft(group.leader().await).transfer_leader(None).await;
        }
        over.cancel();
        done.send(()).unwrap();
    };
    // A runtime that is locked up has no timers either.
    std::thread::spawn(|| tokio::runtime::Runtime::new().unwrap().block_on(hand_over));
    ended.recv_timeout(Duration::from_secs(60)).unwrap();
}
