//! Closed loops: each client begins its next request when the last one is answered. What a request
//! is, and whom it goes to, is the business of the [`Client`].

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use console::Failure;
use hdrhistogram::Histogram;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::report::{Measured, histogram};

/// A client that fails so often in a row gives up.
const FAILURES_MAX: u32 = 5;

/// Makes one request after the other.
pub(super) trait Client: Send + 'static {
    /// Makes its request with this number, and waits for the answer.
    fn request(&mut self, count: u64) -> impl Future<Output = Result<(), Failure>> + Send;
}

/// The size of one measurement.
#[derive(Debug, Clone, Copy)]
pub(super) struct Shape {
    pub(super) clients: u32,
    pub(super) connections: usize,
    /// Operations in one request.
    pub(super) batch: u32,
    pub(super) warm_up: Duration,
    pub(super) duration: Duration,
}

/// What the clients saw.
pub(super) struct Tally {
    pub(super) latencies: Histogram<u64>,
    pub(super) operations: u64,
    pub(super) errors: u64,
}

impl Tally {
    pub(super) fn new() -> Result<Self, Failure> {
        Ok(Self { latencies: histogram()?, operations: 0, errors: 0 })
    }

    /// The line of a measurement that took so long.
    pub(super) fn measured(&self, kind: &'static str, shape: Shape, took: Duration) -> Measured {
        let seconds = took.as_secs_f64();
        let exact = u32::try_from(self.operations).map_or(f64::INFINITY, f64::from);
        Measured {
            kind,
            clients: shape.clients,
            connections: shape.connections,
            batch: shape.batch,
            seconds,
            requests: self.latencies.len(),
            operations: self.operations,
            errors: self.errors,
            operations_per_second: exact / seconds.max(f64::EPSILON),
            p50_us: self.latencies.value_at_quantile(0.50),
            p90_us: self.latencies.value_at_quantile(0.90),
            p99_us: self.latencies.value_at_quantile(0.99),
            p999_us: self.latencies.value_at_quantile(0.999),
            max_us: self.latencies.max(),
        }
    }
}

/// Runs these clients side by side.
pub(super) async fn run(
    kind: &'static str,
    shape: Shape,
    clients: impl Iterator<Item = impl Client>,
) -> Result<Measured, Failure> {
    let tally = Arc::new(Mutex::new(Tally::new()?));
    let begin = Instant::now() + shape.warm_up;
    let mut running: JoinSet<_> =
        clients.map(|client| drive(client, shape, begin, Arc::clone(&tally))).collect();
    while let Some(ended) = running.join_next().await {
        ended.map_err(|error| Failure::failed(format!("a client of the load: {error}")))??;
    }
    let tally = tally.lock().unwrap_or_else(PoisonError::into_inner);
    Ok(tally.measured(kind, shape, shape.duration))
}

async fn drive(
    mut client: impl Client,
    shape: Shape,
    begin: Instant,
    tally: Arc<Mutex<Tally>>,
) -> Result<(), Failure> {
    let mut failures = 0;
    for count in 1.. {
        let sent = Instant::now();
        if sent >= begin + shape.duration {
            break;
        }
        let answered = client.request(count).await;
        if sent < begin {
            continue;
        }
        let mut tally = tally.lock().unwrap_or_else(PoisonError::into_inner);
        if let Err(failure) = answered {
            tally.errors += 1;
            failures += 1;
            if failures >= FAILURES_MAX {
                return Err(failure);
            }
            continue;
        }
        let us = u64::try_from(sent.elapsed().as_micros()).unwrap_or(u64::MAX);
        tally.latencies.saturating_record(us.max(1));
        tally.operations += u64::from(shape.batch);
        failures = 0;
    }
    Ok(())
}
