//! Goal: watchers that do not read cost a busy group nothing, and catch up afterwards.

use client::WatchItem;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tests::harness::{Group, PATIENCE};
use tokio::time::timeout;

/// 20 watchers do not read while 2,000 commands change 10,000 channels.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watchers_that_fall_behind_end_where_the_leader_is() {
    let group = Group::start(3).await;
    let options = || client::WatchOptions { from_revision: Some(0), ..Default::default() };
    let mut watches: Vec<_> = (0..20).map(|_| group.operator().watch_events(options())).collect();
    for watch in &mut watches {
        timeout(PATIENCE, watch.next()).await.unwrap().unwrap();
    }
    let announce = |at: usize| {
        let group = &group;
        async move {
            let names: Vec<String> = (0..5).map(|n| format!("c{at:04}-{n}")).collect();
            group.watch(&names.iter().map(String::as_str).collect::<Vec<_>>()).await
        }
    };
    let mut last = 0;
    for round in 0..20 {
        let mut writes: FuturesUnordered<_> =
            (0..100).map(|at| announce(round * 100 + at)).collect();
        while let Some(revision) = writes.next().await {
            last = last.max(revision);
        }
    }
    for watch in &mut watches {
        let (mut seen, mut resyncs) = (0, 0);
        while seen < last {
            match timeout(PATIENCE, watch.next()).await.unwrap().unwrap() {
                Some(WatchItem::Record(record)) => seen = record.revision,
                Some(_) => resyncs += 1,
                None => panic!("a watch never ends for its position"),
            }
        }
        assert!(resyncs <= 1, "{resyncs} times from the start");
    }
    group.check().await;
    group.end().await;
}
