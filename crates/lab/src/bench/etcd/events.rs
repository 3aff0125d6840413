//! From a put at the leader to its event at watchers on a follower. Each watcher has a stream of
//! its own, and the next put is sent when all have heard the last.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use client::Endpoints;
use console::{Code, Failure};
use futures::future::{try_join, try_join_all};
use proto::etcdserverpb as pb;
use proto::etcdserverpb::watch_request::RequestUnion;
use tokio::time::{Instant, timeout};

use super::{At, Data, KeySpace, leader};
use crate::bench::closed_loop::{self, Client, Shape, Tally};
use crate::bench::connection::{ANSWER_WAIT, Answers, Connection, Method};
use crate::bench::report::Measured;

/// The clients of `shape` are the watchers. An operation is a put; the times are of each event.
pub(in crate::bench) async fn metered<T>(
    space: KeySpace<'_>,
    shape: Shape,
    addresses: &Endpoints,
    begin: impl FnOnce() -> T,
) -> Result<(Measured, T), Failure> {
    let data = Data::new(KeySpace { keys: 1, ..space });
    let connections = At::Follower.connect(addresses, shape.connections).await?;
    let shared = (0..shape.clients).zip(connections.into_iter().cycle());
    let watchers = in_time(try_join_all(shared.map(|(_, one)| watch(one, &data)))).await?;
    let connection = Connection::open(&leader(addresses).await?.0, addresses.credentials()).await?;
    let heard = Arc::new(Mutex::new(Tally::new()?));
    let writer = Writer { connection, data, watchers, heard: Arc::clone(&heard) };
    let tally = || heard.lock().unwrap_or_else(PoisonError::into_inner);
    let begin = || {
        tally().latencies.reset();
        begin()
    };
    let (puts, meter) = closed_loop::metered("puts", shape, vec![writer], begin).await?;
    let mut tally = tally();
    (tally.operations, tally.errors) = (puts.operations, puts.errors);
    let events = tally.measured("events", shape, Duration::from_secs_f64(puts.seconds));
    Ok((Measured { requests: puts.requests, ..events }, meter))
}

async fn watch(mut connection: Connection, data: &Data) -> Result<Answers, Failure> {
    let create = pb::WatchCreateRequest { key: data.key(0), ..Default::default() };
    let request = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let mut answers = connection.watch(&request).await?;
    let first: pb::WatchResponse = answers.next().await?;
    if first.canceled {
        return Err(Failure::failed(format!("a watch was refused: {}", first.cancel_reason)));
    }
    Ok(answers)
}

async fn in_time<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let late = |_| Failure::new(Code::Unavailable, "a watcher heard nothing in time");
    timeout(ANSWER_WAIT, work).await.map_err(late)?
}

struct Writer {
    connection: Connection,
    data: Data,
    watchers: Vec<Answers>,
    heard: Arc<Mutex<Tally>>,
}

impl Client for Writer {
    async fn request(&mut self, count: u64) -> Result<(), Failure> {
        let (key, value) = (self.data.key(0), self.data.value(usize::try_from(count).unwrap_or(0)));
        let put = pb::PutRequest { key, value, ..Default::default() };
        let events = try_join_all(self.watchers.iter_mut().map(|one| hear(one, &put.value)));
        let sent = Instant::now();
        let answer = self.connection.call::<pb::PutResponse>(Method::Put, &put);
        let (_, arrivals) = try_join(answer, in_time(events)).await?;
        let mut heard = self.heard.lock().unwrap_or_else(PoisonError::into_inner);
        for arrival in arrivals {
            let us = u64::try_from((arrival - sent).as_micros()).unwrap_or(u64::MAX);
            heard.latencies.saturating_record(us.max(1));
        }
        Ok(())
    }
}

/// When the event with this value arrived.
async fn hear(answers: &mut Answers, value: &[u8]) -> Result<Instant, Failure> {
    loop {
        let answer: pb::WatchResponse = answers.next().await?;
        if answer.events.iter().flat_map(|event| &event.kv).any(|kv| kv.value == value) {
            return Ok(Instant::now());
        }
    }
}
