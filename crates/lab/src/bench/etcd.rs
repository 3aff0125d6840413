//! Loads in etcd's protocol. The same code drives etcd and Quorate.

pub(super) mod cluster;
pub(super) mod events;
pub(super) mod leases;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::Endpoints;
use console::{Code, Failure};
use futures::future::{join_all, try_join_all};
use proto::etcdserverpb as pb;
use serde::Serialize;
use tokio::time::{Instant, timeout};

use super::closed_loop::{self, Client, Shape};
use super::connection::{Connection, Method};
use super::report::Measured;
use crate::group::wait;

const STATUS_WAIT: Duration = Duration::from_secs(2);
const ELECTION_WAIT: Duration = Duration::from_secs(5);
/// Values are cut from this many random bytes: more than a compressor looks back.
const NOISE_BYTES: usize = 4 << 20;
/// Steps from one value to the next within them; a prime, so that all places are used.
const NOISE_STEP: usize = 65_537;
/// So many clients at least write what is to be read.
const FILLERS: usize = 64;

/// What one request does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Put,
    /// A linearizable read of one key.
    Get,
}

impl Access {
    pub(super) fn kind(self) -> &'static str {
        match self {
            Self::Put => "puts",
            Self::Get => "gets",
        }
    }
}

/// Whom the clients ask.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum At {
    Leader,
    Follower,
    All,
}

impl At {
    /// An address for each connection: so many, or a few more so that all members get the same.
    fn spread<'a>(self, all: &'a [String], leader: &str, connections: usize) -> Vec<&'a String> {
        let asked: Vec<_> = match self {
            Self::Leader => all.iter().filter(|one| *one == leader).take(1).collect(),
            Self::Follower => all.iter().filter(|one| *one != leader).take(1).collect(),
            Self::All => all.iter().collect(),
        };
        asked.repeat(connections.div_ceil(asked.len().max(1)))
    }

    pub(super) async fn connect(
        self,
        addresses: &Endpoints,
        connections: usize,
    ) -> Result<Vec<Connection>, Failure> {
        let (leader, _) = leader(addresses).await?;
        let asked = self.spread(addresses.addresses(), &leader, connections);
        try_join_all(asked.iter().map(|one| Connection::open(one, addresses.credentials()))).await
    }
}

/// The keys of a load.
#[derive(Debug, Clone, Copy)]
pub(super) struct KeySpace<'a> {
    /// No other run has it.
    pub(super) prefix: &'a str,
    pub(super) keys: u32,
    pub(super) value_bytes: u32,
}

/// The member that leads, with what it says of itself.
pub(super) async fn leader(addresses: &Endpoints) -> Result<(String, pb::StatusResponse), Failure> {
    let ask = async |address: &String| {
        let mut connection = Connection::open(address, addresses.credentials()).await?;
        connection.call::<pb::StatusResponse>(Method::Status, &pb::StatusRequest {}).await
    };
    let answers =
        join_all(addresses.addresses().iter().map(|one| timeout(STATUS_WAIT, ask(one)))).await;
    let mut reasons = Vec::new();
    for (address, answer) in addresses.addresses().iter().zip(answers) {
        match answer {
            Ok(Ok(status)) if status.header.is_some_and(|me| me.member_id == status.leader) => {
                return Ok((address.clone(), status));
            }
            Ok(Ok(_)) => reasons.push(format!("{address} does not lead (name all members)")),
            Ok(Err(failure)) => reasons.extend(failure.reason().map(str::to_owned)),
            Err(_) => reasons.push(format!("{address} does not answer")),
        }
    }
    Err(Failure::new(Code::Unavailable, format!("no leader found: {}", reasons.join("; "))))
}

/// Measures one load; its keys stay until [`delete_keys`].
pub(super) async fn run(
    access: Access,
    space: KeySpace<'_>,
    shape: Shape,
    addresses: &Endpoints,
) -> Result<Measured, Failure> {
    let clients = prepare(access, space, shape, addresses).await?;
    closed_loop::run(access.kind(), Shape { batch: 1, ..shape }, clients.into_iter()).await
}

/// The clients of a load, connected to the leader. What they are to read is written first.
pub(super) async fn prepare(
    access: Access,
    space: KeySpace<'_>,
    shape: Shape,
    addresses: &Endpoints,
) -> Result<Vec<impl Client + use<>>, Failure> {
    clients_on(&At::Leader.connect(addresses, shape.connections).await?, access, space, shape).await
}

/// The same over these connections.
pub(super) async fn clients_on(
    connections: &[Connection],
    access: Access,
    space: KeySpace<'_>,
    shape: Shape,
) -> Result<Vec<impl Client + use<>>, Failure> {
    let data = Arc::new(Data::new(space));
    let step = usize::try_from(shape.clients).unwrap_or(1);
    let clients = |access, step| {
        let data = &data;
        (0..step).zip(connections.iter().cloned().cycle()).map(move |(next, connection)| {
            KeyClient { access, connection, data: Arc::clone(data), next, step }
        })
    };
    if access == Access::Get {
        try_join_all(clients(Access::Put, step.max(FILLERS)).map(KeyClient::fill)).await?;
    }
    Ok(clients(access, step).collect())
}

/// Deletes the keys of a run. The leader that it talked to may be gone, so another is waited for.
pub(super) async fn delete_keys(space: KeySpace<'_>, addresses: &Endpoints) -> Result<(), Failure> {
    // `0` follows `/`, so the range ends right behind the prefix.
    let [key, range_end] = ['/', '0'].map(|end| format!("{}{end}", space.prefix).into());
    let request = pb::DeleteRangeRequest { key, range_end, prev_kv: false };
    let delete = async || {
        let mut connection =
            Connection::open(&leader(addresses).await?.0, addresses.credentials()).await?;
        connection.call::<pb::DeleteRangeResponse>(Method::DeleteRange, &request).await
    };
    let until = Instant::now() + ELECTION_WAIT;
    // Puts of a run that was cut short may still be on their way.
    while !delete().await.is_ok_and(|answer| answer.deleted == 0) {
        wait(until, &format!("the deletion of the keys under {}/", space.prefix)).await?;
    }
    Ok(())
}

/// Keys and values, made before the clock runs.
struct Data {
    keys: Vec<Bytes>,
    noise: Bytes,
    value_bytes: usize,
}

impl Data {
    fn new(space: KeySpace<'_>) -> Self {
        let prefix = space.prefix;
        let value_bytes = usize::try_from(space.value_bytes).unwrap_or(0);
        let mut noise = vec![0; NOISE_BYTES + value_bytes];
        blake3::Hasher::new().update(prefix.as_bytes()).finalize_xof().fill(&mut noise);
        let keys = (0..space.keys).map(|number| format!("{prefix}/{number}").into()).collect();
        Self { keys, noise: noise.into(), value_bytes }
    }

    fn key(&self, number: usize) -> Bytes {
        self.keys.get(number % self.keys.len().max(1)).cloned().unwrap_or_default()
    }

    fn value(&self, number: usize) -> Bytes {
        let at = number.wrapping_mul(NOISE_STEP) % NOISE_BYTES;
        self.noise.slice(at..at + self.value_bytes)
    }
}

/// Goes through every `step`th key: all clients together use all keys evenly.
struct KeyClient {
    access: Access,
    connection: Connection,
    data: Arc<Data>,
    next: usize,
    step: usize,
}

impl KeyClient {
    /// Makes a request for each of its keys.
    async fn fill(mut self) -> Result<(), Failure> {
        while self.next < self.data.keys.len() {
            self.request(0).await?;
        }
        Ok(())
    }
}

impl Client for KeyClient {
    async fn request(&mut self, _count: u64) -> Result<(), Failure> {
        let (key, value) = (self.data.key(self.next), self.data.value(self.next));
        self.next = self.next.wrapping_add(self.step);
        match self.access {
            Access::Put => {
                let put = pb::PutRequest { key, value, ..Default::default() };
                self.connection.call::<pb::PutResponse>(Method::Put, &put).await.map(drop)
            }
            Access::Get => {
                let get = pb::RangeRequest { key, ..Default::default() };
                let found: pb::RangeResponse = self.connection.call(Method::Range, &get).await?;
                match found.kvs.as_slice() {
                    [one] if one.value.len() == value.len() => Ok(()),
                    _ => Err(Failure::new(Code::Integrity, "a key that was put is not there")),
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_go_to_those_who_are_asked_in_equal_shares() {
        let all = ["a", "b", "c"].map(String::from);
        assert_eq!(At::Leader.spread(&all, "b", 2), ["b", "b"]);
        assert_eq!(At::Follower.spread(&all, "a", 2), ["b", "b"]);
        assert_eq!(At::All.spread(&all, "a", 4), ["a", "b", "c", "a", "b", "c"]);
    }
}
