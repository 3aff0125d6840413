//! The calls with which a Milvus starts and stores a segment, as 2.3.5 and 2.6.20 make them. The
//! real 2.3.5 meets the same states in tests/milvus/test_guards.py.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use proto::etcdserverpb as pb;
use proto::etcdserverpb::compare::{CompareTarget, TargetUnion};
use proto::etcdserverpb::kv_client::KvClient;
use proto::etcdserverpb::lease_client::LeaseClient;
use proto::etcdserverpb::request_op::Request;
use tokio::sync::Mutex;
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;
use tonic::transport::Channel;

pub const BOOKS: &[u8] = b"\x12\x07\x0a\x05books";
pub const FLUSHED: &[u8] = b"\x28\x09\x30\x04";
const READ_EVERY: Duration = Duration::from_secs(5);
const CLOCK_AHEAD: Duration = Duration::from_secs(3);

/// One process of a Milvus.
pub struct Process {
    channel: Channel,
    root_path: String,
    /// Locked during a read: Milvus looks at it only after the answers that were on their way.
    is_paused: Arc<Mutex<bool>>,
    _reader: Option<AbortOnDropHandle<()>>,
    id: i64,
    lease: i64,
}

impl Process {
    /// One that has missed its first read of the settings, and so never reads them.
    pub async fn early(address: &str, root_path: &str) -> Self {
        let (channel, root_path) = (connect(address).await, root_path.to_owned());
        Self { channel, root_path, is_paused: Arc::default(), _reader: None, id: 0, lease: 0 }
    }

    pub async fn launch(address: &str, root_path: &str) -> Self {
        let process = Self::early(address, root_path).await;
        let (mut kv, is_paused) =
            (KvClient::new(connect(address).await), process.is_paused.clone());
        let (key, range_end) = (format!("{root_path}/config"), format!("{root_path}/confih"));
        let asked =
            pb::RangeRequest { key: key.into(), range_end: range_end.into(), ..Default::default() };
        let mut read = async move || {
            let mut is_paused = is_paused.lock().await;
            let Ok(found) = kv.range(asked.clone()).await else { return };
            let is_off = |it: &proto::mvccpb::KeyValue| {
                it.key.ends_with(b"enableGarbageCollection")
                    && matches!(&*it.value, b"false" | b"F")
            };
            *is_paused = found.get_ref().kvs.iter().any(is_off);
        };
        read().await;
        let reader = tokio::spawn(async move {
            let first = tokio::time::Instant::now() + READ_EVERY;
            let mut every = tokio::time::interval_at(first, READ_EVERY);
            loop {
                every.tick().await;
                read().await;
            }
        });
        Self { _reader: Some(AbortOnDropHandle::new(reader)), ..process }
    }

    /// The whole start of a standalone. Beside it is whether it collects garbage.
    pub async fn start(address: &str, root_path: &str) -> Result<(Self, bool), Status> {
        let mut process = Self::launch(address, root_path).await;
        process.take_id().await?;
        let collects = process.become_collector().await?;
        process.tick().await;
        process.put("root-coord/database/db-info/1", b"").await;
        Ok((process, collects))
    }

    pub async fn take_id(&mut self) -> Result<(), Status> {
        let key = self.key("session/id");
        self.put_if(&key, "1", TargetUnion::Version(0), 0).await?;
        loop {
            let asked = pb::RangeRequest { key: key.clone().into(), ..Default::default() };
            let value = self.kv().range(asked).await?.into_inner().kvs.remove(0).value;
            self.id = str::from_utf8(&value).unwrap().parse().unwrap();
            if self.put_if(&key, &(self.id + 1).to_string(), TargetUnion::Value(value), 0).await? {
                return Ok(());
            }
        }
    }

    /// Whether it then collects garbage. The session of a killed predecessor is ended first, which
    /// spares the test its expiry.
    pub async fn become_collector(&mut self) -> Result<bool, Status> {
        let (key, mut leases) =
            (self.key("session/datacoord"), LeaseClient::new(self.channel.clone()));
        let asked = pb::RangeRequest { key: key.clone().into(), ..Default::default() };
        for old in self.kv().range(asked).await?.into_inner().kvs {
            leases.lease_revoke(pb::LeaseRevokeRequest { id: old.lease }).await?;
        }
        self.lease =
            leases.lease_grant(pb::LeaseGrantRequest { ttl: 60, id: 0 }).await?.get_ref().id;
        let session = format!(r#"{{"ServerID":{},"Address":"127.0.0.1:1"}}"#, self.id);
        assert!(self.put_if(&key, &session, TargetUnion::Version(0), self.lease).await?);
        Ok(!*self.is_paused.lock().await)
    }

    /// As every 3 s while it runs.
    #[expect(clippy::disallowed_methods, reason = "this is Milvus' clock")]
    pub async fn tick(&self) {
        let ahead = (SystemTime::now() + CLOCK_AHEAD).duration_since(SystemTime::UNIX_EPOCH);
        let nanos = u64::try_from(ahead.unwrap().as_nanos()).unwrap();
        self.write(format!("{}/kv/gid/timestamp", self.root_path), &nanos.to_be_bytes()).await;
    }

    /// Of the collection `books`.
    pub async fn flush(&self, segment: u32) {
        self.put("root-coord/database/collection-info/1/7", BOOKS).await;
        self.put(&format!("datacoord-meta/s/7/8/{segment}"), FLUSHED).await;
        self.tick().await;
    }

    /// Below its meta root.
    pub async fn put(&self, path: &str, value: &[u8]) {
        self.write(self.key(path), value).await;
    }

    /// With SIGTERM.
    pub async fn stop(self) {
        let revoke = pb::LeaseRevokeRequest { id: self.lease };
        LeaseClient::new(self.channel).lease_revoke(revoke).await.unwrap();
    }

    async fn write(&self, key: String, value: &[u8]) {
        let (key, value) = (key.into(), value.to_vec().into());
        self.kv().put(pb::PutRequest { key, value, ..Default::default() }).await.unwrap();
    }

    async fn put_if(
        &self,
        key: &str,
        value: &str,
        is: TargetUnion,
        lease: i64,
    ) -> Result<bool, Status> {
        let (key, value) = (bytes::Bytes::from(key.to_owned()), value.to_owned().into());
        let target = if matches!(is, TargetUnion::Value(_)) {
            CompareTarget::Value
        } else {
            CompareTarget::Version
        };
        let compare = pb::Compare {
            key: key.clone(),
            target: target.into(),
            target_union: Some(is),
            ..Default::default()
        };
        let put = Request::RequestPut(pb::PutRequest { key, value, lease, ..Default::default() });
        let success = vec![pb::RequestOp { request: Some(put) }];
        let asked = pb::TxnRequest { compare: vec![compare], success, failure: Vec::new() };
        Ok(self.kv().txn(asked).await?.get_ref().succeeded)
    }

    fn key(&self, path: &str) -> String {
        format!("{}/meta/{path}", self.root_path)
    }

    fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel.clone())
    }
}

/// Once the member answers.
async fn connect(address: &str) -> Channel {
    let channel = Channel::from_shared(format!("http://{address}")).unwrap().connect_lazy();
    crate::harness::wait_for("the etcd port", || async {
        let asked = pb::RangeRequest { key: "any".into(), ..Default::default() };
        KvClient::new(channel.clone()).range(asked).await.ok()
    })
    .await;
    channel
}
