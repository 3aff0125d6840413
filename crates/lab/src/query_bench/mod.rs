//! `bench query`: the query side at size. A fresh group of three processes with fsync, query nodes
//! simulated in this process: how fast items are placed, what memory they take, what
//! a failover and a restart of all coordinators cost.

mod calls;
mod fleet;
mod memory;
mod node;
mod scale;
mod tenants;
mod trace;

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use console::{Failure, Global, Output, Progress, stop, table};
use serde::Serialize;

use crate::bench::{SERVE_FLAGS, until_interrupted};
use crate::group::{Group, Service};

/// What is measured. All but the first have collections of three segments on four nodes.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum Case {
    /// How fast segments are placed, their memory, a failover and a restart.
    Segments,
    /// The first search of a collection that is loaded on demand.
    FirstAnswer,
    /// Searches by a Zipf law, of more collections than there is room for.
    Zipf,
    /// Replacing a node while all collections are loaded twice.
    Replace,
}

/// Arguments of `bench query`.
#[derive(Debug, Args)]
pub struct QueryBench {
    /// What to measure.
    #[arg(long, value_enum, default_value = "segments")]
    case: Case,
    /// For `first-answer` and `zipf`: how many collections fit into the nodes.
    #[arg(long, default_value_t = 500, value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=200_000))]
    room: u64,
    /// For `zipf`: number of searches.
    #[arg(long, default_value_t = 100_000, value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=100_000_000))]
    searches: u64,
    /// Start the members from this other build of quorate.
    #[arg(long, value_name = "FILE")]
    program: Option<PathBuf>,
    /// Number of segments in all collections together.
    #[arg(long, default_value_t = 100_000, value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=4_000_000))]
    segments: u64,
    /// Number of query nodes.
    #[arg(long, default_value_t = 100, value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=5_000))]
    nodes: u64,
    /// Number of collections, with one channel each, that share the segments.
    #[arg(long, default_value_t = 100, value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=200_000))]
    collections: u64,
    /// Number of times to kill the leader, both of the empty and of the full group.
    #[arg(long, default_value_t = 3, value_name = "N")]
    failover_trials: u32,
    /// Directory of the group; what an earlier run left there is deleted.
    #[arg(long, default_value = "quorate-bench", value_name = "DIR")]
    #[arg(value_parser = console::parse::directory())]
    data_dir: PathBuf,
    /// Start the group with TLS and tokens.
    #[arg(long)]
    tls: bool,
    /// Stop measuring once everything is loaded, and keep the group running until Ctrl-C.
    #[arg(long)]
    hold: bool,
}

/// What one run found. Memory in bytes, times in milliseconds.
#[derive(Debug, Serialize)]
struct Report {
    segments: u64,
    nodes: u64,
    collections: u64,
    catalogue_ms: f64,
    /// From the first request to load until everything was served.
    load_ms: f64,
    /// Channels and segments placed and acknowledged meanwhile.
    items: u64,
    items_per_second: f64,
    memory: memory::Memory,
    failover_empty_ms: Vec<f64>,
    failover_full_ms: Vec<f64>,
    restart: scale::Restart,
}

/// Runs it.
pub async fn run(arguments: QueryBench, global: &Global, output: &Output) -> Result<(), Failure> {
    let global = &Global {
        spawns_with_tls: arguments.tls,
        spawned_program: arguments.program.clone(),
        ..global.clone()
    };
    let measurement = Box::pin(async {
        let progress = Progress::spinner(output, "starting three coordinators");
        let etcd = arguments.hold.then_some(Service { flag: "--etcd-listen", port: None });
        let (directory, services) = (&arguments.data_dir, etcd.as_slice());
        let mut group =
            Group::found_with(directory, false, &SERVE_FLAGS, services, 0, global).await?;
        drop(progress);
        let figures = match arguments.case {
            Case::Segments => {
                let report = scale::run(&arguments, &mut group, output).await;
                return output.show(&group.confirm(report).await?, text);
            }
            Case::FirstAnswer => tenants::first_answer(&arguments, &group).await,
            Case::Zipf => tenants::zipf(&arguments, &mut group).await,
            Case::Replace => tenants::replace(&arguments, &mut group).await,
        };
        output.show(&group.confirm(figures).await?, |figures| {
            let mut table = table(["what", "found"]);
            for (what, found) in figures {
                table.add_row([what.replace('_', " "), format!("{found:.2}")]);
            }
            table.to_string()
        })
    });
    if !arguments.hold {
        return until_interrupted(measurement, output).await;
    }
    // A signal is how this is meant to end.
    tokio::select! {
        biased;
        stopped = stop::requested(false) => stopped,
        ended = measurement => ended,
    }
}

fn text(report: &Report) -> String {
    let mut table = table(["what", "found"]);
    let memory = &report.memory;
    let each = |bytes: u64| bytes.checked_div(report.segments).unwrap_or_default();
    let list = |times: &[f64]| {
        times.iter().map(|time| format!("{time:.1}")).collect::<Vec<_>>().join(", ")
    };
    let grown = memory.full_bytes.saturating_sub(memory.empty_bytes);
    let peak = memory.snapshot_peak_bytes.saturating_sub(memory.empty_bytes);
    let restart = &report.restart;
    let rows = [
        ("segments, nodes, collections", {
            format!("{}, {}, {}", report.segments, report.nodes, report.collections)
        }),
        ("catalogue ms", format!("{:.0}", report.catalogue_ms)),
        ("load ms", format!("{:.0}", report.load_ms)),
        ("items placed and acknowledged per second", format!("{:.0}", report.items_per_second)),
        ("leader's memory for each segment, bytes", each(grown).to_string()),
        ("the same at the peak of a snapshot", each(peak).to_string()),
        ("failover of the empty group, ms", list(&report.failover_empty_ms)),
        ("failover at this size, ms", list(&report.failover_full_ms)),
        ("restart of all: one member serves, ms", format!("{:.0}", restart.one_serves_ms)),
        ("restart of all: first plan, ms", format!("{:.0}", restart.first_plan_ms)),
        ("restart of all: loads and releases told", restart.told_again.to_string()),
    ];
    for (what, found) in rows {
        table.add_row([what.to_owned(), found]);
    }
    table.to_string()
}
