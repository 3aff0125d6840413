//! Goal: locks and elections go to one caller at a time, in order, and never to one that is gone.
//! Method: callers that wait, give up and lose their lease, through the JSON gateway.

use serde_json::json;
use tests::processes::wait_for;

use crate::etcd_http::{Http, Sent, alone};

fn wait_for_queue(http: &Http, length: i64) {
    let all = json!({"key": "bA==", "range_end": "bQ=="});
    wait_for("the queue", || http.must("kv/range", &all)["count"] == length.to_string().as_str());
}

/// Leases are numbered by their place.
fn queue_up(http: &Http, route: &str, lease: i64) -> Sent {
    http.must("lease/grant", json!({"ID": lease, "TTL": 600}));
    let sent = http.open(route, json!({"name": "bA==", "lease": lease, "value": "AAAA"}));
    wait_for_queue(http, lease);
    sent
}

#[test]
fn a_lock_passes_over_waiters_that_are_gone() {
    let (_group, http) = alone();
    let [mut first, impatient, mut expired, mut last] =
        [1, 2, 3, 4].map(|lease| queue_up(&http, "lock/lock", lease));
    assert_eq!(first.message()["key"], "bC8x");
    assert_eq!(http.must("lock/lock", json!({"name": "bA==", "lease": 1}))["key"], "bC8x");
    drop(impatient);
    http.must("lease/revoke", json!({"ID": 3}));
    assert_eq!(expired.message()["message"], "mutex: session is expired");
    wait_for_queue(&http, 2);
    let released = http.must("lock/unlock", json!({"key": "bC8x"}));
    assert_eq!(last.message(), json!({"header": released["header"], "key": "bC80"}));
    http.refused("lock/lock", json!({"lease": 3}), 500, "requested lease not found");
}

#[test]
fn an_observer_hears_every_value_of_every_leader() {
    let (_group, http) = alone();
    let name = json!({"name": "bA=="});
    http.refused("election/leader", &name, 500, "election: no leader");
    let mut observer = http.open("election/observe", &name);
    let [mut first, mut second] = [1, 2].map(|lease| queue_up(&http, "election/campaign", lease));
    let leader = first.message()["leader"].take();
    assert_eq!(leader, json!({"name": "bA==", "key": "bC8x", "rev": "2", "lease": "1"}));
    assert_eq!(observer.message()["result"]["kv"], http.must("election/leader", &name)["kv"]);
    http.must("election/proclaim", json!({"leader": leader, "value": "BBBB"}));
    http.must("election/campaign", json!({"name": "bA==", "lease": 1, "value": "CCCC"}));
    let resigned = http.must("election/resign", json!({"leader": leader}));
    assert_eq!(second.message()["header"], resigned["header"]);
    for value in ["BBBB", "CCCC", "AAAA"] {
        assert_eq!(observer.message()["result"]["kv"]["value"], value);
    }
    http.refused("election/proclaim", json!({"leader": leader}), 500, "election: not leader");
}
