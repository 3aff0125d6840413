//! Puts one new key after the other through one member, and remembers what was acknowledged.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use proto::etcdserverpb::kv_client::KvClient;
use proto::etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest};
use tokio::task::JoinHandle;
use tonic::transport::{Channel, Endpoint};

use super::Group;
use crate::processes::wait_for;

const VALUE: [u8; 256] = [7; 256];

/// A write that was acknowledged.
#[derive(Debug, Clone)]
pub struct Write {
    key: Bytes,
    pub ended: Instant,
}

/// Writes until it is finished.
pub struct Writer {
    written: Arc<Mutex<Vec<Write>>>,
    failed: Arc<AtomicUsize>,
    task: JoinHandle<()>,
}

impl Group {
    /// A client of etcd that talks to one member.
    pub fn keys(&mut self, member: u8) -> KvClient<Channel> {
        let address = format!("http://{}", self.member(member).addresses.etcd);
        let endpoint = Endpoint::from_shared(address).unwrap().timeout(Duration::from_secs(15));
        let _inside = self.runtime.enter();
        KvClient::new(endpoint.connect_lazy()).max_decoding_message_size(usize::MAX)
    }

    /// Every running member must have these keys, which begin with `k`.
    pub fn must_have<'a>(&mut self, written: impl Iterator<Item = &'a Bytes> + Clone) {
        let (key, range_end) = (Bytes::from("k"), Bytes::from("l"));
        let all = RangeRequest { key, range_end, keys_only: true, ..RangeRequest::default() };
        for member in self.running() {
            let (mut keys, mut answer) = (self.keys(member), None);
            wait_for("a member to catch up", || {
                answer = self.runtime.block_on(keys.range(all.clone())).ok();
                answer.is_some()
            });
            let found = answer.unwrap().into_inner().kvs;
            let found: BTreeSet<Bytes> = found.into_iter().map(|one| one.key).collect();
            let lost = written.clone().filter(|key| !found.contains(*key)).count();
            assert_eq!(lost, 0, "acknowledged writes that member {member} lacks");
        }
    }
}

impl Writer {
    /// Returns once writes succeed; what failed until then is not counted.
    pub fn start(group: &mut Group, through: u8) -> Self {
        let mut keys = group.keys(through);
        let (written, failed) = (Arc::new(Mutex::new(Vec::new())), Arc::new(AtomicUsize::new(0)));
        let (writes, failures) = (Arc::clone(&written), Arc::clone(&failed));
        let task = group.runtime.spawn(async move {
            for number in 0_u64..=u64::MAX {
                let (key, value) = (Bytes::from(format!("k{number}")), Bytes::from_static(&VALUE));
                let put = PutRequest { key: key.clone(), value, ..PutRequest::default() };
                if keys.put(put).await.is_ok() {
                    writes.lock().unwrap().push(Write { key, ended: Instant::now() });
                } else {
                    failures.fetch_add(1, Ordering::Relaxed);
                    // While its runtime shuts down, a put fails without ever waiting.
                    tokio::task::yield_now().await;
                }
            }
        });
        let writer = Self { written, failed, task };
        writer.wait_for_more(200);
        writer.failed.store(0, Ordering::Relaxed);
        writer
    }

    pub fn acknowledged(&self) -> usize {
        self.written.lock().unwrap().len()
    }

    pub fn failed(&self) -> usize {
        self.failed.load(Ordering::Relaxed)
    }

    pub fn wait_for_more(&self, writes: usize) {
        let enough = self.acknowledged() + writes;
        wait_for("further writes", || self.acknowledged() >= enough);
    }

    /// The writes so far, in order.
    pub fn writes(&self) -> Vec<Write> {
        self.written.lock().unwrap().clone()
    }

    /// Stops writing. Every member must have every acknowledged key; they are deleted then.
    pub fn finish(self, group: &mut Group) {
        self.task.abort();
        let (leader, _) = group.agreed();
        group.must_have(self.writes().iter().map(|write| &write.key));
        let (key, range_end) = (Bytes::from("k"), Bytes::from("l"));
        let mut keys = group.keys(leader);
        let delete = keys.delete_range(DeleteRangeRequest { key, range_end, prev_kv: false });
        group.runtime.block_on(delete).unwrap();
    }
}
