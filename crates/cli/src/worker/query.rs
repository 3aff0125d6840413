//! `worker --role query`: a demo query worker with settable memory, times and failures.
//! Runs like every worker, in worker.rs.

use std::time::Duration;

use clap::{Args, ValueEnum};
use client::CancellationToken;
use client::agent::AgentOptions;
use client::demo::{DemoMemory, DemoQueryFault, DemoQueryOptions, DemoQueryWorker};
use client::query::QueryOptions;
use console::Failure;
use console::parse::{bytes, duration};
use tokio::net::TcpListener;

/// After a connection could not be accepted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// What only query workers do.
#[derive(Debug, Args)]
#[command(next_help_heading = "With --role query")]
pub(super) struct Query {
    /// Memory for items, such as 512MiB or 16GiB; a load that does not fit fails.
    #[arg(long, default_value = "16GiB", value_parser = bytes, value_name = "BYTES")]
    memory: u64,
    /// Memory in use for other things than items, such as growing segments.
    #[arg(long, default_value = "0", value_parser = bytes, value_name = "BYTES")]
    memory_overhead: u64,
    /// What it reports as its memory.
    #[arg(long, value_enum, default_value_t = Says::True)]
    memory_says: Says,
    /// Number of processors to report; 0: do not report any.
    #[arg(long, default_value_t = 0, value_name = "N")]
    cpus: u32,
    /// Time to load a channel or a segment, in ms.
    #[arg(long, default_value_t = 50, value_name = "MS")]
    load_ms: u64,
    /// Additional time for each GiB of a segment, in ms.
    #[arg(long, default_value_t = 0, value_name = "MS")]
    load_ms_per_gib: u64,
    /// Loads at a time; others wait, channels first.
    #[arg(long, default_value_t = 256, value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=1_024))]
    loads_max: u16,
    /// Segments that fail to load.
    #[arg(long, value_delimiter = ',', value_name = "SEGMENT,...")]
    fail_segments: Vec<u64>,
    /// Segments to report as missing from storage.
    #[arg(long, value_delimiter = ',', value_name = "SEGMENT,...")]
    missing_segments: Vec<u64>,
    /// Keep segments when the session ends, and get them back without a load.
    #[arg(long)]
    keep_segments: bool,
    /// When told to stop, announce a restart within this time instead of draining.
    #[arg(long, value_parser = duration, value_name = "DURATION")]
    restart_within: Option<Duration>,
    /// Accept connections at --address, so that the group can tell when this process is dead.
    #[arg(long, requires = "address")]
    listen: bool,
    /// Loads to report for these segments while it serves them.
    #[arg(long, value_delimiter = ',', value_parser = segment_load)]
    #[arg(value_name = "SEGMENT=LOAD,...")]
    segment_loads: Vec<(u64, u64)>,
    /// Misbehave on purpose with items.
    #[arg(long, value_enum, default_value_t = Fault::None)]
    item_fault: Fault,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Says {
    /// The truth.
    True,
    /// Nothing.
    Zero,
    /// More than any machine has.
    Absurd,
    /// A different figure in each report.
    Changing,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Fault {
    /// Nothing.
    None,
    /// No load ever ends.
    HangLoad,
    /// Every load fails.
    FailLoad,
    /// Every load runs out of memory.
    Exhausted,
    /// Every release fails.
    FailRelease,
}

impl Query {
    /// The options of the demo worker.
    pub(super) fn demo(&self, release: Duration, fail_every: u64) -> DemoQueryOptions {
        DemoQueryOptions {
            memory_bytes: self.memory,
            cpus: self.cpus,
            overhead_bytes: self.memory_overhead,
            memory: match self.memory_says {
                Says::True => DemoMemory::True,
                Says::Zero => DemoMemory::Zero,
                Says::Absurd => DemoMemory::Absurd,
                Says::Changing => DemoMemory::Changing,
            },
            load: Duration::from_millis(self.load_ms),
            load_per_gib: Duration::from_millis(self.load_ms_per_gib),
            release,
            fail_every,
            fail_segments: self.fail_segments.iter().copied().collect(),
            missing_segments: self.missing_segments.iter().copied().collect(),
            fault: match self.item_fault {
                Fault::None => DemoQueryFault::None,
                Fault::HangLoad => DemoQueryFault::HangLoad,
                Fault::FailLoad => DemoQueryFault::FailLoad,
                Fault::Exhausted => DemoQueryFault::Exhausted,
                Fault::FailRelease => DemoQueryFault::FailRelease,
            },
        }
    }

    /// Accepts connections and closes them, until the process ends, if that was asked for.
    pub(super) async fn listen(&self, address: &str) -> Result<(), Failure> {
        if self.listen {
            let refused = |error| Failure::usage(format!("cannot listen at {address}: {error}"));
            let listener = TcpListener::bind(address).await.map_err(refused)?;
            tokio::spawn(async move {
                loop {
                    if listener.accept().await.is_err() {
                        tokio::time::sleep(ACCEPT_PAUSE).await;
                    }
                }
            });
        }
        Ok(())
    }

    /// Works until it is told to stop and everything is elsewhere.
    pub(super) async fn run(
        &self,
        agent: AgentOptions,
        demo: DemoQueryOptions,
        stop: CancellationToken,
    ) -> Result<(), client::Error> {
        let options = QueryOptions { agent, loads_max: usize::from(self.loads_max) };
        let worker = DemoQueryWorker::new(demo)
            .keeping_segments(self.keep_segments)
            .restarting_within(self.restart_within)
            .with_segment_loads(self.segment_loads.iter().copied().collect());
        client::query::run_apart(options, worker, stop).await
    }
}

fn segment_load(text: &str) -> Result<(u64, u64), &'static str> {
    let numbers = |(segment, load): (&str, &str)| segment.parse().ok().zip(load.parse().ok());
    text.split_once('=').and_then(numbers).ok_or("must be SEGMENT=LOAD, both whole numbers")
}
