//! Goal: a pause of the balance ends when it was meant to, however often the leader changes.

use client::proto as v1;
use tests::harness::{Group, wait_for};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pause_ends_in_time_whoever_leads() {
    let group = Group::start(3).await;
    let pause = v1::SetBalanceRequest {
        reason: String::from("a moment"),
        duration_ms: 4_000,
        ..Default::default()
    };
    group.operator().set_balance(pause).await.unwrap();
    let status = || async {
        group.operator().get_balance_status(v1::GetBalanceStatusRequest::default()).await.ok()
    };
    let until_ms = status().await.unwrap().until_ms;
    for _ in 0..3 {
        group.next_leader().await;
    }
    assert!(!status().await.unwrap().active, "three leaders later it holds");
    wait_for("it ends by itself", || async { status().await?.active.then_some(()) }).await;
    let all = group.operator().list_events(v1::ListEventsRequest::default()).await.unwrap();
    let resumed = |record: &&v1::EventRecord| {
        record.events.iter().any(|event| event.text == "CheckerResumed balance expired")
    };
    let late_ms = all.records.iter().find(resumed).unwrap().at_ms - until_ms;
    assert!(late_ms <= 1_000, "{late_ms} ms late");
    group.check().await;
    group.end().await;
}
