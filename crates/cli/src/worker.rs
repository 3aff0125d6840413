//! `worker`: a demo worker on the client library, with settable slowness and faults, that may be a
//! cleaner too. Shows what happens to its session, its channels and its clean-ups.

mod query;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clap::{Args, ValueEnum};
use client::agent::{AgentEvent, AgentOptions, Observer};
use client::cleaner::{CleanerObserver, CleanerOptions};
use client::demo::{DemoCleaner, DemoEvent, DemoFault, DemoOptions, DemoWorker};
use client::{CancellationToken, Endpoints, proto};
use console::waiting::ADDRESS_HINT;
use console::{Failure, Global, Output, parse, parse::duration, stop};
use serde::Serialize;

/// Arguments of `worker`.
#[derive(Debug, Args)]
pub(crate) struct Worker {
    /// Role of the worker.
    #[arg(long, value_enum, default_value_t = Role::Data)]
    role: Role,
    /// Stable, unique name; default: worker-HOST-PID.
    #[arg(long)]
    name: Option<String>,
    /// Address that others would reach it at; default: its name.
    #[arg(long)]
    address: Option<String>,
    /// Labels of the worker.
    #[arg(long, value_parser = parse::assignment, value_name = "NAME=VALUE")]
    label: Vec<(String, String)>,
    /// Time that starting to watch a channel takes.
    #[arg(long, default_value = "100ms", value_parser = duration)]
    watch_time: Duration,
    /// Time that releasing a channel or an item takes.
    #[arg(long, default_value = "50ms", value_parser = duration)]
    release_time: Duration,
    /// How often to commit a position of every channel; 0s: never.
    #[arg(long, default_value = "0s", value_parser = duration)]
    commit_every: Duration,
    /// Bytes of memory to hold for each channel.
    #[arg(long, default_value_t = 0)]
    channel_bytes: usize,
    /// Fail every N-th watch or load; 0: none.
    #[arg(long, default_value_t = 0, value_name = "N")]
    fail_every: u64,
    /// Misbehave on purpose.
    #[arg(long, value_enum, default_value_t = Fault::None)]
    fault: Fault,
    /// Also act as the cleaner of this name, which stays registered when the worker ends.
    #[arg(long, value_name = "NAME")]
    cleaner: Option<String>,
    /// Time that one clean-up takes.
    #[arg(long, default_value = "50ms", value_parser = duration, requires = "cleaner")]
    clean_time: Duration,
    /// Fail every N-th clean-up; 0: none.
    #[arg(long, default_value_t = 0, value_name = "N", requires = "cleaner")]
    clean_fail_every: u64,
    /// How long to wait, when told to stop, until everything has moved elsewhere.
    #[arg(long, default_value = "30s", value_parser = duration)]
    drain_timeout: Duration,
    #[command(flatten)]
    query: query::Query,
    /// Also stop when standard input closes: whoever started this one is gone.
    #[arg(long, hide = true)]
    stop_with_stdin: bool,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Role {
    Data,
    Query,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Fault {
    /// Nothing.
    None,
    /// No watch ever ends.
    HangWatch,
    /// No release ever ends.
    HangRelease,
    /// Every watch fails.
    FailWatch,
    /// Every release fails.
    FailRelease,
    /// It claims what it no longer has.
    Lie,
}

#[derive(Serialize)]
struct Line {
    event: String,
}

/// Works until it is told to stop; told again, it stops at once.
pub(crate) async fn run(
    arguments: Worker,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    // Its files are read again whenever they change.
    let _nothing_to_reload = stop::outlive_hangups()?;
    let stop = CancellationToken::new();
    let (options, worker) = build(&arguments, global, output)?;
    arguments.query.listen(&options.address).await?;
    let endpoints = options.endpoints.clone();
    let working = async {
        match arguments.role {
            Role::Data => client::agent::run_apart(options, worker, stop.clone()).await,
            Role::Query => {
                let demo = arguments.query.demo(arguments.release_time, arguments.fail_every);
                arguments.query.run(options, demo, stop.clone()).await
            }
        }
    };
    let cleaning = clean(&arguments, endpoints, global, output);
    let mut running = std::pin::pin!(async move {
        // What a worker leaves behind when it goes is cleaned up while it still drains.
        tokio::select! {
            ended = working => ended,
            ended = cleaning => ended,
        }
    });
    tokio::select! {
        ended = &mut running => return Ok(ended?),
        stopped = stop::requested(arguments.stop_with_stdin) => stopped?,
    }
    stop.cancel();
    tokio::select! {
        ended = running => Ok(ended?),
        stopped = stop::requested(false) => stopped,
    }
}

/// Cleans up, if that was asked for, until the group will not have this cleaner.
async fn clean(
    arguments: &Worker,
    endpoints: Endpoints,
    global: &Global,
    output: &Output,
) -> Result<(), client::Error> {
    let Some(name) = &arguments.cleaner else { return std::future::pending().await };
    let mut options = CleanerOptions::new(endpoints, name);
    options.calls.deadline = global.timeout;
    let shown = output.clone();
    options.observer = CleanerObserver::new(move |event| say(&shown, event.to_string()));
    let cleaner = DemoCleaner::new(arguments.clean_time, arguments.clean_fail_every);
    match client::cleaner::run(options, cleaner, CancellationToken::new()).await {
        // Its end would be that of the whole group that `dev` runs.
        Err(error) if arguments.stop_with_stdin && error.reason() == Some("UNKNOWN_CLEANER") => {
            say(output, format!("no longer cleans: {error}"));
            std::future::pending().await
        }
        ended => ended,
    }
}

fn build(
    arguments: &Worker,
    global: &Global,
    output: &Output,
) -> Result<(AgentOptions, DemoWorker), Failure> {
    let endpoints = console::endpoints(&global.coordinators, global)?;
    let role = match arguments.role {
        Role::Data => proto::Role::Data,
        Role::Query => proto::Role::Query,
    };
    let name = arguments.name.clone().unwrap_or_else(default_name);
    let mut options = AgentOptions::new(endpoints, name, role);
    if let Some(address) = &arguments.address {
        options.address.clone_from(address);
    }
    options.labels = arguments.label.iter().cloned().collect::<BTreeMap<_, _>>();
    options.drain_timeout = arguments.drain_timeout;
    options.calls.deadline = global.timeout;
    options.observer = narrator(output.clone());
    let demo = DemoOptions {
        watch: arguments.watch_time,
        release: arguments.release_time,
        commit_every: arguments.commit_every,
        channel_bytes: arguments.channel_bytes,
        fail_every: arguments.fail_every,
        fault: match arguments.fault {
            Fault::None => DemoFault::None,
            Fault::HangWatch => DemoFault::HangWatch,
            Fault::HangRelease => DemoFault::HangRelease,
            Fault::FailWatch => DemoFault::FailWatch,
            Fault::FailRelease => DemoFault::FailRelease,
            Fault::Lie => DemoFault::Lie,
        },
    };
    let shown = output.clone();
    let worker = DemoWorker::new(demo, move |event: &DemoEvent| say(&shown, event.to_string()));
    Ok((options, worker))
}

/// The process id alone is 1 in every container.
fn default_name() -> String {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let host: String = host.chars().filter(char::is_ascii_graphic).collect();
    format!("worker-{host}-{}", std::process::id())
}

fn narrator(output: Output) -> Observer {
    let was_registered = AtomicBool::new(false);
    Observer::with_errors(move |event: &AgentEvent, obstacle: Option<&client::Error>| {
        let registers = matches!(event, AgentEvent::Registered { .. });
        let is_new = !was_registered.fetch_or(registers, Ordering::Relaxed);
        let line = match event {
            AgentEvent::Disconnected { error, .. } if is_new => {
                let is_unreached = matches!(obstacle, Some(client::Error::Unreachable { .. }));
                if is_unreached { format!("{error}; {ADDRESS_HINT}") } else { error.clone() }
            }
            AgentEvent::Draining if is_new => return,
            AgentEvent::Left { .. } if is_new => String::from("left, never registered"),
            event => event.to_string(),
        };
        say(&output, line);
    })
}

/// A worker goes on when nobody reads what it says.
fn say(output: &Output, event: String) {
    let _unread = output.element(&Line { event }, |line| line.event.clone());
}
