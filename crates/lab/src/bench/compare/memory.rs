//! What a member keeps in memory, without keys and with many that look like Milvus' segments.

use std::time::Duration;

use console::{Code, Failure};
use futures::future::try_join_all;
use proto::etcdserverpb as pb;
use proto::etcdserverpb::request_op::Request;
use serde::Serialize;

use super::store::Store;
use crate::bench::connection::{Connection, Method};
use crate::bench::etcd::At;
use crate::bench::usage;

/// Key and value together.
const RECORD_BYTES: usize = 350;
/// The most that etcd takes in one transaction.
const PUTS: u32 = 128;
const WRITERS: usize = 4;
/// By then a store has begun what it does when writes stop.
const PAUSE: Duration = Duration::from_secs(3);

/// Of the median member.
#[derive(Debug, Serialize)]
pub(super) struct Memory {
    pub(super) keys: u32,
    pub(super) resident_bytes: u64,
    pub(super) peak_bytes: u64,
}

/// Writes so many keys to a store without any, and lets it come to rest.
pub(super) async fn with_keys(keys: u32, store: &Store) -> Result<Memory, Failure> {
    if keys > 0 {
        let addresses = store.addresses()?;
        let writers = (0..).zip(At::Leader.connect(&addresses, WRITERS).await?);
        try_join_all(writers.map(|(first, connection)| write(connection, first, keys))).await?;
        for connection in At::All.connect(&addresses, 1).await? {
            catch_up(connection, keys - 1).await?;
        }
    }
    tokio::time::sleep(PAUSE).await;
    store.rest().await;
    let median = |read: fn(u32) -> Option<u64>| {
        let mut each: Vec<u64> = store.pids().into_iter().filter_map(read).collect();
        each.sort_unstable();
        let unknown = "/proc does not tell the members' memory: choose other --rows";
        each.get(each.len() / 2).copied().ok_or_else(|| Failure::failed(unknown))
    };
    let resident_bytes = median(usage::memory_bytes)?;
    Ok(Memory { keys, resident_bytes, peak_bytes: median(usage::peak_memory_bytes)? })
}

async fn write(mut connection: Connection, first: u32, keys: u32) -> Result<(), Failure> {
    for batch in (first..keys.div_ceil(PUTS)).step_by(WRITERS) {
        let numbers = batch * PUTS..keys.min((batch + 1) * PUTS);
        let step = |number| pb::RequestOp { request: Some(Request::RequestPut(record(number, 0))) };
        let request = pb::TxnRequest { success: numbers.map(step).collect(), ..Default::default() };
        connection.call::<pb::TxnResponse>(Method::Txn, &request).await?;
    }
    Ok(())
}

/// A member answers a linearizable read once it has applied everything before it.
async fn catch_up(mut connection: Connection, last: u32) -> Result<(), Failure> {
    let request = pb::RangeRequest { key: record(last, 0).key, ..Default::default() };
    match connection.call::<pb::RangeResponse>(Method::Range, &request).await?.count {
        1 => Ok(()),
        _ => Err(Failure::new(Code::Integrity, "the last key that was put is not there")),
    }
}

/// No two values have anything in common that could be stored once.
pub(super) fn record(number: u32, version: u32) -> pb::PutRequest {
    let key = format!("by-dev/meta/segment/{number:010}");
    let mut value = vec![0; RECORD_BYTES - key.len()];
    blake3::Hasher::new()
        .update(key.as_bytes())
        .update(&version.to_le_bytes())
        .finalize_xof()
        .fill(&mut value);
    pb::PutRequest { key: key.into(), value: value.into(), ..Default::default() }
}
