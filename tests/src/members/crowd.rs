//! Many clients that put new keys without rest. Each has the addresses of the first three members,
//! and goes to the next one when a put fails.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use proto::etcdserverpb::PutRequest;
use tokio::task::JoinSet;

use super::{Group, MEMBERS};
use crate::processes::wait_for;

struct Tally {
    keys: Vec<Bytes>,
    /// When each client was answered last.
    answered: Vec<Instant>,
    longest_gap: Duration,
}

/// Writes until it is dropped.
pub struct Crowd {
    tally: Arc<Mutex<Tally>>,
    _clients: JoinSet<()>,
}

impl Crowd {
    /// Returns once every client writes.
    pub fn start(group: &mut Group, count: usize) -> Self {
        let members = MEMBERS.map(|member| group.keys(member));
        let (answered, longest_gap) = (vec![Instant::now(); count], Duration::ZERO);
        let tally = Arc::new(Mutex::new(Tally { keys: Vec::new(), answered, longest_gap }));
        let mut clients = JoinSet::new();
        for client in 0..count {
            let (mut members, tally) = (members.clone(), Arc::clone(&tally));
            members.rotate_left(client % MEMBERS.len());
            let write = async move {
                for number in 0_u64..=u64::MAX {
                    let key = Bytes::from(format!("k{client}/{number}"));
                    let put =
                        PutRequest { key: key.clone(), value: key.clone(), ..Default::default() };
                    if members[0].put(put).await.is_err() {
                        members.rotate_left(1);
                        continue;
                    }
                    let mut tally = tally.lock().unwrap();
                    let before = std::mem::replace(&mut tally.answered[client], Instant::now());
                    tally.longest_gap = tally.longest_gap.max(before.elapsed());
                    tally.keys.push(key);
                }
            };
            clients.spawn_on(write, group.runtime.handle());
        }
        let crowd = Self { tally, _clients: clients };
        crowd.take_longest_gap();
        crowd
    }

    /// Waits until every client is answered again. Returns the longest time that any of them went
    /// without an acknowledgement since this was last asked.
    pub fn take_longest_gap(&self) -> Duration {
        let asked = Instant::now();
        wait_for("every client to write", || {
            self.tally.lock().unwrap().answered.iter().all(|answered| *answered > asked)
        });
        std::mem::take(&mut self.tally.lock().unwrap().longest_gap)
    }

    /// The keys so far.
    pub fn acknowledged(&self) -> Vec<Bytes> {
        self.tally.lock().unwrap().keys.clone()
    }
}
