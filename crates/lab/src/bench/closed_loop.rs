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
/// Several times the longest usual wait for an answer, so that most of a turn is at full speed.
const TURN: Duration = Duration::from_millis(200);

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
    let mut side = Side::new(clients)?;
    side.drive(shape).await?;
    Ok(side.measured(kind, shape, shape.duration))
}

/// Calls `begin` after the warm-up, while no request is under way: what is used from then on is
/// used for the requests that are counted.
pub(super) async fn metered<T>(
    kind: &'static str,
    shape: Shape,
    clients: Vec<impl Client>,
    begin: impl FnOnce() -> T,
) -> Result<(Measured, T), Failure> {
    let mut side = Side::new(clients)?;
    side.drive(Shape { duration: Duration::ZERO, ..shape }).await?;
    let (meter, begun) = (begin(), Instant::now());
    side.drive(Shape { warm_up: Duration::ZERO, ..shape }).await?;
    Ok((side.measured(kind, shape, begun.elapsed()), meter))
}

/// Runs two sets of clients in short turns, each for the duration in all. The speed of a shared
/// machine changes by tens of percent from second to second; this way both meet the same changes.
pub(super) async fn in_turns<C: Client>(
    kind: &'static str,
    shape: Shape,
    [first, second]: [Vec<C>; 2],
) -> Result<[Measured; 2], Failure> {
    let mut sides = [(Side::new(first)?, Duration::ZERO), (Side::new(second)?, Duration::ZERO)];
    for (side, _) in &mut sides {
        side.drive(Shape { duration: Duration::ZERO, ..shape }).await?;
    }
    let turn = Shape { warm_up: Duration::ZERO, duration: TURN.min(shape.duration), ..shape };
    let turns = shape.duration.as_millis().div_ceil(TURN.as_millis());
    for number in 0..turns {
        let [first, second] = &mut sides;
        // Whoever comes second meets what the first has left to the disk.
        for (side, took) in if number % 2 == 0 { [first, second] } else { [second, first] } {
            let begun = Instant::now();
            side.drive(turn).await?;
            // Until the last answer: in so short a time, the requests under way are a large part.
            *took += begun.elapsed();
        }
    }
    Ok(sides.map(|(side, took)| side.measured(kind, shape, took)))
}

/// Clients, each with the number of its requests so far, and what they saw.
struct Side<C> {
    clients: Vec<(C, u64)>,
    tally: Arc<Mutex<Tally>>,
}

impl<C: Client> Side<C> {
    fn new(clients: impl IntoIterator<Item = C>) -> Result<Self, Failure> {
        let clients = clients.into_iter().map(|client| (client, 0)).collect();
        Ok(Self { clients, tally: Arc::new(Mutex::new(Tally::new()?)) })
    }

    async fn drive(&mut self, shape: Shape) -> Result<(), Failure> {
        let begin = Instant::now() + shape.warm_up;
        let start = |client| drive(client, shape, begin, Arc::clone(&self.tally));
        let mut running: JoinSet<_> = self.clients.drain(..).map(start).collect();
        while let Some(ended) = running.join_next().await {
            let broken = |error| Failure::failed(format!("a client of the load: {error}"));
            self.clients.push(ended.map_err(broken)??);
        }
        Ok(())
    }

    fn measured(&self, kind: &'static str, shape: Shape, took: Duration) -> Measured {
        self.tally.lock().unwrap_or_else(PoisonError::into_inner).measured(kind, shape, took)
    }
}

async fn drive<C: Client>(
    (mut client, mut count): (C, u64),
    shape: Shape,
    begin: Instant,
    tally: Arc<Mutex<Tally>>,
) -> Result<(C, u64), Failure> {
    let mut failures = 0;
    loop {
        let sent = Instant::now();
        if sent >= begin + shape.duration {
            return Ok((client, count));
        }
        count += 1;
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
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes so many milliseconds, and three times as long in every other second since the instant.
    struct Unsteady(u64, Instant);

    impl Client for Unsteady {
        async fn request(&mut self, _: u64) -> Result<(), Failure> {
            let slowed = if self.1.elapsed().as_secs() % 2 == 1 { 3 } else { 1 };
            tokio::time::sleep(Duration::from_millis(self.0 * slowed)).await;
            Ok(())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn turns_find_the_true_ratio_on_a_machine_whose_speed_changes() {
        let (warm_up, duration) = (Duration::from_secs(1), Duration::from_secs(5));
        let shape = Shape { clients: 4, connections: 1, batch: 1, warm_up, duration };
        let start = Instant::now();
        let sides = [5, 4].map(|ms| (0..4).map(|_| Unsteady(ms, start)).collect());
        let [slower, faster] = in_turns("writes", shape, sides).await.unwrap();
        let ratio = slower.operations_per_second / faster.operations_per_second;
        assert!((ratio - 0.8).abs() < 0.04, "{ratio}");
    }
}
